# OS packages. A part of the prelude: see prelude.sh. The variable local_source may name the folder of a package source
# that is used instead of the host's own (operations/bundles/offline.sh).

# source_options MANAGER: prints the options that select local_source, or else those of the host's sources that work. With
# local_source, Red Hat's plugins would call their servers, and rewrite redhat.repo.
source_options() {
	if [ -z "${local_source:-}" ]; then
		if [ "$1" = apt ]; then echo "${working_lists-}"; else echo '--setopt=*.skip_if_unavailable=1'; fi
		return
	fi
	case $1 in
	apt) echo "-c $local_source/apt.conf" ;;
	*) echo "--setopt=reposdir=$local_source --setopt=cachedir=$local_source/cache --repo=mesosctl-bundle" \
		--setopt=install_weak_deps=0 --disableplugin=subscription-manager,product-id,amazon-id ;;
	esac
}

# read_installed MANAGER NAMES: sets installed, the lines that the package manager prints about these packages.
read_installed() {
	if [ "$1" != apt ]; then
		installed=$(rpm -q --qf '%{NAME}\n%{NAME}-%{VERSION}\n%{NAME}-%{VERSION}-%{RELEASE}\n' $2 2>/dev/null) || :
		return
	fi
	_unversioned=
	for _name in $2; do _unversioned="$_unversioned ${_name%%=*}"; done
	installed=$(dpkg-query -W -f='${db:Status-Status} ${Package}\n${db:Status-Status} ${Package}=${Version}\n' $_unversioned 2>/dev/null) || :
}

# find_absent MANAGER NAMES: sets absent, those packages that are not installed. With rpm, what another package provides
# is there.
find_absent() {
	if [ -n "$has_changed" ] || [ -z "${all_packages-}" ]; then
		read_installed "$1" "$2"
	elif [ -z "${installed+read}" ]; then
		read_installed "$1" "$all_packages"
	fi
	absent=
	for _name in $2; do
		case "$1:$nl$installed$nl" in
		apt:*"${nl}installed $_name$nl"*) continue ;;
		apt:*) ;;
		*"$nl$_name$nl"*) continue ;;
		*) ! rpm -q --whatprovides "$_name" >/dev/null 2>&1 || continue ;;
		esac
		absent="${absent:+$absent }$_name"
	done
}

# missing MANAGER NAMES: prints those packages that are not installed now, each followed by a blank. For a subshell.
missing() {
	all_packages=
	find_absent "$1" "$2"
	printf %s "${absent:+$absent }"
}

# manage MANAGER ARGUMENTS…: the package manager without questions; it fails at once if another one has its lock.
manage() {
	_manager=$1
	shift
	case $_manager in
	apt)
		DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 timeout "$limit" apt-get $(source_options apt) -y -q \
			-o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@"
		;;
	*) timeout "$limit" "$_manager" $(source_options "$_manager") -y -q --setopt=exit_on_lock=1 "$@" ;;
	esac
}

# rehearse MANAGER VERB NAMES: sets _told to what `install` or `remove` would do. Changes nothing and fetches nothing.
# Fails if the package manager cannot tell.
rehearse() {
	case $1 in
	apt) _told=$(apt-get $(source_options apt) -o APT::Cmd::Pattern-Only=1 -s -q "$2" --no-install-recommends $3 2>&1) || return 1 ;;
	*)
		# it waits for another one that is at work
		_told=$(timeout 120 "$1" $(source_options "$1") -C --assumeno "$2" $3 2>&1)
		case $_told in *"Transaction Summary"*) ;; *) return 1 ;; esac
		;;
	esac
}

# removals MANAGER VERB NAMES: prints the packages that `install` or `remove` would remove, without NAMES themselves.
removals() { rehearse "$@" && removed "$3"; }

# upgraded: prints the installed packages that the last rehearsal would upgrade.
upgraded() {
	printf '%s\n' "$_told" | awk '
		$1 == "Inst" && $3 ~ /^\[/ { print $2 }
		/^[A-Z][a-z ]*:$/ { upgrading = /^Up(grad|dat)ing/; next }
		/^ *$/ || /^Transaction/ { upgrading = 0 }
		upgrading && /^ [^ ]/ { print $1 }' | tr '\n' ' '
}

# openssh_for MANAGER UPGRADED: prints the versions of OpenSSH that have to be installed along with these upgrades. Up to
# RHEL 9.3, ssh and sshd refuse to run with a newer OpenSSL, but their rpms do not say so. Only with a version does
# `install` upgrade a package whatever dnf.conf says.
openssh_for() {
	case "$1: $2 " in dnf:*" openssl-libs "*) ;; *) return 0 ;; esac
	timeout 120 dnf $(source_options dnf) -C -q repoquery --upgrades --latest-limit=1 openssh-server openssh-clients 2>/dev/null |
		grep '^openssh-'
}

# removed NAMES: prints the packages that the last rehearsal would remove, without NAMES.
removed() {
	printf '%s\n' "$_told" | awk -v names=" $1 " '
		$1 == "Remv" || $1 == "Purg" { gone($2) }
		/^[A-Z][a-z ]*:$/ { removing = /^Removing/ && !/unused/; next }
		/^ *$/ || /^Transaction/ { removing = 0 }
		$1 == "replacing" && $2 != package { gone($2) }
		removing && /^ [^ ]/ { gone($1) }
		{ package = $1 }
		function gone(name) {
			sub(/\.(noarch|x86_64(_v[0-9])?|aarch64|i[3-6]86)$/, "", name)
			if (!seen[name]++ && !index(names, " " name " ") && !index(names, " " name "=")) print name
		}' | sort | tr '\n' ' '
}

# apt_update INDEX: a broken source matters only if the installation fails. So apt's complaints are kept in _warned for
# that case. With pauses between its retries, apt 2.6 can wait for ever on a dead list of mirrors.
apt_update() {
	patiently "$1" manage apt -o Acquire::Retries::Delay=false update || [ -z "$_late" ] ||
		fail "$1" "apt-get cannot update the package lists$_late" "$_out"
	_warned=$(printf '%s\n' "$_out" | sed -n '/^Err:/{N;p;d;}; /^[WE]: /p')
	# A download has a number, and only its last line counts: apt may succeed with another compression.
	_broken=$(printf '%s\n' "$_out" | awk '
		/^(Err|Get|Hit|Ign):/ { sub(/^cdrom:.*/, "cdrom:", $2); failed[substr($1, 5)] = /^Err/ ? $2 : "" }
		END { for (number in failed) print failed[number] }' | sort -u)
	for _source in $_broken; do note_broken_source "$1" "$_source"; done
}

# dnf_update INDEX: the same for dnf, which says why a repository is broken only if it may not skip it.
dnf_update() {
	if [ -z "${dnf_errors-}" ]; then
		patiently "$1" manage dnf --setopt='*.skip_if_unavailable=0' makecache && return
		[ -z "$_late" ] || return 1
		dnf_errors=$_out
		# The first wording is dnf 4's, and the second is dnf 5's.
		_broken=$(printf '%s\n' "$_out" | sed -n -e "s/.* metadata for repo '\([^']*\)'.*/\1/p" \
			-e 's/.* metadata .*for repository "\([^"]*\)".*/\1/p')
		for _source in $_broken; do note_broken_source "$1" "$_source"; done
	fi
	_warned=$dnf_errors
	patiently "$1" manage dnf makecache
}

# note_broken_source INDEX SOURCE: once for each source.
note_broken_source() {
	case "${noted_sources-} " in *" $2 "*) return ;; esac
	noted_sources="${noted_sources-} $2"
	say "$1" note "the package source $2 cannot be read (mesosctl check shows why)"
}

# with_working_sources INDEX COMMAND…: runs an installation with apt. apt keeps the list of an absent disc or a dead server,
# and may choose a version that only this source has. The command is then repeated with new, temporary lists, which lack
# such sources.
with_working_sources() {
	_resource=$1
	shift
	"$@" && return
	case $_late:$_out in
	:*"Failed to fetch cdrom:"*) ;;
	:*"Failed to fetch"*) [ -n "$_warned" ] || return 1 ;;
	*) return 1 ;;
	esac

	_first_out=$_out _lists=/var/lib/apt/mesosctl-lists
	delete_tree $_lists && mkdir -m 755 $_lists $_lists/partial || return 1
	working_lists="-o Dir::State::Lists=$_lists -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= -o Acquire::Languages=none"
	apt_update "$_resource"
	"$@"
	_status=$? working_lists= _out=$_first_out$nl$_out
	delete_tree $_lists
	return $_status
}

# add_packages INDEX MANAGER NAMES SPARED: installs packages, and removes none but those in SPARED.
add_packages() {
	if [ "$2" != apt ]; then
		_sshd=
		if [ "$2" = dnf ]; then
			dnf_update "$1" || return
			! rehearse dnf install "$3" || _sshd=$(openssh_for dnf "$(upgraded)")
		fi
		# the protection holds against packages that replace others, too
		_kept=$(rpm -qa --qf '%{NAME}\n' | awk -v spared=" gpg-pubkey $4 " '!index(spared, " " $1 " ") && !seen[$1]++' | tr '\n' ,)
		patiently "$1" manage "$2" install --setopt="protected_packages=$_kept" $3 $_sshd
		return
	fi
	with_working_sources "$1" apt_add "$@"
}

# apt_add INDEX MANAGER NAMES SPARED: one attempt of `add_packages` with apt. Without Pattern-Only, apt takes an unknown
# name such as python3.1 for a regular expression, and installs all that match.
apt_add() {
	_only=--no-remove
	if [ -n "$4" ]; then
		_only=
		for _name in $(removals apt install "$3"); do
			case " $4 " in *" $_name "*) ;; *) _only=--no-remove ;; esac
		done
	fi
	patiently "$1" manage apt -o APT::Cmd::Pattern-Only=1 install --no-install-recommends $_only $3
}

# not_added INDEX MANAGER NAMES: fails because packages could not be installed, and says why.
not_added() {
	# a reset must not remove what somebody else installs later
	for _name in $(missing "$2" "$3"); do forget "$1" "package $_name"; done
	case $_out in
	*"remove is disabled"* | *"protected packages"* | *"which is protected"*)
		_gone=$(removals "$2" install "$3")
		cause=package-removal
		fail "$1" "cannot install $3: it would remove other packages${_gone:+, }$_gone" "$_out"
		;;
	esac
	fail "$1" "cannot install $3$_late" "$_out$nl$_warned"
}

# mend INDEX: completes what an interrupted dpkg has left.
mend() {
	[ -z "$(ls /var/lib/dpkg/updates 2>/dev/null)" ] || patiently "$1" dpkg --configure -a --force-confdef --force-confold ||
		fail "$1" "dpkg was interrupted and cannot be mended$_late" "$_out"
}

# find_companions ARGUMENTS…: those of `packages`. Sets companions, the absent packages of later resources. Their
# services are notified now, before the change.
find_companions() {
	_index=$1 _manager=$2 _own=$3 companions=
	shift 5
	while [ $# -gt 1 ]; do
		find_absent "$_manager" "$1"
		[ -z "$absent" ] || notify "$_index" "$2"
		for _name in $absent; do
			case " $_own $companions " in *" $_name "*) ;; *) companions="${companions:+$companions }$_name" ;; esac
		done
		shift 2
	done
}

# add_with_companions INDEX MANAGER NAMES SPARED: one transaction for all of them, since each costs seconds whatever it
# installs. Sets early, the packages that their own resources have yet to report.
add_with_companions() {
	[ -n "$companions" ] || return 1
	say "$1" begin "along with $companions"
	for _name in $companions; do record "package $_name" || unwritten "$1" $S/manifest; done
	early="${early-} $companions"
	add_packages "$1" "$2" "$3 $companions" "$4" && return
	[ -z "$_late" ] || not_added "$1" "$2" "$3 $companions"
	for _name in $(missing "$2" "$companions"); do forget "$1" "package $_name"; done
	return 1
}

# say_installed INDEX NAMES: the result of a resource that has all its packages.
say_installed() {
	_new=
	for _name in $2; do
		case "${early-} " in *" $_name "*) _new="$_new $_name" ;; esac
	done
	if [ -n "$_new" ]; then say "$1" changed "install$_new"; else say "$1" ok; fi
}

# prepare_installation INDEX MANAGER: gets apt ready. Sets _fresh to 0 if its lists may be outdated.
prepare_installation() {
	_fresh=1 _warned=
	if [ "$2" = apt ]; then
		mend "$1"
		if [ -n "${local_source:-}" ]; then
			: # its lists are there
		elif [ -e $S/dirty/apt-lists ] || [ -z "$(ls /var/lib/apt/lists/*Packages* 2>/dev/null)" ]; then
			apt_update "$1"
			rm -f $S/dirty/apt-lists
		else
			_fresh=0
		fi
	fi
}

# add_or_fail INDEX MANAGER NAMES SPARED: `add_packages`, with a second attempt after updating outdated lists.
add_or_fail() {
	add_packages "$@" && return
	[ "$_fresh$_late" = 0 ] || not_added "$@"
	apt_update "$1"
	add_packages "$@" || not_added "$@"
}

# packages INDEX MANAGER NAMES SPARED NOTIFY [LATER_NAMES NOTIFY]…: SPARED are the packages that may go for it. If it
# fails together with those of later resources, it is tried alone, so that the right resource gets the error.
packages() {
	find_absent "$2" "$3"
	_need=$absent
	if [ -z "$_need" ]; then say_installed "$1" "$3"; return; fi
	notify "$1" "$5"
	if is_dry_run; then
		_gone=
		[ -z "$4" ] || _gone=$(removals "$2" install "$_need")
		say "$1" pending "install $_need${_gone:+ and remove }$_gone"
		return
	fi
	say "$1" begin
	prepare_installation "$1" "$2"
	for _name in $_need; do record "package $_name" || unwritten "$1" $S/manifest; done
	find_companions "$@"
	add_with_companions "$1" "$2" "$_need" "$4" || add_or_fail "$1" "$2" "$_need" "$4"
	say "$1" changed "install $_need"
}

# version_of MANAGER NAME: the installed version of a package, nothing if it is not there.
version_of() {
	case $1 in
	apt) dpkg-query -W -f='${db:Status-Status} ${Version}\n' "$2" 2>/dev/null | sed -n 's/^installed //p' ;;
	*) rpm -q --qf 'installed %{VERSION}-%{RELEASE}\n' "$2" 2>/dev/null | sed -n 's/^installed //p' ;;
	esac | tail -n 1
}

# besides MANAGER NAMES: prints the other installed packages that would get another version, or go, if NAMES were
# installed. Fails if the package manager cannot tell.
besides() {
	case $1 in
	apt) _told=$(apt-get ${apt_lists:-} -s -q install --no-install-recommends --allow-downgrades $2 2>&1) || return 1 ;;
	*)
		_told=$(timeout 120 "$1" $(source_options "$1") --assumeno install $2 2>&1)
		case $_told in *"Transaction Summary"*) ;; *) return 1 ;; esac
		;;
	esac
	printf '%s\n' "$_told" | awk -v names=" $2 " '
		($1 == "Inst" && $3 ~ /^\[/) || $1 == "Remv" || $1 == "Purg" { other($2) }
		/^[A-Z][a-z ]*:$/ { changing = /^((Up|Down)(grad|dat)|Remov)ing/; next }
		/^ *$/ || /^Transaction/ { changing = 0 }
		changing && /^ [^ ]/ { other($1) }
		function other(name) {
			if (!index(names, " " name "=") && !index(names, " " name "-")) print name
		}' | sort -u | tr '\n' ' '
}

# change_versions INDEX MANAGER NAMES: NAMES are packages with a version, as the manager wants them.
change_versions() {
	_also=$(besides "$2" "$3") || _also=
	[ -z "$_also" ] || fail "$1" "cannot install $3: other packages would change, too: $_also" "$_told"
	case $2 in
	apt) patiently "$1" manage apt install --no-install-recommends --no-remove --allow-downgrades $3 ;;
	*) add_packages "$1" "$2" "$3" "" ;;
	esac
}

# package_versions INDEX MANAGER VERSIONS NOTIFY: VERSIONS are `NAME=VERSION`, whichever the manager.
package_versions() {
	_need= _why=
	for _each in $3; do
		_name=${_each%%=*} _has=$(version_of "$2" "${_each%%=*}")
		[ "$_has" != "${_each#*=}" ] || continue
		if [ "$2" = apt ]; then _need="$_need $_each"; else _need="$_need $_name-${_each#*=}"; fi
		_why="$_why${_why:+, }$_name ${_has:-nothing} becomes ${_each#*=}"
	done
	if [ -z "$_need" ]; then say "$1" ok; return; fi
	notify "$1" "$4"
	if is_dry_run; then say "$1" pending "$_why"; return; fi
	say "$1" begin
	_need=${_need# } _warned=
	[ "$2" != apt ] || mend "$1"
	change_versions "$1" "$2" "$_need" || {
		# the package lists may be older than the version
		[ "$2" != apt ] || apt_update "$1"
		change_versions "$1" "$2" "$_need"
	} || fail "$1" "cannot install $_need$_late" "$_out$nl$_warned"
	say "$1" changed "$_why"
}

# notes_on MANAGER NAME: the manifest's lines on a package that was installed here, whichever version they name.
notes_on() {
	_name=${2%%=*}
	[ "$1" = apt ] || _name=$(rpm -q --qf '%{NAME}\n' "$2" 2>/dev/null) || _name=$2
	printf '%s\n' "$manifest" | awk -v line="package $_name" 'index($0, line) == 1 {
		rest = substr($0, length(line) + 1)
		if (rest == "" || rest ~ /^=/ || rest ~ /^-[0-9][^-]*(-[0-9][^-]*)?$/) print
	}'
}

# is_package_default MANAGER PACKAGE LINK: whether the installation of a package has made the link that enables its unit.
is_package_default() {
	if [ "$1" != apt ]; then
		[ "$(systemctl show -p UnitFilePreset "${3##*/}" 2>/dev/null)" = UnitFilePreset=enabled ]
		return
	fi

	# Debian's helper creates a file along with each link. That file outlasts `systemctl disable`, and an upgrade also
	# creates it for the administrator's link, so only one of the same age counts.
	if _noted_at=$(stat -c %Y "/var/lib/systemd/deb-systemd-helper-enabled/${3#/etc/systemd/system/}" 2>/dev/null); then
		_apart=$(($(stat -c %Y "$3") - _noted_at))
		[ "${_apart#-}" -le 2 ]
	else
		dpkg-query --control-show "$2" postinst 2>/dev/null | grep -q '^[^#]*systemctl.* enable'
	fi
}

# find_site_unit MANAGER PACKAGE: sets site_unit to a unit of the package that was enabled neither by mesosctl nor by the
# package itself. Fails if there is none.
find_site_unit() {
	if [ "$1" = apt ]; then _lister='dpkg-query -L'; else _lister='rpm -ql'; fi
	# A template such as a@.service becomes a pattern for its instances.
	for _unit in $($_lister "$2" 2>/dev/null | sed -n 's/@\./@*./; s|.*/systemd/system/\([^/]*\)$|\1|p'); do
		! recorded "enabled ${_unit%.service}" || continue
		for _link in /etc/systemd/system/*.wants/$_unit /etc/systemd/system/*.requires/$_unit; do
			site_unit=${_link##*/}
			if [ -L "$_link" ] && ! is_package_default "$1" "$2" "$_link"; then return 0; fi
		done
	done
	return 1
}

# forget_lines INDEX LINES
forget_lines() {
	while read -r _note; do forget "$1" "$_note"; done <<-END
		$2
	END
}

# unpackages INDEX MANAGER NAMES: removes what was installed here, unless the inventory has listed it, the site has
# enabled its service, or other packages need it.
unpackages() {
	_gone=
	for _name in $3; do
		_notes=$(notes_on "$2" "$_name")
		[ -n "$_notes" ] || continue
		if recorded "site-package ${_name%%=*}"; then
			say "$1" note "${_name%%=*} stays installed, because the inventory has listed it"
		elif find_site_unit "$2" "${_name%%=*}"; then
			say "$1" note "${_name%%=*} stays installed, because $site_unit has been enabled since mesosctl installed it"
		else
			_gone="$_gone $_name"
			continue
		fi
		# The package is the site's from now on.
		if writes "$1"; then forget_lines "$1" "$_notes"; fi
	done
	if [ -z "$_gone" ]; then say "$1" ok; return; fi

	_names=$(printf '%s ' $(printf '%s\n' $_gone | cut -d = -f 1))
	_others= _in_use=
	for _name in $(removals "$2" remove "$_names"); do
		if recorded "site-package $_name" || find_site_unit "$2" "$_name"; then _in_use="$_in_use $_name"
		elif [ -z "$(notes_on "$2" "$_name")" ]; then _others="$_others $_name"
		fi
	done
	# an automatically installed package that nothing needs any more is left over from removed software
	if [ "$2" = apt ] && [ -n "$_others" ]; then _others=$(apt-mark showmanual $_others 2>/dev/null | tr '\n' ' '); fi
	_others=$_others$_in_use
	if [ -n "$_others" ]; then
		say "$1" note "${_names}stays, because it is needed by $(echo $_others)"
		say "$1" ok kept
		return
	fi
	if is_dry_run; then say "$1" pending "remove$_gone"; return; fi
	say "$1" begin
	_notes=
	for _name in $_gone; do _notes="$_notes$(notes_on "$2" "$_name")$nl"; done
	patiently "$1" manage "$2" remove $_names || fail "$1" "cannot remove$_gone$_late" "$_out"
	forget_lines "$1" "$_notes"
	say "$1" changed "remove$_gone"
}
