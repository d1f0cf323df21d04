"""Finds the inventory's hosts that testinfra's option `--hosts` or a module's `testinfra_hosts` refers to.

This lets existing testinfra tests choose their hosts in the usual way when they run with mesosctl's fixtures.
"""

import re
from collections.abc import Iterable

from mesosctl.engine import limit
from mesosctl.errors import UsageError
from mesosctl.model import Cluster, Host

HOST_SPEC = re.compile(r"(?:[\w+-]+://)?(?:[^@]*@)?(?P<name>.*?)(?::\d+)?(?:\?\w+=.*)?")
"""Matches a testinfra host specification: `m1`, `ssh://root@m1:22` or `ansible://zookeeper?force_ansible=true`.

Only the name is used, because the inventory says how to log in.
"""


def select_hosts(cluster: Cluster, specs: Iterable[str], *, source: str) -> list[Host]:
    """Return the hosts that the specifications refer to, in the inventory's order.

    A specification can name `all`, a host's name or address, or anything that mesosctl's option `--limit` accepts. Any
    other name raises a UsageError. `source` tells the user in that error where the specification came from.
    """
    names: set[str] = set()
    for spec in specs:
        match = HOST_SPEC.fullmatch(str(spec).strip())
        hosts = _find_hosts(cluster, match["name"]) if match else []
        if not hosts:
            fix = f"use `all`, a role, or a name such as {cluster.hosts[0].name}"
            raise UsageError(f"{source}: no host of the inventory matches {spec!r}", fix=fix)
        names.update(host.name for host in hosts)

    return [host for host in cluster.hosts if host.name in names]


def _find_hosts(cluster: Cluster, name: str) -> list[Host]:
    if hosts := [host for host in cluster.hosts if name == "all" or name in host.aliases]:
        return hosts
    try:
        return list(limit.parse([name], cluster).hosts) if name else []
    except UsageError:
        return []
