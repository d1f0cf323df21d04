"""Installs and renews the signing keys of apt repositories.

The host downloads a key itself, with apt's own downloader, so the download goes through apt's proxy.
"""

from mesosctl.model import Cluster
from mesosctl.resources.types import Command
from mesosctl.tasks.common.proxy_url import list_package_manager_variables
from mesosctl.templates.filters import sh

FOLDER = "/etc/apt/keyrings"
LISTS = "/var/lib/apt/lists"
_ARMOR_LABEL = "PGP PUBLIC KEY BLOCK"

# Shell code that moves the downloaded file `{new}` to `{path}`. apt expects a file that ends in .asc to be
# ASCII-armored, which means that it contains `_ARMOR_LABEL` (`{text}`). Many repositories offer a binary key instead,
# so the code converts such a key. A binary key begins with the byte 98, 99 or c6, OpenPGP's tags for a public key. Any
# other file, such as a proxy's error page, is rejected with the message `{wrong}`. Otherwise the mistake would only
# show later, when apt reports a missing signature.
_INSTALL_AS_ARMOR = """
if ! grep -q {text} {new}; then
	case $(head -c 1 {new} | od -An -tx1) in
	*98 | *99 | *c6) ;;
	*)
		rm {new}
		echo {wrong}
		exit 1
		;;
	esac
	{{
		printf -- '-----BEGIN %s-----\\n\\n' {text}
		base64 {new}
		printf -- '-----END %s-----\\n' {text}
	}} >{new}.text && mv {new}.text {new} || exit
fi
mv {new} {path}"""

# Shell code that fails if the installed key `{path}` has expired and the repository offers a valid key. When this check
# fails, mesosctl downloads the key again. A host may lack gpg, so the function `expired KEY` detects an expiry as apt
# does. It decodes the key into a temporary keyring, and runs gpgv on apt's package lists in `{lists}`. If the installed
# key has expired, `{download}` fetches the repository's key to `$_keys/offered`. If the download fails or that key has
# expired too, the code prints `{note}` and succeeds. Otherwise every run of mesosctl would fail until the key's owner
# renews the key.
_IS_CURRENT = """(
_keys=$(mktemp -d) || exit 0
trap 'rm -rf "$_keys"' EXIT
expired() {{
	tr -d '\\r' <"$1" | grep -E '^[A-Za-z0-9+/]+=*$' | base64 -d >"$_keys/ring.gpg"
	find {lists} -maxdepth 1 -name '*InRelease' \\
		-exec gpgv --homedir "$_keys" --keyring "$_keys/ring.gpg" --status-fd 1 {{}} ';' | grep -q ' EXPKEYSIG '
}} 2>/dev/null
expired {path} || exit 0
if ({download}) >/dev/null 2>&1 && ! expired "$_keys/offered"; then exit 1; fi
echo {note}
)"""


def install_signing_key(
    cluster: Cluster, name: str, *, address: str, path: str, revert: str, renews: bool = False
) -> Command:
    """Return a command that downloads the key at the URL `address` to `path`, unless the key is already there.

    `name` describes the key in messages. `path` must be in `FOLDER` and end in .asc. `revert` is the shell command that
    removes the key again. With `renews`, the key is downloaded again once it has expired.
    """
    check = f"grep -qs {sh(_ARMOR_LABEL)} {path}"
    if renews:
        note = sh(f"note: the {name} has expired, and no newer one could be fetched, so apt cannot update that source")
        download = _build_download_command(cluster, address, '"$_keys"/offered')
        check += " && " + _IS_CURRENT.format(lists=LISTS, path=path, download=download, note=note)

    apply = f"umask 022 && mkdir -p {FOLDER} && {_build_download_command(cluster, address, path)}"
    return Command(name=name, check=check, apply=apply, revert=revert)


def _build_download_command(cluster: Cluster, address: str, path: str) -> str:
    """Return shell code that downloads a key to `path` in ASCII armor, and fails if the download is not a key."""
    variables = " ".join(f"{name}={sh(value)}" for name, value in list_package_manager_variables(cluster))
    error_message = sh(f"{address} is not a signing key: open it in a browser, and correct the address")
    fetch = f"{variables} /usr/lib/apt/apt-helper download-file {sh(address)} {path}.new || exit"
    return fetch + _INSTALL_AS_ARMOR.format(text=sh(_ARMOR_LABEL), new=f"{path}.new", path=path, wrong=error_message)
