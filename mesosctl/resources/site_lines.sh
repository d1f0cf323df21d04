# Tells mesosctl's lines from those that the site has added to one of its files or blocks. A part of the prelude: see
# prelude.sh. `git config`, for example, writes into our block, because that has the last section [http].
#
# A line is ours if it has a setting that we manage, whatever its value. That needs no record of what we wrote, so it also
# works on the files of earlier releases. A pattern must therefore keep matching whatever any release has written.

# find_own_lines PATH: sets the patterns _own_lines, and _headers for the lines that begin a section. Fails for other
# files, in which all of the file or block is ours.
#
# _own_lines is matched against `PLACE>LINE` in lower case, with any indentation as one space. PLACE is the header of the
# line's section. Without one, it is `top` for the first line, and `heading` for the line after "Written by mesosctl".
find_own_lines() {
	# A resource may bring its own patterns. The program then lists its path, _headers and _own_lines, a line each.
	case ${declared_lines-} in *"$nl$1$nl"*)
		_own_lines=${declared_lines#*"$nl$1$nl"}
		_headers=${_own_lines%%"$nl"*} _own_lines=${_own_lines#*"$nl"}
		_own_lines=${_own_lines%%"$nl"*}
		return 0
		;;
	esac

	_headers=
	case $1 in
	/etc/ssh/ssh_config*) _headers='^ ?(host|match) ' _own_lines='^host \*$|> ?#|^match localuser root .*> (port|identityfile) ' ;;
	/etc/apparmor.d/*) _own_lines='>/run/mesos' ;;
	/etc/systemd/*/mesosctl-shutdown.conf) _headers='^\[' _own_lines='>execstop=.*mesosctl' ;;
	/etc/security/*/mesosctl.conf) _own_lines='>(\*|root)[ 	]+(soft|hard|-)[ 	]+(nofile|nproc)|># keeps (nofile|nproc) from ' ;;
	/etc/needrestart/*/mesosctl.conf) _own_lines='qr..(.zookeeper|mesos-)' ;;
	/etc/apt/*/docker.list | /etc/apt/*/mesos.list) _own_lines='^heading>' ;;
	/etc/yum.repos.d/docker-ce.repo | /etc/yum.repos.d/mesos.repo) _headers='^\[' _own_lines='^.(mesos|docker-ce-[a-z]*).>' ;;
	/etc/ld.so.conf.d/mesos.conf) _own_lines='^top>' ;;
	*) return 1 ;;
	esac
}

# select_lines own|site [BEGIN END]: prints that part of standard input, by the patterns of `find_own_lines`. With the
# markers of a block, all lines outside it are the site's. Each setting stays in its section, even if the header was ours.
select_lines() {
	own=$_own_lines headers=$_headers awk -v part="$1" -v first="${2-}" -v last="${3-}" '
		BEGIN { inside = first == ""; wants_own = part == "own"; position = "top" }
		first != "" && $0 == (inside ? last : first) { inside = !inside; if (wants_own) print; next }
		{ text = tolower($0); sub(/^[ \t]+/, " ", text); sub(/[ \t\r]+$/, "", text) }

		# A header waits for the first line that needs it. git also allows a setting on the same line.
		ENVIRON["headers"] != "" && text ~ ENVIRON["headers"] {
			section = text; header = $0
			if (wants_own ? (inside && text ~ ENVIRON["own"]) : (!inside || text ~ /^ ?\[.*[^]]$/)) print (printed = header)
			next
		}
		{
			is_heading = /Written by mesosctl/
			is_own = inside && (is_heading || ((section == "" ? position : section) ">" text) ~ ENVIRON["own"])
			position = is_heading ? "heading" : ""
		}
		is_own == wants_own {
			if (header != printed && (is_own || text !~ /^ ?([#;]|$)/)) print (printed = header)
			print
		}'
}

# read_site_lines INDEX PATH: for a file that we write as a whole. Sets _site_lines to what the site has added to it, or
# _is_site_file if the site has written all of it.
read_site_lines() {
	_site_lines= _is_site_file=
	[ -f "$2" ] && [ -s "$2" ] && find_own_lines "$2" || return 0

	case ${2##*/} in
	*mesosctl*) ;;
	mesos.conf) recorded "created $2" || recorded "original $2" || _is_site_file=1 ;;
	*) grep -q 'Written by mesosctl' "$2" || _is_site_file=1 ;;
	esac
	[ -n "$_is_site_file" ] || _site_lines=$(select_lines site <"$2") || fail "$1" "cannot read $2 with awk"
}

# strip_key_block: prints an authorized_keys file without one block's markers and our keys in it. A key is ours if it
# matches _own_keys. All else stays, including another block that has got inside this one.
#
# Only an edit such as `sort` leaves a block without our keys. Their lines are then taken back from the rest of the file,
# because no later command would revoke them there.
strip_key_block() {
	own=$_own_keys wanted=$_block_wanted awk -v first="$_block_begin" -v last="$_block_end" '
		/^# (BEGIN|END) mesosctl / { inside = $0 == first }
		$0 == first || $0 == last { next }
		inside && $0 ~ ENVIRON["own"] { has_keys = 1; next }
		{ kept[++count] = $0 }
		END {
			for (i = 1; i <= count; i++)
				if (has_keys || !index(ENVIRON["wanted"], "\n" kept[i] "\n")) print kept[i]
		}'
}
