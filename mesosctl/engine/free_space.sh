# shellcheck shell=sh disable=SC2154
# The file system of each folder, or of the nearest one above it that exists. A file system with hardly any inodes left takes no
# new files, however much space is free.
room() {
	while read -r _path; do
		while [ -n "$_path" ] && [ ! -d "$_path" ]; do _path=${_path%/*}; done
		if [ -n "$_path" ]; then timeout 10 df -k --output=avail,iavail,itotal,target "$_path"; fi
	done | awk -v n="$n" '
		$1 !~ /^[0-9]+$/ { next }
		{ free = $1; left = $2; total = $3; sub(/^ *[^ ]+ +[^ ]+ +[^ ]+ +/, "") }
		total > 0 && left < 5000 { free = 0; $0 = $0 " (" left " inodes left)" }
		!seen[$0]++ { print n, "disk", free, $0 }'
}
