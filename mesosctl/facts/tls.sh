# shellcheck shell=sh disable=SC2154
# The certificates that the operator has supplied; read by tls.py. It follows mesos.sh, which has found the
# configuration (_conf).

# note_browser_file KEY FILE: the names and certificates, without the private key.
note_browser_file() {
	[ ! -f "$2" ] || note "$1" "$(sed -n '/^names:/p; /^-----BEGIN CERTIFICATE/,/^-----END CERTIFICATE/p' "$2" | base64 -w 0)"
}
note_browser_file tls_browser "$marathon/conf/browser.pem"
for _file in "$S"/former/files/*%conf%browser.pem; do note_browser_file tls_former_browser "$_file"; done

if [ -n "$tls_browser" ]; then
	_file=$(readlink -f "$marathon/bin/start")
	! grep -qs '^browser_certificate ' "${_file%/*/bin/start}"/lib/mesosctl/lib/python*/site-packages/mesosctl/shared/features.txt ||
		note tls_has_sni 1
fi
if [ -n "$tls_own" ]; then
	_from=${_conf:-$mesos_conf}
	note tls_mesos "$(cat "$_from/certificate.pem" "$_from/key.pem" "$_from/ca.pem" 2>/dev/null | tr -d ' \t\r\n' | sha256sum)"
fi
if [ -f "$tls_keystore" ]; then
	note tls_keystore "$(base64 -w 0 "$tls_keystore")"
	note tls_keystore_stamp "$(cat "$marathon/conf/keystore.sha256" 2>/dev/null)"
fi
[ ! -f /etc/mesos-node-exporter/web.yml ] || note tls_monitoring 1
if [ -d /run/mesos-ingress/chains ]; then
	note tls_ingress "$(awk 'FNR == 1 { seen = 0 } /^-----BEGIN CERTIFICATE/ { first = !seen++ } first; /^-----END/ { first = 0 }' \
		/run/mesos-ingress/chains/*.pem 2>/dev/null | base64 -w 0)"
fi
