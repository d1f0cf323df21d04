# The certificate authorities that a host trusts; read by identity.py. Also a part of the program of `status`.
for _file in "${_conf:-$mesos_conf}/ca.pem" /etc/zookeeper/conf/truststore.pem; do
	[ -f "$_file" ] || continue
	_pem=
	while [ ${#_pem} -lt 9999 ] && read -r _line; do _pem=$_pem$_line; done <"$_file"
	tell authorities "$_pem"
	break
done
