# shellcheck shell=sh disable=SC2016,SC2154
# The proxy settings in force for each tool, as `TOOL KEY VALUE`, without credentials. It follows proxy_env.sh.

# setting TOOL KEY: standard input, the last line, as a value.
setting() {
	{
		tail -n 1
		echo
	} | sed -n "1{s|^|$n setting $1 $2 |; s|//[^/@ ]*@|//***@|g; p;}"
}

# wget_settings: what wget reads, as a wgetrc has it. wget2 takes the variables of the login shell, and has a file of its
# own, where credentials stand by themselves.
wget_settings() {
	case $(as_login wget --version 2>/dev/null) in
	*Wget2*) ;;
	*)
		cat /etc/wgetrc "$home/.wgetrc" 2>/dev/null
		return
		;;
	esac
	_login=
	if grep -qs '^http-proxy-user' /etc/wget2rc; then _login='***@'; fi
	echo 'use_proxy = on'
	as_login env | sed -n 's/^\([a-z]*_proxy\)=/\1 = /p'
	sed -n "s|^\([a-z]*\)-proxy *= *\"\(.*\)\"\$|\1_proxy = \2|; s|= \(http.*://\)|= \1$_login|; /_proxy/p" /etc/wget2rc 2>/dev/null
}

for _key in http_proxy https_proxy ftp_proxy no_proxy; do
	as_login sh -c 'eval "echo \"\${$0-}\""' $_key | setting profile $_key
done
if has wget; then
	tell tool wget
	for _key in use_proxy http_proxy https_proxy ftp_proxy no_proxy; do
		wget_settings | sed -n "s/^[ 	]*${_key}[ 	]*=[ 	]*//p" | setting wget $_key
	done
fi
if has git; then
	tell tool git
	for _key in http.proxy core.gitproxy; do as_login git config --get-all $_key 2>/dev/null | setting git $_key; done
fi
if command -v apt-config >/dev/null; then
	tell tool apt
	for _key in http https ftp; do
		apt-config dump 2>/dev/null | sed -n "s/^Acquire::$_key::Proxy \"\(.*\)\";$/\1/p" | setting apt Acquire::$_key::Proxy
	done
	apt-config dump 2>/dev/null | sed -n 's/^Acquire::http::Proxy::\(.*\) "DIRECT";$/\1/p' | sort | tr '\n' ' ' | setting apt DIRECT
else
	for _file in /etc/dnf/dnf.conf /etc/yum.conf; do
		if [ -f $_file ]; then
			tell tool dnf
			sed -n 's/^proxy *= *//p' $_file | setting dnf proxy
			break
		fi
	done
fi
if [ -f "$home/.m2/settings.xml" ]; then tell maven "$(base64 -w 0 <"$home/.m2/settings.xml")"; fi
if has mvn; then tell tool maven; fi
if has docker; then
	tell tool docker
	docker_says | while read -r _key _value; do printf '%s\n' "$_value" | setting docker "$_key"; done
fi
# sudo is tried, because sudo-rs does not list its settings. One that refuses root cannot be judged.
_names='http_proxy https_proxy ftp_proxy no_proxy HTTP_PROXY HTTPS_PROXY FTP_PROXY NO_PROXY'
# shellcheck disable=SC2046,SC2086 # one word each
if has sudo && _kept=$(env $(printf '%s=kept.invalid ' $_names) sudo -n -u root env </dev/null 2>/dev/null); then
	tell tool sudo
	printf '%s\n' "$_kept" | sed -n 's/=kept\.invalid$//p' | tr '\n' ' ' | setting sudo env_keep
fi
