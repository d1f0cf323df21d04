"""Checks that the guide's start scripts can log in to a host. mesosctl itself does not need them."""

from __future__ import annotations

from collections.abc import Iterator

from mesosctl.facts import Facts
from mesosctl.inspection.check import HostView
from mesosctl.model import Cluster, Role
from mesosctl.problems import Problem


def findings(view: HostView) -> Iterator[Problem]:
    if setting := obstacle(view.cluster, view.facts):
        yield view.warning(
            "start-scripts",
            f"sshd refuses the masters' login as root ({setting}), so mesos-start-cluster.sh and the related scripts "
            "will not work here",
            "use mesosctl start-cluster and stop-cluster, which do not need that login",
        )
    else:
        yield view.ok("start-scripts", "sshd's settings let the masters log in as root")


def obstacle(cluster: Cluster, facts: Facts) -> str:
    """The setting of a host's sshd that refuses the nodes' key from one of the masters, "" if there is none."""
    is_restricted = cluster.hardening.restrict_node_key
    masters = cluster.with_role(Role.MASTER)
    obstacles = (facts.root_login.obstacle(master.ip, has_forced_command=is_restricted) for master in masters)
    return next(filter(None, obstacles), "")
