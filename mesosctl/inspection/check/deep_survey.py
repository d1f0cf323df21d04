"""Gathers the detailed ("deep") facts about the hosts that `mesosctl check` and `mesosctl doctor` need.

To produce these facts, the hosts try to connect to each other. For that, each host must be told the other hosts' real
addresses and SSH ports. But mesosctl learns those addresses and ports from the facts, so the facts may have to be
gathered more than once.
"""

from mesosctl.engine.run import Run
from mesosctl.inspection.check.second_look import confirm_findings
from mesosctl.model import Cluster
from mesosctl.support.addresses import is_address
from mesosctl.tasks.network.addresses import resolve_addresses
from mesosctl.tasks.network.ssh_ports import resolve_ssh_ports


def gather_deeply(run: Run, *, prerequisites: bool = True) -> None:
    """Fill `run.facts` with deep facts, and update `run.cluster` with the hosts' current addresses and SSH ports.

    With `prerequisites`, the facts also cover what an installation needs, such as free disk space. Findings that look
    like a wrong clock or a blocked port are measured again at the end.
    """
    if not all(is_address(host.ip) for host in run.hosts):
        # Some hosts are listed by name. Find their IP addresses first, because a name may be an alias from this
        # machine's ssh_config, which means nothing to the other hosts.
        run.gather()
        _update_targets(run)

    run.gather(deep=True, prerequisites=prerequisites)
    previous_cluster = run.cluster
    _update_targets(run)
    # If the facts have revealed different addresses or ports, the connection tests have used wrong targets. Repeat
    # them.
    if _list_targets(previous_cluster) != _list_targets(run.cluster):
        run.gather(deep=True, prerequisites=prerequisites)

    # A host that has stopped answering may have only its ordinary facts, which are too few for the checks.
    run.facts = {name: facts for name, facts in run.facts.items() if run.is_alive(name)}
    confirm_findings(run)


def _update_targets(run: Run) -> None:
    """Update the run's cluster with the addresses and SSH ports at which the hosts should reach each other.

    Other commands call `resolve_cluster` for this, which also fetches the current passwords and certificates from the
    hosts. That is avoided here, so that `doctor` can report when this machine's copies are out of date.
    """
    cluster = resolve_addresses(run.cluster, run.facts)
    run.replace_cluster(resolve_ssh_ports(cluster, run.facts))


def _list_targets(cluster: Cluster) -> list[tuple[str, int]]:
    return [(host.address, host.sshd_port) for host in cluster.hosts]
