"""Refuses to merge ZooKeeper servers that may have had separate leaders (a split brain).

The server with the latest epoch wins an election, and the other servers then discard all data that the winner lacks. A
server that has led a separate ensemble may have the latest epoch, although it lacks the cluster's last commits.

Two versions of zoo.cfg do not always mean a split. An interrupted change of members also leaves two versions. But the
majorities of those two ensembles always overlap, so the ensembles cannot have had different leaders.
"""

import shlex
from collections import Counter
from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.facts.zookeeper import CONF
from mesosctl.model import Cluster, Role
from mesosctl.problems import Problem
from mesosctl.tasks.safety_checks.zookeeper_members import format_ids
from mesosctl.tasks.status import majority
from mesosctl.tasks.zookeeper.members import get_server_data, majorities_meet


def find_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a refusal for each server that may have had another leader than the rest of its ensemble.

    The *main* ensemble is the most common set of server ids in the zoo.cfg files of the servers that have data. A
    member of the main ensemble may list other ids in its own zoo.cfg. Such a member is safe only if every majority of
    those ids overlaps every majority of the main ensemble (`majorities_meet`).
    """
    # The id and the facts of each server that has a readable zoo.cfg.
    servers = {
        host.name: (host.zookeeper_id or 0, facts[host.name])
        for host in cluster.with_role(Role.ZOOKEEPER)
        if host.name in facts and facts[host.name].zookeeper.config == "read"
    }

    with_data = {
        name: host_facts for name, (_, host_facts) in servers.items() if get_server_data(cluster, host_facts).commits
    }
    # For each set of ids, the number of servers whose zoo.cfg lists that set. A tie goes to the larger set.
    server_counts = Counter(frozenset(host_facts.zookeeper.peers) for host_facts in with_data.values())
    main_ensemble = set(
        max(server_counts, key=lambda ensemble: (server_counts[ensemble], len(ensemble)), default=frozenset())
    )

    for name, (server_id, host_facts) in servers.items():
        own_ensemble = set(host_facts.zookeeper.peers) or {server_id}  # a standalone server is an ensemble of one
        if server_id not in main_ensemble or majorities_meet(own_ensemble, main_ensemble):
            continue
        # A standalone server without data has nothing that could replace the ensemble's data.
        if not host_facts.zookeeper.peers and name not in with_data:
            continue

        has_majority = server_counts[frozenset(main_ensemble)] >= majority(len(main_ensemble))
        own_ids, main_ids = format_ids(own_ensemble), format_ids(main_ensemble)
        yield Problem(
            "zookeeper-members",
            (name,),
            f"its zoo.cfg has the servers {own_ids}, but other hosts have {main_ids}: it may have had a leader "
            "of its own, and its data could replace the ensemble's",
            _explain_rejoining(cluster, name, host_facts)
            if has_majority
            else "make all ZooKeeper hosts reachable. If no majority has the same zoo.cfg, find out which server has "
            "the cluster's data; stop the others, and move their zoo.cfg and version-2 folders away",
        )


def _explain_rejoining(cluster: Cluster, name: str, facts: Facts) -> str:
    """Return advice with a command that sets a server's data and zoo.cfg aside, so that the server can rejoin empty."""
    data = facts.zookeeper.data_dir or cluster.zookeeper.data_dir
    folders = dict.fromkeys((data, facts.zookeeper.log_dir or data))
    paths = [shlex.quote(path) for path in (*(f"{folder}/version-2" for folder in folders), f"{CONF}/zoo.cfg")]
    stop = "systemctl stop zookeeper" if facts.init == "systemd" else "/etc/init.d/zookeeper stop"
    command = " && ".join([stop, *(f"mv -T {path} {path}.split" for path in paths)])
    return (
        "set its data aside, and let it copy the ensemble's: "
        f"`mesosctl exec --limit {name} {shlex.quote(command)}`, then `mesosctl bootstrap`"
    )
