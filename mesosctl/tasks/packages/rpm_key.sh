# shellcheck shell=sh disable=SC2154
# Renews an expired signing key in rpm's database. The head sets address, and the variables of the proxy.
keys=$(mktemp -d) || exit
trap 'rm -rf "$keys"' EXIT

# fingerprints EXPIRED: those of the keys on standard input that can no longer sign (1), or that still can (0).
fingerprints() {
	gpg --homedir "$keys" --batch --no-autostart --with-colons --show-keys 2>/dev/null |
		awk -F: -v wanted="$1" '$1 == "pub" { chosen = ($12 !~ /S/) == wanted } $1 == "fpr" && chosen { print $10; chosen = 0 }'
}

# outdated: rpm's names of the expired keys that the address offers renewed. Other repositories' keys never match.
outdated() {
	for _name in $(rpm -qa gpg-pubkey); do
		_expired=$(rpm -q --qf '%{DESCRIPTION}\n' "$_name" | fingerprints 1)
		[ -n "$_expired" ] || continue
		[ -e "$keys/offered" ] || curl -fsSL --max-time 20 -o "$keys/offered" "$address" || return 0
		if fingerprints 0 <"$keys/offered" | grep -qxF "$_expired"; then echo "$_name"; fi
	done
}

# renew: rpm ignores the import of a key that it has. After an interruption in between, dnf imports the key itself.
renew() {
	for _old in $(outdated); do
		rpm -e "$_old" && rpm --import "$keys/offered" || return
	done
}
