# shellcheck shell=sh disable=SC2154
# Turns live-restore on for good, and off again. It follows restart.sh and has its variables, and these:
#   is_default     not empty if only the edition asks for the setting, and not the inventory itself
#   own_keys       the keys that mesosctl writes into daemon.json, separated by |
#   was_in_effect  not empty if the daemon had live-restore when this run gathered the facts
#
# OWN exists while the key in daemon.json is ours. It says `joining` while we add the key, and `leaving` while we remove
# it, which makes it false for a moment. If it says `on` and the key is absent, somebody else has removed the key.
# OWN.created exists if there was no such file before.
OWN=$S/docker-live-restore
HOW_TO_ADD='The owner of that file can add "live-restore": true to its settings'

# has_added_setting: whether we have added the setting, and are not about to remove it.
has_added_setting() { [ -f "$OWN" ] && { read -r _state <"$OWN"; [ "$_state" = on ]; }; }

# is_overruled: whether the operator has changed our setting.
is_overruled() { has_added_setting && in_file false; }

# was_removed: whether somebody has removed our setting, or the whole file.
was_removed() { has_added_setting && ! in_file ''; }

# has_other_owner: whether daemon.json exists, and we have not created it or somebody has added keys to it.
has_other_owner() {
	[ -e "$config" ] || [ -L "$config" ] || return 1
	[ -e "$S/docker-mirrors.created" ] || grep -qsxF "created $config" "$S/manifest" || return 0
	tr -d ' \t\r\n' <"$config" | grep -o '"[^"]*":' | grep -qvxE "\"($own_keys)\":"
}

# obstacle: prints why live-restore is not ours to turn on; fails if it is.
obstacle() {
	if [ ! -d /run/systemd/system ]; then
		echo "without systemd, containers would not be stopped at shutdown"
	elif [ ! -e "$OWN" ] && in_file ''; then
		echo "$config sets it"
	elif _pid=$(daemon_pid) && grep -aqs -e --live-restore "/proc/$_pid/cmdline"; then
		echo "Docker's command line sets it"
	elif [ -n "$_pid" ] && [ "$_pid" != 0 ] && in_swarm; then
		echo "the engine is part of a swarm"
	elif [ -n "${is_default-}" ] && was_removed; then
		echo "somebody has removed it from $config. $HOW_TO_ADD"
	elif [ -n "${is_default-}" ] && [ ! -e "$OWN" ] && has_other_owner; then
		echo "mesosctl leaves $config to its owner. $HOW_TO_ADD"
	else
		return 1
	fi
}

in_swarm() {
	case $(timeout 20 "$docker" info --format '{{.Swarm.LocalNodeState}}' 2>/dev/null) in '' | inactive) return 1 ;; esac
}

# is_in_effect: whether the daemon has read the `true` in daemon.json. One that had the setting still has it after a
# reload or a restart, which saves the slow `docker info`. A question would start a stopped engine through its socket.
is_in_effect() { [ -n "${was_in_effect-}" ] || ! daemon_pid >/dev/null || live_restore true; }

is_settled_for_good() {
	if has_added_setting && in_file true && is_in_effect; then return 0; fi
	! is_overruled || return 1
	_reason=$(obstacle) || return 1
	# A daemon keeps a setting that is gone from its file, but only until it restarts.
	if was_removed || { daemon_pid >/dev/null && ! survives_restart; }; then
		echo "note: a restart of Docker by hand ends its containers; live-restore stays off, because $_reason"
	fi
}

# without_key: standard input without the key. Where we have inserted it, the text is exactly as it was before.
without_key() { sed -Ez "s/[[:space:]]*$KEY(true|false)[[:space:]]*,|,?[[:space:]]*$KEY(true|false)//"; }

# rewrite VALUE: daemon.json with this value, or without the key if that is empty. Its mode and owner stay.
rewrite() {
	_new=$_file.mesosctl-new
	if [ -e "$_file" ]; then
		cp -p "$_file" "$_new"
	else
		(umask 022 && mkdir -p "${_file%/*}" && : >"$_new" && : >"$OWN.created")
	fi || return
	cat "$_file" 2>/dev/null | without_key | if [ -n "$1" ]; then with_live_restore "$1"; else cat; fi >"$_new" &&
		place "$_new" "$_file" && label "$_file"
}

# take_effect VALUE: lets a running daemon read the file, which takes it a moment.
take_effect() {
	daemon_pid >/dev/null || return 0
	signal_reload "$1"
}

turn_on_for_good() {
	! is_overruled || rm -f "$OWN" "$OWN.created"
	! obstacle >/dev/null || return 0
	find_config && echo joining >"$OWN" && sync "$OWN" && rewrite true && echo on >"$OWN" || return
	take_effect true && return
	drop_key
	echo "Docker did not turn on live-restore, and $config is as it was; its log may say why: journalctl -u $service"
	return 1
}

remove_own_setting() {
	if is_overruled || was_removed; then
		rm -f "$OWN" "$OWN.created"
		return
	fi
	# The daemon keeps a setting that is gone from the file.
	find_config && echo leaving >"$OWN" && rewrite false || return
	if ! take_effect false; then
		echo "Docker did not turn off live-restore; its log may say why: journalctl -u $service"
		return 1
	fi
	drop_key
}

drop_key() {
	rewrite '' || return
	if [ -e "$OWN.created" ] && [ "$(tr -d ' \t\r\n' <"$_file")" = '{}' ]; then
		rm -f "$_file"
	elif [ -e "$OWN.created" ] && [ -e "$S/docker-mirrors" ]; then
		: >"$S/docker-mirrors.created" # the file is now there for the mirrors alone
	fi
	rm -f "$OWN" "$OWN.created"
}
