# Facts about the accounts whose homes mesosctl writes to; read by accounts.py. See host.sh for tell and note.
#
# Set by the head of the program: ssh_user (the inventory's), proxy_users (separated by blanks) and login_file.

# look_up_account NAME: reports the account and sets _ids (UID:GID) and _home, or fails if the host does not know it.
# Names from a directory service may contain anything, as in `Bob Miller@corp.example`.
look_up_account() {
	if [ "$1" = root ]; then
		# The shell asks the user database itself, which saves a process.
		_ids=0:0 _home=~root
	else
		_line=$(getent passwd -- "$1") || return
		_line=${_line%%"$nl"*}
		_line=${_line#*:*:}
		_ids=${_line%:*:*:*} _home=${_line%:*}
		_home=${_home##*:}
	fi
	_home=${_home%/}
	note account "$1:$_ids:$_home"
}

# ~/.ssh/config may name another user than the inventory
if [ -n "${SUDO_USER:-}" ]; then
	tell login "$SUDO_USER"
	# shellcheck disable=SC2034  # the scripts that follow this one read it
	ssh_user=$SUDO_USER
fi
for _user in $proxy_users; do
	look_up_account "$_user" || continue
	_file=$_home/.m2/settings.xml
	if [ "$_user" != root ] || [ -f "$_file" ]; then
		# shellcheck disable=SC2016  # the inner shell expands $0
		if _text=$(as_owner "$_ids" sh -c '[ -f "$0" ] && base64 -w 0 <"$0"' "$_file" 2>/dev/null); then tell file "$_file:$_text"; fi
	fi
	if recorded "original $_file"; then
		tell file "original $_file:$(base64 -w 0 "$S/original/$(printf %s "$_file" | tr / %)" 2>/dev/null)"
	fi
done
# The accounts that have got the proxy's credentials earlier.
_rest=$nl$manifest$nl
while case $_rest in *"/$login_file$nl"*) ;; *) false ;; esac do
	_home=${_rest%%"/$login_file$nl"*}
	_rest=$nl${_rest#*"/$login_file$nl"}
	_home=${_home##*"$nl"}
	if _user=$(timeout 20 stat -L -c %U -- "${_home#* }" 2>/dev/null); then look_up_account "$_user" || :; fi
done
