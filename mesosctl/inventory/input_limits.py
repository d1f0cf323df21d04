"""Checks the inventory's `marathon.limits` and `mesos.master.limits`, which adjust the limits on what clients send.

Marathon and the master would not start with an unknown limit, so `mesosctl.inventory.checks` calls this module to
report the mistake beforehand.
"""

from mesosctl.model import DeclaredCluster
from mesosctl.model.distribution import Capability
from mesosctl.settings.problem import find_closest_match
from mesosctl.settings.reader import SettingsReader
from mesosctl.shared.marathon_model.field_table import MARATHON_LIMITS
from mesosctl.shared.master_limits import MASTER_LIMITS


def check(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report limits that are unknown or cannot be changed.

    Only mesosctl's bundled runtime has these limits, so with any other Mesos it is an error to set them at all.
    """
    for path, chosen, limits in (
        (("marathon", "limits"), cluster.marathon.limits, MARATHON_LIMITS),
        (("mesos", "master", "limits"), cluster.mesos.master.limits, MASTER_LIMITS),
    ):
        if chosen and not cluster.can(Capability.INPUT_LIMITS):
            reader.report_at_path(path, "only the bundled runtime has these limits", involved=(("distribution",),))
        adjustable = [limit.name for limit in limits if not limit.is_fixed]
        for name in (name for name in chosen if name not in adjustable):
            reader.report_at_path(
                (*path, name),
                f"`{name}` is not a limit that can be set",
                expected=f"one of {', '.join(adjustable)}",
                suggestion=find_closest_match(name, adjustable),
            )
