"""The pieces of shell with which `package` links a release into the prefix. They are templates for `str.format`."""

WANTED = """\
wanted() {{
	cd {source}/ 2>/dev/null || return 0
	ls -d {items} 2>/dev/null{others}
}}
"""
"""Prints the files of a release that a folder should link to, one relative path a line."""

NO_SCRIPTS = " | grep -vxE 'sbin/mesos-(daemon|start-[a-z]+|stop-[a-z]+)[.]sh'"
"""For a release whose start and stop scripts are replaced."""

LINKED_LIBRARIES = """
	for item in lib/*.so*; do
		case $item in lib/libmesos*) ;; *) [ ! {prefix}/"$item" -ef "$item" ] || echo "$item" ;; esac
	done"""
"""Keeps the links that `SUPPLY` has made."""

PLACED = """\
placed() {{
	cd {prefix}/ 2>/dev/null || return 0
	find {folders} -maxdepth 1 -lname '{source}/*' 2>/dev/null
}}
"""
"""Prints the links of the folder that lead into a release, in the same form."""

REMOVE = """\
placed | while read -r item; do rm {prefix}/"$item" && ascend - {prefix}/"$item"; done
"""

REFRESH = """\
[ $? = 0 ] && ldconfig
"""
"""Finds libmesos.so: the linker searches its cache, not the folders."""

MISSING = """\
lacking() {{
	ldd {prefix}/lib/libmesos.so {prefix}/sbin/mesos-agent {prefix}/sbin/mesos-master \\
		{prefix}/libexec/mesos/mesos-* 2>/dev/null |
		sed -n -e 's/^[[:space:]]*\\(.*\\) => not found.*/\\1/p' -e "s/.*: version .\\(.*\\)' not found.*/\\1/p" |
		sort -u | tr '\\n' ' '
}}
"""

SUPPLY = """\
supply() {{
	for name in $(lacking); do
		[ -e {source}/lib/"$name" ] && parents {prefix}/lib/"$name" &&
			ln -s {source}/lib/"$name" {prefix}/lib/"$name" && return 0
	done
	return 1
}}
while ldconfig && supply; do :; done
"""
"""Links the libraries that a tarball brings, each of which may need another. Only those that the system lacks: any
other would replace the system's for all programs of the host."""

PLACE = """\
wanted | while read -r item; do
	path={prefix}/$item
	if [ -e "$path" ] || [ -L "$path" ]; then
		echo "$path is there already and is not mesosctl's: remove it, or set distribution: preinstalled"
		exit 1
	fi
	parents "$path" && ln -s {source}/"$item" "$path" || exit 1
done
"""
