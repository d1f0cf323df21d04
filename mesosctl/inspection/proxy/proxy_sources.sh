# shellcheck shell=sh disable=SC2016,SC2154
# Lets apt, dnf or yum download the index of each package source, with the new proxy settings or with the present ones.
# Everything is written to a temporary folder that only root can enter, and no password appears in an argument.
#
# These variables are set before this script:
#   apt_name              the name of mesosctl's file in apt.conf.d
#   apt_conf, dnf_conf    the new settings
#   new_no_proxy          the new value of no_proxy
#   address_prefixes      how the addresses in its networks begin
#   proxy_ca              certificates to trust besides the system's, or nothing
#   system_bundles        the files that may have the system's CAs
#   idle_seconds          how long a server may be silent
#   source_seconds        how long one download may take

# Prints `NAME URL HANDLE -` for each source on the network. HANDLE is the address of its list of packages, if any, a
# `|`, and the folder of its index. Both are as apt needs them, so they may contain a password.
list_apt_sources() {
	apt-get -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= --print-uris update 2>/dev/null | awk -F "'" '
		$2 ~ /\/InRelease$/ { folders[++count] = substr($2, 1, length($2) - length("InRelease")) }
		sub(/\/Packages[.a-z0-9]*$/, "/Packages", $2) {
			for (at in folders) if (index($2, folders[at]) == 1 && !packages[at]) packages[at] = $2
		}
		END {
			for (at = 1; at <= count; at++) {
				url = folders[at]
				# Cloud images keep their mirrors in a file. apt tries them all, and the first one names the source.
				if (sub(/^mirror\+file:/, "", url) && match(url, /\/dists\//)) {
					file = substr(url, 1, RSTART - 1)
					mirror = ""
					while (mirror !~ /^http/ && (getline mirror <file) > 0) sub(/\/*([ \t].*)?$/, "", mirror)
					close(file)
					url = mirror substr(url, RSTART)
				}
				sub(/^mirror:/, "http:", url)
				sub(/^mirror\+/, "", url)
				sub(/\/\/[^\/]*@/, "//", url)
				if (url ~ /^(https?|ftp):[^ ]*$/) print url, url, packages[at] "|" folders[at], "-"
			}
		}'
}

# Prints `ID URL ID PROXY` for each enabled repository on the network. PROXY is the repository's own setting, or `-`.
list_dnf_sources() {
	awk '
		function finish() { if (enabled && url) print id, url, id, own }
		/^\[/ { finish(); enabled = 1; url = key = ""; own = "-"; id = substr($0, 2, index($0, "]") - 2) }
		/^[a-z_]* *=/ { key = $0; sub(/ *=.*/, "", key); sub(/^[^=]*= */, " ") }
		!/^[ \t]/ { next }
		key == "enabled" && tolower($1) ~ /^(0|false|no|off)$/ { enabled = 0 }
		key == "proxy" { own = ($1 == "" || $1 == "_none_") ? "DIRECT" : $1; key = "" }
		$1 ~ /^(https?|ftp):/ && (key ~ /^(metalink|mirrorlist)$/ || key == "baseurl" && !url) { url = $1; sub(/\/\/[^\/]*@/, "//", url) }
		END { finish() }' /etc/yum.repos.d/*.repo 2>/dev/null
}

# Finds the host's sources. Fails if it has none, or does not need them because it was installed from a bundle.
find_sources() {
	[ ! -e /var/lib/mesosctl/offline ] || return 1
	if command -v apt-get >/dev/null; then
		manager=apt sources=$(list_apt_sources)
	elif command -v dnf >/dev/null; then
		manager=dnf settings_file=/etc/dnf/dnf.conf sources=$(list_dnf_sources)
	else
		manager=yum settings_file=/etc/yum.conf sources=$(list_dnf_sources)
	fi
	[ -n "$sources" ] && scratch=$(mktemp -d) || return 1
	trap 'rm -rf "$scratch"' EXIT
	[ "$manager" != apt ] || settings_file=$scratch/empty.conf
	: >"$scratch/empty.conf"
}

# Makes the package manager use the new settings, for the rest of a subshell. They are read last, so that no older
# setting overrides them. The host's exceptions for single servers still apply.
use_new_settings() {
	no_proxy=$new_no_proxy
	# apt matches no networks, so mesosctl's file will list the sources in them one by one.
	[ "$manager" != apt ] || for _server in $(printf '%s\n' "$sources" | sed -n 's|^[a-z]*://\([0-9.]*\)[:/].*|\1|p'); do
		for _prefix in $address_prefixes; do
			case $_server. in "${_prefix%.}".*) no_proxy=$no_proxy,$_server ;; esac
		done
	done
	export no_proxy NO_PROXY="$no_proxy"
	_own_ca=
	if [ "$manager" = apt ]; then
		eval "$(apt-config shell _parts Dir::Etc::Parts/d _own_ca Acquire::https::CaInfo)"
		mkdir "$scratch/parts"
		cp -L "$_parts"* "$scratch/parts" 2>/dev/null
		rm -f "$scratch/parts/$apt_name"
		{ cat "${APT_CONFIG:-/dev/null}"; echo "Dir::Etc::Parts \"$scratch/parts\";"; } >"$scratch/first.conf"
		export APT_CONFIG="$scratch/first.conf"
		printf '%s\n' "$apt_conf"
		for _scheme in http https; do
			printf '#clear Acquire::%s::%s;\n' $_scheme Proxy-Auto-Detect $_scheme ProxyAutoDetect
			[ -z "$proxy_ca" ] || echo "Acquire::$_scheme::CaInfo \"$scratch/trusted.pem\";"
		done
	else
		_own_ca=$(sed -n 's/^sslcacert *= *//p' "$settings_file" 2>/dev/null)
		sed '/^proxy\(_username\|_password\)\? *=/d' "$settings_file" 2>/dev/null
		# dnf could also log in with NTLM, which would hide that the other tools cannot.
		printf '\n%s\nproxy_auth_method=basic\n' "$dnf_conf"
		[ -z "$proxy_ca" ] || echo "sslcacert=$scratch/trusted.pem"
	fi >"$scratch/new.conf"
	settings_file=$scratch/new.conf

	[ -z "$proxy_ca" ] || {
		# shellcheck disable=SC2086 # several files
		cat $system_bundles "$_own_ca"
		printf '\n%s\n' "$proxy_ca"
	} >"$scratch/trusted.pem" 2>/dev/null
}

# Prints `NAME URL HANDLE ROUTE LOGIN` for each source. ROUTE is the proxy's URL, `bypass` if the server is an exception,
# or `direct` if there is no proxy. LOGIN is `USER:PASSWORD` as in a URL, or nothing.
list_routes() {
	{
		if [ "$manager" = apt ]; then
			apt-config -c "$settings_file" dump --format 'setting %f %v%n' Acquire
		else
			sed -n 's/ *= */=/; /^proxy_/{s/%/%25/g; s/ /%20/g; s/"/%22/g; s/\\/%5C/g; s/:/%3A/g;}
				s/^\(proxy[a-z_]*\)=/setting \1 /p' "$settings_file"
		fi 2>/dev/null
		printf '%s\n' "$sources" | sed 's/^/source /'
	} | awk -v manager="$manager" '
		function either(first, second) { return first != "" ? first : second }
		# apt uses its settings for http if there are none for https.
		function get_apt_setting(key) {
			return either(settings["acquire::" scheme "::" key], scheme == "https" ? settings["acquire::http::" key] : "")
		}
		# For apt, any end of the name is a match. For dnf, that end must follow a dot.
		function is_exception(   at, dot, ending) {
			dot = manager == "apt" ? "" : "."
			for (at in exceptions) {
				ending = exceptions[at] ~ /^\./ ? exceptions[at] : dot exceptions[at]
				if (ending != "" && index(dot server " ", ending " ")) return 1
			}
		}
		BEGIN { split(tolower(ENVIRON["no_proxy"]), exceptions, ",") }
		$1 == "setting" { settings[tolower($2)] = $3 }
		$1 == "source" {
			split(tolower($3), parts, ":?/+")
			scheme = parts[1]
			server = parts[2]
			gsub(/^\[|\]?(:[0-9]+)?$/, "", server)
			own = $5 == "-" ? get_apt_setting("proxy::" server) : $5
			route = either(own, either(get_apt_setting("proxy") settings["proxy"], ENVIRON[scheme "_proxy"]))

			if (own == "DIRECT" || is_exception()) print $2, $3, $4, "bypass"
			else if (route ~ /^(DIRECT|false|_none_)?$/) print $2, $3, $4, "direct"
			else {
				login = settings["proxy_username"] == "" ? "" : settings["proxy_username"] ":" settings["proxy_password"]
				if (match(route, /\/\/.*@/)) login = substr(route, RSTART + 2, RLENGTH - 3)
				sub(/\/\/.*@/, "//", route)
				sub(/\/*$/, "/", route)
				print $2, $3, $4, route, login
			}
		}'
}

# locate_exception NAME URL ROUTE: prints FILE:LINE of the setting that gives this source a proxy of its own.
locate_exception() {
	if [ "$manager" != apt ]; then
		awk -v section="[$1]" '/^\[/ { is_inside = index($0, section) == 1 }
			is_inside && /^proxy *=/ { print FILENAME ":" FNR }' /etc/yum.repos.d/*.repo
		return
	fi

	_server=${2#*://} _other_proxy=${3#*://}
	eval "$(apt-config shell _parts Dir::Etc::Parts/d _main Dir::Etc::Main/f)"
	for _file in "$_parts"* "$_main"; do
		case ${_file##*/} in *[!A-Za-z0-9_.-]*) continue ;; *.conf) ;; *.*) continue ;; esac
		grep -aHinsF -e "${_server%%[:/]*}" "$_file"
	done | grep -aF -e "${_other_proxy%/}" | awk -F : '$3 !~ /^[ \t]*(#|\/\/)/ { print $1 ":" $2 }'
}

# fetch_with_apt URL: downloads an index, checks its content, and sets `outcome`.
fetch_with_apt() {
	_address=$1 _logins=
	_authority=${1#*://}
	_authority=${_authority%%/*}
	case $_authority in *@*)
		_address=${1%%://*}://${1#*"${_authority%@*}"@} _logins=$work/auth.conf
		_login=${_authority%@*}
		printf '%s\n' "machine ${1%%://*}://${_authority##*@} login ${_login%%:*} password ${_login#*:}" |
			bash -c 'read -r line; printf "%b\n" "${line//%/\\x}"' >"$_logins"
		;;
	esac

	_file=$work/${1##*/}
	_said=$(LC_ALL=C timeout "$source_seconds" /usr/lib/apt/apt-helper -c "$settings_file" ${_logins:+-o "Dir::Etc::netrc=$_logins"} \
		-o Acquire::Retries=0 -o Acquire::http::Timeout="$idle_seconds" -o APT::Sandbox::User=root \
		download-file "$_address" "$_file" 2>&1)
	case $? in
	0) ;;
	124) outcome="error no answer within $source_seconds seconds"; return ;;
	*)
		outcome=$(printf '%s\n' "$_said" | sed -n '/^E: /{s/^E: \(Failed to fetch [^ ]* *\)\?//; s/ *\[IP: .*//
			s/^\(.*HTTP\/[0-9.]* \)\?\([0-9][0-9][0-9]\)\b.*/status \2/; /^status/!s/^/error /; p; q;}')
		return
		;;
	esac

	# apt's downloader takes any answer with status 200 for a success.
	if head -c 1024 "$_file" | LC_ALL=C grep -aqiE '<(!doctype html|html|head|body)[ >]'; then
		outcome="page 200"
	# A list of packages may be compressed or empty, so only a Release file can be recognized.
	elif [ "$1" = "${1%Release}" ] || LC_ALL=C grep -aqE '^(-----BEGIN PGP SIGNED|(Origin|Suite|Date|MD5Sum|SHA[0-9]+):)' "$_file"; then
		outcome=ok
	else
		outcome="error the content is not what the server should send"
	fi
}

# try_apt_source HANDLE: sets `outcome`. Like apt, it falls back to Release, and then to the bare list of packages.
try_apt_source() {
	_packages=${1%%|*}
	for _url in "${1#*|}InRelease" "${1#*|}Release" ${_packages:+"$_packages.xz" "$_packages.gz" "$_packages.bz2" "$_packages"}; do
		fetch_with_apt "$_url"
		case $outcome:$_url in
		"status 407":*) return ;;
		"status 40"[34]:*) ;; # object stores answer with 403 for a file that does not exist
		status*:mirror*) ;;   # a dead mirror's status can hide another mirror's 404
		*) return ;;
		esac
	done
}

has_repomd() { grep -rqs --include=repomd.xml '</repomd>' "$work"; }

# try_dnf_source ID: sets `outcome`. dnf follows mirror lists and presents client certificates. It is stopped once it has
# repomd.xml, because the next files can have hundreds of megabytes. Red Hat's plugins would rewrite redhat.repo.
try_dnf_source() {
	# dnf 4 lists its reasons after `-`. dnf 5 lists them after `>>>`, and cuts them to the width of a terminal.
	LC_ALL=C FORCE_COLUMNS=1000 timeout -k 5 "$source_seconds" "$manager" -y -c "$settings_file" --disablerepo='*' --enablerepo="$1" \
		--disableplugin=subscription-manager,product-id --setopt=cachedir="$work" --setopt=system_cachedir="$work" \
		--setopt=logdir="$work" --setopt=timeout="$idle_seconds" --setopt="$1.countme=0" \
		--setopt="$1.skip_if_unavailable=0" makecache >/dev/null 2>"$work/said" &
	_download=$! outcome=
	while [ -z "$outcome" ] && kill -0 $_download 2>/dev/null; do
		sleep 0.2
		if has_repomd; then
			outcome=ok
			kill $_download 2>/dev/null
		fi
	done

	wait $_download 2>/dev/null
	case $?:$outcome in
	0:* | *:ok) outcome=ok ;;
	124: | 137:) outcome="error no answer within $source_seconds seconds" ;;
	*)
		outcome=$({ sed -n 's/ *$//; s/^ *- //p; s/^>>> //p' "$work/said"; sed -n 's/^Error: //p' "$work/said"; tail -n 1 "$work/said"; } |
			sed 's|//[^/ ]*@|//|g; s/ after [0-9]* ms//
			s/^Status code: \([0-9]*\) for \([^ ?]*\).*/status \1 from \2/
			s/.* for \([^ ?]*\).*\(HTTP code\|tunnel failed, response\) \([0-9]*\).*/status \3 from \1/
			# dnf takes the lines of a block page for the addresses of mirrors.
			s/.*\(parser\? error\|URL using bad.illegal format\).*/page 200/I; /^status\|^page/!s/^/error /; q')
		;;
	esac
}

# is_login_refused URL ROUTE LOGIN: tries the login once, with curl. dnf would repeat a wrong password a dozen times.
is_login_refused() {
	_address=$1 _server=${1#*://}
	# Only dnf knows the values of variables.
	case ${_server%%/*} in *'$'*) _address=http://mesosctl.invalid/ ;; esac
	_ca=$scratch/trusted.pem
	[ -f "$_ca" ] && [ "${2%%:*}" = https ] || _ca=
	{ [ -z "$3" ] || printf 'proxy-user = "%s"\n' "$3"; } | curl -q --config - --silent --head --globoff --proxy "$2" \
		${_ca:+--proxy-cacert "$_ca"} --max-time "$idle_seconds" "$_address" 2>/dev/null | grep -aq '^HTTP/[0-9.]* 407'
}

# try_source NAME URL HANDLE ROUTE [LOGIN]: prints `NAME URL ROUTE OUTCOME`. Fails if the proxy demands another login.
# LOGIN is given if it has not been tried yet.
try_source() (
	work=$(mktemp -d "$scratch/XXXXXX") || exit 0
	if [ "$manager" = apt ]; then
		try_apt_source "$3"
	elif [ $# = 5 ] && is_login_refused "$2" "$4" "$5"; then
		outcome="status 407"
	else
		try_dnf_source "$3"
	fi </dev/null
	printf '%s\n' "$1 $2 $4 ${outcome:-error $manager gave no reason}"
	case $outcome in "status 407"*) exit 1 ;; esac
)

# Reads lines of `list_routes`, and tries those sources, 8 at a time. The first download through each proxy runs alone,
# so that a wrong password is not repeated for every source.
try_sources() {
	_known=' bypass direct ' _refusing=' ' _started=0
	while read -r _name _url _handle _route _proxy_login; do
		case $_refusing in *" $_route "*) printf '%s\n' "$_name $_url $_route status 407"; continue ;; esac
		case $_known in
		*" $_route "*)
			try_source "$_name" "$_url" "$_handle" "$_route" &
			_started=$((_started + 1))
			[ $((_started % 8)) != 0 ] || wait
			;;
		*)
			_known="$_known$_route "
			try_source "$_name" "$_url" "$_handle" "$_route" "$_proxy_login" || _refusing="$_refusing$_route "
			;;
		esac
	done
	wait
}
