"""The facts for `check` and `doctor`, for which the hosts connect to each other."""

from __future__ import annotations

from mesosctl.engine.run import Run
from mesosctl.model.places import is_ip
from mesosctl.tasks.addresses import placed


def gather_deeply(run: Run, *, prerequisites: bool = True) -> None:
    """Fill the run's facts. Afterwards its cluster has the hosts' present addresses."""
    if not all(is_ip(host.ip) for host in run.hosts):
        run.gather()  # an alias would mean nothing to the other hosts
        run.continue_with(placed(run.cluster, run.facts))

    run.gather(deep=True, prerequisites=prerequisites)
    tried = run.cluster
    run.continue_with(placed(run.cluster, run.facts))
    if [host.address for host in tried.hosts] != [host.address for host in run.cluster.hosts]:
        run.gather(deep=True, prerequisites=prerequisites)
