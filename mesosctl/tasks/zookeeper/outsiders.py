"""Explains why a ZooKeeper server stays outside a working quorum: its data are damaged, or newer than the quorum's.

The two cases need opposite advice. A damaged server can copy the quorum's data. A server with newer data has the only
copy of the latest changes, for example after the other servers have returned with old disks.

Data are compared by their *epoch*, a number that grows with each election.
"""

import time
from collections.abc import Collection, Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role
from mesosctl.problems import Problem
from mesosctl.support.text import host_list
from mesosctl.tasks.status import majority
from mesosctl.tasks.zookeeper.divergence import explain_repair, format_moving_aside


def find_problems(cluster: Cluster, facts: Mapping[str, Facts], unreadable: Collection[str]) -> Iterator[Problem]:
    """Yield a problem for each such server. `unreadable` names the hosts whose logs report damaged data."""
    members = cluster.with_role(Role.ZOOKEEPER)
    servers = {host.name: facts[host.name].zookeeper for host in members if host.name in facts}
    quorum = [name for name, server in servers.items() if server.mode in ("leader", "follower")]
    epoch = max((server.epoch for server in servers.values() if server.mode == "leader"), default=0)
    if len(quorum) < majority(len(members)) or not epoch:
        return

    label, others = time.strftime("%Y%m%d-%H%M%S"), host_list(quorum, 60)
    for name, server in servers.items():
        if server.serves:
            continue
        is_damaged = server.has_empty_log or name in unreadable

        if server.epoch > epoch:
            evidence = (
                f"it has the epoch {server.epoch}, and {others} only {epoch}: they have probably returned with old "
                "disks. The latest apps may be missing, and their volumes in the trash"
            )
            fix = (
                f"restart no server, because further elections would overwrite the data of {name}. To return to them, "
                f"and give up the changes since, set the older data aside: "
                f"`{format_moving_aside(quorum, facts[quorum[0]], label)}`. "
                "Then run `mesosctl recover quorum`, and look for volumes with `mesosctl volume list`"
            )
            if is_damaged:
                fix = (
                    f"its data are also damaged. Keep them, copy {server.data_dir} to a safe place, and restore your "
                    "latest backup: `mesosctl restore FILE`"
                )
            yield Problem("zookeeper-newer", (name,), evidence, fix, title="a ZooKeeper server has newer data")
        elif is_damaged:
            reason = "it has an empty transaction log" if server.has_empty_log else "it cannot load its data"
            evidence = f"{reason}, as after a full disk; {others} have a quorum, and their data are not older"
            fix = explain_repair([name], facts[name], label)
            yield Problem("zookeeper-damaged", (name,), evidence, fix, title="a ZooKeeper server's data are damaged")
