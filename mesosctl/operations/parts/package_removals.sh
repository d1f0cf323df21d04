# What the installation of packages would remove and upgrade, and what prevents it; read by package_removals.py.
# See answer.py for tell, resources/packages.sh for the rest. The head of the program sets manager and names.
# shellcheck disable=SC2086 # lists of names
_need=$(missing "$manager" "$names") _all='' _gone='' _for='' _unknown='' _newer='' _known=''
if [ -n "$_need" ] && rehearse "$manager" install "$_need"; then
	_known=1 _all=$(removed "$_need") _newer=$(upgraded)
fi
[ -z "$_need" ] || tell held "$(blocking_holds "$manager" "$_need")"
if [ -n "$_need" ] && { [ -z "$_known" ] || [ -n "$_all" ]; }; then
	for _each in $_need; do
		if ! rehearse "$manager" install "$_each"; then
			_unknown="$_unknown $_each"
			case $_told in *"unmet dependencies:"*)
				# One unknown name among the others hides the holds from the question about all of them.
				tell held "$(blocking_holds "$manager" "$_each")"
				tell unmet "$(printf '%s\n' "$_told" | sed -n '/unmet dependencies:/{n;s/^ *//p;q;}')"
				;;
			esac
			continue
		fi
		_its=$(removed "$_each") _newer="$_newer $(upgraded)"
		[ -z "$_its" ] || _for="$_for $_each" _gone="$_gone $_its"
	done
	tell removed "$(printf '%s\n' $_all $_gone | sort -u | tr '\n' ' ')"
	tell removed_for "${_for:-$_need}"
	tell unforeseen "$_unknown"
fi
if [ -n "$_newer" ]; then
	_sshd=$(openssh_for "$manager" "$_newer" | sed 's/-[^-]*-[^-]*$//')
	tell upgraded "$(printf '%s\n' $_newer $_sshd | sort -u | tr '\n' ' ')"
fi
