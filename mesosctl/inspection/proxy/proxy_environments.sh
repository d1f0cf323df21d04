# shellcheck shell=sh disable=SC2154
# Tells the proxy variables that a login, an SSH command and a unit really get, wherever they come from:
# `environment KIND BASE64 PATH:LINES`, with a variable and the place that seems to set it. It follows proxy_env.sh and
# tasks/proxy/agent.sh. The head sets users and profile.

# origin VARIABLE HOME: prints PATH:LINES of a file that is not ours, and has this proxy or else mentions the variable.
# The password stays out of grep's arguments.
origin() {
	_server=${1#*=}
	_server=${_server##*@}
	_server=${_server#*://}
	case ${1%%=*} in no_proxy | NO_PROXY) _server= ;; esac
	set -- "^[^#]*\\b${1%%=*}\\b" "$2"/.*rc "$2"/.bash_aliases "$2"/.bashrc.d/* "$2"/.*profile "$2"/.*login "$2"/.*env*
	_pattern=$1
	shift
	# shellcheck disable=SC2086 # several folders
	{
		if [ -n "$_server" ]; then
			timeout 10 grep -rlsIF -D skip -e "${_server%/}" $_likely /etc
			grep -lsIF -d skip -D skip -e "${_server%/}" "$@"
		fi
		grep -lsI -d skip -D skip -e "$_pattern" "$@"
		grep -rlsI -D skip -e "$_pattern" $_likely
	} | while read -r _file; do
		if grep -q "$_pattern" "$_file" && ! grep -q 'Written by mesosctl' "$_file"; then
			echo "$_file:$(grep -n "$_pattern" "$_file" | cut -d : -f 1 | paste -sd ,)"
		fi
	done | head -n 1
}

# report KIND VARIABLE HOME
report() {
	case $1 in
	unit) _likely="/etc/systemd/system.conf /etc/systemd/system.conf.d" ;;
	ssh) _likely="/etc/environment /etc/ssh" ;;
	*) _likely="/etc/profile.d /etc/bash.bashrc /etc/bashrc /etc/profile" ;;
	esac
	tell environment "$1 $(printf %s "$2" | base64 -w 0) $(origin "$2" "$3")"
}

# addresses KIND HOME: standard input is an environment, a variable in each line.
addresses() {
	grep -aiE '^(https?|ftp)_proxy=.' | sort -u | while read -r _variable; do
		# What our own file sets is about to be replaced. On the RHEL family, /etc/bashrc reads it for SSH commands too.
		case $1:$_written in unit:*) ;; *"=${_variable#*=}"*) continue ;; esac
		report "$1" "$_variable" "$2"
	done
}

# losses KIND HOME FILE: reports our variables that the environment in FILE lacks, and a no_proxy that is not ours.
losses() {
	for _lower in $(printf '%s\n' "$_written" | cut -d = -f 1); do
		for _name in $_lower $(echo "$_lower" | tr '[:lower:]' '[:upper:]'); do
			_value=$(sed -n "s/^$_name=//p" "$3")
			if [ -z "$_value" ] || { [ "$_lower" = no_proxy ] && [ "$_value" != "$_exceptions" ]; }; then
				report "$1" "$_name=$_value" "$2"
			fi
		done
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
_exceptions=$(printf '%s\n' "$_written" | sed -n 's/^no_proxy=//p')
tell written_no_proxy "$_exceptions"
[ -z "$other_shell" ] || tell other_shell "$other_shell"

# Until our file is there, a login also has the settings that it will override.
if grep -qs 'Written by mesosctl' "$profile"; then
	for _user in $users; do
		if [ "$_user" = root ]; then
			_kind=login
			as_login env
		else
			_kind=user
			run_in_login "$_user" env
		fi >"$_folder/variables"
		# The account does not exist here, or no shell has answered.
		grep -aq ^LOGNAME= "$_folder/variables" || continue

		addresses $_kind "$(home_of "$_user")" <"$_folder/variables"
		losses $_kind "$(home_of "$_user")" "$_folder/variables"
	done
fi
of_ssh | addresses ssh "$(home_of "${SUDO_USER:-root}")"
systemctl show-environment 2>/dev/null | sed "s/=\\\$'\\(.*\\)'\$/=\\1/" | addresses unit /nonexistent
