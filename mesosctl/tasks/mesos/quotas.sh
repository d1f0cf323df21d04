# Compares and sets the limits and weights of roles; see quotas.py.
#
# A role's settings are one line: `ROLE WEIGHT RESOURCE=AMOUNT…`, with the resources sorted. `$declared` has such lines,
# separated by semicolons. `$roles_file` lists the roles that were declared at some time, and may still have settings.

list_declared() { printf '%s\n' "$declared" | tr ';' '\n' | sed '/^$/d'; }
list_declared_roles() { list_declared | cut -d' ' -f1; }
list_stored_roles() { cat "$roles_file" 2>/dev/null; }
list_new_roles() { list_declared_roles | grep -vxF -e "$(list_stored_roles)"; }
list_removed_roles() { list_stored_roles | grep -vxF -e "$(list_declared_roles)"; }

# store_roles LINES: replaces the list of roles. An empty list has no file.
store_roles() {
	if [ -n "$1" ]; then
		record "created $roles_file" && printf '%s\n' "$1" >"$roles_file.new" && mv "$roles_file.new" "$roles_file"
	else
		rm -f "$roles_file" && forget - "created $roles_file"
	fi
}

# Reads an HTTP response, and prints its body without white space. Fails with the response unless its status is 200.
read_body() {
	response=$(cat)
	case $response in
	HTTP/1.?\ 200*) printf '%s\n' "$response" | sed '1,/^$/d' | tr -d ' \n' ;;
	*) echo "the master answered: $(printf '%s\n' "${response:-nothing}" | sed -n '1p;1,/^$/!p' | tr '\n' ' ')" >&2 && false ;;
	esac
}

# find_object ROLE: reads the items of a JSON array, and prints the one for that role.
find_object() { sed 's/},{/}\n{/g' | grep -F "\"role\":\"$1\""; }

# list_amounts KEY: reads a quota, and prints ` RESOURCE=AMOUNT` for each of its `limits` or `guarantees`.
list_amounts() {
	sed -n -E "s/.*\"$1\":\\{((\"[^\"]*\":\\{[^}]*\\},?)*)\\}.*/\\1/p" | tr ',' '\n' |
		sed -E 's/:\{\}/:{"value":0}/; s/"([^"]*)":\{"value":(.*)\}/\1 \2/' | LC_ALL=C sort |
		while read -r resource amount; do [ -z "$resource" ] || printf ' %s=%s' "$resource" "$(round "$amount")"; done
}

round() { LC_ALL=C printf '%.3f\n' "$1" | sed 's/0*$//; s/\.$//'; }

# describe_present ROLE: prints the line of settings that the master has.
describe_present() {
	weight=$(printf '%s\n' "$weights" | find_object "$1" | sed -E 's/.*"weight":([^,}]*).*/\1/')
	quota=$(printf '%s\n' "$quotas" | sed -n 's/.*"configs":\[\([^]]*\)\].*/\1/p' | find_object "$1")
	guarantees=$(printf '%s\n' "$quota" | list_amounts guarantees)
	echo "$1 $(round "${weight:-1}")$(printf '%s\n' "$quota" | list_amounts limits)${guarantees:+ and guarantee$guarantees}"
}

# Prints the desired line of each role whose settings differ. Fails if the master cannot be asked.
find_differences() {
	quotas=$(get_quotas | read_body) && weights=$(get_weights | read_body) || return
	{ list_declared && list_removed_roles | sed 's/$/ 1/'; } | while read -r desired; do
		present=$(describe_present "${desired%% *}")
		[ "$present" = "$desired" ] || echo "$desired;$present"
	done
}

# in_words ROLE WEIGHT LIMITS…
in_words() { weight=$2 && shift 2 && echo "limit ${*:-none}, weight $weight"; }

# set_role ROLE WEIGHT LIMITS…: `force` permits a limit below the role's present use. That stops no task.
set_role() {
	role=$1 weight=$2 && shift 2
	limits=$(printf '%s\n' "$@" | sed -E 's/(.+)=(.+)/"\1":{"value":\2}/' | paste -s -d,)
	call UPDATE_QUOTA "\"update_quota\":{\"force\":true,\"quota_configs\":[{\"role\":\"$role\",\"limits\":{$limits}}]}" &&
		call UPDATE_WEIGHTS "\"update_weights\":{\"weight_infos\":[{\"role\":\"$role\",\"weight\":$weight}]}"
}

call() { (export CALL="{\"type\":\"$1\",$2}" && post_call </dev/null | read_body >/dev/null); }

set_roles() {
	differences=$(find_differences) || return
	printf '%s\n' "$differences" | while IFS=';' read -r desired _; do
		# shellcheck disable=SC2086 # The line's words are the arguments.
		[ -z "$desired" ] || set_role $desired || exit
	done
}

# Without a leader, nothing can be compared or set. `start-cluster` does it later.
check_roles() {
	case $(standing) in
	'') return 0 ;;
	leader)
		differences=$(find_differences) || return
		printf '%s\n' "$differences" | while IFS=';' read -r desired present; do
			# shellcheck disable=SC2086 # The lines' words are the arguments.
			[ -z "$desired" ] || echo "note: role ${desired%% *}: $(in_words $present) -> $(in_words $desired)"
		done
		[ -z "$differences" ] || return
		;;
	esac
	[ -z "$(list_removed_roles)" ]
}

apply_roles() {
	# A new leader answers only when it has read its registry.
	for attempts_left in 9 8 7 6 5 4 3 2 1 0; do
		case $(standing) in
		follower) break ;;
		leader) problem=$(set_roles 2>&1) && break ;;
		*) problem="the master knows no leader" ;;
		esac
		[ "$attempts_left" != 0 ] || { echo "$problem" && return 1; }
		command sleep 1
	done
	store_roles "$(list_declared_roles)"
}

# A failure to set the limits is left to `apply_roles`, because the running master may not accept a new password yet.
add_new_roles() {
	store_roles "$(list_stored_roles; list_new_roles)" || return
	[ "$(standing)" != leader ] || (list_removed_roles() { :; } && set_roles) >/dev/null 2>&1 || :
}
