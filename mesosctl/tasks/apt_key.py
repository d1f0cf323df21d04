"""Signing keys of apt repositories. The host fetches them with apt's own downloader, and so through apt's proxy."""

from __future__ import annotations

from mesosctl.model import Cluster
from mesosctl.resources.types import Command
from mesosctl.tasks.proxy_url import environment
from mesosctl.templates.filters import sh

FOLDER = "/etc/apt/keyrings"
_TEXT = "PGP PUBLIC KEY BLOCK"
# apt tells by the ending .asc that a key is text. Many repositories offer a binary one, which begins with a tag of
# OpenPGP for a public key; a proxy's page of text instead of the key would only show as a missing signature.
_AS_TEXT = """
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


def signing_key(cluster: Cluster, name: str, *, address: str, path: str, revert: str) -> Command:
    """Downloads a key to a `path` below FOLDER that ends in .asc, unless it is there."""
    variables = " ".join(f"{name}={sh(value)}" for name, value in environment(cluster))
    wrong = sh(f"{address} is not a signing key: open it in a browser, and correct the address")
    return Command(
        name=name,
        check=f"grep -qs {sh(_TEXT)} {path}",
        apply=f"umask 022 && mkdir -p {FOLDER} && "
        f"{variables} /usr/lib/apt/apt-helper download-file {sh(address)} {path}.new || exit"
        + _AS_TEXT.format(text=sh(_TEXT), new=f"{path}.new", path=path, wrong=wrong),
        revert=revert,
    )
