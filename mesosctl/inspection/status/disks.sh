# shellcheck shell=sh disable=SC2154
# The blocks and inodes of the file systems that the cluster writes to. It follows free_space.sh. The head sets data_folders (a
# line each) and has_docker (1: the host's agent runs containers).

# docker_folders: where Docker and containerd keep their data. The engine is not asked: that is slow, and would start it.
docker_folders() {
	_docker=$(sed -n 's/.*"data-root" *: *"\([^"]*\)".*/\1/p' /etc/docker/daemon.json 2>/dev/null)
	_containerd=$(sed -n -e '/^[[:blank:]]*\[/q' -e "s/^[[:blank:]]*root *= *[\"']\([^\"']*\).*/\1/p" \
		/etc/containerd/config.toml 2>/dev/null)
	for _folder in "${_docker:-/var/lib/docker}" "${_containerd:-/var/lib/containerd}"; do
		[ ! -d "$_folder" ] || echo "$_folder"
	done
}

{
	printf '%s\n' "$data_folders"
	[ -z "$has_docker" ] || docker_folders
} | file_systems avail,used,iavail,itotal | awk -v n="$n" '$1 ~ /^[0-9]+$/ { print n, "space", $0 }'
