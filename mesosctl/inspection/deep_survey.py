"""The facts for `check` and `doctor`, for which the hosts connect to each other."""

from __future__ import annotations

from mesosctl.engine.run import Run
from mesosctl.inspection.second_look import confirm_findings
from mesosctl.model import Cluster
from mesosctl.support.addresses import is_address
from mesosctl.tasks.settle import located


def gather_deeply(run: Run, *, prerequisites: bool = True) -> None:
    """Fill the run's facts. Afterwards its cluster has the hosts' present addresses and SSH ports."""
    if not all(is_address(host.ip) for host in run.hosts):
        run.gather()  # an alias would mean nothing to the other hosts
        run.continue_with(located(run.cluster, run.facts))

    run.gather(deep=True, prerequisites=prerequisites)
    tried = run.cluster
    run.continue_with(located(run.cluster, run.facts))
    if _targets(tried) != _targets(run.cluster):
        run.gather(deep=True, prerequisites=prerequisites)

    confirm_findings(run)


def _targets(cluster: Cluster) -> list[tuple[str, int]]:
    return [(host.address, host.sshd_port) for host in cluster.hosts]
