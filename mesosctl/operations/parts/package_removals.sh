# What the installation of packages would remove, upgrade and overwrite, and what prevents it; read by package_removals.py.
# See answer.py for tell, resources/packages.sh for the rest. The head of the program sets manager and names.
# shellcheck disable=SC2086 # lists of names
_need=$(missing "$manager" "$names") _all='' _gone='' _for='' _unknown='' _newer='' _known='' _added=''
if [ -n "$_need" ] && rehearse "$manager" install "$_need"; then
	_known=1 _all=$(removed "$_need") _newer=$(upgraded) _added=$(added)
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
			*"filtered out by"* | *"$nl Problem"*)
				tell unmet "$(printf '%s\n' "$_told" | grep -m 1 'filtered out by' || printf '%s\n' "$_told" | grep -m 1 '^ Problem')"
				;;
			esac
			continue
		fi
		_its=$(removed "$_each") _newer="$_newer $(upgraded)" _added="$_added $(added)"
		[ -z "$_its" ] || _for="$_for $_each" _gone="$_gone $_its"
	done
	tell removed "$(printf '%s\n' $_all $_gone | sort -u | tr '\n' ' ')"
	tell removed_for "${_for:-$_need}"
	tell unforeseen "$_unknown"
fi
list_replaced_files "$manager" "$_need $_added" | while read -r _line; do tell replaced_file "$_line"; done
[ -z "$_newer$_added" ] || _newer="$_newer $(companions "$manager" "$_newer" | sed 's/-[^-]*-[^-]*$//')"
tell upgraded "$(printf '%s\n' $_newer | sort -u | tr '\n' ' ')"
