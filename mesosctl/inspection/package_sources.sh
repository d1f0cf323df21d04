# shellcheck shell=sh disable=SC2016,SC2086,SC2154
# Lets apt or dnf read the host's package sources into a temporary folder, with the proxy settings that bootstrap will
# write. package_sources.py reads the results. The head of the program sets:
#   manager          apt, dnf or yum
#   names            the packages that bootstrap installs from the host's own sources
#   uncertain_names  those of them that may be unavailable although every source works
#   source_packages  the inventory's packages that add a source
#   added_source     the address of a source that bootstrap will add
#   manager_proxy    shell code that exports the proxy's variables
#   proxy_ca         the certificates of a proxy that intercepts TLS
#   system_bundles   the files that may have the system's CAs
#   apt_name, apt_conf, dnf_conf   our file in apt.conf.d, its text, and our lines in dnf.conf
#   replaces_proxy   1: bootstrap will disable the host's older proxy settings

# tell_lines KEY: reports each line of standard input.
tell_lines() { sed "s/^/$n $1 /"; }

# list_unavailable FUNCTION: prints the needed packages for which FUNCTION, a simulated installation, fails.
list_unavailable() {
	[ -n "$needed" ] && ! "$1" $needed || return 0
	for _name in $needed; do "$1" "$_name" || echo "$_name"; done
}

# --- apt ---

# configure_apt: apt reads first.conf, then its copy of apt.conf.d, then the host's apt.conf, and then last.conf.
configure_apt() {
	cp -RL /etc/apt/apt.conf.d "$folder/parts" 2>/dev/null || mkdir -p "$folder/parts"
	printf '%s\n' "$apt_conf" >"$folder/parts/$apt_name"
	echo "Dir::Etc::Parts \"$folder/parts\";" >"$folder/first.conf"
	[ -z "$trusted" ] || echo "Acquire::https::CaInfo \"$trusted\";" >>"$folder/first.conf"
	export APT_CONFIG="$folder/first.conf"

	mkdir -m 755 "$folder/lists" "$folder/lists/partial"
	{
		if [ -n "$replaces_proxy" ]; then
			# Our proxies again, without the exceptions. A script that detects a proxy would win over them.
			printf '%s\n' "$apt_conf" | sed -n 's/^\(.*::Proxy\) ".*/& \1-Auto-Detect ""; \1AutoDetect "";/p'
		fi
		echo "Dir::State::Lists \"$folder/lists\"; Dir::Cache \"$folder\"; Dir::Cache::pkgcache \"pkgcache.bin\";"
		echo "Dir::Log \"$folder\"; quiet \"1\";"
		echo 'Acquire { Retries "0"; http::Timeout "15"; https::Timeout "15"; };'
		# The hooks of an update would write to the host.
		printf '#clear APT::Update::%s;\n' Pre-Invoke Post-Invoke Post-Invoke-Success Post-Invoke-Stats
		# Translations, icons and lists of files are large, and no installation needs them.
		apt-config dump 2>/dev/null | sed -n '/::deb::Packages::/!s/^\(Acquire::IndexTargets::.*\)::MetaKey .*/#clear \1;/p'
	} >"$folder/last.conf"
	echo '#clear Acquire::IndexTargets;' >"$folder/releases-only.conf"
}

ask_apt() { timeout 300 apt-get -c "$folder/last.conf" "$@" 2>&1; }

apt_can_install() { ask_apt -s install --no-install-recommends "$@" >/dev/null; }

# update_lists OPTIONS…: apt's output goes to the file `update`. Fails only if apt does not finish.
update_lists() {
	ask_apt "$@" update >"$folder/update"
	[ $? != 124 ] || ! tell error "apt-get update has not finished within 300 seconds"
}

# use_inserted_disc: adds the host's lists of its discs to ours, if apt can read a disc. An update never downloads them.
use_inserted_disc() {
	apt-get -o Dir::Cache="$folder" indextargets --format '$(FILENAME) $(REPO_URI)' 'Identifier: Packages' 2>/dev/null |
		while read -r _list _disc; do
			case $_disc in cdrom:*) ;; *) continue ;; esac
			timeout 30 /usr/lib/apt/apt-helper download-file "$_disc.disk/info" "$folder/disc" </dev/null >/dev/null 2>&1 || continue
			cp "$_list" "$folder/lists" && tell inserted "${_disc%/}"
			rm -f "$folder/disc"
		done
}

try_apt_sources() {
	if ! _sources=$(ask_apt indextargets --no-release-info --format '$(SOURCESENTRY)|$(SITE)|$(RELEASE)'); then
		tell error "$(printf '%s\n' "$_sources" | sed -n 's/^E: //p' | head -n 1)"
		return
	fi
	printf '%s\n' "$_sources" | grep '|.*|' | uniq | tell_lines apt_source

	# The small Release files usually settle the matter. The lists of packages are downloaded only if a source has no signed
	# one, or to find out whether the host can do without a broken source.
	update_lists -c "$folder/releases-only.conf" || return
	if grep -q '^Ign:.* Release\(.gpg\)\?$' "$folder/update" || { [ -n "$needed" ] && grep -q '^E\(rr\)\?:' "$folder/update"; }; then
		update_lists || return
		use_inserted_disc
		list_unavailable apt_can_install | tell_lines unavailable
	else
		case $_sources in *"|cdrom:"*) use_inserted_disc ;; esac
	fi
	tell_lines apt_update <"$folder/update"
}

# --- dnf and yum ---

# configure_dnf: writes dnf.conf as it will be, where our lines win because they come last. As an option, the proxy's
# password would be visible to every user.
configure_dnf() {
	if [ "$manager" = dnf ]; then _file=/etc/dnf/dnf.conf; else _file=/etc/yum.conf; fi
	{
		sed -e '/^# BEGIN mesosctl proxy$/,/^# END mesosctl proxy$/d' $_file 2>/dev/null
		printf '\n%s\n' "$dnf_conf"
		[ -z "$trusted" ] || printf '[main]\nsslcacert=%s\n' "$trusted"
	} >"$folder/dnf.conf"
}

# exec_dnf SECONDS CACHE ARGUMENTS…: replaces a subshell, so that a signal to that subshell reaches dnf. Red Hat's plugins
# would rewrite redhat.repo.
exec_dnf() {
	_seconds=$1 _cache=$2
	shift 2
	mkdir -p "$_cache"
	exec timeout -k 5 "$_seconds" "$manager" -c "$folder/dnf.conf" --setopt=cachedir="$_cache" --setopt=system_cachedir="$_cache" \
		--setopt=logdir="$_cache" --setopt=persistdir="$_cache" --setopt=timeout=10 \
		--disableplugin=subscription-manager,product-id "$@" </dev/null
}

# dnf_can_install NAMES…: keys do not matter for a simulation, but dnf would refuse it on a host that has none yet.
dnf_can_install() { exec_dnf 120 "$folder/all" -C $working_only --nogpgcheck --assumeno install "$@" 2>&1 | grep -q '^Transaction Summary'; }

# list_repositories: prints `ID ADDRESS FILE:LINE` for each enabled repository.
list_repositories() {
	awk '
		function finish() { if (on) print id, (url ? url : id), place }
		{ sub(/\r$/, "") }
		/^\[/ { finish(); on = 1; url = ""; id = substr($0, 2, index($0, "]") - 2); place = FILENAME ":" FNR }
		tolower($0) ~ /^enabled *= *(0|false|no|off)/ { on = 0 }
		/^(baseurl|metalink|mirrorlist) *= */ && !url { sub(/^[^=]*= */, ""); url = $1 }
		END { finish() }' /etc/yum.repos.d/*.repo 2>/dev/null
}

# try_repository ID ADDRESS PLACE: its list of packages can have hundreds of megabytes, so dnf is stopped once that
# download has begun. The id of a broken repository is added to the file `broken`.
try_repository() {
	_cache=$(mktemp -d "$folder/cache.XXXXXX")
	# dnf 4 lists its reasons after `-`. dnf 5 lists them after `>>>`, and cuts them to the width of a terminal.
	export FORCE_COLUMNS=1000
	exec_dnf 60 "$_cache" -y --disablerepo='*' --enablerepo="$1" --setopt='*.skip_if_unavailable=0' makecache >/dev/null 2>"$_cache.errors" &
	_dnf=$! _listed=
	while [ -z "$_listed" ] && kill -0 $_dnf 2>/dev/null; do
		sleep 0.5
		_listed=$(find "$_cache" -name '*primary*' -size +64k 2>/dev/null)
	done
	[ -z "$_listed" ] || kill $_dnf 2>/dev/null
	wait $_dnf 2>/dev/null

	case $?:$_listed in
	0:* | *:?*) _error= ;;
	124: | 137:) _error="no answer within 60 seconds" ;;
	*) _error=$({ sed -n 's/ *$//; s/^ *- //p; s/^>>> //p' "$_cache.errors"; tac "$_cache.errors"; echo failed; } | grep -m 1 .) ;;
	esac
	[ -z "$_error" ] || echo "$1" >>"$folder/broken"
	tell repository "$3|$2|${_error:+repository $1: }$_error"
}

try_dnf_sources() {
	: >"$folder/broken"
	list_repositories >"$folder/repositories"
	_count=0
	while read -r _id _address _place; do
		try_repository "$_id" "$_address" "$_place" &
		# Each dnf takes about 60 MB.
		_count=$((_count + 1))
		[ $((_count % 6)) != 0 ] || wait
	done <"$folder/repositories"
	wait

	[ -s "$folder/broken" ] || needed=$(missing "$manager" "$uncertain_names")
	[ -n "$needed" ] || return 0
	working_only="--setopt=*.skip_if_unavailable=1 --setopt=strict=1 $(sed 's/^/--disablerepo=/' "$folder/broken")"
	(exec_dnf 600 "$folder/all" -y $working_only makecache) >/dev/null 2>&1
	if [ $? = 124 ]; then
		tell error "$manager makecache has not finished within 600 seconds"
	else
		list_unavailable dnf_can_install | tell_lines unavailable
		[ -z "$source_packages" ] || for _package in $(missing "$manager" "$source_packages"); do
			if dnf_can_install "$_package"; then tell source_package "$_package"; fi
		done
	fi
}

# --- Both ---

# try_added_source: only tests that the server answers, because the host does not have the source's key yet.
try_added_source() {
	if [ "$manager" = apt ]; then
		_output=$(timeout 20 /usr/lib/apt/apt-helper -c "$folder/last.conf" -o APT::Sandbox::User=root download-file "$added_source" "$folder/added" 2>&1)
	else
		_output=$(curl -q -sS -L -o /dev/null -w '%{http_code}' --max-time 20 ${trusted:+--cacert "$trusted"} "$added_source" 2>&1)
	fi
	# A server may refuse to list its root, but these statuses come from a proxy that cannot reach it.
	case $?:$_output in
	0:407 | 0:50[234]) _error="the answer is $_output" ;;
	0:*) _error= ;;
	124:*) _error="no answer within 20 seconds" ;;
	*) _error=$(printf '%s\n' "$_output" | sed -n 's/^E: Failed to fetch [^ ]* *//p; s/^curl: //p' | grep -m 1 . || echo failed) ;;
	esac
	tell added "|$added_source|$_error"
}

try_sources() {
	# /tmp may be in memory, and too small for the lists.
	folder=$(mktemp -d /var/tmp/mesosctl.XXXXXX 2>&1) || { tell error "$folder"; return; }
	trap 'rm -rf "$folder"' EXIT
	trap 'exit 1' HUP INT PIPE TERM
	# apt downloads as the user _apt. The umask keeps the files with the proxy's password private.
	chmod 711 "$folder"

	eval "$manager_proxy"
	trusted=
	if [ -n "$proxy_ca" ]; then
		trusted=$folder/trusted.pem
		{ cat $system_bundles; printf %s "$proxy_ca"; } >"$trusted" 2>/dev/null
		chmod 644 "$trusted"
	fi
	if [ "$manager" = apt ]; then configure_apt; else configure_dnf; fi

	needed=$(missing "$manager" "$names")
	if [ -n "$added_source" ]; then try_added_source; fi
	if [ "$manager" = apt ]; then try_apt_sources; else try_dnf_sources; fi
}

try_sources
