"""Checks the inventory's section `names`, which gives apps DNS names and virtual IP addresses (VIPs).

`mesosctl.inventory.checks` calls this if names are enabled and the cluster has agents.
"""

from mesosctl.inventory.defaults import find_host_in_names_network
from mesosctl.model import DeclaredCluster, Role
from mesosctl.model.distribution import Capability
from mesosctl.settings.reader import SettingsReader


def check(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report to the reader what would keep DNS names from working.

    DNS names need mesosctl's bundled runtime and a Marathon. If Marathon has a password, the cluster must be secured.
    No host may have an address in `names.network`.
    """
    key, disabled = ("names", "enabled"), "enabled: false"
    if not cluster.can(Capability.NAMES):
        message = "names need the bundled runtime, so tasks will not get them"
        reader.refuse_at_path(key, message, involved=(("distribution",),), expected=disabled)
        return

    if not cluster.with_role(Role.MARATHON):
        reader.report_at_path(key, "names need Marathon, and no host has the role marathon", expected=disabled)
    if not cluster.secure and "http_credentials" in cluster.marathon.flags:
        message = "every agent would need Marathon's only password, because the cluster is not secured"
        reader.report_at_path(key, message, involved=(("secure",),), expected=f"secure: true, or {disabled}")

    if host := find_host_in_names_network(cluster):
        message = f"names.network {cluster.names.network} has the address of `{host.name}`"
        reader.report_at_path(key, message, expected="a names.network that the hosts do not use")
