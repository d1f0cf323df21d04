# shellcheck shell=sh disable=SC2016,SC2154
# What an installation needs of a host: its size and software, room for data, and a time service. It follows deep_facts.sh
# and free_space.sh. The head sets data_folders (a line each), docker (1: Docker's data counts too), and docker_root
# (the inventory's data-root).

# docker_folders CONFIG: where the engine keeps its data, a line each. A new installation of Docker 29 leaves its images
# to containerd, whose settings are in CONFIG; an engine that does not answer may be or become one.
docker_folders() {
	_info=$(timeout 5 docker info --format '{{.DockerRootDir}}|{{.DriverStatus}}' 2>/dev/null)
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
fi
tell cpus "$(nproc)"
sed -n "s/^MemTotal: *\([0-9]*\) kB/$n memory \1/p" /proc/meminfo
df -Pk / /usr /var 2>/dev/null | awk -v n="$n" 'NR > 1 { print n, "disk", $4, $6 }'
# Without the option, Java would leave a folder in /tmp.
if command -v java >/dev/null; then tell java "$(java -XX:-UsePerfData -version 2>&1 | sed -n '1s/.*"\(.*\)".*/\1/p')"; fi
if command -v docker >/dev/null; then tell docker "$(docker --version | sed 's/Docker version \([^, ]*\).*/\1/')"; fi
if command -v timedatectl >/dev/null; then tell synchronised "$(timedatectl show -p NTPSynchronized --value 2>/dev/null)"; fi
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
if command -v systemd-detect-virt >/dev/null; then tell container "$(systemd-detect-virt --container)"; fi
if [ -d /run/systemd/system ]; then
	for _unit in chronyd chrony systemd-timesyncd ntpsec ntpd ntp openntpd; do
		case $(systemctl show -p LoadState -p ActiveState "$_unit.service" 2>/dev/null | tr '\n' ' ') in
		*LoadState=loaded*) ;;
		*) continue ;;
		esac
		_state=$(systemctl is-active "$_unit.service")
		tell time_service "$_unit $_state"
		if [ "$_state" = active ]; then break; fi
	done
fi
