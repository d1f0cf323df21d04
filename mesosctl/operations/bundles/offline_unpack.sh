# Takes the parts of a bundle out of the archives that were sent, and makes the packages a package source; run by offline.py.
# The head of the program sets source (the folder), archives (a pattern), sums (of all parts), index ("" without packages),
# manager, mark and state (what tells that this is done).
rm -f "$source/complete"
mkdir -p "$source" || exit 1
for _archive in $archives; do
	[ ! -f "$_archive" ] || untar "$source" flat <"$_archive" || exit 1
done
if ! (cd "$source" && printf %s "$sums" | sha256sum --check --quiet); then
	# damaged parts have to be sent again
	# shellcheck disable=SC2086 # a pattern
	delete_tree "$source" $archives
	exit 1
fi
if [ -n "$index" ]; then
	[ "$manager" = apt ] || delete_tree "$source/repodata" "$source/cache" || exit 1
	package_source "$manager" "$source" "$index" && : >"$mark" || exit 1
fi
# shellcheck disable=SC2086
rm -f $archives
printf '%s\n' "$state" >"$source/complete"
