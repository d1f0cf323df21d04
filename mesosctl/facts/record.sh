# What a host remembers of its cluster; read by record.py. It follows mesos.sh, which has found the configuration (_conf).
[ ! -f "$S/record.json" ] || note record "$(cat "$S/record.json")"
[ ! -f "$S/baseline.json" ] || note baseline "$(cat "$S/baseline.json")"
[ ! -f "$S/settings.json" ] || note settings "$(cat "$S/settings.json")"
_unit=/etc/systemd/system/mesos-prometheus.service
[ ! -f $_unit ] || note metrics_days "$(sed -n 's/.*--storage.tsdb.retention.time=\([0-9]*\)d.*/\1/p' $_unit)"

# note_file KEY FILE: the lines of a small file, each followed by `|`.
note_file() {
	[ -f "$2" ] || return 0
	_text=
	while read -r _line; do _text="$_text$_line|"; done <"$2"
	note "$1" "$_text"
}
note_file passwords "$S/passwords.json"
note_file digest_key "$S/settings.key"
note_file lost_hosts /etc/systemd/system/mesos-lost-hosts.service
for _file in certificate key; do
	note_file pem_mesos "${_conf:-$mesos_conf}/$_file.pem"
	note_file pem_exporter "/etc/mesos-node-exporter/$_file.pem"
done
note_file pem_zookeeper /etc/zookeeper/conf/keystore.pem
note_file pem_ingress /etc/mesos-ingress/cluster.pem
[ ! -f "$marathon/conf/keystore.p12" ] || note keystore "$(base64 -w 0 "$marathon/conf/keystore.p12")"
