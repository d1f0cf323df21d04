"""Helpers with which `mesosctl restore` and the `recover` commands stop and start the cluster's services.

A `Step` is a unit of work that is applied to hosts. Unlike in other operations, a failure on a host that runs only an
agent does not stop the operation, because a recovery must work while some agents are unreachable.
"""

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
from mesosctl.support.text import list_some
from mesosctl.tasks import Stage
from mesosctl.tasks.zookeeper import configuration

STAGES_BEFORE_MARATHON = ("zookeeper", "masters", "names", "agents")
"""The stages of `start-cluster` that come before Marathon is started."""
ESSENTIAL_ROLES = {Role.ZOOKEEPER, Role.MASTER, Role.MARATHON}
"""The roles of the hosts that a recovery cannot do without."""


def make_stop_steps(*names: str) -> list[Step]:
    """Return the steps that stop the services with these names. Tasks keep running."""
    return [step for step in services.make_stop_steps() if step.stage.name in names]


def make_client_stop_steps() -> list[Step]:
    """Return the steps that stop ZooKeeper's clients: Marathon, the agents and the masters.

    A ZooKeeper that has lost data refuses any client that has seen later transactions, until that client restarts.
    """
    return make_stop_steps("marathon", "mesos-agent", "mesos-master")


def plan_start(context: ClusterReader) -> PlannedRun:
    """Return the run that starts all services. If ZooKeeper has lost all its data, the run accepts that loss."""
    return PlannedRun(context.accepting(*_list_losses_to_accept(context)), services.make_start_steps())


def _list_losses_to_accept(context: ClusterReader) -> list[str]:
    """Return the id of the safety check against lost ZooKeeper data, if that check would fail, to override it."""
    return [disasters.LOST_DATA] if disasters.detect_lost_data(context.cluster, context.facts) else []


def start_zookeeper(context: ClusterWriter, otherwise: str) -> ClusterWriter:
    """Start ZooKeeper, even if it has no data, and return a context in which that loss is accepted.

    `otherwise` is the advice that the user gets if it fails.
    """
    context = context.accepting(*_list_losses_to_accept(context))
    directories = Step(Stage("directories", "ZooKeeper's directories", ()), _list_data_dir_resources)
    start_zookeeper_step = services.make_start_steps()[0]
    run_steps(context, [directories, start_zookeeper_step], otherwise)
    return context


def _list_data_dir_resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that a ZooKeeper server loses together with its data: its directories and `myid`.

    The rest of its configuration is left to `bootstrap`.
    """
    declared = configuration.resources(cluster, host, facts)
    myid = [item for item in declared if isinstance(item, File) and item.path.endswith("/myid")]
    return [*(item for item in declared if isinstance(item, Directory)), *myid]


def run_steps(context: ClusterWriter, steps: Sequence[Step], otherwise: str) -> None:
    """Apply the steps to the hosts, and only warn about failures on hosts that are not servers.

    If a host with ZooKeeper, a master or Marathon fails, raise MesosctlError with `otherwise` as its advice. That
    advice is also shown after an interruption.
    """
    report = context.apply_steps(steps)
    if report.interrupted:
        context.events.warn(f"\n{otherwise}")

    server_reports = {
        name: host for name, host in report.hosts.items() if context.cluster.host(name).roles & ESSENTIAL_ROLES
    }
    raise_if_failed(replace(report, hosts=server_reports), otherwise)
    if report.failures:
        context.events.warn(f"Continuing without {list_some(list(report.failures), 'hosts')}, where only agents run")
