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

# blocking_holds MANAGER NAMES: prints the packages on hold that the installation of the absent packages NAMES would change.
# Without package lists, only those among NAMES are found. For a subshell.
blocking_holds() {
	[ "$1" = apt ] && _holds=$(apt-mark showhold 2>/dev/null) && [ -n "$_holds" ] || return 0
	# apt may find a way around a hold, so it is first asked to respect them.
	rehearse apt install "$2" || rehearse apt install "--ignore-hold $2" || :
	{
		printf '%s\n' $2 | cut -d = -f 1
		printf '%s\n' "$_told" | awk '$1 == "Inst" || $1 == "Remv" { print $2 }'
	} | grep -xF -e "$_holds" | sort -u | tr '\n' ' '
}

# upgraded: prints the installed packages that the last rehearsal would upgrade.
upgraded() {
	printf '%s\n' "$_told" | awk '
		$1 == "Inst" && $3 ~ /^\[/ { print $2 }
		/^[A-Z][a-z ]*:$/ { upgrading = /^Up(grad|dat)ing/; next }
		/^ *$/ || /^Transaction/ { upgrading = 0 }
		upgrading && /^ [^ ]/ { print $1 }' | tr '\n' ' '
}

# added: prints the packages that the last rehearsal would newly install, including dependencies.
added() {
	printf '%s\n' "$_told" | awk '
		$1 == "Inst" && $3 !~ /^\[/ { print $2 }
		/^[A-Z][a-z ]*:$/ { installing = /^Installing/; next }
		/^ *$/ || /^Transaction/ { installing = 0 }
		installing && /^ [^ ]/ { print $1 }' | tr '\n' ' '
}

# companions MANAGER UPGRADED: prints the upgrades that an installation needs although no rpm says so. Packages of RHEL 10.1
# need OpenSSL 3.5, but install beside the 3.2 of 10.0. Up to RHEL 9.3, ssh and sshd refuse to run with a newer OpenSSL.
companions() {
	[ "$1" = dnf ] || return 0
	_openssl=
	case $(version_of dnf openssl-libs) in 3.2.*.el10*) _openssl=$(find_upgrades openssl-libs | grep -v ':3\.2\.') ;; esac
	case " $2 ${_openssl:+openssl-libs} " in *" openssl-libs "*) ;; *) return 0 ;; esac
	[ -z "$_openssl" ] || echo "$_openssl"
	find_upgrades openssh-server openssh-clients
}

# find_upgrades NAME…: prints dnf's newer versions of these packages. Only with a version does `install` upgrade a package
# whatever dnf.conf says.
find_upgrades() {
	timeout 120 dnf $(source_options dnf) -C -q repoquery --upgrades --latest-limit=1 "$@" 2>/dev/null | grep '^opens'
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

# say_installed INDEX NAMES: the result of a resource that has all its packages.
say_installed() {
	_new=
	for _name in $2; do
		case "${early-} " in *" $_name "*) _new="$_new $_name" ;; esac
	done
	if [ -n "$_new" ]; then say "$1" changed "install$_new"; else say "$1" ok; fi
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
	install_packages "$@"
}

# package_program INDEX PACKAGE PATH: a program of a Debian package that is not installed.
package_program() {
	if [ -x "$3" ]; then say "$1" ok; return; fi
	if is_dry_run; then say "$1" pending create; return; fi
	extract_program "$@"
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
	install_versions "$@"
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

# find_site_unit MANAGER PACKAGE: succeeds if the site overrides the package's unit, or if one of its units was enabled
# neither by mesosctl nor by the package itself. Sets site_reason, which says so. Fails only if there is surely none.
find_site_unit() {
	site_reason="its removal would stop the host's own $2.service"
	! has_site_unit "$2" || return 0

	if [ "$1" = apt ]; then _lister='dpkg-query -L'; else _lister='rpm -ql'; fi
	if ! _contents=$($_lister "$2" 2>/dev/null); then
		site_reason="its files cannot be listed to see whether one of its units is in use"
		[ -z "$(missing "$1" "$2")" ]
		return
	fi
	# A template such as a@.service becomes a pattern for its instances.
	for _unit in $(printf '%s\n' "$_contents" | sed -n 's/@\./@*./; s|.*/systemd/system/\([^/]*\)$|\1|p'); do
		! recorded "enabled ${_unit%.service}" || continue
		for _link in /etc/systemd/system/*.wants/$_unit /etc/systemd/system/*.requires/$_unit; do
			site_reason="${_link##*/} has been enabled since mesosctl installed it"
			if [ -L "$_link" ] && ! is_package_default "$1" "$2" "$_link"; then return 0; fi
		done
	done
	return 1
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
			say "$1" note "${_name%%=*} stays installed, because $site_reason"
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
	# The rehearsal also fails if the packages are gone already.
	if ! _along=$(removals "$2" remove "$_names") && [ "$(missing "$2" "$_names")" != "$_names" ]; then
		say "$1" note "${_names}stays, because $2 cannot tell what else it would remove"
		say "$1" ok kept
		return
	fi
	for _name in $_along; do
		if recorded "site-package $_name" || find_site_unit "$2" "$_name"; then _in_use="$_in_use $_name"
		elif [ -z "$(notes_on "$2" "$_name")" ]; then _others="$_others $_name"
		fi
	done
	# an automatically installed package that nothing needs any more is left over from removed software
	if [ "$2" = apt ] && [ -n "$_others" ] && _manual=$(apt-mark showmanual $_others 2>/dev/null); then _others=$_manual; fi
	_others=$_others$_in_use
	if [ -n "$_others" ]; then
		say "$1" note "${_names}stays, because it is needed by $(echo $_others)"
		say "$1" ok kept
		return
	fi
	if is_dry_run; then say "$1" pending "remove$_gone"; return; fi
	remove_packages "$@"
}
