# shellcheck shell=sh disable=SC2086,SC2154
# The versions of packages that a host has, and those that its package sources have, which are read again. See
# resources/packages.sh for the functions. The head of the program sets manager and wanted: a word NAME=VERSION for each
# package, VERSION empty for the newest.

copy_lists "$manager"
tell unread "$_unread"

# offered NAME: the versions of a package that the sources have, the newest first, in one line.
offered() {
	case $manager in
	apt) apt-cache $apt_lists madison "$1" 2>/dev/null | awk -F '|' '{ gsub(/ /, "", $2); print $2 }' ;;
	*)
		timeout 180 "$manager" -q $readable_only --showduplicates list "$1" 2>/dev/null |
			awk -v name="$1." 'index($1, name) == 1 && $3 !~ /^(@|installed)/ { print $2 }' | sed 's/^[0-9]*://' | sort -rV
		;;
	esac | uniq | tr '\n' ' '
}

# newest NAME INSTALLED OFFERED: the version that the package manager would upgrade to.
newest() {
	case $manager in
	apt) if [ -n "$(apt-mark showhold "$1" 2>/dev/null)" ]; then echo "$2"; else apt-cache $apt_lists policy "$1" 2>/dev/null | sed -n 's/^  Candidate: //p'; fi ;;
	*) printf '%s\n' $2 $3 | sort -rV | head -n 1 ;;
	esac
}

# that VERSION OFFERED: that version, or the newest that begins with it, as 1.11.0-2 does with 1.11.
that() {
	case " $2 " in *" $1 "*) echo "$1"; return ;; esac
	for _one in $2; do
		case $_one in "$1" | "$1"[!0-9]* | *:"$1" | *:"$1"[!0-9]*) echo "$_one"; return ;; esac
	done
}

_new=
for _each in $wanted; do
	_name=${_each%%=*} _version=${_each#*=}
	_has=$(version_of "$manager" "$_name")
	[ -n "$_has" ] || continue
	_there=$(offered "$_name")
	if [ -n "$_version" ]; then _next=$(that "$_version" "$_there"); else _next=$(newest "$_name" "$_has" "$_there"); fi
	tell version "$_name $_has ${_next:--} $_there"
	if [ -z "$_next" ] || [ "$_next" = "$_has" ]; then continue; fi
	if [ "$manager" = apt ]; then _new="$_new $_name=$_next"; else _new="$_new $_name-$_next"; fi
done
if [ -n "$_new" ]; then tell besides "$(besides "$manager" "${_new# }")"; fi
