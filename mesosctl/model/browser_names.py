"""Decides for which host names Marathon presents the inventory's `browser_certificate`."""

from collections.abc import Iterable
from urllib.parse import urlsplit

from mesosctl.model.cluster import DeclaredCluster
from mesosctl.support.addresses import is_address


def select_browser_hosts(cluster: DeclaredCluster, certified_names: Iterable[str]) -> dict[str, str]:
    """Return the entries of `browser_hosts` that get a certificate with these DNS names, each with its host name.

    The names that the cluster's own clients may use are left out, because those clients trust only the cluster's CA.
    So are IP addresses, which clients do not send in a handshake.
    """
    certified = {name.lower() for name in certified_names}
    internal = {alias.lower().removesuffix(".") for host in cluster.hosts for alias in host.aliases}
    internal |= {"localhost", *(cluster.marathon.flags.get(flag, "").lower() for flag in ("hostname", "https_address"))}

    selected = {}
    for entry in cluster.browser_hosts:
        name = (urlsplit(f"//{entry}").hostname or entry).removesuffix(".")
        is_covered = name in certified or f"*.{name.partition('.')[2]}" in certified
        if is_covered and name not in internal and not is_address(name):
            selected[entry] = name
    return selected
