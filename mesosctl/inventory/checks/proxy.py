"""Checks that the proxy's credentials can be written for each tool that gets them."""

import re
from collections.abc import Iterator
from typing import NamedTuple

from mesosctl.model import DeclaredCluster, Proxy
from mesosctl.settings.reader import SettingsReader


class CredentialFlaw(NamedTuple):
    """Why the value of `key`, which is `username` or `password`, cannot be used."""

    key: str
    message: str
    expected: str


def check_proxy_credentials(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    for flaw in find_credential_flaws(cluster.proxy):
        reader.refuse_at_path(("proxy", flaw.key), flaw.message, expected=flaw.expected)


def find_credential_flaws(proxy: Proxy) -> Iterator[CredentialFlaw]:
    """Yield a flaw for a user name or a password that no configuration file can hold, or that Maven would change."""
    if not proxy.has_login:
        return

    password = proxy.password.value if proxy.password else None
    for key, text in (("username", proxy.username or ""), ("password", password or "")):
        if re.search(r"[\x00-\x1f\x7f]", text):
            message = f"`proxy.{key}` has a tab or another control character, which the hosts' files cannot hold"
            yield CredentialFlaw(key, message, f"a {key} without control characters")

        # Maven has no escape for `${NAME}`. It replaces it after parsing settings.xml, so XML's escapes do not help.
        _, _, after_opening = text.partition("${")
        if proxy.tools.maven and "}" in after_opening[1:]:
            message = f"Maven takes `${{…}}` in `proxy.{key}` for a variable, and may send its value to the proxy"
            yield CredentialFlaw(key, message, f"another {key}, or `tools: {{maven: false}}` under `proxy`")
