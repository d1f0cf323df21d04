# shellcheck shell=sh disable=SC2154
# Functions for the proxy's authorities in the system's trust store. They run in a program of mesosctl.resources
# (prelude.sh explains S), after a line that sets names: those of the declared certificates, none to remove all.
#
# The marker exists from before the first change until the last certificate is gone. It lists the names once the store
# agrees with them, so an interrupted change is made again.
marker=$S/proxy-ca
bundle=/etc/ssl/certs/ca-certificates.crt
anchors=/usr/local/share/ca-certificates
if command -v update-ca-trust >/dev/null && [ -d /etc/pki/ca-trust/source ]; then anchors=/etc/pki/ca-trust/source/anchors; fi

is_as_declared() {
	if [ -z "$names" ]; then [ ! -e "$marker" ]; return; fi
	[ -f "$marker" ] && read -r _listed <"$marker" && [ "$_listed" = "$names" ] || return 1
	for _name in $names; do [ -f "$anchors/$_name.crt" ] || return 1; done
}

# anchor NAME CERTIFICATE
anchor() { : >"$marker" && umask 022 && mkdir -p $anchors && printf %s "$2" >"$anchors/$1.crt"; }

# drop_others: removes our certificates that are no longer declared.
drop_others() {
	for _file in "$anchors"/mesosctl-proxy-*.crt; do
		_name=${_file##*/} && _name=${_name%.crt}
		case " $names " in *" $_name "*) continue ;; esac
		[ -f "$_file" ] || continue
		# Debian's tool neither removes the links to a local certificate, nor tells Java's keystore that it is gone.
		if [ -L "/etc/ssl/certs/$_name.pem" ]; then
			for _hook in /etc/ca-certificates/update.d/*; do
				[ ! -x "$_hook" ] || echo "-/etc/ssl/certs/$_name.pem" | "$_hook" || return
			done
			for _link in /etc/ssl/certs/*.[0-9]; do
				case $(readlink "$_link") in "$_name.pem") rm "$_link" ;; esac
			done
			rm "/etc/ssl/certs/$_name.pem"
		fi
		rm "$_file" || return
	done
}

rebuild() {
	case $anchors in /etc/pki/*) update-ca-trust extract; return ;; esac
	if command -v update-ca-certificates >/dev/null; then update-ca-certificates; return; fi
	# The package ca-certificates is missing, and may itself have to come through the proxy. It will replace this file.
	_own=/etc/ssl/certs/.mesosctl-bundle
	if [ -s $bundle ] && ! cmp -s $bundle $_own; then
		[ -n "$names" ] || { rm -f $_own; return; }
		echo "$bundle exists, but update-ca-certificates is missing: install the package ca-certificates"
		return 1
	fi
	[ -n "$names" ] || { rm -f $bundle $_own; return; }
	mkdir -p ${bundle%/*} && cat "$anchors"/mesosctl-proxy-*.crt >$_own && cp $_own $bundle
}

update_store() {
	: >"$marker" && umask 022 && drop_others && rebuild || return
	if [ -n "$names" ]; then echo "$names" >"$marker"; else rm -f "$marker" /etc/ssl/certs/.mesosctl-bundle; fi
}
