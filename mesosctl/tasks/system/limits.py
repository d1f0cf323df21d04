"""Sets the limits of open files and processes for login sessions on every host.

They also apply to the programs that Mesos' start scripts start over SSH. The file has separate lines for root, because
the wildcard `*` does not apply to root. Its format is described in limits.conf(5).
"""

from __future__ import annotations

from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import File, Resource
from mesosctl.templates import render

TITLE = "Limits"

PATH = "/etc/security/limits.d/mesosctl.conf"


class LimitLines(NamedTuple):
    """The values for the file's template: the maximum numbers of open files and of processes."""

    nofile: int
    nproc: int


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    return [File(path=PATH, content=render(PATH, LimitLines(cluster.limits.nofile, cluster.limits.nproc)))]
