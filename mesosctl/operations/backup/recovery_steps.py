"""Steps that `restore` and the recoveries share. They do without the agents that cannot be reached."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from mesosctl.engine.step import Step
from mesosctl.facts import Facts
from mesosctl.inspection import disasters
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.base import PlannedRun
from mesosctl.operations.context import ClusterReader, ClusterWriter, raise_if_failed
from mesosctl.operations.parts import services
from mesosctl.resources.types import Directory, File, Resource
from mesosctl.support.text import some
from mesosctl.tasks import Stage
from mesosctl.tasks.zookeeper import configuration

BEFORE_MARATHON = ("zookeeper", "masters", "names", "agents")
"""Stages of `start-cluster`."""
DECISIVE = {Role.ZOOKEEPER, Role.MASTER, Role.MARATHON}
"""Roles of hosts without which nothing is recovered."""


def stop(*names: str) -> list[Step]:
    """The steps that stop these services. Tasks keep running."""
    return [step for step in services.stop_steps() if step.stage.name in names]


def stop_clients() -> list[Step]:
    """A ZooKeeper that has lost its data refuses every client that has seen later ones, until the client restarts."""
    return stop("marathon", "mesos-agent", "mesos-master")


def start(context: ClusterReader) -> PlannedRun:
    """Return the start of all services, in a context that accepts it if ZooKeeper has lost all its data."""
    return PlannedRun(context.accepting(*_list_losses_to_accept(context)), services.start_steps())


def _list_losses_to_accept(context: ClusterReader) -> list[str]:
    return [disasters.LOST_DATA] if disasters.lost_data(context.cluster, context.facts) else []


def start_zookeeper(context: ClusterWriter, otherwise: str) -> ClusterWriter:
    """Start ZooKeeper, also without any data. Returns the context in which that loss is accepted."""
    context = context.accepting(*_list_losses_to_accept(context))
    directories = Step(Stage("directories", "ZooKeeper's directories", ()), _lost_with_data)
    run_steps(context, [directories, services.start_steps()[0]], otherwise)
    return context


def _lost_with_data(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return a server's directories and `myid`. The rest of its configuration is left to `bootstrap`."""
    declared = configuration.resources(cluster, host, facts)
    myid = [item for item in declared if isinstance(item, File) and item.path.endswith("/myid")]
    return [*(item for item in declared if isinstance(item, Directory)), *myid]


def run_steps(context: ClusterWriter, steps: Sequence[Step], otherwise: str) -> None:
    """Raises MesosctlError that ends with `otherwise`, unless only agents failed."""
    report = context.apply_steps(steps)
    if report.interrupted:
        context.events.warn(f"\n{otherwise}")
    decisive = {name: host for name, host in report.hosts.items() if context.cluster.host(name).roles & DECISIVE}
    raise_if_failed(replace(report, hosts=decisive), otherwise)
    if report.failures:
        context.events.warn(f"Continuing without {some(list(report.failures), 'hosts')}, where only agents run")
