# shellcheck shell=sh disable=SC2016,SC2154
# The common part of the programs that read proxy settings. It finds the environment that root gets by logging in.
home=~root
_folder=$(mktemp -d)
trap 'rm -rf "$_folder"' EXIT

# What PAM gives to a login, as shell code. The locale decides in which order bash reads /etc/profile.d.
sed -nE "s/^[[:blank:]]*(export +)?([A-Za-z_][A-Za-z0-9_]*)=[\"']?([^\"']*).*/export \\2='\\3'/p" \
	/etc/environment /etc/default/locale /etc/locale.conf >"$_folder/pam" 2>/dev/null

# try_shell USER COMMAND SHELL OPTIONS…: prints the output of COMMAND in that shell. Fails if the shell did not run it.
# The command is also the shell's input, in case a start-up file replaces the shell with another one. The output goes to
# a file, because a program that a start-up file leaves running would keep a pipe open.
try_shell() (
	_account=$1 _command="exec /bin/sh -c 'echo; echo $n; $2; echo $n'"
	shift 2
	case $* in *" -c") set -- "$@" "$_command" ;; esac
	_home=$(getent passwd "$_account" | cut -d : -f 6)
	set -- env HOME="$_home" USER="$_account" LOGNAME="$_account" SHELL="$1" TERM=dumb "$@"
	[ "$_account" = root ] || set -- "$(command -v runuser)" -u "$_account" -- "$@"

	# Without a session of its own, an interactive shell would take the terminal. It also ignores SIGTERM.
	printf '%s\n' "$_command" | (
		cd "$_home" || cd / || exit
		umask 022
		setsid -w timeout -s KILL 10 env -i PATH="$PATH" sh -c '. "$0"; exec "$@"' "$_folder/pam" "$@"
	) >"$_folder/said"
	[ "$(grep -acx "$n" "$_folder/said")" = 2 ] && sed "1,/^$n\$/d; /^$n\$/,\$d" "$_folder/said"
) 2>/dev/null

# run_in_login USER COMMAND: prints the output of COMMAND in the user's own login shell, which is interactive if it can
# be. A shell such as fish or tcsh does not read /etc/profile.d. If it has no proxy, or if any shell does not answer,
# sh takes its place, and `other_shell` is set to its path.
# shellcheck disable=SC2034 # other_shell is for the callers
run_in_login() {
	_shell=$(getent passwd "$1" | cut -d : -f 7) other_shell=
	case ${_shell##*/} in
	sh | bash | dash | ash | ksh | mksh)
		if try_shell "$@" "$_shell" -l -i -c || try_shell "$@" "$_shell" -l -c; then return; fi
		;;
	*)
		if try_shell "$1" env "$_shell" -l | grep -aqiE '^https?_proxy=.' && try_shell "$@" "$_shell" -l; then return; fi
		;;
	esac
	other_shell=$_shell
	try_shell "$@" /bin/sh -l -c
}

# `sh $_folder/login COMMAND…` has the variables of root's login shell, and `sh $_folder/bare COMMAND…` those of a unit.
# Both get the C locale, because the tools' messages are parsed.
run_in_login root 'export -p' >"$_folder/env"
printf '. "%s/env"\nexport LC_ALL=C\nexec "$@"\n' "$_folder" >"$_folder/login"
printf 'export HOME="%s" PATH="%s" LC_ALL=C\nexec "$@"\n' "$home" "$PATH" >"$_folder/bare"

# as_login COMMAND…: with the environment of root's login shell.
as_login() { env -i sh "$_folder/login" "$@" </dev/null; }

# has COMMAND: whether it is installed.
has() { as_login sh -c 'command -v "$0"' "$1" >/dev/null 2>&1; }

# docker_says: prints the proxies that the running daemon reports: HTTPProxy, HTTPSProxy, NoProxy, a line each.
docker_says() { timeout 10 docker info --format 'HTTPProxy {{.HTTPProxy}}
HTTPSProxy {{.HTTPSProxy}}
NoProxy {{.NoProxy}}' 2>/dev/null; }
