# Facts about the SSH server of a host and the keys that open it; read by ssh.py. See host.sh for tell and note,
# and sshd_query.py for ask_sshd.
#
# It follows accounts.sh, which has set ssh_user. Set by the head of the program: node_key (the private half of the nodes'
# key on a master, below root's home; "" elsewhere), node_key_sum (SHA-256 of the control machine's copy), ssh_port
# (the inventory's), and wants_host_key and wants_known_hosts (1 if mesosctl lacks this host's key, or any host's).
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
# report_keys_of USER: which file sshd reads the account's keys from, and the operators' keys that it has.
report_keys_of() {
	look_up_account "$1" || return 0
	_rest=
	[ -z "$_sshd" ] || _rest=$(ask_sshd authorizedkeysfile "user=$1,$_connection")
	_rest=${_rest#* } && _rest=${_rest%% *}

	# Without an answer, sshd's default applies. The tokens are those of sshd_config(5).
	_rest=${_rest:-.ssh/authorized_keys} _path=
	while [ "${_rest#*%}" != "$_rest" ]; do
		_path=$_path${_rest%%%*} _rest=${_rest#*%}
		case $_rest in h*) _path=$_path$_home ;; u*) _path=$_path$1 ;; U*) _path=$_path${_ids%:*} ;; *) _path=$_path% ;; esac
		_rest=${_rest#?}
	done
	_path=$_path$_rest
	case $_path in none | /*) ;; *) _path=$_home/${_path#"~/"} ;; esac
	note authorized_keys "$1:$_path"

	# sshd may have read another file when the keys were installed. Like sshd, this reads with the account's rights.
	for _file in "$_path" "$_home/.ssh/authorized_keys"; do
		if [ "$_file" != none ] && { [ "$1" != root ] || [ -f "$_file" ]; }; then
			_text=$(list_operator_keys "$_ids" "$_file" 2>/dev/null)
			while [ -n "$_text" ]; do
				_line=${_text%%"$nl"*}
				note operator_key "$1:$_line"
				_text=${_text#"$_line"} && _text=${_text#"$nl"}
			done
		fi
		[ "$_file" != "$_home/.ssh/authorized_keys" ] || break
	done
}

# list_operator_keys UID:GID FILE: prints the keys in the operators' block. If an edit such as `sort` has left none of ours
# in it, their comments identify them.
# shellcheck disable=SC2016 # the program is for awk
list_operator_keys() {
	as_owner "$1" awk '
		/^# (BEGIN|END) mesosctl / { inside = $0 == "# BEGIN mesosctl operator"; has_block += inside }
		!/^[^#]/ { next }
		inside { print; if (/ mesosctl-/) has_keys = 1 }
		/ mesosctl-[^ ]+ [^ ]+@[^ ]+$/ { scattered = scattered $0 "\n" }
		END { if (has_block && !has_keys) printf "%s", scattered }' "$2"
}
report_keys_of root
[ "$ssh_user" = root ] || report_keys_of "$ssh_user"
_path=~root/$node_key
if [ -n "$node_key" ] && [ -f "$_path" ]; then
	_sum=$(sha256sum "$_path")
	if [ "${_sum%% *}" = "$node_key_sum" ]; then tell node_key same; else tell node_key "$(base64 -w 0 <"$_path")"; fi
fi
if [ -n "$wants_host_key" ]; then
	_keys=$(ask_sshd hostkey | cut -d ' ' -f 2-)
	for _file in ${_keys:-/etc/ssh/ssh_host_*_key}; do
		note host_key "$(ssh-keygen -y -P '' -f "$_file" 2>/dev/null || cat "${_file%.pub}.pub" 2>/dev/null)"
	done
fi
[ -z "$wants_known_hosts" ] ||
	sed -n "/^# BEGIN mesosctl nodes$/,/^# END mesosctl nodes$/s/^[^#]/$n known_host &/p" /etc/ssh/ssh_known_hosts 2>/dev/null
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
