"""Steps that `restore` and the recoveries share. They do without the agents that cannot be reached."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from mesosctl.engine.step import Step
from mesosctl.inspection import disasters
from mesosctl.model import Role
from mesosctl.operations import services, workflow
from mesosctl.operations.context import Context, expect
from mesosctl.resources.program import APPLY
from mesosctl.text import some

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


def start_zookeeper(context: Context, otherwise: str) -> Context:
    """Start ZooKeeper, also without any data. Its configuration comes first: `myid` may have gone with them.

    Returns the context in which that loss is accepted.
    """
    if disasters.lost_data(context.cluster, context.facts):
        context = context.accepting(disasters.LOST_DATA)
    configure, _ = workflow.ensemble_steps()
    run_steps(context, [configure, services.start_steps()[0]], otherwise)
    return context


def run_steps(context: Context, steps: Sequence[Step], otherwise: str) -> None:
    """Raises MesosctlError that ends with `otherwise`, unless only agents failed."""
    report = context.execute(steps, APPLY, guarded=False)
    if report.interrupted:
        context.events.warn(f"\n{otherwise}")
    decisive = {name: host for name, host in report.hosts.items() if context.cluster.host(name).roles & DECISIVE}
    expect(replace(report, hosts=decisive), otherwise)
    if report.failures:
        context.events.warn(f"Continuing without {some(list(report.failures), 'hosts')}, where only agents run")
