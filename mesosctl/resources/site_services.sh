# Services that the site has set up without a package, under the name of one that mesosctl installs. A part of the
# prelude: see prelude.sh.
#
# A unit in /etc or /usr/local overrides the package's, so both can coexist; `spare_site_units` keeps the package's scripts
# away from it. Any other definition of the service would be replaced, so `list_replaced_files` causes a refusal.

# name_services PACKAGES: sets service_names, the services that these packages may bring. Dependencies are listed here too,
# because a host without package lists cannot name them.
name_services() {
	service_names=
	for _package in $1; do
		case ${_package%%=*} in
		docker.io | docker-ce | moby-engine) service_names="$service_names docker containerd" ;;
		containerd.io) service_names="$service_names containerd" ;;
		*) service_names="$service_names ${_package%%=*}" ;;
		esac
	done
}

# has_site_unit SERVICE: whether the site has a unit that overrides any package's. A mask is no unit.
has_site_unit() {
	for _folder in /etc/systemd/system /run/systemd/transient /run/systemd/system /usr/local/lib/systemd/system; do
		[ -f "$_folder/$1.service" ] || continue
		! grep -q '^# Written by mesosctl' "$_folder/$1.service"
		return
	done
	return 1
}

# may_have_site_units: whether the site has written any unit file. It starts no process.
may_have_site_units() {
	for _file in /etc/systemd/system/*.service /usr/local/lib/systemd/system/*.service; do
		if [ -f "$_file" ] && [ ! -L "$_file" ] && ! recorded "created $_file"; then return 0; fi
	done
	return 1
}

# is_unpackaged MANAGER PATH: whether a file exists that neither a package nor mesosctl has put there.
is_unpackaged() {
	[ -f "$2" ] && ! recorded "created $2" || return 1
	# dpkg knows a file of /usr/lib by only one of its two paths.
	if [ "$1" = apt ]; then [ -z "$(dpkg-query -S "$2" "${2#/usr}" 2>/dev/null)" ]; else ! rpm -qf "$2" >/dev/null 2>&1; fi
}

# has_settings SERVICE: whether the service's main file of settings exists, with which its package would start it.
has_settings() { [ -f "/etc/$1/$1.cfg" ] || [ -f "/etc/$1/$1.conf" ]; }

# list_replaced_files MANAGER PACKAGES: prints `SERVICE PATH` for each file of a site's service that the installation would
# overwrite, override or extend. The site's unit may have any name.
list_replaced_files() {
	name_services "$2"
	for _service in $service_names; do
		_files=
		if ! has_site_unit "$_service"; then
			_file=/usr/lib/systemd/system/$_service.service
			[ -f "$_file" ] || _file=${_file#/usr}
			! is_unpackaged "$1" "$_file" || _files=$_file

			# A removed package leaves its init script, with which the site may run another build.
			_file=/etc/init.d/$_service
			if is_unpackaged "$1" "$_file" || is_run_by_script "$_service"; then _files="$_files $_file"; fi

			# The package's unit would take this socket from a unit with another name.
			_file=/run/$_service/$_service.sock
			if grep -qs " $_file\$" /proc/net/unix && [ ! -L "/run/systemd/units/invocation:$_service.service" ]; then
				_files="$_files $_file"
			fi
		fi

		# A mere link to another program belongs to a service only if that service has other files.
		for _file in "/usr/sbin/$_service" "/usr/bin/$_service"; do
			[ ! -L "$_file" ] || [ -n "$_files" ] || has_site_unit "$_service" || continue
			! is_unpackaged "$1" "$_file" || _files="$_files $_file"
		done

		# The site's settings would include those that the package puts into this folder.
		_file=/etc/$_service/$_service.conf
		if grep -qs "^[^#]*$_service[.]conf[.]d/" "$_file" && is_unpackaged "$1" "$_file"; then _files="$_files $_file"; fi
		for _file in $_files; do echo "$_service $_file"; done
	done | awk '!seen[$0]++'
}

# is_run_by_script SERVICE: whether an init script has started processes that still run.
is_run_by_script() {
	[ -f "/run/systemd/generator.late/$1.service" ] && grep -qs "/system[.]slice/$1[.]service\$" /proc/[0-9]*/cgroup
}
