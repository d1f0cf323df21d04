# shellcheck shell=sh disable=SC2154,SC3012,SC3013,SC3067
# Sends the files whose proxy settings may win over mesosctl's; read by proxy_overrides.py. See host.sh for tell.
#
# The head sets override_tools (the switches that are on), override_users (whose homes are searched), override_paths
# (lines of SWITCH KIND PATH), and override_root, which is put before all paths. No process is started for a single file.

# add_candidate KIND PATH: lists a file, or fails if there is none. A link to a listed file gets that file's path.
add_candidate() {
	[ -f "$2" ] || return 1
	_listed=
	for _other in $_candidates; do
		if [ "$_other" -ef "$2" ]; then _listed=$_other; fi
	done
	[ -n "$_listed" ] || _candidates=$_candidates$2$nl

	# Even root cannot write to an immutable file or a read-only file system.
	if [ "$_owner" != root ] || { [ ! -O "$2" ] && [ -L "$2" ]; }; then _access=foreign
	elif [ -w "$2" ] && [ -w "${2%/*}" ]; then _access=writable
	else _access=read-only
	fi
	_other=${_listed:-$2}
	tell override_file "$1 $_access ${_other#"$override_root"}"
	[ -z "$_listed" ]
}

# resolve_include TEXT FROM: sets _included to the file that TEXT begins with, as the file FROM means it.
resolve_include() {
	_included=${1#"${1%%[!\"\' 	-]*}"}
	_included=${_included%%[\"\'\; 	]*}
	case $_included in
	/*) _included=$override_root$_included ;;
	\~/* | \$HOME/* | \$\{HOME\}/*) _included=$_user_home/${_included#*/} ;;
	*) _included=${2%/*}/$_included ;;
	esac
}

# add_with_includes KIND PATH: also lists the files that it includes. Shells include so much that only lines which mention
# a proxy are followed.
# shellcheck disable=SC2094 # the file is only read
add_with_includes() {
	add_candidate "$1" "$2" || return 0
	# $3 is git's section, and $4 is set after mesosctl's block.
	set -- "$1" "$2" "" ""
	while IFS=' 	' read -r _line || [ -n "$_line" ]; do
		case $1:$_line in
		apt*:\#include*) resolve_include "${_line#\#include}" "$2" && add_with_includes "$1" "$_included" ;;
		"git-system:# END mesosctl proxy") set -- "$1" "$2" "" after ;;
		"$1:#"*) ;;
		git*:\[*) set -- "$1" "$2" "$_line" "$4" ;;
		git*:path*=*)
			case $1$4$3 in "git[include]" | "git-systemafter[include]")
				resolve_include "${_line#*=}" "$2" && add_with_includes git "$_included"
				;;
			esac
			;;
		docker-unit*:EnvironmentFile=*) resolve_include "${_line#*=}" "$2" && add_candidate docker-environment "$_included" ;;
		other:EnvironmentFile=*) resolve_include "${_line#*=}" "$2" && add_candidate other "$_included" ;;
		shell*:*". "*[Pp]rox*) resolve_include "${_line##*. }" "$2" && add_with_includes "$1" "$_included" ;;
		shell*:*"source "*[Pp]rox*) resolve_include "${_line##*source }" "$2" && add_with_includes "$1" "$_included" ;;
		esac
	done <"$2"
}

is_searched() { case " $override_tools " in *" $1 "*) return 0 ;; *) return 1 ;; esac; }

# add_tool_files PREFIX FOLDER: lists the files of override_paths that begin with PREFIX, which stands for FOLDER.
add_tool_files() {
	for _entry in $override_paths; do
		is_searched "${_entry%% *}" || continue
		_entry=${_entry#* }
		case $_entry in *" $1/"*) add_with_includes "${_entry%% *}" "$2/${_entry#*/}" ;; esac
	done
}

add_apt_folder() {
	for _file in "$_etc"/apt/apt.conf.d/*; do
		case ${_file##*/} in *[!A-Za-z0-9_.-]* | 90mesosctl-proxy) continue ;; *.conf) ;; *.*) continue ;; esac
		if [ "${_file##*/}" \> 90mesosctl-proxy ]; then add_with_includes apt "$_file"; else add_candidate apt-early "$_file"; fi
	done
}

# Prints the profiles that bash reads after mesosctl's. It sorts them by the host's locale, or else by the SSH client's.
list_profiles_after_ours() {
	for _file in "$_etc"/profile.d/*.sh proxy.sh; do echo "${_file##*/}"; done | (
		unset LC_ALL
		set -a
		LANG=en_US.UTF-8
		# shellcheck source=/dev/null
		for _file in "$_etc/default/locale" "$_etc/locale.conf"; do [ ! -r "$_file" ] || . "$_file"; done >/dev/null </dev/null
		exec sort -u
	) 2>/dev/null | sed -n '/^proxy\.sh$/,${//!p;}'
}

# is_late_profile PATH: whether bash, or a shell that ignores the locale, reads a file of profile.d after mesosctl's.
is_late_profile() {
	case $_late_profiles in *"$nl${1##*/}$nl"*) ;; *) [ "${1##*/}" \> proxy.sh ] ;; esac
}

add_variable_files() {
	add_candidate environment "$_etc/environment"
	for _file in npmrc pip.conf; do add_candidate other "$_etc/$_file"; done
	for _file in "$_etc"/systemd/system.conf "$_etc"/systemd/system.conf.d/*.conf; do add_candidate systemd "$_file"; done
	for _file in bash.bashrc bashrc; do add_with_includes shell-rc "$_etc/$_file"; done
	add_with_includes shell-login "$_etc/profile"
	_late_profiles=$nl$(list_profiles_after_ours)$nl
	for _file in "$_etc"/profile.d/*.sh "$_etc"/profile.d/sh.local; do
		if is_late_profile "$_file"; then add_with_includes shell-login "$_file"; fi
	done
}

# is_sites_file PATH: whether there is a file that lacks mesosctl's heading.
is_sites_file() {
	[ -f "$1" ] || return 1
	while read -r _line; do
		case $_line in "#"*"Written by mesosctl"*) return 1 ;; esac
	done <"$1"
}

encode_file() { [ ! -f "$1" ] || base64 -w 0 <"$1"; }

# send_former_file PATH BACKUP: sends what the site has written in a file that mesosctl replaces, and in its copy.
send_former_file() {
	_present='' _copy=$override_root${1%.*}-former.${1##*.} _backup=$override_root/var/lib/mesosctl/original/$2
	if is_sites_file "$override_root$1"; then _present=$(encode_file "$override_root$1"); fi
	if [ -n "$_present" ] || [ -f "$_copy" ] || [ -r "$_backup" ]; then
		tell override_former "$1:$_present:$(encode_file "$_copy"):$(encode_file "$_backup")"
	fi
}

# Lists the profiles that mesosctl's own overrides or replaces. Call it last, because a later file may include them.
add_early_profiles() {
	for _file in "$_etc"/profile.d/*.sh; do
		[ -f "$_file" ] || continue
		[ "${_file##*/}" != proxy.sh ] || is_sites_file "$_file" || continue
		is_late_profile "$_file" || add_candidate shell-early "$_file"
	done
}

add_docker_files() {
	_has_unit=
	for _folder in "$_etc/systemd/system" "$override_root/run/systemd/system" "$override_root/usr/lib/systemd/system"; do
		for _file in "$_folder/docker.service" "$_folder/snap.docker.dockerd.service"; do
			if [ -z "$_has_unit" ] && [ -f "$_file" ]; then _has_unit=1 && add_with_includes docker-unit-early "$_file"; fi
		done
		for _file in "$_folder"/docker.service.d/*.conf "$_folder"/snap.docker.dockerd.service.d/*.conf; do
			if [ "${_file##*/}" \> http-proxy.conf ]; then add_with_includes docker-unit "$_file"
			elif [ "${_file##*/}" != http-proxy.conf ]; then add_with_includes docker-unit-early "$_file"
			fi
		done
	done
	# The unit of Debian's package will read this file.
	[ -n "$_has_unit" ] || add_candidate docker-environment "$_etc/default/docker"
	add_candidate docker-json "$_etc/docker/daemon.json"
	add_candidate docker-json "$override_root/var/snap/docker/current/config/daemon.json"
}

# Lists the files of other services. Call it last, so that a shared file gets Docker's path.
add_other_units() {
	for _file in "$_etc"/systemd/system/*.service "$_etc"/systemd/system/*.service.d/*.conf; do
		case ${_file#"$_etc"/systemd/system/} in docker.* | snap.docker.* | mesos-* | marathon.* | zookeeper.*) continue ;; esac
		# A unit that is a link is only an alias.
		case $_file in *.service) [ ! -L "$_file" ] || continue ;; esac
		[ "$_file" -ef "$_etc/systemd/system/docker.service.d/http-proxy.conf" ] || add_with_includes other "$_file"
	done
}

# A file keeps the first kind that it is listed with, so the tools come before the other programs.
add_home_files() {
	add_tool_files "~" "$_user_home"
	if is_searched profile; then
		for _file in "$_user_home"/.bashrc "$_user_home"/.bash_aliases "$_user_home"/.bashrc.d/*; do add_with_includes shell-rc "$_file"; done
		for _file in .profile .bash_profile .bash_login; do add_with_includes shell-login "$_user_home/$_file"; done
		for _file in .curlrc .config/curlrc; do add_candidate curl "$_user_home/$_file"; done
		for _file in .docker/config.json .npmrc .config/pip/pip.conf .gradle/gradle.properties; do
			add_candidate other "$_user_home/$_file"
		done
	fi
}

send_override_files() {
	# shellcheck disable=SC2086 # one word each
	set -- $override_users
	_former_ifs=$IFS IFS=$nl
	_candidates='' _owner=root _user_home=/nonexistent _etc=$override_root/etc

	if is_searched packages; then add_apt_folder; fi
	add_tool_files "" "$override_root"
	if is_searched profile; then add_variable_files; fi
	if is_searched docker; then add_docker_files; fi
	for _owner; do
		case $_owner in *[!A-Za-z0-9._-]*) continue ;; esac
		eval "_user_home=~$_owner"
		_user_home=$override_root$_user_home
		add_home_files
	done

	_owner=root
	if is_searched profile; then add_early_profiles; fi

	# A file that mesosctl has edited must be restored even if its tool is off now.
	for _file in "$override_root"/var/lib/mesosctl/proxy-overrides/*; do
		if [ -f "$_file" ] && { read -r _edited && read -r _line; } <"$_file"; then
			tell override_note "$_line"
			add_candidate noted "$override_root$_edited"
		fi
	done

	[ -z "$override_tools" ] || add_other_units

	send_former_file /etc/profile.d/proxy.sh %etc%profile.d%proxy.sh
	for _folder in docker.service.d snap.docker.dockerd.service.d; do
		send_former_file "/etc/systemd/system/$_folder/http-proxy.conf" "%etc%systemd%system%$_folder%http-proxy.conf"
	done

	# With -z, a text file is a single line.
	# shellcheck disable=SC2086 # one line each
	[ -z "$_candidates" ] || tell override_texts "$override_root:$(grep -aHiszZ prox $_candidates | base64 -w 0)"
	IFS=$_former_ifs
}

send_override_files
