# shellcheck shell=sh disable=SC2154
# file_systems COLUMNS: what df says about the file system of each folder on standard input, or of the nearest one above it
# that exists.
file_systems() {
	while read -r _path; do
		while [ -n "$_path" ] && [ ! -d "$_path" ]; do _path=${_path%/*}; done
		if [ -n "$_path" ]; then timeout 10 df -k --output="$1,target" "$_path"; fi
	done
}

# room: the space that an installation has in those folders. With hardly any inodes left it has none.
room() {
	file_systems avail,iavail,itotal | awk -v n="$n" '
		$1 !~ /^[0-9]+$/ { next }
		{ free = $1; left = $2; total = $3; sub(/^ *[^ ]+ +[^ ]+ +[^ ]+ +/, "") }
		total > 0 && left < 5000 { free = 0; $0 = $0 " (" left " inodes left)" }
		!seen[$0]++ { print n, "disk", free, $0 }'
}
