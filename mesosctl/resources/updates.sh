# Updates of the operating system. A part of the prelude: see prelude.sh. HELD are packages that keep their version.

# refresh_metadata MANAGER: makes dnf or yum ask every repository again. A repository's own settings win over global ones,
# hence the `*.`. If one cannot be read, sets _unread to the reason, and readable_only to the options that leave it out.
refresh_metadata() {
	_unread= readable_only=
	_out=$(timeout 300 "$1" -q -y --setopt='*.metadata_expire=0' --setopt='*.skip_if_unavailable=0' makecache 2>&1) && return
	_unread=$(printf '%s\n' "$_out" | grep . | tail -n 1)
	_unread=${_unread:-no answer within 300 seconds}
	readable_only='--setopt=*.metadata_expire=0 --setopt=*.skip_if_unavailable=1'
}

# copy_lists MANAGER: reads the package sources again; apt's into a copy of the lists, so that the host keeps its own. Sets
# apt_lists, the options of apt that name the copy, and _unread, why a source could not be read.
copy_lists() {
	if [ "$1" != apt ]; then refresh_metadata "$1"; return; fi
	_copy=$(mktemp -d /var/lib/apt/mesosctl.XXXXXX) && trap 'rm -rf "$_copy"' EXIT
	mkdir -p "$_copy/archives/partial"
	cp -al /var/lib/apt/lists "$_copy/lists" 2>/dev/null || cp -a /var/lib/apt/lists "$_copy/lists"
	rm -f "$_copy/lists/lock"
	mkdir -p "$_copy/lists/partial"
	apt_lists="-o Dir::State::Lists=$_copy/lists -o Dir::Cache=$_copy -o APT::Sandbox::User=root"
	_out=$(timeout 180 apt-get $apt_lists -o Acquire::Retries=0 -o Acquire::http::Timeout=20 -o Acquire::https::Timeout=20 -q update 2>&1)
	[ $? != 124 ] || _out="W: Failed to fetch the package lists within 180 seconds"
	_unread=$(printf '%s\n' "$_out" | sed -n 's/^[WE]: \(Failed to fetch .*\)/\1/p' | head -n 1)
}

# holding MANAGER HELD: prints the arguments with which an upgrade leaves these packages alone.
holding() {
	for _name in $2; do
		if [ "$1" != apt ]; then
			echo "--exclude=$_name"
		elif _has=$(version_of apt "$_name") && [ -n "$_has" ]; then
			echo "$_name=$_has"
		fi
	done
}

# list_updates MANAGER HELD: sets _updates to the packages that an upgrade would install. Fails with the reason in _told.
list_updates() {
	_updates=
	if [ "$1" = apt ]; then
		_told=$(apt-get ${apt_lists:-} -s -q upgrade --with-new-pkgs $(holding apt "$2") 2>&1) || return
		# Conf without Inst is a package whose installation has failed halfway
		_updates=$(printf '%s\n' "$_told" | awk '$1 ~ /^(Inst|Conf)$/ && !seen[$2]++ { printf "%s%s", gap, $2; gap = " " }')
		return
	fi
	_told=$(timeout 300 "$1" -q -y ${readable_only:-} $(holding "$1" "$2") check-update 2>&1)
	case $? in 0) return ;; 100) ;; *) return 1 ;; esac
	# A row is `NAME.ARCHITECTURE VERSION-RELEASE REPOSITORY`. Its version tells it from a message, and is on the next line
	# if the name is long.
	_updates=$(printf '%s\n' "$_told" | awk '
		/^Obsoleting/ { exit }
		/^[^ ]/ { name = $1; if (NF == 1) next; version = $2 }
		/^ / { version = $1 }
		version ~ /^[^-]+-[^-]+$/ && sub(/\.[a-z][a-z0-9_]*$/, "", name) && !seen[name]++ { printf "%s%s", gap, name; gap = " " }
		{ name = "" }')
}

# os_updates INDEX MANAGER HELD: apt removes no package for an update, and installs new ones such as a kernel.
os_updates() {
	is_dry_run || prepare_updates "$@"
	list_updates "$2" "$3" || fail "$1" "cannot list the updates" "$_told"
	if [ -z "$_updates" ]; then say "$1" ok; return; fi
	if is_dry_run; then say "$1" pending "$_updates"; return; fi
	install_updates "$@"
}
