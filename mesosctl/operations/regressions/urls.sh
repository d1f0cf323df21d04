# shellcheck shell=sh disable=SC2016,SC2154
# Requests URLs from this host's ingress; see urls.py. The head sets address, url_host (the address as in a URL), folder
# (the ingress's settings), run_dir, and seconds (for an answer).

# Wait until the ingress has applied its newest files.
for _ in $(seq 200); do
	find "$folder" -cnewer "$run_dir/applied" -newerct '20 seconds ago' 2>/dev/null | grep -q . || break
	sleep 0.1
done

# exchange SCHEME PORT NAME PATH: prints `CONNECTED` and what the server sends, or an error.
exchange() {
	printf 'GET %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: mesosctl\r\nConnection: close\r\n\r\n' "$4" "$3" | case $1 in
	https) SSL_CERT_FILE=/dev/null timeout "$seconds" openssl s_client -ign_eof -nocommands -servername "$3" -connect "$url_host:$2" ;;
	http) timeout "$seconds" bash -c 'exec 3<>"/dev/tcp/$0/$1" && echo CONNECTED && cat >&3 && cat <&3' "$address" "$2" ;;
	tcp) timeout "$seconds" bash -c 'exec 3<>"/dev/tcp/$0/$1" && echo CONNECTED && { read -rt 1 -n 1 <&3; [ $? != 1 ] || echo CLOSED; }' "$address" "$2" ;;
	esac
}

# request NUMBER SCHEME PORT NAME PATH: tells the lines that urls.py needs, and nothing of an app's response. Port 0
# stands for the port that the ingress now has for the scheme.
request() {
	_port=$3
	[ "$3" != 0 ] || _port=$(sed -n "s/^  \"$2_port\": \([0-9]*\).*/\1/p" "$folder/settings.json")
	LC_ALL=C exchange "$2" "$_port" "$4" "$5" 2>&1 | head -c 65536 | LC_ALL=C awk -v key="$n url$1" '
		function tell(text) { print key, text; fflush() }
		!status && /^HTTP\/1\.[01] / { status = $2; tell("answered") }
		status == 403 && /^Request forbidden by administrative rules/ { tell("forbidden") }
		status == 404 && /^No app has this host name/ { tell("unknown") }
		status == 503 && /^No server is available to handle this request/ { tell("unavailable") }
		status == 504 && /^The server didn.t respond in time/ { tell("late") }
		status { next }
		/^CONNECTED/ { tell("connected") }
		/^CLOSED/ { tell("closed") }
		/Connection refused/ { tell("refused") }
		/^-----BEGIN CERTIFICATE/, /^-----END CERTIFICATE/ { tell($0) }'
}
