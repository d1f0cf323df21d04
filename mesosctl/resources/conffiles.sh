# Files that mesosctl may create before the Debian package that ships them is installed. A part of the prelude: see
# prelude.sh. program.py lists these files, and calls the functions around their resources.
#
# If dpkg finds a file in the place of a new conffile, it asks which one to keep, and fails without a terminal. A local
# diversion makes it install the package's version as PATH.dpkg-mesosctl instead. rpm never asks.

# is_diverted PATH: whether PATH is one end of a diversion. Reading dpkg's list saves every plan a process.
is_diverted() {
	[ -f /var/lib/dpkg/diversions ] || return 1
	while read -r _line; do
		[ "$_line" != "$1" ] || return 0
	done </var/lib/dpkg/diversions
	return 1
}

# needs_diversion PATH: whether the file is or will be our creation, and dpkg has not replaced it with the package's.
needs_diversion() {
	[ ! -e "$1" ] || recorded "created $1" || return 1
	command -v dpkg-divert >/dev/null && ! is_diverted "$1" || return 1
	[ -e "$1.dpkg-new" ] || [ -e "$1.dpkg-dist" ] || ! dpkg-query -S "$1" >/dev/null 2>&1
}

# divert_conffile INDEX PATH PACKAGE: before the file is written. Sets the repair that `say_unchanged` reports for a file
# that exists without its diversion.
divert_conffile() {
	needs_diversion "$2" || return 0
	repaired=$1 repair="let dpkg install $3 without asking about this file"
	[ ! -e "$2.dpkg-new" ] || repair="finish the installation of $3, which has stopped at this file"
	if is_dry_run; then return; fi
	add_diversion "$@"
}

# undivert_conffile INDEX PATH: after our content is removed. The package's version takes the file's place, unless
# somebody has added lines that keep the file there.
undivert_conffile() {
	is_diverted "$2.dpkg-mesosctl" && writes "$1" || return 0
	remove_diversion "$@"
}

# say_unchanged INDEX FUNCTION PATH: the result of a file or block whose content is right. FUNCTION sends that content, so
# that the plan of a repair has an empty diff.
say_unchanged() {
	if [ "${repaired-}" != "$1" ]; then say "$1" ok; return; fi
	"$2" "$1" "$3"
	if is_dry_run; then say "$1" pending "$repair"; else say "$1" changed "$repair"; fi
}
