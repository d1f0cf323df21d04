# shellcheck shell=sh disable=SC2154
# Tells the proxies in the environments that a login, an SSH command and a unit really get, wherever they come from:
# `environment KIND BASE64 PATH`, with a variable and the file that seems to set it. It follows tasks/proxy/agent.sh. The
# head sets users.

# origin VARIABLE HOME: a file that is not ours, and has this proxy. The password stays out of grep's arguments.
origin() {
	_server=${1#*=}
	_server=${_server##*@}
	_server=${_server#*://}
	# shellcheck disable=SC2086 # several folders
	{ timeout 10 grep -rlsIF -D skip -e "${_server%/}" $_likely; grep -lsIF -d skip -D skip -e "${_server%/}" "$2"/.*rc "$2"/.*profile "$2"/.*env*; } |
		while read -r _file; do
			if grep -qi "^[^#]*${1%%=*}" "$_file" && ! grep -q mesosctl "$_file"; then echo "$_file"; fi
		done | head -n 1
}

# addresses KIND HOME: standard input is an environment, a variable in each line.
addresses() {
	case $1 in
	unit) _likely="/etc/systemd/system.conf /etc/systemd/system.conf.d" ;;
	ssh) _likely="/etc/environment /etc/ssh /etc" ;;
	*) _likely="/etc/profile.d /etc/profile /etc" ;;
	esac
	grep -aiE '^(https?|ftp)_proxy=.' | sort -u | while read -r _variable; do
		# What our own file sets is about to be replaced. On the RHEL family, /etc/bashrc reads it for SSH commands too.
		case $1:$_written in unit:*) ;; *"=${_variable#*=}"*) continue ;; esac
		tell environment "$1 $(printf %s "$_variable" | base64 -w 0) $(origin "$_variable" "$2")"
	done
}

# of_ssh: the environments of all processes between sshd and this one, since sudo drops or adds variables.
of_ssh() {
	_pid=$$ _files=
	while read -r _name <"/proc/$_pid/comm"; do
		case $_name in sshd*)
			# shellcheck disable=SC2086 # several files
			cat $_files | tr '\0' '\n'
			return
			;;
		esac
		_files="$_files /proc/$_pid/environ"
		_pid=$(sed -n 's/^PPid:[[:space:]]*//p' "/proc/$_pid/status")
	done 2>/dev/null
}

home_of() { getent passwd "$1" | cut -d : -f 6; }

_written=$(profile_proxy)
# Until our file is there, a login also has the settings that it will override.
if grep -qs mesosctl "$profile"; then
	_login=$(mktemp) # not a pipe, which a program that the profile leaves running would keep open
	for _user in $users; do
		timeout -k 1 10 runuser -l "$_user" -c env </dev/null >"$_login" 2>/dev/null
		if [ "$_user" = root ]; then _kind=login; else _kind=user; fi
		addresses $_kind "$(home_of "$_user")" <"$_login"
	done
	rm -f "$_login"
fi
of_ssh | addresses ssh "$(home_of "${SUDO_USER:-root}")"
systemctl show-environment 2>/dev/null | sed "s/=\\\$'\\(.*\\)'\$/=\\1/" | addresses unit /nonexistent
