# What a host needs of a bundle; read by offline.py. Changes nothing. See offline.sh for package_source, and
# resources/packages.sh for the rest. The head of the program sets manager, index, names (packages, a line for each installation),
# images (a line `NAME LAYERS` each), form (by which docker prints the layers) and source (where an interrupted run has
# left its packages).
# shellcheck disable=SC2086 # a list of names
# shellcheck disable=SC2034,SC2046 # source_options reads local_source, and prints a list of options

# apt_plan NAMES, dnf_plan NAMES: report what an installation takes, or why it is not possible.
apt_plan() {
	if _said=$(apt-get $(source_options apt) -s -q install --no-install-recommends $1 2>&1); then
		printf '%s\n' "$_said" | sed -n "s/^Inst \([^ ]*\).*/$n package \1/p"
	else
		printf '%s\n' "$_said" | sed -n "s/^E: /$n error /p; s/^ \([^ ]* : .*\)/$n conflict \1/p"
	fi
}

dnf_plan() {
	_companions=
	if rehearse dnf install "$1"; then
		_companions=$(companions dnf "$(upgraded)")
		case "$(upgraded) $_companions" in *openssl-libs*)
			dnf $(source_options dnf) -C -q repoquery --available openssh-server 2>/dev/null | grep -q '^openssh-' ||
				tell conflict "it would upgrade openssl-libs without openssh-server, which can lock everybody out"
			;;
		esac
	fi
	_said=$(dnf $(source_options dnf) --color=never --assumeno install $1 $_companions 2>&1)
	case $_said in
	*"Transaction Summary"*) printf '%s\n' "$_said" | sed "s/^/$n table /" ;;
	*)
		printf '%s\n' "$_said" | sed -n "s/^No match for argument: /$n unknown /p; s/^ Problem[ 0-9]*: /$n conflict /p; s/^  *- /$n conflict /p"
		tell error "$(printf '%s\n' "$_said" | sed '/^(try to/d; s/^ *- //' | tail -n 1)"
		;;
	esac
}

if [ -z "$(missing "$manager" "$(printf '%s ' $names)")" ]; then
	names= # all are installed
elif _folder=$(mktemp -d) && trap 'rm -rf "$_folder"' EXIT && _said=$(package_source "$manager" "$_folder" "$index" 2>&1); then
	local_source=$_folder
else
	tell error "$(printf '%s\n' "${_said:-there is no room in /tmp}" | tail -n 1)"
	names= # the host's own sources must not be asked instead
fi
_all=
while read -r _each; do
	_each=$(missing "$manager" "$_each")
	[ -n "$_each" ] || continue
	tell missing "$_each"
	# in the order of installation, because the first packages may change what the next ones need
	_all="$_all $_each"
	"${manager}_plan" "$_all"
done <<END
$names
END
for _file in "$source"/*; do
	if [ -f "$_file" ]; then tell there "${_file##*/}"; fi
done
while read -r _name _layers; do
	[ -z "$_name" ] || [ "$(docker image inspect --format "$form" "$_name" 2>/dev/null)" = "$_layers" ] || tell image "$_name"
done <<END
$images
END
