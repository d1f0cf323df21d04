# shellcheck shell=sh disable=SC2016,SC2154
# Sends requests to a proxy, and tells the status of each answer. It needs only bash, and openssl for a proxy that speaks
# TLS. A request contains the password, so it only passes through builtins and pipes. The head sets seconds (for each
# request) and ca (certificates to trust besides the system's).

# exchange SCHEME HOST PORT: sends standard input, and prints the head of the answer, or the error.
exchange() {
	if [ "$1" = http ]; then
		timeout "$seconds" bash -c 'exec 3<>"/dev/tcp/$0/$1" && cat >&3 && sed "/^\r*$/q; 100q" <&3' "$2" "$3"
		return
	fi
	case $2 in
	*:*) set -- "[$2]:$3" -verify_ip "$2" ;;
	*[!0-9.]*) set -- "$2:$3" -verify_hostname "$2" -servername "$2" ;;
	*) set -- "$2:$3" -verify_ip "$2" ;;
	esac
	_trusted=$(mktemp)
	{ cat /etc/ssl/certs/ca-certificates.crt /etc/pki/tls/certs/ca-bundle.crt; printf '%s\n' "$ca"; } >"$_trusted" 2>/dev/null
	timeout "$seconds" openssl s_client -quiet -verify_quiet -verify_return_error -CAfile "$_trusted" -connect "$@"
	_status=$?
	rm -f "$_trusted"
	return $_status
}

# try_proxy NUMBER SCHEME HOST PORT REQUEST: fails if another request would be of no use.
try_proxy() {
	if [ "$2" = http ]; then _program=bash; else _program=openssl; fi
	if ! command -v $_program >/dev/null; then
		tell trial "$1 missing $_program"
		return 1
	fi
	_said=$(printf %s "$5" | exchange "$2" "$3" "$4" 2>&1)
	_status=$?
	_said=$(printf '%s\n' "$_said" | tr -d '\r')
	_code=$(printf '%s\n' "$_said" | sed -n 's|^HTTP/[0-9.]* \([0-9][0-9][0-9]\).*|\1|p' | head -n 1)
	if [ -n "$_code" ]; then
		tell trial "$1 $_code $(printf '%s\n' "$_said" | sed -n 's/^\(Proxy\|WWW\)-Authenticate: *\([A-Za-z]*\).*/\2/Ip' | tr '\n' ' ')"
		case $_code in 401 | 407) return 1 ;; *) return 0 ;; esac
	fi
	case $_status in
	124) tell trial "$1 error no answer within $seconds seconds" ;;
	0) tell trial "$1 error it does not answer in HTTP" ;;
	*) tell trial "$1 error $(printf '%s\n' "$_said" | sed -n 's/.*\(library\|routines\):[^:]*:\([^:]*\).*/\2/p; s/^[^ ]*: .*: //p' | head -n 1)" ;;
	esac
	return 1
}
