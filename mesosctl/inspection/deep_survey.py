"""The facts for `check` and `doctor`, for which the hosts connect to each other."""

from __future__ import annotations

from mesosctl.engine.run import Run
from mesosctl.inspection.second_look import confirm_findings
from mesosctl.model import Cluster
from mesosctl.support.addresses import is_address
from mesosctl.tasks.network.addresses import resolve_addresses
from mesosctl.tasks.network.ssh_ports import resolve_ssh_ports


def gather_deeply(run: Run, *, prerequisites: bool = True) -> None:
    """Fill the run's facts. Afterwards its cluster has the hosts' present addresses and SSH ports."""
    if not all(is_address(host.ip) for host in run.hosts):
        run.gather()  # an alias would mean nothing to the other hosts
        _update_targets(run)

    run.gather(deep=True, prerequisites=prerequisites)
    tried = run.cluster
    _update_targets(run)
    if _targets(tried) != _targets(run.cluster):
        run.gather(deep=True, prerequisites=prerequisites)

    confirm_findings(run)


def _update_targets(run: Run) -> None:
    """Give the run's hosts the addresses and SSH ports at which they should try to reach each other.

    This is deliberately an intermediate state, and not `resolve_cluster`. The run has to keep this machine's own
    passwords and certificates, or `doctor` could not report that they are out of date.
    """
    cluster = resolve_addresses(run.cluster, run.facts)
    run.continue_with(resolve_ssh_ports(cluster, run.facts))


def _targets(cluster: Cluster) -> list[tuple[str, int]]:
    return [(host.address, host.sshd_port) for host in cluster.hosts]
