"""Helpers that stop and start the cluster's services during `mesosctl restore` and the `recover` commands.

In other operations, a failure on any host is an error. Here, a failure on a host that runs only an agent is tolerated,
because a recovery must work while some agents are unreachable.
"""

from collections.abc import Sequence
from dataclasses import replace

from mesosctl.engine.step import Step
from mesosctl.facts import Facts
from mesosctl.inspection.status import disasters
from mesosctl.model import Cluster, Host
from mesosctl.model.host import SERVER_ROLES
from mesosctl.operations.base import PlannedRun
from mesosctl.operations.context import ClusterReader, ClusterWriter, raise_if_failed
from mesosctl.operations.parts import services
from mesosctl.resources.types import Directory, File, Resource
from mesosctl.support.text import list_some
from mesosctl.tasks import Stage
from mesosctl.tasks.zookeeper import configuration

STAGES_BEFORE_MARATHON = ("zookeeper", "masters", "names", "agents")
"""The stages of `mesosctl start-cluster` that come before Marathon is started. "names" is the DNS service."""


def make_stop_steps(*names: str) -> list[Step]:
    """Return the steps that stop the services with these names. Tasks keep running."""
    return [step for step in services.make_stop_steps() if step.stage.name in names]


def make_client_stop_steps() -> list[Step]:
    """Return the steps that stop ZooKeeper's clients: Marathon, the agents and the masters.

    The clients must be restarted during a recovery. A ZooKeeper that has lost data refuses any client that has seen
    later transactions, until that client restarts.
    """
    return make_stop_steps("marathon", "mesos-agent", "mesos-master")


def plan_start(context: ClusterReader) -> PlannedRun:
    """Return the plan for starting all services.

    A safety check normally refuses to start a cluster whose ZooKeeper has lost all its data. A recovery must start such
    a cluster, so the plan skips that check with `context.waiving`.
    """
    return PlannedRun(context.waiving(*_list_checks_to_skip(context)), services.make_start_steps())


def _list_checks_to_skip(context: ClusterReader) -> list[str]:
    """Return the id of the safety check for lost ZooKeeper data, or an empty list if no data is lost."""
    return [disasters.LOST_DATA] if disasters.detect_lost_data(context.cluster, context.facts) else []


def start_zookeeper(context: ClusterWriter, failure_advice: str) -> ClusterWriter:
    """Start ZooKeeper, even if it has lost its data, and return a context that skips the safety check for that loss.

    `failure_advice` is shown to the user if the start fails.
    """
    context = context.waiving(*_list_checks_to_skip(context))
    directories = Step(Stage("directories", "ZooKeeper's directories", ()), _list_data_dir_resources)
    start_zookeeper_step = services.make_start_steps()[0]
    run_steps(context, [directories, start_zookeeper_step], failure_advice)
    return context


def _list_data_dir_resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the data directories and the `myid` file that a ZooKeeper server must have.

    These are lost together with the server's data, so they must be created again before the server starts. `mesosctl
    bootstrap` repairs the rest of the server's configuration.
    """
    declared = configuration.resources(cluster, host, facts)
    myid = [item for item in declared if isinstance(item, File) and item.path.endswith("/myid")]
    return [*(item for item in declared if isinstance(item, Directory)), *myid]


def run_steps(context: ClusterWriter, steps: Sequence[Step], failure_advice: str) -> None:
    """Apply the steps to the hosts. A failure on a host that runs only an agent causes just a warning.

    If a host with ZooKeeper, a master or Marathon fails, raise MesosctlError with `failure_advice` as its fix. That
    advice is also shown after Ctrl-C.
    """
    report = context.apply_steps(steps)
    if report.interrupted:
        context.events.warn(f"\n{failure_advice}")

    server_reports = {
        name: host for name, host in report.hosts.items() if context.cluster.host(name).roles & SERVER_ROLES
    }
    raise_if_failed(replace(report, hosts=server_reports), failure_advice)
    if report.failures:
        context.events.warn(f"Continuing without {list_some(list(report.failures), 'hosts')}, where only agents run")
