# Finds SSH keys in the files of a host's accounts, and deletes them from mesosctl's blocks; see accounts.py.
#
# An account controls its own files, and can turn any of them into a link at any moment. So they are read and written
# with the account's rights, as sshd reads them. That also works where NFS gives root none.
#
# Set by the caller:
#   keys      an extended regular expression for the lines that matter
#   thorough  1: also the accounts of a directory service. It may have thousands, each with a home to mount.
#   S         the state folder
# shellcheck disable=SC2016,SC2030,SC2031 # each_file calls functions inside its pipeline

# --- Accounts ---

# accounts: their lines of the user database.
accounts() {
	{
		if [ -n "$thorough" ]; then getent passwd; else grep -vE '/(nologin|false|sync)$' /etc/passwd; fi
		possible_accounts | sort -u | xargs -r -d '\n' getent passwd --
	} | awk -F : 'NF == 7 && $3 != "" && !seen[$1]++'
}

# possible_accounts: names and ids, because a directory service may know accounts that it does not list.
possible_accounts() {
	sed -n 's/.*	block operator in //p' "$S/changes" | sort -u | while IFS= read -r path; do
		printf '%s\n' "$path" | tr / '\n'
		stat -L -c %u "${path%/.ssh/*}"
	done
	[ -n "$thorough" ] || return 0

	find -L /home -maxdepth 2 -type d -printf '%U\n'
	printf '%s\n' "$patterns" | sed -n '\|^/|s/%[uU]/*/gp' | while IFS= read -r pattern; do
		IFS=
		# shellcheck disable=SC2086 # a pattern
		printf '%s\n' $pattern | tr / '\n'
	done
}

# as_account COMMAND…: the account can stop its own processes, and its home may hang.
as_account() {
	[ "$uid" = "$own_uid" ] || set -- chroot --userspec="$uid:$gid" / "$@"
	timeout -s KILL 20 env -i PATH="$PATH" LC_ALL=C "$@"
}

# --- Their files ---

# sshd_settings FILE DEPTH: its lines, and those of the files that it includes, as `keyword values`.
sshd_settings() {
	[ -f "$1" ] && [ "$2" -lt 16 ] || return 0
	sed -nE 's/["\r]//g; s/[[:blank:]]#.*//; s/^[[:blank:]]*([A-Za-z]+)[[:blank:]=]+/\L\1 /p' "$1" | while read -r keyword values; do
		if [ "$keyword" != include ]; then printf '%s %s\n' "$keyword" "$values"; continue; fi
		cd /etc/ssh || return
		for included in $values; do sshd_settings "$included" $(($2 + 1)); done
	done
}

# patterns_in: the values of AuthorizedKeysFile among the settings on standard input, one a line.
patterns_in() { sed -n 's/^authorizedkeysfile //p' | tr -s ' \t' '\n' | grep -vx none; }

# files_for PATTERNS: the files that exist for the account. The tokens are those of sshd_config(5).
files_for() {
	printf '%s\n' "$1" | user=$user uid=$uid home=$home awk '
		BEGIN { token["%"] = "%"; token["h"] = ENVIRON["home"]; token["u"] = ENVIRON["user"]; token["U"] = ENVIRON["uid"] }
		{
			sub(/^~\//, "")
			path = ""
			while (at = index($0, "%")) { path = path substr($0, 1, at - 1) token[substr($0, at + 1, 1)]; $0 = substr($0, at + 2) }
			path = path $0
			if (path !~ /^\//) path = token["h"] "/" path
			if (!seen[path]++) print path
		}' | as_account sh -c '
		IFS=
		while read -r path; do
			for file in $path; do if [ -f "$file" ] && [ -r "$file" ]; then printf "%s\n" "$file"; fi; done
		done'
}

# each_file FUNCTION: calls it with user, uid, gid, home and file set. The files are all that sshd may read for some
# login, and the usual ones, to which earlier releases wrote in any case.
each_file() {
	own_uid=$(id -u)
	settings=$(sshd_settings /etc/ssh/sshd_config 0)
	patterns=$(printf '.ssh/authorized_keys\n.ssh/authorized_keys2\n'; printf '%s\n' "$settings" | patterns_in)

	accounts 2>/dev/null | while IFS=: read -r user _ uid gid _ home _; do
		found=$(files_for "$patterns" 2>/dev/null) || printf 'unsearched\t%s\n' "$user"
		printf '%s\n' "$found" | while IFS= read -r file; do [ -z "$file" ] || "$1" </dev/null; done
	done
}

# is_read_by_sshd: whether it takes the account's keys from the file. In doubt it does.
is_read_by_sshd() {
	if printf '%s\n' "$settings" | grep -qiE '^match (.*[[:blank:]])?(address|host|local|rdomain|version)'; then return 0; fi
	effective=$(ask_sshd authorizedkeysfile "user=$user,host=localhost,addr=127.0.0.1")
	[ -n "$effective" ] || return 0
	files_for "$(printf '%s\n' "$effective" | patterns_in)" | grep -qxF -e "$file"
}

# --- Keys in a file ---

# key_lines: `BLOCK LINE` for each key in our blocks, and `outside LINE` for the other lines that match.
key_lines() {
	as_account sed -nE \
		-e '/^# BEGIN mesosctl operator$/,/^# END mesosctl operator$/ { /^[[:space:]]*(#|$)/! s/^/operator /p; d; }' \
		-e '/^# BEGIN mesosctl nodes$/,/^# END mesosctl nodes$/ { /^[[:space:]]*(#|$)/! s/^/nodes /p; d; }' \
		-e '/^[[:space:]]*#/d' -e "\\%$keys% s/^/outside /p" -- "$file"
}

has_key_in_block() { key_lines 2>/dev/null | grep -av '^outside ' | grep -qaE -e "$keys"; }

# without_keys COMMAND…: the command is sed with a file. A block goes with its last key.
without_keys() {
	"$@" -E -e "/^# BEGIN mesosctl (operator|nodes)\$/,/^# END mesosctl (operator|nodes)\$/ { \\%$keys%d; }" &&
		"$@" -E -e '/^# BEGIN mesosctl (operator|nodes)$/ { N; /\n# END mesosctl (operator|nodes)$/d; }'
}

# delete_as_root: for a file in a folder that only root can change, such as /etc/ssh/keys. Once the shell is in that
# folder, no link that changes elsewhere can redirect it.
delete_as_root() (
	target=$(as_account readlink -e -- "$file") && cd -P "${target%/*}/" || exit
	[ -n "$(find . -maxdepth 0 -uid 0 ! -perm /022)" ] && [ ! -L "./${target##*/}" ] || exit
	without_keys sed -i "./${target##*/}"
)

# --- What callers pass to each_file ---

# list_keys: `key USER FILE IS_READ BLOCK LINE` for each of key_lines, with tabs between the first five.
list_keys() {
	listed=$(key_lines 2>/dev/null) || printf 'unsearched\t%s\n' "$user"
	[ -n "$listed" ] || return 0

	is_read=1
	is_read_by_sshd || is_read=0
	printf '%s\n' "$listed" | while IFS= read -r line; do printf 'key\t%s\t%s\t%s\t%s\n' "$user" "$file" $is_read "$line"; done
}

name_file() { ! has_key_in_block || printf 'still in %s, for %s\n' "$file" "$user"; }

delete_keys() {
	has_key_in_block || return 0
	errors=$(without_keys as_account sed -i --follow-symlinks "$file" 2>&1) || delete_as_root || printf '%s\n' "$errors"
	as_account sync -- "$file" 2>/dev/null
}

# Other hosts may use a file on a network file system, and still need its keys.
is_local() { ! as_account stat -f -c %T -- "$file" | grep -qE '^(nfs|cifs|smb|afs|k-afs|ceph|fuse|gfs|gpfs|lustre|ocfs)'; }
name_local_file() { ! is_local || name_file; }
delete_local_keys() { ! is_local || delete_keys; }
