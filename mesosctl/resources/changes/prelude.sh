# Runs commands, creates accounts, and writes the state folder. The checks are in ../prelude.sh.

# apply_command INDEX CHECK APPLY NOTIFY [PLAIN]: runs APPLY, after which CHECK must succeed.
apply_command() {
	say "$1" begin
	_out=$(exec 2>&1; eval "$3") || fail "$1" "failed with status $?" "$_out"
	notes "$1" "$_out"
	reread_manifest "$3"

	# A plain check needs the subshell only if it fails, to capture its error message.
	if [ -n "${5-}" ] && run_check "$2" 1; then say "$1" changed; return; fi
	_out=$(exec 2>&1; eval "$2") || fail "$1" "was done, but its check still fails" "$_out"
	notes "$1" "$_out"
	say "$1" changed
}

# revert_command INDEX CHECK REVERT
revert_command() {
	_out=$( (eval "$3") 2>&1) || fail "$1" "cannot be undone" "$_out"
	reread_manifest "$3"
	say "$1" changed revert
}

# reread_manifest SCRIPT: later resources must not act on a line that this script has removed in its subshell.
reread_manifest() { case $1 in *"forget "*) manifest=$(cat $S/manifest 2>/dev/null) || : ;; esac; }

# create_account INDEX NAME HOME: creates the user with the option _group, or only the group if _login is set.
create_account() {
	if [ -n "$_login" ]; then
		_out=$(groupadd --system "$2" 2>&1) || fail "$1" "cannot create the group" "$_out"
	else
		_out=$(useradd --system $_group --home-dir "$3" --no-create-home --shell /usr/sbin/nologin "$2" 2>&1) || fail "$1" "cannot create the user" "$_out"
		record "user $2" || unwritten "$1" $S/manifest
	fi
	say "$1" changed "$_why"
}

# log_change INDEX: adds a line to the host's log of changes, which `mesosctl audit --all` reads: the time, `by` (run,
# operator and action) and the resource. A full disk does not make the change fail.
log_change() {
	[ -n "${by-}" ] || return 0

	# Once a program, a long log loses its older half, except what tells a revocation where operators' keys are.
	if [ -z "${logged-}" ] && [ -f $S/changes ] && [ "$(wc -l <$S/changes)" -gt 20000 ]; then
		{ head -n -10000 $S/changes | grep ' operator in '; tail -n 10000 $S/changes; } >$S/changes.new &&
			mv $S/changes.new $S/changes
	fi 2>/dev/null
	logged=1

	eval "_id=\$id_$1"
	{ printf '%s\t%s\t%s\n' "$now" "$by" "$_id" >>$S/changes; } 2>/dev/null || :
}

# unwritten INDEX PATH: fails because PATH, or a note on it below S, could not be written. The reason is what a trial
# says: not every shell tells why a redirection or its printf failed.
unwritten() {
	_p=${2%/*}
	while [ ! -d "${_p:-/}" ]; do _p=${_p%/*}; done

	_out=$(head -c 65536 /dev/zero | tee "$S/.mesosctl-trial" "$_p/.mesosctl-trial" 2>&1 >/dev/null)
	rm -f "$S/.mesosctl-trial" "$_p/.mesosctl-trial"
	fail "$1" "cannot write $2" "$_out"
}

# record LINE: adds it to the manifest, before the deed; all of it or nothing.
record() {
	recorded "$1" && return

	# A full disk can leave half a line, which is cut off again.
	if ! printf '%s\n' "$1" >>$S/manifest; then
		truncate -s $((${#manifest} + (${#manifest} > 0))) $S/manifest
		return 1
	fi
	manifest="${manifest:+$manifest$nl}$1"
}

# forget INDEX LINE: removes it from the manifest, after the deed is undone.
forget() {
	recorded "$2" || return 0

	# grep's status is 1 if no line is left.
	grep -vxF -e "$2" $S/manifest >$S/manifest.new || [ $? = 1 ] || unwritten "$1" $S/manifest.new
	durable $S/manifest.new
	mv $S/manifest.new $S/manifest
	manifest=$(cat $S/manifest)
}

# durable PATHS: writes files and folders to the disk. An old `sync` takes no arguments.
durable() { sync "$@" 2>/dev/null || sync; }

# discard PATH…: deletes temporary files.
discard() { rm -f "$@"; }

# create_state: makes the state folder.
create_state() { mkdir -p $S/original $S/dirty $S/upload; }

# mark_dirty INDEX SERVICE: notes on the disk that the service has to restart.
mark_dirty() {
	# A change that is then rejected removes only its own marks.
	[ -e "$S/dirty/$2" ] || marks="$marks $1:$2"
	printf '' >"$S/dirty/$2" || unwritten "$1" "$S/dirty/$2"
}
