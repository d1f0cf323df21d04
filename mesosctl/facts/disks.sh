# Facts about the data disks of an agent; read by disks.py, which also sets the variables: disk_paths and disk_mounts
# have a path on each line, and all are empty for a host without disks. See host.sh for tell.

# disk_size PATH: the size of the file system that the directory is, or will be, in.
disk_size() {
	_near=$1
	while [ -n "$_near" ] && [ ! -e "$_near" ]; do _near=${_near%/*}; done
	tell disk_size "$(stat -f -c '%b %S' "${_near:-/}") $1"
}

# disk_is_known PATH: whether the agent's own records have that disk, so that its content is a volume or trash.
disk_is_known() {
	cat "$disk_work_dir/meta/slaves/latest/slave.info" "$disk_work_dir"/meta/resources/resources* 2>/dev/null |
		LC_ALL=C tr -c '\040-\176' '\n' | tr '"' '\n' |
		disk=$1 awk 'substr($0, length($0) - length(ENVIRON["disk"]) + 1) == ENVIRON["disk"] && length($0) <= length(ENVIRON["disk"]) + 3 { known = 1 } END { exit !known }'
}

if [ -n "$disk_work_dir" ]; then
	disk_size "$disk_work_dir"
	printf '%s\n' "$disk_paths" | while IFS= read -r _disk; do disk_size "$_disk"; done
	printf '%s\n' "$disk_mounts" | while IFS= read -r _disk; do
		mountpoint -q "$_disk" 2>/dev/null || continue
		tell disk_mounted "$_disk"
		disk_is_known "$_disk" ||
			find "$_disk/" -mindepth 1 -maxdepth 1 ! -name lost+found | head -n 10 | sed "s|^|$n disk_entry |"
	done
fi
