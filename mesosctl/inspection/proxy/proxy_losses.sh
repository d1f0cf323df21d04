# shellcheck shell=sh disable=SC2016,SC2154
# Tries some package sources with the host's present settings, and prints `source NAME URL ROUTE OUTCOME` for each.
# It follows proxy_sources.sh.
#
# These variables are set before this script:
#   failed_sources   the names of the sources that the new settings do not reach, separated by spaces
#   failed_proxy     the URL of a proxy whose sources all count as failed, or nothing

# Tries each failed source whose route or login is not among those that were already tried.
try_other_routes() {
	list_routes | awk -v names=" $failed_sources " -v proxy="$failed_proxy" '
		NR == FNR { tried[$0] = 1; if ($4 == proxy) names = names $1 " "; next }
		index(names, " " $1 " ") && !tried[$0]' "$scratch/tried" - >"$scratch/untried"
	cat "$scratch/untried" >>"$scratch/tried"
	try_sources <"$scratch/untried" | while read -r _line; do tell source "$_line"; done
}

if find_sources; then
	(use_new_settings; list_routes) >"$scratch/tried"
	try_other_routes

	# On a host that was set up by hand, only login shells may have the proxy.
	timeout 10 sh -lc env </dev/null 2>/dev/null | grep -aE '^(https?|ftp|no)_proxy=' | {
		while read -r _assignment; do export "${_assignment?}"; done
		try_other_routes
	}
fi
