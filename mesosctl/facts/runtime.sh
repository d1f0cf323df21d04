# shellcheck shell=sh disable=SC2154
# Prints the releases of Mesos that lack a file, and what the releases in use consist of. See runtime.py.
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
