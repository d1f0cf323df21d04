# shellcheck shell=sh disable=SC2154
# Prints the state of an upgrade, the unpacked archives, and the builds of the runtime. See runtime.py.
if [ -f "$S/former/paths" ] && [ ! -f "$S/former/complete" ]; then note upgrading 1; fi
for _file in /opt/*/.mesosctl-archive /opt/*/*/.mesosctl-archive; do
	# A power cut has emptied a release whose fingerprint is empty: see is_emptied in resources/archives.sh.
	if [ -f "${_file%/*}/.mesosctl-files" ] && ! read -r _sum <"${_file%/*}/.mesosctl-files"; then continue; fi
	if [ -f "$_file" ] && read -r _sum <"$_file"; then note release "${_file%/*} $_sum"; fi
done

for _folder in /opt/mesos/*; do
	if [ ! -L "$_folder" ]; then
		if lacks_file "$_folder"; then note incomplete_release "$_folder $_lacking"; fi
		continue
	fi

	_sources='' _former='' _libraries=''
	[ ! -f "$_folder/.mesosctl-sources" ] || read -r _sources <"$_folder/.mesosctl-sources"
	for _file in "$S"/former/files/*"%mesos%${_folder##*/}"; do
		[ ! -L "$_file" ] || _former=$(readlink "$_file")
	done
	for _file in "$_folder"/lib/mesosctl/lib/python*/site-packages/*.dist-info; do
		[ ! -d "$_file" ] || _libraries="$_libraries ${_file##*/}"
	done
	note linked_release "$_folder $(readlink "$_folder")|$_former|$_sources|$_libraries"
done
