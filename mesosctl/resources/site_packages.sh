# The packages that the inventory lists. They belong to the site, and are never removed. A part of the prelude: see
# prelude.sh and packages.sh. The manifest has a line `site-package NAME` for each, which outlasts the inventory's entry.

# list_providers MANAGER NAME: prints the installed package of that name, or else those that provide the name.
list_providers() {
	if [ "$1" != apt ]; then
		_found=$(rpm -q --qf '%{NAME}\n' "$2") || _found=$(rpm -q --qf '%{NAME}\n' --whatprovides "$2") || return 0
		echo "$_found"
		return
	fi
	dpkg-query -W -f='${db:Status-Status} ${Package} ${Provides}\n' | awk -F '[ ,]+' -v name="$2" '
		$1 != "installed" { next }
		$2 == name { exact = name }
		{ for (i = 3; i <= NF; i++) if ($i == name) providers = providers " " $2 }
		END { print exact ? exact : providers }'
}

# inspect_site_packages MANAGER NAMES: sets lacking, the names that nothing provides, and unmarked, the installed
# packages that are not yet known as the site's.
inspect_site_packages() {
	lacking= unmarked=
	for _name in $2; do
		_providers=$(list_providers "$1" "$_name")
		[ -n "$_providers" ] || lacking="${lacking:+$lacking }$_name"
		for _provider in $_providers; do
			recorded "site-package $_provider" || unmarked="$unmarked $_provider"
		done
	done
}

# site_packages INDEX MANAGER NAMES NOTIFY: installs and protects the packages, and removes no other.
site_packages() {
	inspect_site_packages "$2" "$3"
	if [ -z "$lacking$unmarked" ]; then say "$1" ok; return; fi
	site_change="install $lacking"
	[ -n "$lacking" ] || site_change="mark$unmarked as manually installed"
	if is_dry_run; then say "$1" pending "$site_change"; return; fi
	install_site_packages "$@"
}

# keep_site_packages INDEX MANAGER NAMES: before a reset, protects the names that were listed after the last bootstrap.
keep_site_packages() {
	inspect_site_packages "$2" "$3"
	if [ -n "$unmarked" ] && writes "$1"; then mark_site_packages "$1" "$2"; fi
	say "$1" ok
}
