"""Limits of open files and processes for login sessions, which also apply to programs that the start scripts start over
ssh.

The wildcard does not apply to root, which has its own lines. Format: limits.conf(5).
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
    nofile: int
    nproc: int


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    return [File(path=PATH, content=render(PATH[1:], LimitLines(cluster.limits.nofile, cluster.limits.nproc)))]
