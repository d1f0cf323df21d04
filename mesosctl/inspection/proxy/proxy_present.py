"""The proxy that mesosctl has last written to a host, which a run may be about to replace."""

from __future__ import annotations

import functools
import re
from urllib.parse import unquote, urlsplit

from mesosctl.model import Cluster, Proxy, ProxyUrl, Secret
from mesosctl.tasks.common import no_proxy
from mesosctl.templates.filters import sh

_SETTING = re.compile(r"""\b(https?|ftp)(?:_proxy|::Proxy)[=:"' ]+(https?://[^\s"']+)""", re.IGNORECASE)


def has_other_exceptions(cluster: Cluster, text: str) -> bool:
    """Whether the host's login shells have another no_proxy than the declared one."""
    present = [line for line in text.splitlines() if line.startswith("export no_proxy=")]
    return present not in ([], [f"export no_proxy={sh(no_proxy.for_environment(cluster))}"])


@functools.lru_cache(maxsize=16)  # most hosts have the same settings
def read(text: str) -> Proxy:
    """The addresses and the login in `ProxyFiles.settings`; none if the host has no proxy."""
    urls: dict[str, ProxyUrl] = {}
    username = password = ""
    for scheme, address in reversed(_SETTING.findall(text)):  # the first file has the last word
        try:
            parts = urlsplit(address.replace("%%", "%"))  # systemd's escape
            urls[scheme.lower()] = ProxyUrl(parts.scheme, parts.hostname or "", parts.port or 80)
        except ValueError:
            continue  # edited by hand
        username, password = unquote(parts.username or ""), unquote(parts.password or "")
    return Proxy(
        http=urls.get("http"),
        https=urls.get("https"),
        ftp=urls.get("ftp"),
        username=username or None,
        password=Secret("the hosts' settings", password) if password else None,
    )
