# shellcheck shell=sh disable=SC2154
# What is in the places that a run would take and that mesosctl has no record of. engine/claim_conflicts.py adds the calls and
# reads the lines. The functions sort_entries, program_of, unit_of and on_host are the prelude's.

# is_packaged FILE: whether an OS package ships it with this content.
is_packaged() {
	_real=$(readlink -f "$1")
	if [ -f /var/lib/dpkg/status ]; then
		_sum=$(md5sum <"$1") _sum=${_sum%% *}
		# dpkg knows files of /usr/lib by their former path, too
		! grep -qsF -e " $_real $_sum" -e "$_sum  ${_real#/}" -e "$_sum  ${_real#/usr/}" \
			/var/lib/dpkg/status /var/lib/dpkg/info/*.md5sums || return 0
	fi
	rpm -qf "$_real" >/dev/null 2>&1 && ! rpm -Vf --nodeps --noscripts "$_real" 2>&1 | grep -q "^..5.* $_real\$"
}

# inspect_file PATH
inspect_file() {
	if [ ! -f "$1" ]; then
		if [ -e "$1" ] || [ -L "$1" ]; then tell file "$1 -"; fi
	elif head -n 3 "$1" | grep -q 'Written by mesosctl'; then
		tell marked "$1"
	elif [ -s "$1" ] && ! is_packaged "$1"; then
		tell file "$1 $(sha256sum <"$1")"
	fi
}

# is_configured PATTERN: whether a file that mesosctl wrote has it. The manifest may have no other record of a
# directory that mesosctl did not create.
is_configured() {
	printf '%s\n' "$manifest" | sed -n -e 's/^created //p' -e 's/^original //p' | tr '\n' '\0' |
		xargs -0 -r grep -lsE -d skip -e "$1" | grep -q .
}

# inspect_directory PATH ENTRIES PATTERN
inspect_directory() {
	sort_entries "$1" "$2"
	if [ -z "$own_names$other_names" ] || is_configured "$3"; then return; fi
	tell directory "$1 $(stat -L -c '%A %U %G' "$1")"
	tell own_names "$1 $own_names"
	tell other_names "$1 $other_names"
}

# inspect_port PORT: a line `PORT UNIT PROGRAM PLACE NAME` for each process that listens there.
inspect_port() {
	for _pid in $(ss -Hltnp "sport = :$1" 2>/dev/null | grep -o 'pid=[0-9]*' | sort -u); do
		_pid=${_pid#pid=} _place=container
		_unit=$(unit_of "$_pid") _program=$(program_of "$_pid")
		! on_host "$_pid" || _place=host
		_name=$(cat "/proc/$_pid/comm" 2>/dev/null)
		# one that has ended meanwhile has lost its command line
		[ -z "$(command_line "$_pid")" ] || tell holder "$1 ${_unit:--} ${_program:--} $_place $_name"
	done
}
