# Checks files that a shared tool reads: content that the tool rejects is never put in place. A part of the prelude: see ../prelude.sh.

# judge PATH CONTENT: which tool checks which files. Fails, and prints the tool's words to standard error, if it rejects
# what the file CONTENT holds as PATH. $C/d has CONTENT under its later name, and its later neighbours.
judge() {
	case $1 in
	/etc/apt/sources.list.d/*) apt-get -o "Dir::Etc::SourceParts=$C/d" indextargets ;;
	/etc/apt/apt.conf.d/*) APT_CONFIG=$C/apt.conf apt-config dump ;;
	/etc/dnf/dnf.conf) judge_dnf dnf --config="$2" --setopt="reposdir=$C" ;;
	/etc/yum.conf) judge_dnf yum --config="$2" --setopt="reposdir=$C" ;;
	/etc/yum.repos.d/*) judge_dnf "$(command -v dnf || echo yum)" --setopt="reposdir=$C/d" ;;
	/etc/sudoers.d/*) visudo -c -f "$2" ;;
	/etc/gitconfig) git config --file "$2" --list ;;
	/etc/systemd/system/*.service | /etc/systemd/system/*.service.d/*.conf) judge_unit "$1" "$2" ;;
	/etc/profile.d/*.sh) sh -n "$2" ;;
	esac >/dev/null
}

# judge_dnf COMMAND…: dnf only skips a file of repositories that it cannot read, so its warnings count.
judge_dnf() {
	command -v "$1" || return 0
	_words=$("$@" -C repolist 2>&1) &&
		_words=$(printf '%s\n' "$_words" | grep -e 'failed loading' -e 'Invalid configuration value')
	[ -z "$_words" ] || ! printf '%s\n' "$_words" >&2
}

# judge_unit PATH CONTENT: systemd leaves out lines that it cannot read. Keys of newer releases are no fault, and the
# program of a service may come later.
judge_unit() {
	command -v systemd-analyze || return 0
	case $1 in
	*.d/*)
		_unit=${1%.d/*} _unit=${_unit##*/}
		mkdir "$C/$_unit.d" && cp "$2" "$C/$_unit.d/${1##*/}"
		printf '[Service]\nExecStart=/bin/true\n' >"$C/$_unit"
		;;
	*) _unit=${1##*/} && cp "$2" "$C/$_unit" ;;
	esac
	! SYSTEMD_UNIT_PATH="$C:" systemd-analyze verify "$_unit" 2>&1 |
		grep -e "^\[\{0,1\}$C/" -e 'Refusing\.$' -e 'bad unit file setting' | grep -v -e ' Unknown ' >&2
}

# objection PATH CONTENT: prints what the tool that reads PATH has against the content of the file CONTENT there.
objection() {
	C=/run/mesosctl-check
	delete_tree $C
	mkdir -p $C/d
	printf 'Dir::Etc::Parts "%s";\n' $C/d >$C/apt.conf
	case $1 in
	*.d/*) for _file in "${1%/*}"/*; do [ ! -f "$_file" ] || ln -s "$_file" $C/d/; done ;;
	esac
	rm -f "$C/d/${1##*/}"
	[ ! -e "$2" ] || ln -s "$2" "$C/d/${1##*/}"
	_words=$(judge "$1" "$2" 2>&1)
	# 127: the tool is not installed
	case $? in
	0 | 127) ;;
	*) printf '%s\n' "$_words" | sed -e "s|$2|$1|g" -e "s|$C/d/|${1%/*}/|g" -e "s|$C/|/etc/systemd/system/|g" | awk '!seen[$0]++' ;;
	esac
	delete_tree $C
}

# acceptable INDEX PATH CONTENT: whether PATH may get the content of the file CONTENT. Sets _objection, the words of the
# tool that rejects it. Faults that are there already are reported, and do not count.
acceptable() {
	case $2 in
	/etc/apt/* | /etc/dnf/* | /etc/yum* | /etc/sudoers.d/* | /etc/gitconfig | /etc/systemd/system/* | /etc/profile.d/*) ;;
	*) return 0 ;;
	esac
	_objection=$(objection "$2" "$3")
	[ -n "$_objection" ] || return 0
	[ "$_objection" = "$(objection "$2" "$2")" ] || return 1
	say "$1" note "$2 has another fault than mesosctl's: $(printf '%s\n' "$_objection" | head -n 1)"
}

# unnoted INDEX PATH: what was noted for a change of PATH goes, since it does not come about.
unnoted() {
	for _mark in $marks; do
		case $_mark in "$1:"*) rm -f "$S/dirty/${_mark#*:}" ;; esac
	done
	_name=$(printf '%s' "$2" | tr / %)
	if [ ! -e "$2" ]; then
		forget "$1" "created $2"
	elif recorded "original $2" && cmp -s "$S/original/$_name" "$2"; then
		forget "$1" "original $2"
		rm -f "$S/original/$_name"
	fi
}

# rejected INDEX PATH: fails because of _objection. PATH is as it was.
rejected() {
	unnoted "$1" "$2"
	cause=file-rejected
	fail "$1" "$2 is left as it was: the tool that reads it rejects the new content" "$_objection"
}
