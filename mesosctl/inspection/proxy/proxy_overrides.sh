# shellcheck shell=sh disable=SC2094,SC2154
# Tells the proxy settings in files that tools read after ours: `override TOOL BASE64 PATH`, with the file's lines
# about proxies. The head sets tools (the switches that are on), users, and the paths of our files: profile, apt_conf
# and drop_in. `root` is put before all paths.

# report TOOL PATH: standard input is the lines.
report() {
	_text=$(base64 -w 0)
	[ -z "$_text" ] || tell override "$1 $_text ${2#"$root"}"
}

wanted() { case " $tools " in *" $1 "*) return 0 ;; *) return 1 ;; esac; }

mentions_proxy() { [ -f "$1" ] && grep -qi prox "$1"; }

# later OURS PATH: whether a file of the same folder is read after ours.
later() { [ "${1##*/}" != "${2##*/}" ] && printf '%s\n' "${1##*/}" "${2##*/}" | LC_ALL=C sort -C; }

after_our_block() { [ ! -f "$1" ] || sed -n '/^# END mesosctl proxy$/,$p' "$1"; }

variables() { ! mentions_proxy "$2" || grep -i _proxy "$2" | report "$1" "$2"; }

apt_file() {
	mentions_proxy "$1" || return 0
	printf 'Dir::Etc::Parts "/dev/null";\nDir::Etc::Main "%s";\n' "$1" >"$_alone"
	APT_CONFIG=$_alone apt-config dump 2>/dev/null | grep -i '^Acquire::.*Proxy' | report apt "$1"
}

git_file() { git config --file "$1" --includes --get-regexp '^http\.proxy$' 2>/dev/null | report git "${2:-$1}"; }

_alone=$(mktemp)
if wanted packages && command -v apt-config >/dev/null; then
	for _file in "$root${apt_conf%/*}"/*; do
		case ${_file##*/} in *[!A-Za-z0-9_.-]*) continue ;; *.conf) ;; *.*) continue ;; esac
		if mentions_proxy "$_file" && later "$apt_conf" "$_file"; then apt_file "$_file"; fi
	done
	apt_file "$root/etc/apt/apt.conf"
fi
if wanted profile; then
	for _file in "$root${profile%/*}"/*.sh; do
		if mentions_proxy "$_file" && later "$profile" "$_file"; then variables profile "$_file"; fi
	done
fi
if wanted git; then
	after_our_block "$root/etc/gitconfig" >"$_alone"
	git_file "$_alone" "$root/etc/gitconfig"
fi
for _user in $users; do
	case $_user in *[!A-Za-z0-9._-]*) continue ;; esac
	eval "_home=\$root\$(echo ~$_user)"
	if wanted profile; then
		for _file in .profile .bash_profile .bash_login .bashrc; do variables profile "$_home/$_file"; done
	fi
	if wanted git; then
		for _file in .gitconfig .config/git/config; do git_file "$_home/$_file"; done
	fi
	if wanted wget; then after_our_block "$_home/.wgetrc" | grep -i _proxy | report wget "$_home/.wgetrc"; fi
	if wanted maven && mentions_proxy "$_home/.m2/settings.xml"; then
		report maven "$_home/.m2/settings.xml" <"$_home/.m2/settings.xml"
	fi
done
if wanted docker; then
	for _file in "$root${drop_in%/*}"/*.conf; do
		if mentions_proxy "$_file" && later "$drop_in" "$_file"; then variables docker "$_file"; fi
	done
	# systemd lets a file of variables win over a drop-in, and ignores its lines with `export`
	_file=$root/etc/default/docker
	if mentions_proxy "$_file" && systemctl show -p EnvironmentFiles docker.service 2>/dev/null | grep -qF "$_file"; then
		grep -i '^ *[a-z]*_proxy=' "$_file" | report docker "$_file"
	fi
	for _file in "$root/etc/docker/daemon.json" "$root/var/snap/docker/current/config/daemon.json"; do
		! mentions_proxy "$_file" || report daemon.json "$_file" <"$_file"
	done
fi
rm -f "$_alone"
