"""Detects ZooKeeper servers whose data differ from their peers', although they serve as usual.

Servers that have applied the same last transaction (the zxid) must have the same number of nodes. Servers with
different zxids cannot be compared, so nothing is found while clients write without a pause.
"""

import shlex
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role
from mesosctl.problems import Problem
from mesosctl.tasks.status import majority


def find_problems(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a problem if servers have the same zxid but different numbers of nodes."""
    members = cluster.with_role(Role.ZOOKEEPER)
    leader = next((host_facts for host_facts in facts.values() if host_facts.zookeeper.trees), None)
    if not leader:
        return

    # Different releases may count their built-in nodes differently.
    comparable: dict[tuple[str, str], dict[str, int]] = {}
    for host in members:
        if tree := leader.zookeeper.trees.get(host.zookeeper_id or 0):
            comparable.setdefault((tree.zxid, tree.version), {})[host.name] = tree.nodes

    for (zxid, _), nodes in comparable.items():
        # The largest number need not be right, because a server may have missed deletions.
        [(usual, agreeing)] = Counter(nodes.values()).most_common(1)
        if agreeing == len(nodes):
            continue

        has_majority = agreeing >= majority(len(members))
        suspects = tuple(name for name in nodes if nodes[name] != usual or not has_majority)
        counts = ", ".join(f"{name} has {count}" for name, count in nodes.items())
        yield Problem(
            "zookeeper-diverged",
            suspects,
            f"the servers have different numbers of nodes after the same transaction: {counts}",
            explain_repair(suspects, facts.get(suspects[0], leader), zxid)
            if has_majority
            else "no majority agrees. Restart no server, and run `mesosctl doctor` when all are up. "
            "`zkCli.sh ls -R /` lists a server's nodes",
            title="ZooKeeper's data differ",
        )


def explain_repair(names: Sequence[str], facts: Facts, label: str) -> str:
    """Return the commands that let servers rejoin empty. All stop before any starts, so none can copy from another."""
    command = format_moving_aside(names, facts, label)
    return f"set the data aside, and copy the majority's: `{command}`, then `mesosctl start-cluster --limit zookeeper`"


def format_moving_aside(names: Sequence[str], facts: Facts, label: str) -> str:
    """Return the command that stops these servers, and renames their data to `before-recovery-LABEL`."""
    server = facts.zookeeper
    stop = "systemctl stop zookeeper" if facts.init == "systemd" else "/etc/init.d/zookeeper stop"
    moves = [
        shlex.join(["mv", "-T", f"{folder}/version-2", f"{folder}/before-recovery-{label}"])
        for folder in dict.fromkeys((server.data_dir, server.log_dir))
    ]
    return shlex.join(["mesosctl", "exec", "--limit", ",".join(names), " && ".join([stop, *moves])])
