# What the installation of packages would remove; read by removals.py. See answer.py for tell, resources/packages.sh for
# the rest. The head of the program sets manager and names.
_need=$(missing "$manager" "$names") _all='' _gone='' _for='' _unknown=''
if [ -n "$_need" ] && ! { _all=$(removals "$manager" install "$_need") && [ -z "$_all" ]; }; then
	for _each in $_need; do
		if ! _its=$(removals "$manager" install "$_each"); then
			_unknown="$_unknown $_each"
		elif [ -n "$_its" ]; then
			_for="$_for $_each" _gone="$_gone $_its"
		fi
	done
	# shellcheck disable=SC2086 # lists of names
	tell removed "$(printf '%s\n' $_all $_gone | sort -u | tr '\n' ' ')"
	tell removed_for "${_for:-$_need}"
	tell unforeseen "$_unknown"
fi
