"""Sets the limits of open files and processes for login sessions on every host.

They also apply to the programs that Mesos' start scripts start over SSH. The file has separate lines for root, because
the wildcard `*` does not apply to root. Its format is described in limits.conf(5).

A limit that the site has set for all users or for root is left to it, unless the inventory states that limit.
"""

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import File, Resource
from mesosctl.templates import render

TITLE = "Limits"

PATH = "/etc/security/limits.d/mesosctl.conf"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    values = {"nofile": cluster.limits.nofile, "nproc": cluster.limits.nproc}
    kept = {key: file for key, file in facts.site_limits.items() if f"limits.{key}" not in cluster.origins.stated}
    written = tuple((key, value) for key, value in values.items() if key not in kept)
    return [File(path=PATH, content=render(PATH, written=written, kept=tuple(sorted(kept.items()))))]
