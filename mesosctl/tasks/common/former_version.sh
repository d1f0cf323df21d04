# shellcheck shell=sh disable=SC1007,SC2086,SC2154
# The files of the version before an upgrade: kept before the first change, and put back by a rollback. It follows the
# prelude of resources/. The head sets wanted: a word PATH:SERVICES for each path, SERVICES separated by commas or `-`; and
# versions: a word NAME=VERSION for each package that will change, kept as lines `NAME VERSION` in $S/former/packages.
#
# $S/former/paths has a line for each path: PATH STATE NOTE SERVICES. STATE is that of former_state; NOTE says what the
# host's notes had on it: created, original or `-`. What the path held is in files/, and what it had held before mesosctl
# first changed it in original/, under the path's name with % for /.
F=$S/former

# former_name PATH: sets name.
former_name() {
	name= _rest=$1
	while [ "$_rest" != "${_rest#*/}" ]; do
		name=$name${_rest%%/*}% _rest=${_rest#*/}
	done
	name=$name$_rest
}

# former_look PATHS: one look at all of them.
former_look() {
	sums=$nl$(sha256sum $1 2>/dev/null)$nl
	stats=$nl$(stat -L -c '%a:%U:%G %n' $1 2>/dev/null)$nl
}

# former_state PATH: sets state from that look: absent, link:TARGET, folder:SUM (of the archive that was unpacked there),
# or file:SUM:MODE:USER:GROUP.
former_state() {
	state=absent
	if [ -f "$1" ]; then
		_sum=${sums%%"  $1$nl"*} _stat=${stats%%" $1$nl"*}
		state=file:${_sum##*"$nl"}:${_stat##*"$nl"}
	elif [ -L "$1" ]; then
		state=link:$(readlink "$1")
	elif [ -d "$1" ]; then
		_sum=
		[ ! -f "$1/.mesosctl-archive" ] || read -r _sum <"$1/.mesosctl-archive"
		state=folder:$_sum
	fi
}

# former_copy STATE FROM TO: a folder costs no space where hard links can be made.
former_copy() {
	case $1 in
	link:*) cp -P "$2" "$3" ;;
	folder:*)
		refuse_mounts "$2" && delete_tree "$3" || return
		cp -al "$2" "$3" 2>/dev/null || { delete_tree "$3" && cp -a "$2" "$3"; }
		;;
	*) cp -pL "$2" "$3" ;;
	esac
}

former_complete() {
	[ -f "$F/paths" ] && [ -z "$(former_packages)" ] || return 1
	former=$nl$(cat "$F/paths")
	for _each in $wanted; do
		case "$former" in *"$nl${_each%:*} "*) ;; *) return 1 ;; esac
	done
}

# former_packages: prints the packages whose version is not kept yet.
former_packages() {
	for _each in $versions; do
		grep -qs "^${_each%%=*} " "$F/packages" || echo "${_each%%=*} ${_each#*=}"
	done
}

# former_keep: the list is written last, so that an interrupted copy is made again.
former_keep() {
	open_state
	former=
	if [ -f "$F/paths" ]; then former=$(cat "$F/paths"); else delete_tree "$F" || return; fi
	mkdir -p "$F/files" "$F/original" || return
	_lines=$(former_packages)
	[ -z "$_lines" ] || printf '%s\n' "$_lines" >>"$F/packages" || return
	_paths=
	for _each in $wanted; do _paths="$_paths ${_each%:*}"; done
	former_look "$_paths"
	_lines=
	for _each in $wanted; do
		_path=${_each%:*} _note=-
		case "$nl$former" in *"$nl$_path "*) continue ;; esac
		former_name "$_path"
		former_state "$_path"
		[ "$state" = absent ] || former_copy "$state" "$_path" "$F/files/$name" || return
		if recorded "created $_path"; then
			_note=created
		elif recorded "original $_path"; then
			_note=original
			cp -pP "$S/original/$name" "$F/original/$name" || return
		fi
		_lines="$_lines$_path $state $_note ${_each##*:}$nl"
	done
	printf '%s%s' "${former:+$former$nl}" "$_lines" >"$F/paths.new" && sync && mv "$F/paths.new" "$F/paths"
}

# former_changed SERVICE: sets changed to the lines of the list that concern a service (`-`: none), and whose path is no
# longer as it was. A certificate that was revoked after the upgrade stays revoked.
former_changed() {
	changed= _paths=
	[ -f "$F/paths" ] || return 0
	while read -r _path _; do _paths="$_paths $_path"; done <"$F/paths"
	former_look "$_paths"
	while read -r _path _state _note _services; do
		case ",$_services," in *",$1,"*) ;; *) continue ;; esac
		case $_path in */revoked-certificates) continue ;; esac
		former_state "$_path"
		[ "$state" = "$_state" ] || changed="$changed$_path $_state $_note $_services$nl"
	done <"$F/paths"
}

former_is_back() {
	former_changed "$1"
	[ -z "$changed" ]
}

# former_bring_back SERVICE: the services that have read a file are restarted later, so the host is between two
# versions again.
former_bring_back() {
	open_state
	rm -f "$F/complete" || return
	former_changed "$1"
	printf %s "$changed" >"$F/turn" || return
	while read -r _path _state _note _services; do
		[ "$_services" = - ] || notify - "$(printf %s "$_services" | tr , ' ')"
		former_name "$_path"
		if [ "$_state" = absent ]; then
			rm -f "$_path" || return
			forget - "created $_path"
			ascend - "$_path"
			continue
		fi
		_at=$_path
		case $_state in file:*) destination "$_path" ;; esac
		temporary "$_at"
		parents "$_at" && former_copy "$_state" "$F/files/$name" "$t" || return
		case $_state in
		folder:*)
			refuse_mounts "$_at" && delete_tree "$_at.mesosctl-old" || return
			[ ! -e "$_at" ] || mv "$_at" "$_at.mesosctl-old" || return
			;;
		esac
		mv -fT "$t" "$_at" || return
		delete_tree "$_at.mesosctl-old"
		label "-R $_at"
		former_note || return
	done <"$F/turn"
	rm -f "$F/turn"
	sync
}

# former_note: the host's notes on the path are as they were, too, so that `reset` undoes it.
former_note() {
	if [ "$_note" = original ]; then
		cp -pP "$F/original/$name" "$S/original/$name" || return
	else
		forget - "original $_path"
		rm -f "$S/original/$name"
	fi
	[ "$_note" = created ] || forget - "created $_path"
	[ "$_note" = - ] || record "$_note $_path"
}
