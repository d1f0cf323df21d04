"""Shell fragments that symlink the files of an unpacked Mesos release into a prefix such as /usr/local.

The module `package` joins the fragments into scripts, and fills them in with `str.format`. `{source}` is the release's
directory, and `{prefix}` is the directory that gets the links. `{items}` are the glob patterns of the files to link,
and `{folders}` are the subdirectories of the prefix that hold links. `{others}` is optional code that changes the
listing in `DEFINE_WANTED`.

The fragments call two shell functions that are already defined on the host. `parents` creates the missing directories
above a path, and `ascend` removes those directories again once they are empty.
"""

DEFINE_WANTED = """\
wanted() {{
	cd {source}/ 2>/dev/null || return 0
	ls -d {items} 2>/dev/null{others}
}}
"""
"""Defines `wanted`, which prints the files of the release that should have a link, one relative path a line."""

NO_SCRIPTS = " | grep -vxE 'sbin/mesos-(daemon|start-[a-z]+|stop-[a-z]+)[.]sh'"
"""A filter for `{others}` in `DEFINE_WANTED`. It leaves out Apache's start and stop scripts, which mesosctl
replaces.
"""

LINKED_LIBRARIES = """
	for item in lib/*.so*; do
		case $item in lib/libmesos*) ;; *) [ ! {prefix}/"$item" -ef "$item" ] || echo "$item" ;; esac
	done"""
"""An addition for `{others}` in `DEFINE_WANTED`.

It makes `wanted` also print the libraries that `LINK_MISSING_LIBRARIES` has linked. Otherwise those links would count
as unwanted, and would be removed.
"""

DEFINE_PLACED = """\
placed() {{
	cd {prefix}/ 2>/dev/null || return 0
	find {folders} -maxdepth 1 -lname '{source}/*' 2>/dev/null
}}
"""
"""Defines `placed`, which prints the existing links from the prefix into the release, one relative path a line."""

REMOVE_LINKS = """\
placed | while read -r item; do rm {prefix}/"$item" && ascend - {prefix}/"$item"; done
"""
"""Deletes all links that `placed` prints."""

REFRESH_LINKER_CACHE = """\
[ $? = 0 ] && ldconfig
"""
"""Updates the linker's cache if the previous command succeeded.

The linker finds libmesos.so only through that cache.
"""

DEFINE_LACKING = """\
lacking() {{
	ldd {prefix}/lib/libmesos.so {prefix}/sbin/mesos-agent {prefix}/sbin/mesos-master \\
		{prefix}/libexec/mesos/mesos-* 2>/dev/null |
		sed -n -e 's/^[[:space:]]*\\(.*\\) => not found.*/\\1/p' -e "s/.*: version .\\(.*\\)' not found.*/\\1/p" |
		sort -u | tr '\\n' ' '
}}
"""
"""Defines `lacking`, which prints the libraries and symbol versions that Mesos' programs need and cannot find."""

LINK_MISSING_LIBRARIES = """\
supply() {{
	for name in $(lacking); do
		[ -e {source}/lib/"$name" ] && parents {prefix}/lib/"$name" &&
			ln -s {source}/lib/"$name" {prefix}/lib/"$name" && return 0
	done
	return 1
}}
while ldconfig && supply; do :; done
"""
"""Links missing libraries from the release into the prefix, until the release has none of the missing libraries.

The loop is needed because each library may need another. A library that the system already has is never linked, because
the link would replace the system's copy for all programs on the host.
"""

CREATE_LINKS = """\
wanted | while read -r item; do
	path={prefix}/$item
	if [ -e "$path" ] || [ -L "$path" ]; then
		echo "$path is there already and is not mesosctl's: remove it, or set distribution: preinstalled"
		exit 1
	fi
	parents "$path" && ln -s {source}/"$item" "$path" || exit 1
done
"""
"""Creates a link for each file that `wanted` prints. It fails if something else already exists at that path."""
