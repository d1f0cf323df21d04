# shellcheck shell=sh disable=SC2154
# Edits a file that has another owner. It runs in a program of mesosctl.resources, after a line that sets:
#   file            the file's path
#   before, after   the text to replace and its replacement, in base64; both empty if only the note changes
#   note_file       the path of the file's note
#   interim_note    a note that fits the file both before and after the edit, in case the run is interrupted
#   final_note      the note afterwards; empty if nothing is left to undo

# read_texts: sets _text, _before and _after. The dots protect the final newlines.
read_texts() {
	_text=$(cat "$file" && echo .) _before=$(printf %s "$before" | base64 -d && echo .) _after=$(printf %s "$after" | base64 -d && echo .)
	_text=${_text%.} _before=${_before%.} _after=${_after%.}
}

has_final_note() { [ "$(cat "$note_file" 2>/dev/null)" = "${final_note%"$nl"}" ]; }

is_edited() {
	has_final_note || return
	[ -n "$before" ] || return 0
	read_texts
	case $_text in *"$_after"*) return 0 ;; *) return 1 ;; esac
}

write_note() {
	temporary "$note_file"
	mkdir -p "${note_file%/*}" && printf %s "$1" >"$t" && place "$t" "$note_file"
}

replace_text() {
	read_texts
	case $_text in
	"$_before") _text=$_after ;;
	*"$_before"*) _text=${_text%%"$_before"*}$_after${_text#*"$_before"} ;;
	*) echo "$file has changed since this run began; run it again" && return 1 ;;
	esac

	# The line in the manifest keeps every release's `reset` from deleting the note.
	record "proxy-override $file" && write_note "$interim_note" || return
	printf %s "$_text" | replace_content "$file" && return
	echo "cannot write $file; make it writable, and run this again"
	return 1
}

edit_file() {
	[ -z "$before" ] || [ ! -e "$file" ] || replace_text || return
	if [ -n "$final_note" ]; then
		write_note "$final_note"
	else
		forget 0 "proxy-override $file"
		rm -f "$note_file"
		rmdir "${note_file%/*}" 2>/dev/null || :
	fi
}
