# shellcheck shell=sh disable=SC2154
# Changes the registry mirrors in daemon.json, and lets a running daemon read them. It follows restart.sh and has its
# variables, and these:
#   before      the checksum of the file from which the others were computed
#   own         the mirrors that are mesosctl's; M records them
#   in_effect   all mirrors, as the daemon lists them
#   to_reload   the file with the setting even if that is empty, because the daemon keeps one that is gone
#   after       the file as it is to stay; empty if there is nothing left in it
M=$S/docker-mirrors

loaded() {
	daemon_pid >/dev/null || return 0
	[ "$(timeout 20 "$docker" info --format '{{range .RegistryConfig.Mirrors}}{{.}} {{end}}' 2>/dev/null)" = "$in_effect" ]
}

is_written() {
	_text=$(cat "$config" 2>/dev/null)
	[ "$_text" = "$(printf %s "$after")" ] || [ "$_text$after" = "{}" ]
}

has_mirrors() { is_written && [ "$(cat "$M" 2>/dev/null)" = "$own" ] && loaded; }

# write_config TEXT: keeps the mode and owner of the file.
write_config() {
	_new=$_file.mesosctl-new
	if [ -e "$_file" ]; then
		cp -p "$_file" "$_new"
	else
		(umask 022 && mkdir -p "${_file%/*}" && : >"$_new" && : >"$M.created")
	fi || return
	printf %s "$1" >"$_new" && place "$_new" "$_file" && label "$_file"
}

reload_mirrors() {
	_pid=$(daemon_pid) || return 0
	kill -HUP "$_pid" || return
	for _ in 1 2 3 4 5 6 7 8 9 10; do
		! loaded || return 0
		command sleep 1
	done
	return 1
}

set_mirrors() {
	find_config || return
	_present=$(cat "$_file" 2>/dev/null; echo .)
	if [ "$(printf %s "${_present%.}" | sha256sum)" != "$before  -" ]; then
		echo "$config has changed since this run began; run it again"
		return 1
	fi
	# Until the file is written, the record has both the earlier mirrors and the new ones.
	printf '%s\n' "$(cat "$M" 2>/dev/null) $own" >"$M.new" && mv "$M.new" "$M" || return
	write_config "$to_reload" || return
	if ! reload_mirrors; then
		_present=${_present%.}
		write_config "${_present:-"{}"}"
		echo "Docker did not load its mirrors, and $config is as it was; its log may say why: journalctl -u $service"
		return 1
	fi
	if [ -n "$after" ]; then
		write_config "$after" || return
	elif [ -e "$M.created" ]; then
		rm -f "$_file"
	else
		write_config "{}$nl" || return
	fi
	if [ -n "$own" ]; then printf '%s\n' "$own" >"$M"; else rm -f "$M" "$M.created"; fi
}
