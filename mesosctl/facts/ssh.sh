# Facts about the SSH server of a host and the keys that open it; read by ssh.py. See host.sh for tell and note.
#
# Set by the head of the program: ssh_users (those whose authorized_keys get the cluster's keys), node_key (the private
# half of the nodes' key on a master, below root's home; "" elsewhere) and node_key_sum (SHA-256 of the control machine's copy),
# and ssh_port (the inventory's).
locate sshd
_sshd=${_path:-/usr/sbin/sshd}
# `sshd -T` loads all host keys. The distribution's sshd need not be asked if its configuration neither sets
# AuthorizedKeysFile nor includes other files than those searched here.
if [ "$_sshd" = /usr/sbin/sshd ] && [ -f /etc/ssh/sshd_config ]; then
	case $(grep -ahisE '^[^#]*(authorizedkeysfile|include)' /etc/ssh/sshd_config /etc/ssh/sshd_config.d/*.conf) in
	"" | "Include /etc/ssh/sshd_config.d/*.conf") _sshd= ;;
	esac
fi
# sshd decides by user and connection
# shellcheck disable=SC2086 # four words
set -- ${SSH_CONNECTION:-127.0.0.1 0 127.0.0.1 22}
_connection="host=$1,addr=$1,laddr=$3,lport=$4"
for _user in $ssh_users; do
	case $_user in *[!A-Za-z0-9._-]*) continue ;; esac
	eval "_home=~$_user"
	_path=
	[ -z "$_sshd" ] || _path=$("$_sshd" -T -C "user=$_user,$_connection" 2>/dev/null | sed -n 's/^authorizedkeysfile \([^ ]*\).*/\1/p')
	# without an answer, sshd's default; the tokens are those of sshd_config(5)
	case $_path in
	"") _path=.ssh/authorized_keys ;;
	*%*) _path=$(printf '%s' "$_path" | sed "s|%%|%P|g; s|%h|$_home|g; s|%u|$_user|g; s|%U|$(id -u "$_user" 2>/dev/null)|g; s|%P|%|g") ;;
	esac
	case $_path in none | /*) ;; *) _path=$_home/$_path ;; esac
	note authorized_keys "$_user $_path"
	# sshd may have read another file when the keys were installed
	for _file in "$_path" "$_home/.ssh/authorized_keys"; do
		[ ! -f "$_file" ] || sed -n "/^# BEGIN mesosctl operator\$/,/^# END mesosctl operator\$/s/^[^#]/$n operator_key $_user &/p" "$_file"
		[ "$_file" != "$_home/.ssh/authorized_keys" ] || break
	done
done
_path=~root/$node_key
if [ -n "$node_key" ] && [ -f "$_path" ]; then
	_sum=$(sha256sum "$_path")
	if [ "${_sum%% *}" = "$node_key_sum" ]; then tell node_key same; else tell node_key "$(base64 -w 0 <"$_path")"; fi
fi
# The login may have come through a forwarded port, or through one that only ~/.ssh/config names. If sshd listens on
# several, the inventory's counts, so that the answer is the same for every control machine.
if [ -n "${SSH_CONNECTION:-}" ]; then
	_port=${SSH_CONNECTION##* }
	if [ "$_port" != "$ssh_port" ] &&
		ss -Hltnp "sport = :$ssh_port" 2>/dev/null | grep -vE ' (127\.[0-9.]+|\[::1\])[%:]' | grep -qE '"(sshd|systemd)"'; then
		_port=$ssh_port
	fi
	note ssh_port "$_port"
fi
if [ -n "$node_key" ] && [ -f /etc/ssh/ssh_config ] &&
	! grep -qiE '^[[:space:]]*include[[:space:]]+(/etc/ssh/)?ssh_config\.d/\*(\.conf)?[[:space:]]*$' /etc/ssh/ssh_config; then
	note no_client_drop_ins 1
fi
