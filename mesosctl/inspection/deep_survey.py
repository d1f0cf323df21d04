"""Gathers the detailed ("deep") facts about the hosts that `mesosctl check` and `mesosctl doctor` need.

To produce these facts, the hosts try to connect to each other. They need each other's real addresses and SSH ports,
which are themselves found from the facts. So the facts may have to be gathered more than once.
"""

from __future__ import annotations

from mesosctl.engine.run import Run
from mesosctl.inspection.second_look import confirm_findings
from mesosctl.model import Cluster
from mesosctl.support.addresses import is_address
from mesosctl.tasks.network.addresses import resolve_addresses
from mesosctl.tasks.network.ssh_ports import resolve_ssh_ports


def gather_deeply(run: Run, *, prerequisites: bool = True) -> None:
    """Fill `run.facts` with deep facts, and update `run.cluster` with the hosts' current addresses and SSH ports.

    Findings that look like a wrong clock or a blocked port are measured again at the end.
    """
    if not all(is_address(host.ip) for host in run.hosts):
        # Find the IP addresses first, because an SSH alias of this machine means nothing to the other hosts.
        run.gather()
        _update_targets(run)

    run.gather(deep=True, prerequisites=prerequisites)
    previous_cluster = run.cluster
    _update_targets(run)
    # If the facts have revealed other addresses or ports, the hosts have tried the wrong ones.
    if _list_targets(previous_cluster) != _list_targets(run.cluster):
        run.gather(deep=True, prerequisites=prerequisites)

    confirm_findings(run)


def _update_targets(run: Run) -> None:
    """Update the run's cluster with the addresses and SSH ports at which the hosts should reach each other.

    This deliberately does only a part of `resolve_cluster`. The run must keep this machine's own passwords and
    certificates, or `doctor` could not report that they are out of date.
    """
    cluster = resolve_addresses(run.cluster, run.facts)
    run.continue_with(resolve_ssh_ports(cluster, run.facts))


def _list_targets(cluster: Cluster) -> list[tuple[str, int]]:
    return [(host.address, host.sshd_port) for host in cluster.hosts]
