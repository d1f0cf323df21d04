# shellcheck disable=SC2013,SC2016
# Facts about the Docker engine of a host; read by docker.py. See host.sh for tell, note and the variables.
# The head of the program sets docker_repository: Docker's repository without its scheme, or nothing;
# docker_root, the inventory's data-root;
# and docker_declared, which is not empty if the host is to have registry mirrors or `docker.settings`.

# docker_installed: sets _engines, the installed engines among the usual packages of Debian as `NAME VERSION`, and _cli,
# which is not empty if docker-cli is installed. It reads dpkg's database and then its journal, as dpkg-query does, which
# takes ten times as long because it parses every package.
docker_installed() {
	[ -z "${_engines+read}" ] || return 0
	set -- /var/lib/dpkg/updates/[0-9]*
	[ -f "$1" ] || shift
	_engines='' _cli='' _name='' _records=$nl
	# dpkg writes Status and Version among the first 15 fields; a later record replaces an earlier one
	_rest=$(grep -ahsxE -A 15 'Package: (docker[.]io|docker-ce|moby-engine|docker-cli)' /var/lib/dpkg/status "$@")
	while IFS= read -r _line; do
		_value=${_line#* }
		case ${_line%% *} in
		Package:) _name=$_value _version='' _status='' ;;
		Status:) _status=${_value##* } ;;
		Version:) _version=$_value ;;
		*) continue ;;
		esac
		_records="$nl$_name $_status $_version$_records"
	done <<-END
		$_rest
	END
	for _name in docker.io docker-ce moby-engine docker-cli; do
		_value=${_records#*"$nl$_name "} _value=${_value%%"$nl"*}
		case $_name:$_value in
		docker-cli:installed\ *) _cli=+ ;;
		*:installed\ *) _engines="${_engines:+$_engines$nl}$_name ${_value#* }" ;;
		esac
	done
}

# docker_package PATH: sets _package, the name and version of the package that a program belongs to.
docker_package() {
	_package=
	if command -v dpkg-query >/dev/null; then
		# looking up the usual names is faster than searching a file's package
		docker_installed
		_package=$_engines
		if [ -z "$_package" ]; then
			_package=$(dpkg-query -S "$(readlink -f "$1")" 2>/dev/null | sed -n '1s/[:,].*//p')
			[ -z "$_package" ] || _package=$(dpkg-query -W -f '${Package} ${Version}' "$_package")
		fi
	elif command -v rpm >/dev/null; then
		_package=$(rpm -qf --qf '%{NAME} %{VERSION}-%{RELEASE}\n' "$(readlink -f "$1")" 2>/dev/null | sed -n '/ .* /d; 1p')
	fi
}

# A template for `docker inspect` that prints the id of a container's Mesos task, or nothing.
docker_task_id='{{range .Config.Env}}{{$word := split . "="}}{{if eq (index $word 0) "MESOS_TASK_ID"}}{{index $word 1}}{{end}}{{end}}'

# docker_recent_restart: if the engine was restarted within the last hour, tells when, and when each container exited.
docker_recent_restart() {
	[ -d /run/systemd/system ] || return 0
	_times=$(TZ=UTC systemctl show -p ActiveExitTimestamp -p ActiveEnterTimestamp "$_service.service" 2>/dev/null)
	_stopped=${_times#*ActiveExitTimestamp=} _started=${_times#*ActiveEnterTimestamp=}
	_stopped=${_stopped%%"$nl"*} _started=${_started%%"$nl"*}
	# An engine that has run since the boot has never stopped.
	case $_stopped in *:*) ;; *) return 0 ;; esac
	_seconds=$(date -d "$_started" +%s 2>/dev/null) && [ $(($(date +%s) - _seconds)) -lt 3600 ] || return 0

	note docker_restart "$(date -u -d "$_stopped" +%FT%T) $(date -u -d "$_started" +%FT%T)"
	timeout 10 "$_client" ps --quiet --filter status=exited 2>/dev/null | head -n 500 |
		xargs -r timeout 20 "$_client" inspect --format "{{.State.FinishedAt}} {{.Name}} $docker_task_id" 2>/dev/null |
		sed "s/^/$n docker_exited /"
}

# docker_ask_socket: sets _said as `docker info` does below, for a third of its CPU time. It fails if the answer is not the
# usual one, or if the client may use another socket. `check` and `doctor` always test the client.
docker_ask_socket() {
	[ "$deep" != 1 ] && [ "$_client" = docker ] && [ -S /var/run/docker.sock ] && locate docker && locate curl || return
	[ -z "${DOCKER_HOST-}${DOCKER_CONTEXT-}${DOCKER_CONFIG-}" ] && [ ! -d ~/.docker/contexts ] || return

	# shellcheck disable=SC2046 # a word for each field
	set -- $(curl -q -sf -m 5 --noproxy '*' --unix-socket /var/run/docker.sock http://localhost/info |
		grep -oE '"(ContainersRunning|ServerVersion|LocalNodeState|LiveRestoreEnabled)":[^,}]+' | tr '":' '  ')
	[ $# = 8 ] && [ "$1 $3 $5 $7" = "ContainersRunning ServerVersion LocalNodeState LiveRestoreEnabled" ] || return
	_said="$8 $6 $4 $2"
}

# docker_list_names [--all]
docker_list_names() {
	_names=$(timeout 20 "$_client" ps "$@" --format '{{.Names}}' 2>/dev/null) || note docker_client_failed 1
	for _name in $_names; do note docker_name "$_name"; done
}

# docker_find_data: whether an engine has ever run on this host, and what it has stored.
docker_find_data() {
	_value=$(sed -n 's/.*"data-root" *: *"\([^"]*\)".*/\1/p' "$_config" 2>/dev/null)
	for _file in "${_value:=/var/lib/docker}"/containers/* "$_value"/image/*/imagedb/content/*/* "$_value"/volumes/*/; do
		if [ -e "$_file" ]; then note docker_data 1 && break; fi
	done
	for _file in /var/lib/docker "$_value" "${docker_root:-$_value}"; do
		[ ! -d "$_file/containers" ] || note docker_has_started 1
	done
	[ "$_value$docker_root" != /var/lib/docker ] || return 0

	_value=$(timeout 10 containerd config dump 2>/dev/null | sed -n 's/^root = .\(.*\).$/\1/p')
	note docker_containerd_root "${_value:=/var/lib/containerd}"
	# containerd may also have images of other programs. Docker's namespace is moby.
	set -- "$_value"/io.containerd.content.v1.content/blobs/*/*
	if [ -e "$1" ] && grep -qs moby "$_value"/io.containerd.metadata.v1.bolt/meta.db; then note docker_containerd_images 1; fi
}

# docker_engine: the engine that is installed, and what a restart would do to its containers.
docker_engine() {
	_service=docker _client=docker _config=/etc/docker/daemon.json
	locate dockerd || locate dockerd-current
	for _snap in /var/lib/snapd/snap /snap; do
		if [ -z "$_path" ] && [ -x $_snap/docker/current/bin/dockerd ]; then
			_path=$_snap/docker/current/bin/dockerd
			_service=snap.docker.dockerd _client=$_snap/bin/docker _config=/var/snap/docker/current/config/daemon.json
		fi
	done
	if [ -z "$_path" ]; then
		! command -v docker >/dev/null || case $(docker --version 2>/dev/null) in podman*) note docker_podman 1 ;; esac
		return
	fi
	note docker_path "$_path"
	note docker_service "$_service"
	case $_service in
	snap.*) _package="snap $(readlink "$_snap/docker/current")" ;;
	*) docker_package "$_path" ;;
	esac
	note docker_package "$_package"
	! command -v "$_client" >/dev/null || note docker_client "$_client"
	_is_ours='' _is_started=''
	if recorded "package ${_package%% *}"; then _is_ours=1 && note docker_ours 1; fi
	if recorded "started $_service" || recorded "enabled $_service"; then _is_started=1 && note docker_started_by_us 1; fi
	if [ -e "$S/docker-restart" ] || [ -e "$S/docker-tasks" ] || [ -e "$S/$_service-units" ]; then note docker_restarting 1; fi
	_pid=
	if [ -d /run/systemd/system ] && [ "$_service" = docker ]; then
		_pid=$docker_main_pid
	elif [ -d /run/systemd/system ]; then
		_pid=$(systemctl show -p MainPID "$_service.service" 2>/dev/null)
		_pid=${_pid#MainPID=}
	elif [ -f /run/docker.pid ]; then
		read -r _pid </run/docker.pid
	fi
	[ "${_pid:-0}" != 0 ] && [ -r "/proc/$_pid/cmdline" ] || return 0
	note docker_pid "$_pid"
	docker_flags=$nl$(tr '\0' '\n' <"/proc/$_pid/cmdline")$nl
	case $docker_flags in
	*"$nl--config-file="* | *"$nl--config-file$nl"*) _named=${docker_flags##*"$nl--config-file"?} && _named=${_named%%"$nl"*} ;;
	*) _named= ;;
	esac
	_config=${_named:-$_config}
	note docker_config "$_config"
	if ! docker_ask_socket; then
		_format='{{.LiveRestoreEnabled}} {{.Swarm.LocalNodeState}} {{.ServerVersion}} {{.ContainersRunning}}'
		_said=$(timeout 10 "$_client" info --format "$_format|{{.DockerRootDir}}|{{.DriverStatus}}" 2>/dev/null) || return 0
		# shellcheck disable=SC2034 # engine/prerequisites.sh reads it
		docker_storage=${_said#*|}
		_said=${_said%%|*}
	fi
	note docker_info "${_said% *}"
	if [ "$deep" = 1 ]; then
		docker_recent_restart
		# The device docker0 shows 1500 while no container runs, whatever the engine is configured with.
		note docker_mtu "$(timeout 10 "$_client" network inspect --format '{{index .Options "com.docker.network.driver.mtu"}}' bridge 2>/dev/null)"
	fi
	[ -z "$docker_declared" ] || note docker_report "$(timeout 20 "$_client" info --format '{{json .}}' 2>/dev/null)"
	if [ -n "$docker_has_dependents" ] || [ "$_service ${_said##* }" != "docker 0" ]; then
		# shellcheck disable=SC2046 # a word for each unit
		_names=$(list_dependents "$_service" $(list_attached_units "$_service")) || note docker_client_failed 1
		for _name in $_names; do note docker_unit "$_name"; done
	fi
	if [ -z "$_is_ours" ]; then
		[ -z "$_is_started" ] || docker_list_names --all
		[ ! -f "$S/docker-woken" ] || note docker_woken "$(cat "$S/docker-woken")"
	elif [ "${_said##* }" != 0 ]; then
		docker_list_names
	fi
	case $_said in true\ *)
		case $docker_flags in *"$nl--live-restore$nl"* | *"$nl--live-restore="[1tT]*) note docker_live_restore_flag 1 ;; esac
		# The containers are safe unless the file turns live-restore off for the next daemon.
		grep -qszE '"live-restore"[[:space:]]*:[[:space:]]*false' "$_config" || return 0
		;;
	esac
	case $_said in *\ 0) return 0 ;; esac
	_running=$("$_client" ps --quiet 2>/dev/null) || note docker_client_failed 1
	# shellcheck disable=SC2086
	[ -z "$_running" ] || "$_client" inspect --format "{{.Name}} $docker_task_id" $_running 2>/dev/null |
		sed "s|^/|$n docker_container |"
}
# The running daemon's command line, with an argument on each line. For a stopped one, the lines that give it flags.
docker_flags=
for _name in settings settings.pending mirrors live-restore; do
	[ -f "$S/docker-$_name" ] || continue
	read -r _value <"$S/docker-$_name"
	note "docker_own_$_name" "$_value"
	[ $_name = live-restore ] || docker_declared=1
done
docker_engine
# An interrupted restart may have left its temporary live-restore in the file.
_file=$S/docker-restart
if [ -f "$_file/sum" ] && sha256sum <"$_config" | cmp -s - "$_file/sum"; then _file=$_file/before; else _file=$_config; fi
[ ! -e "$_file" ] || tell docker_settings "$(base64 -w 0 <"$_file")"
for _file in "$S"/docker-*.created; do
	if [ -e "$_file" ] || recorded "created $_config"; then [ -L "$_config" ] || note docker_created 1; fi
done
if [ -z "$docker_flags" ] && [ -n "$docker_repository" ]; then
	docker_flags=$(grep -hs '^[^#]*--' /etc/default/docker /etc/sysconfig/docker* /lib/systemd/system/docker.service \
		/etc/systemd/system/docker.service /etc/systemd/system/docker.service.d/*.conf)
	[ ! -f /var/lib/docker/swarm/state.json ] || note docker_info '- active'
fi
for _name in $docker_flags; do
	# In a file, the first flag may follow a variable's name.
	case $_name in -*) ;; *[=\"\']--*) _name=--${_name#*--} ;; *) continue ;; esac
	note docker_flag "${_name%%[!a-zA-Z0-9-]*}"
done
[ -z "$docker_declared" ] || docker_find_data
if [ -n "$docker_repository" ] && command -v apt-get >/dev/null; then
	# each file by itself, because apt reads none if two contradict each other
	for _file in $(grep -lsF -e "$docker_repository" /etc/apt/sources.list /etc/apt/sources.list.d/*.list /etc/apt/sources.list.d/*.sources); do
		grep -q '^# Written by mesosctl' "$_file" ||
			apt-get -o Dir::Etc::SourceList="$_file" -o Dir::Etc::SourceParts=/dev/null indextargets --no-release-info \
				--format "$n docker_source $_file \$(SITE) \$(RELEASE) \$(COMPONENT)" 'Created-By: Packages' 2>/dev/null
	done
fi
_file=/etc/yum.repos.d/docker-ce.repo
if [ -f $_file ] && grep -qs '^baseurl=.*/linux/centos/8/' $_file; then note docker_centos_8 1; fi
# since Debian 13 docker.io only recommends its client, docker-cli
if [ -n "$docker_repository" ] && command -v dpkg-query >/dev/null; then
	docker_installed
	if [ -n "$_cli" ] ||
		{ ! command -v docker && apt-cache show docker.io 2>/dev/null | grep '^Recommends:.* docker-cli'; } >/dev/null; then
		note docker_cli 1
	fi
fi
# From RHEL 10 on, a kernel may lack a module that dockerd needs. A package that mesosctl has installed for this kernel
# remains among the engine's packages, so that `reset` removes it.
if [ -n "$docker_repository" ] && read -r _release </proc/sys/kernel/osrelease; then
	case $manifest in *"-modules-extra-${_release%.*}"*) _release= ;; esac
	case $_release in
	*.el[1-9][0-9]*) if [ -d /sys/module/xt_addrtype ] || modinfo xt_addrtype >/dev/null 2>&1; then note docker_addrtype 1; fi ;;
	esac
fi
# Debian's kernel enables AppArmor, but its packages only recommend the parser.
if [ -d /sys/kernel/security/apparmor ] && ! locate apparmor_parser && grep -qsx Y /sys/module/apparmor/parameters/enabled; then
	# The profile of an engine that was removed stays loaded only until the next boot.
	{ locate dockerd && grep -qs '^docker-default ' /sys/kernel/security/apparmor/profiles; } || note docker_lacks_parser 1
fi
_file=/usr/local/lib/mesosctl-apparmor
for _file in $_file $_file/apparmor_parser /etc/systemd/system/docker.service.d/00-mesosctl-apparmor.conf; do
	[ ! -e "$_file" ] || note docker_apparmor_path "$_file"
done
