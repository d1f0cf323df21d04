# shellcheck shell=sh disable=SC2016,SC2154
# Tests a proxy. It first downloads the package indexes, and contacts a Docker mirror. If that is impossible or fails, it
# asks the proxy for a name that cannot exist, for which it needs only bash, or openssl for a proxy that speaks TLS.
# `proxy_answers.py` explains the lines that this script prints.
#
# The proxy's password never appears in a program's arguments.
#
# These variables are set before this script:
#   download_seconds, request_seconds   how long a download and a request may take
#   ca                                  certificates to trust besides the system's, or nothing
#   system_bundles                      the files that may have the system's CAs
#   registry                            the address of a Docker registry's API, or nothing
#   declared_routes                     the proxy's URLs, without credentials
#   packages                            1 to test the package sources, with the functions of proxy_sources.sh

# Reads the headers of an answer, and prints the authentication methods that it offers. Cntlm is recognized by its realm,
# and is added to the list, because its password is not the one in the inventory.
list_login_methods() {
	sed -n 's/^\(Proxy\|WWW\)-Authenticate: *\([A-Za-z]*\).*realm="Cntlm.*/\2 Cntlm/Ip; t; s/^\(Proxy\|WWW\)-Authenticate: *\([A-Za-z]*\).*/\2/Ip' |
		tr '\n' ' '
}

# run_client ADDRESS: downloads through $proxy_url, whatever the host's settings are. Prints the headers of each answer,
# the content, and any error.
run_client() (
	unset no_proxy NO_PROXY
	export LC_ALL=C
	if [ "$client" = curl ]; then
		printf 'proxy = "%s"\n' "$proxy_url" | curl -q --config - --silent --show-error --globoff --location --max-redirs 5 \
			--max-time "$download_seconds" ${trusted:+--cacert "$trusted"} ${trusted:+${uses_tls:+--proxy-cacert "$trusted"}} \
			--dump-header - "$1"
	else
		http_proxy=$proxy_url https_proxy=$proxy_url timeout "$download_seconds" wget --no-config --no-hsts --tries=1 \
			--max-redirect=5 ${trusted:+--ca-certificate="$trusted"} --no-verbose --server-response --output-document=- "$1"
		_status=$?
		[ $_status != 124 ] || echo "wget: no answer within $download_seconds seconds"
	fi
)

# Succeeds if the registry answers. Returns 2 if the proxy has rejected the credentials.
try_registry() {
	# The beginning of the file is enough to recognize it. wget indents the headers.
	_said=$(run_client "$registry" 2>&1 | head -c 16384 | tr -d '\r\000' | LC_ALL=C sed 's/^ *//')
	_code=$(printf '%s\n' "$_said" | LC_ALL=C sed -n 's|^HTTP/[0-9.]* \([0-9][0-9][0-9]\).*|\1|p' | tail -n 1)
	if [ "$_code" = 407 ]; then
		tell trial "$number 407 $(printf '%s\n' "$_said" | list_login_methods)"
		return 2
	fi

	_is_page=$(printf '%s\n' "$_said" | LC_ALL=C grep -aciE '<(!doctype html|html|head|body)[ >]')
	if printf '%s\n' "$_said" | LC_ALL=C grep -aqiE '^Docker-Distribution-Api-Version:|^WWW-Authenticate: *Bearer'; then
		tell download "$number $registry ok"
		return 0
	fi

	# curl's error 23 only says that `head` has stopped reading.
	_error=$(printf '%s\n' "$_said" | LC_ALL=C sed -n '/^curl: (23)/d; s/^curl: ([0-9]*) //p; s/^wget: //p
		/^Proxy tunneling failed\|^ERROR: \|^GnuTLS: \|^OpenSSL: \|^failed: /p' | head -n 1)
	case $_code:$_is_page:$_error in
	2??:[1-9]*) tell download "$number $registry page $_code" ;;
	[345]??:*) tell download "$number $registry status $_code" ;;
	2??:0:) tell download "$number $registry error the content is not what the server should send" ;;
	*) tell download "$number $registry error ${_error:-$client got no answer}" ;;
	esac
	return 1
}

# exchange SCHEME: sends standard input to the proxy, and prints the head of the answer, or the error.
exchange() {
	if [ "$1" = http ]; then
		timeout "$request_seconds" bash -c 'exec 3<>"/dev/tcp/$0/$1" && cat >&3 && sed "/^\r*$/q; 100q" <&3' "$proxy_host" "$proxy_port"
		return
	fi
	case $proxy_host in
	*:*) set -- "[$proxy_host]:$proxy_port" -verify_ip "$proxy_host" ;;
	*[!0-9.]*) set -- "$proxy_host:$proxy_port" -verify_hostname "$proxy_host" -servername "$proxy_host" ;;
	*) set -- "$proxy_host:$proxy_port" -verify_ip "$proxy_host" ;;
	esac
	timeout "$request_seconds" openssl s_client -quiet -verify_quiet -verify_return_error ${trusted:+-CAfile "$trusted"} -connect "$@"
}

# Succeeds if the proxy's port answers a request without TLS. That request has no credentials. Status 400 does not count,
# because some servers that do speak TLS use it to reject plain requests.
speaks_plain_http() {
	printf 'GET http://%s/ HTTP/1.1\r\nHost: %s\r\n\r\n' "$test_name" "$test_name" | exchange http 2>/dev/null |
		sed -n '/^HTTP\/[0-9.]* 400/q; /^HTTP\//p; q' | grep -q .
}

# send_request PURPOSE REQUEST: asks the proxy for the name that cannot exist. Fails if another request would be useless.
send_request() {
	if [ -n "$uses_tls" ]; then _program=openssl; else _program=bash; fi
	if ! command -v $_program >/dev/null; then
		tell trial "$number missing $_program"
		return 1
	fi

	_said=$(printf %s "$2" | exchange "$proxy_scheme" 2>&1)
	_status=$?
	_said=$(printf '%s\n' "$_said" | tr -d '\r')
	_answer=$(printf '%s\n' "$_said" | sed -n 's|^HTTP/[0-9.]* \([0-9][0-9][0-9]\)|\1|p' | head -n 1)
	case $1:$_answer in
	*:401* | *:407*)
		tell trial "$number ${_answer%% *} $(printf '%s\n' "$_said" | list_login_methods)"
		return 1
		;;
	*:"502 Parent proxy unreach"*)
		# These are Cntlm's words. Some of its versions misspell the last one.
		tell trial "$number no-parent"
		return 1
		;;
	http:2* | ftp:2*)
		tell trial "$number page ${_answer%% *}"
		return 0
		;;
	*:?*)
		tell trial "$number ${_answer%% *}"
		return 0
		;;
	esac

	# Some plain proxies wait for the end of a line when they get a TLS handshake, so a timeout is suspicious too.
	if [ -n "$uses_tls" ] && speaks_plain_http; then
		tell trial "$number plain"
		return 1
	fi
	case $_status in
	124) tell trial "$number error no answer within $request_seconds seconds" ;;
	0) tell trial "$number error it does not answer in HTTP" ;;
	*) tell trial "$number error $(printf '%s\n' "$_said" | sed -n 's/.*\(library\|routines\):[^:]*:\([^:]*\).*/\2/p; s/^[^ ]*: .*: //p' | head -n 1)" ;;
	esac
	return 1
}

# select_proxy NUMBER SCHEME HOST PORT URL ROUTE: sets the proxy that `try_proxy` tests. ROUTE is URL without credentials.
select_proxy() {
	number=$1 proxy_scheme=$2 proxy_host=$3 proxy_port=$4 proxy_url=$5 proxy_route=$6 uses_tls='' client=''
	[ "$proxy_scheme" = http ] || uses_tls=1
	if command -v curl >/dev/null; then
		client=curl
	# wget cannot speak TLS to a proxy, and wget2 misreads some passwords.
	elif [ -z "$uses_tls" ] && command -v wget >/dev/null && wget --version 2>&1 | grep -q '^GNU Wget 1\.'; then
		client=wget
	fi
}

# ask_login_methods URL: prints the authentication methods that the proxy offers for that server, which apt and dnf do
# not report. The request has no credentials.
ask_login_methods() {
	_server=${1#*://}
	_server=${_server%%/*}
	case ${1%%:*}:$_server in
	https:*:*[0-9]) _target="CONNECT $_server" ;;
	https:*) _target="CONNECT $_server:443" ;;
	*) _target="GET $1" ;;
	esac
	printf '%s HTTP/1.1\r\nHost: %s\r\n%b\r\n' "$_target" "$_server" "${uses_tls:+Connection: close\\r\\n}" |
		exchange "$proxy_scheme" 2>/dev/null | tr -d '\r' | list_login_methods
}

# try_proxy PURPOSE REQUEST: tests the selected proxy for http, https or ftp. Fails if another test would be useless.
try_proxy() {
	_has_worked='' _needs_login=''
	while read -r _ _url _route _outcome; do
		[ "$_route" = "$proxy_route" ] || continue
		case "$_url $_outcome" in
		"$1":*" ok") _has_worked=1 ;;
		*" status 407"*) _needs_login=$_url ;;
		esac
	done <<-END
		$tried_sources
	END
	if [ -n "$_needs_login" ] && [ -z "$_has_worked" ]; then
		tell trial "$number 407 $(ask_login_methods "$_needs_login")"
		return 1
	fi

	if [ "${registry%%:*}" = "$1" ] && [ -z "$client" ]; then
		tell download "$number $registry no-client"
	elif [ "${registry%%:*}" = "$1" ]; then
		try_registry
		case $? in 0) _has_worked=1 ;; 2) return 1 ;; esac
	fi
	[ -n "$_has_worked" ] || send_request "$1" "$2"
}

is_forbidden() { printf %s "$1" | exchange "$proxy_scheme" 2>/dev/null | head -n 1 | grep -aq '^HTTP/[0-9.]* 403'; }

# try_git_port GIT_REQUEST HTTPS_REQUEST: reports a proxy that forbids a tunnel only because of its port.
try_git_port() {
	if is_forbidden "$1" && ! is_forbidden "$2"; then tell forbids_git "$proxy_route"; fi
}

tried_sources=
if [ "$packages" = 1 ] && find_sources; then
	tried_sources=$(use_new_settings; list_routes | try_sources)
	printf '%s\n' "$tried_sources" | sed -n "/./s/^/$n source /p"
	printf '%s\n' "$tried_sources" | while read -r _name _url _route _; do
		case " bypass direct $declared_routes " in *" $_route "*) continue ;; esac
		tell exception "$_name $(locate_exception "$_name" "$_url" "$_route" | tail -n 1)"
	done
fi

# The clients read certificates only from files.
trusted=
if [ -n "$ca" ] && trusted=$(mktemp); then
	# shellcheck disable=SC2086 # several files
	{ cat $system_bundles; printf '%s\n' "$ca"; } >"$trusted" 2>/dev/null
fi
