"""Shell fragments that symlink the files of an unpacked Mesos release into a prefix such as /usr/local.

The module `package` joins the fragments into scripts, and fills in these placeholders with `str.format`:

    {source}    the release's directory
    {prefix}    the directory that gets the links
    {items}     glob patterns for the files to link, such as `bin/mesos*`
    {folders}   the subdirectories of the prefix that hold links, such as `sbin bin lib`
    {others}    optional code that adjusts the list of files to link: `NO_SCRIPTS` and `LINKED_LIBRARIES`
"""

# Defines `wanted`, which prints the files of the release that should have a link, as one relative path per line.
DEFINE_WANTED = """\
wanted() {{
	cd {source}/ 2>/dev/null || return 0
	ls -d {items} 2>/dev/null{others}
}}
"""

# For `{others}`: makes `wanted` leave out Apache's start and stop scripts, which mesosctl replaces.
NO_SCRIPTS = " | grep -vxE 'sbin/mesos-(daemon|start-[a-z]+|stop-[a-z]+)[.]sh'"

# For `{others}`: makes `wanted` also print the libraries that `LINK_MISSING_LIBRARIES` has linked. Otherwise those
# links would count as unwanted, and would be removed. `-ef` tests whether the path in the prefix leads to the release's
# file.
LINKED_LIBRARIES = """
	for item in lib/*.so*; do
		case $item in lib/libmesos*) ;; *) [ ! {prefix}/"$item" -ef "$item" ] || echo "$item" ;; esac
	done"""

# Defines `placed`, which prints the existing links from the prefix into the release, as one relative path per line.
DEFINE_PLACED = """\
placed() {{
	cd {prefix}/ 2>/dev/null || return 0
	find {folders} -maxdepth 1 -lname '{source}/*' 2>/dev/null
}}
"""

# Deletes all links that `placed` prints.
REMOVE_LINKS = """\
placed | while read -r item; do rm {prefix}/"$item" && ascend - {prefix}/"$item"; done
"""

# Updates the linker's cache if the previous command succeeded. The linker finds libmesos.so only through that cache.
REFRESH_LINKER_CACHE = """\
[ $? = 0 ] && ldconfig
"""

# Defines `lacking`, which prints on one line the libraries and symbol versions that Mesos' programs cannot find. `sed`
# extracts the names from two messages of `ldd`: "LIBRARY => not found" and "version VERSION not found".
DEFINE_LACKING = """\
lacking() {{
	ldd {prefix}/lib/libmesos.so {prefix}/sbin/mesos-agent {prefix}/sbin/mesos-master \\
		{prefix}/libexec/mesos/mesos-* 2>/dev/null |
		sed -n -e 's/^[[:space:]]*\\(.*\\) => not found.*/\\1/p' -e "s/.*: version .\\(.*\\)' not found.*/\\1/p" |
		sort -u | tr '\\n' ' '
}}
"""

# Links the missing libraries from the release into the prefix. `supply` links one missing library, and fails if the
# release contains none of the missing libraries. The loop repeats `supply`, because a newly linked library may need
# another library. A library that the system already has is never linked, because the link would replace the system's
# copy for all programs on the host.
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

# Creates a link for each file that `wanted` prints. Fails if something else already exists at a link's path.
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
