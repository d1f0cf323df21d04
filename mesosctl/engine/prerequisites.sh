# shellcheck shell=sh disable=SC2016,SC2154
# What an installation needs of a host: its size and software, room for data, and a time service. It follows deep_facts.sh,
# free_space.sh and facts/forward_chains.sh. The head sets data_folders (a line each), docker (1: Docker's data counts too),
# and docker_root (the inventory's data-root).

# docker_folders CONFIG: where the engine keeps its data, a line each. A new installation of Docker 29 leaves its images
# to containerd, whose settings are in CONFIG; an engine that does not answer may be or become one.
docker_folders() {
	_info=${docker_storage-}
	# A question would start an engine whose socket is active, and its containers with it.
	[ -n "$_info" ] || [ "${docker_main_pid:-0}" = 0 ] || _info=$(timeout 5 docker info --format '{{.DockerRootDir}}|{{.DriverStatus}}' 2>/dev/null)
	_data=${_info%%|*}
	echo "${docker_root:-${_data:-/var/lib/docker}}"
	# mesosctl lets a new engine keep its images in that root.
	[ -z "$docker_root" ] || command -v dockerd >/dev/null || return 0
	case $_info in "" | "|"* | *io.containerd.snapshotter*) ;; *) return 0 ;; esac
	_data=$(sed -n -e '/^[[:blank:]]*\[/q' -e "s/^[[:blank:]]*root *= *[\"']\([^\"']*\).*/\1/p" "$1" 2>/dev/null)
	echo "${_data:-/var/lib/containerd}"
}

if [ "$docker" = 1 ]; then
	data_folders="$data_folders$nl$(docker_folders /etc/containerd/config.toml)"
	list_forward_chains | sed -n "s/^all /$n blocking_chain /p"
fi
sed -n "s/^MemTotal: *\([0-9]*\) kB/$n memory \1/p" /proc/meminfo
df -Pk / /usr /var 2>/dev/null | awk -v n="$n" 'NR > 1 { print n, "disk", $4, $6 }'
# An engine that has answered is described by facts/docker.sh.
if [ "$docker" = 1 ] && [ -z "${docker_storage-}" ] && command -v docker >/dev/null; then
	tell docker "$(docker --version | sed 's/Docker version \([^, ]*\).*/\1/')"
fi
printf '%s\n' "$data_folders" | room
printf '%s\n' /etc /usr /usr/local /opt "$data_folders" | while read -r _directory; do
	_path=$_directory
	while [ -n "$_path" ] && [ ! -d "$_path" ]; do _path=${_path%/*}; done
	# of file systems that are mounted over each other, the last is visible
	_mount=$(timeout 10 findmnt --raw --noheadings --output OPTIONS,TARGET --target "${_path:-/}" 2>/dev/null)
	[ -z "$_mount" ] || tell mount "${_mount##*"$nl"} $_directory"
done
if [ -n "${SUDO_USER:-}" ] && timeout 10 sudo -n -l -U "$SUDO_USER" 2>/dev/null | tr ', ' '[\n*]' |
	grep -xE '!?log_(input|stdin)|(NO)?LOG_INPUT:' | tail -n 1 | grep -qi '^log'; then tell sudo_logs_input 1; fi
if [ -f /proc/sys/crypto/fips_enabled ] && read -r _fips </proc/sys/crypto/fips_enabled && [ "$_fips" = 1 ]; then tell hardening fips; fi
if [ -f /run/fapolicyd.pid ]; then tell hardening fapolicyd; fi
if [ -f "$L" ]; then tell held "$(cat "$L")"; fi
_container=$(systemd-detect-virt --container 2>/dev/null)
tell container "$_container"
# A container uses the clock of its machine.
if [ -d /run/systemd/system ] && [ "${_container:-none}" = none ]; then
	tell synchronised "$(timedatectl show -p NTPSynchronized --value 2>/dev/null)"
	# systemd answers with a paragraph for each unit. Report the active unit, or else the first installed one.
	_units="chronyd chrony systemd-timesyncd ntpsec ntpd ntp openntpd"
	# shellcheck disable=SC2086 # one word each
	tell time_service "$(systemctl show -p LoadState -p ActiveState $_units 2>/dev/null | awk -v RS= -v units="$_units" '
		BEGIN { split(units, names, " ") }
		/LoadState=loaded/ {
			sub(/.*ActiveState=/, "")
			if (!found || $1 == "active") found = names[NR] " " $1
			if ($1 == "active") exit
		}
		END { print found }')"
fi
