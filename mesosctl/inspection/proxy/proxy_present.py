"""Parses the proxy settings that mesosctl last wrote to a host.

Before mesosctl replaces these settings, `operations/proxy_gate.py` compares them with the inventory. The functions get
a `text` that the host has reported. It consists of those lines in mesosctl's configuration files that contain a proxy's
address or the no_proxy list.
"""

import functools
import re
from urllib.parse import unquote, urlsplit

from mesosctl.model import Cluster, Proxy, ProxyUrl, Secret
from mesosctl.shared.no_proxy import is_exempt
from mesosctl.tasks.common import no_proxy

_SETTING = re.compile(r"""\b(https?|ftp)(?:_proxy|::Proxy)[=:"' ]+(https?://[^\s"']+)""", re.IGNORECASE)


def has_different_no_proxy(cluster: Cluster, text: str) -> bool:
    """Return whether `text` has a no_proxy list that differs from the inventory's list."""
    present = no_proxy.remove_own_names(cluster, parse_no_proxy(text))
    return bool(present) and present != no_proxy.format_for_environment(cluster)


def find_route(url: str, proxy: Proxy, no_proxy_list: str) -> str:
    """Return the proxy through which an agent's fetcher downloads a URL, or "direct"."""
    parts = urlsplit(url)
    address = {"http": proxy.http, "https": proxy.https, "ftp": proxy.ftp}.get(parts.scheme)
    return str(address) if address and not is_exempt(url, no_proxy_list) else "direct"


def parse_no_proxy(text: str) -> str:
    """Return the no_proxy list in `text`. The agent's own file comes last."""
    return ["", *re.findall(r"(?m)^export no_proxy='?([^'\n]*)", text)][-1]


@functools.lru_cache(maxsize=16)  # most hosts have the same settings
def parse_proxy_settings(text: str) -> Proxy:
    """Return the proxy addresses and credentials in `text`. All fields are None if the host has no proxy."""
    urls: dict[str, ProxyUrl] = {}
    username = password = ""
    # Go backwards, so that the setting of the first file wins.
    for scheme, address in reversed(_SETTING.findall(text)):
        try:
            # systemd's files escape % as %%.
            parts = urlsplit(address.replace("%%", "%"))
            urls[scheme.lower()] = ProxyUrl(parts.scheme, parts.hostname or "", parts.port or 80)
        except ValueError:
            # Skip an address that was broken by a manual edit.
            continue
        if parts.username:  # the files that every account reads may have only the address
            username, password = unquote(parts.username), unquote(parts.password or "")

    return Proxy(
        http=urls.get("http"),
        https=urls.get("https"),
        ftp=urls.get("ftp"),
        username=username or None,
        password=Secret(reference="the hosts' settings", value=password) if password else None,
    )
