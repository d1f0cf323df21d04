# shellcheck shell=bash disable=SC2154
# Keeps the copy of one volume on its host. local_copy.py sets the variables, defines `pack` and `delete_tree`, and is the other side:
#
#     measure the volume      prints `ready DEVICE NEEDED ROOM`, in bytes
#     on `c`, copy it         prints `copied`
#     on `s`, send the copy   prints the tar stream
#
# Whatever it is doing, it watches the client and the disk, and deletes the copy as soon as either requires that.
main() {
	umask 077
	trap clean_up EXIT
	trap 'exit 2' HUP INT TERM PIPE

	if [ -n "$place" ]; then
		remove_leftovers
		make_folder
	fi
	measure
	echo "ready $(stat -L -c %d "$disk") $needed $room"

	await c
	holds_copy=1
	if can_clone && clone; then
		echo copied
		await s
		watched pack "$folder/data"
	else
		pack_into_file
		echo copied
		await s
		watched cat /dev/fd/8
	fi
}

disk=${place:-$volume}
folder='' worker='' order='' holds_copy='' has_reflinks='' silent_ticks=0

# The folder

# A folder is locked while its script runs. One that has just been made may not be locked yet.
remove_leftovers() {
	find "$place/" -mindepth 1 -maxdepth 1 -type d -name "$prefix????????" -user root -mmin +1 -printf '%f\n' |
		while read -r name; do
			# shellcheck disable=SC2094 # the folder is opened only to lock it
			{ flock -n 7 && delete_tree "$place/$name"; } 7<"$place/$name" && rm -f "$boot_rules/$name.conf"
		done
}

make_folder() {
	folder=$(mktemp -d "$place/${prefix}XXXXXXXX") || exit 2
	exec 9<"$folder" && flock 9 || exit 2

	# No trap runs when the power fails. In a rule, other characters than these may have a meaning.
	if [ -d /run/systemd/system ] && [[ $folder != *[!A-Za-z0-9/._+@:=-]* ]]; then
		local rule=$boot_rules/${folder##*/}.conf
		{ printf 'R! %s\nr! %s\n' "$folder" "$rule" >"$rule" && chmod 644 "$rule" && sync "$rule" "$boot_rules"; } 2>/dev/null
	fi
}

clean_up() {
	trap '' HUP INT TERM PIPE
	if [ -n "$worker" ]; then
		{ kill -KILL "$worker" && wait "$worker"; } 2>/dev/null
	fi
	exec 8>&-
	[ -n "$folder" ] || return

	# The agent spares its trash while the folder is there, and some file systems free blocks late.
	delete_tree "$folder/data"
	if [ -n "$holds_copy" ] && ! leaves_free "$least_part"; then
		sync -f "$folder"
	fi
	delete_tree "$folder" && rm -f "$boot_rules/${folder##*/}.conf" 2>/dev/null
}

# The room

# leaves_free PART [BYTES INODES]: whether so many thousandths of the disk stay free if that much is added. Sets `room`
# to the bytes that may be added. Tiny disks count as larger, because for the agent their last megabytes are "full".
leaves_free() {
	local size blocks unused available inodes free_inodes total
	room=0
	read -r size blocks unused available inodes free_inodes < <(stat -f -c '%S %b %f %a %c %d' "$disk") || return
	total=$(((blocks - unused + available) * size))

	((inodes == 0 || free_inodes - ${3:-0} >= (inodes > 2000 ? inodes : 2000) * $1 / 1000)) || return
	room=$((available * size - (total > 2 ** 27 ? total : 2 ** 27) * $1 / 1000))
	((room >= ${2:-0}))
}

# The task still runs, so files may vanish under du.
measure() {
	local usage=(du --summarize --one-file-system --dereference-args --exclude="$volume/$trash")
	read -r bytes _ < <("${usage[@]}" --block-size=1 "$volume" 2>/dev/null)
	read -r files _ < <("${usage[@]}" --inodes "$volume" 2>/dev/null)
	if [ -z "$bytes" ] || [ -z "$files" ]; then
		echo 'the volume cannot be measured' >&2
		exit 2
	fi

	if [ -n "$folder" ]; then
		head -c 4096 /dev/urandom >"$folder/probe" || exit 2
		cp --reflink=always "$folder/probe" "$folder/probe.clone" 2>/dev/null && has_reflinks=1
	fi

	# A clone needs only an inode for each file, and an archive has up to four blocks of headers and padding.
	clone_size=$((files * 4096))
	archive_size=$((bytes + files * 2048 + 2 ** 16))
	if can_clone; then needed=$clone_size; else needed=$archive_size; fi
	leaves_free "$ample_part"
}

can_clone() {
	[ -n "$has_reflinks" ] && leaves_free "$ample_part" "$clone_size" "$files"
}

# The two kinds of copy

# Unlike tar, cp does not notice a change under its hands, and could be led out of the volume by one.
clone() {
	touch "$folder/began" &&
		watched cp --archive --preserve=xattr --reflink=always --one-file-system -T "$volume/." "$folder/data" &&
		watched find "$volume/" -xdev -cnewer "$folder/began" -print -quit >"$folder/changed" &&
		[ ! -s "$folder/changed" ] &&
		return

	watched delete_tree "$folder/data"
	return 1
}

# The file has no name, so nobody else can open it, and the kernel frees it however this script ends.
pack_into_file() {
	leaves_free "$ample_part" "$archive_size" 1 || exit "$no_room"

	local name=${folder:-$volume}/$file modified
	modified=$(stat -L -c %.9Y "$volume")
	set -C
	exec 8>"$name" && rm "$name" || exit 2
	[ -n "$folder" ] || touch -m -d "@$modified" "$volume"

	# Other copies then see at once that the room is taken, and XFS does not allocate ahead of a growing file.
	fallocate --keep-size --length "$archive_size" /dev/fd/8 2>/dev/null
	watched pack_within "$room" >&8 || exit 2
}

# The volume may have grown since it was measured.
pack_within() {
	trap '' XFSZ
	ulimit -f $(($1 / 1024)) && pack "$volume"
}

# Watching

watched() {
	"$@" </dev/null &
	worker=$!
	while kill -0 "$worker" 2>/dev/null; do tick; done

	local ended=$worker
	worker=''
	wait "$ended"
}

await() {
	until [ "$order" = "$1" ]; do tick; done
}

# The client repeats its order all the time, which shows that it is alive.
tick() {
	local heard
	if read -r -n 1 -t "$tick_seconds" heard; then
		order=$heard silent_ticks=0
	elif (($? <= 128)); then
		exit 2 # the client has gone
	elif ((++silent_ticks > patience_ticks)); then
		exit "$silence"
	fi

	[ -z "$holds_copy" ] || leaves_free "$least_part" || exit "$no_room"
}

main
