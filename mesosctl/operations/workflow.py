"""Runs the stages on the hosts of a cluster, forwards (bootstrap) or backwards (reset)."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from mesosctl import tasks
from mesosctl.engine.limit import Limit
from mesosctl.engine.look import Look
from mesosctl.engine.run import Run
from mesosctl.engine.stage import StageRun
from mesosctl.engine.step import Step
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.operations import hooks
from mesosctl.operations.parts import ensemble, package_removals
from mesosctl.resources.program import Mode
from mesosctl.resources.types import Resource, Service
from mesosctl.settings.mask import Mask
from mesosctl.tasks.mesos.service import MASTER

PARTS = tasks.Stage("bundle", "Parts of the bundle", ())
IMAGES = tasks.Stage("images", "Docker images of the bundle", ())
"""The first and last stage of a run that installs from a bundle."""


def steps_for(limit: Limit) -> list[Step]:
    """The stages of `bootstrap` that the limit leaves."""
    return [
        Step(stage, partial(tasks.resources_of, stage))
        for stage in tasks.STAGES
        if limit.stages is None or stage.name in limit.stages
    ]


def ensemble_steps() -> list[Step]:
    """The steps that only concern ZooKeeper's servers."""
    stages = (replace(tasks.stage("configure"), components=("zookeeper",)), tasks.stage(ensemble.STAGE))
    return [Step(stage, partial(tasks.resources_of, stage)) for stage in stages]


def execute(run: Run, steps: Sequence[Step], mode: Mode, *, cluster: Cluster) -> None:
    """Take the hosts of a run that has passed the gate through the steps, backwards with `mode.revert`.

    A step visits the hosts on which the look finds work. It begins when all hosts have finished the one before, and the
    components' hooks work in between. `cluster` is the run's, completed for these steps.
    """
    if (cluster.keys, cluster.vault) != (run.cluster.keys, run.cluster.vault):
        run.mask = Mask(cluster)
    if mode.revert:
        for step in reversed(steps):
            _take(run, run.alive, cluster, step, mode, last=step is steps[0])
        return
    if not mode.write:
        package_removals.announce(run)
    active = [hook(run, steps, mode) for hook in hooks.HOOKS]
    # Decided before any change: a single master exits when ZooKeeper restarts for long, and later facts may miss it.
    joins = any(MASTER in facts.running for facts in run.facts.values())
    steps = [replace(step, resources=partial(_wanted, step, joins=joins)) for step in steps]
    look = Look(run, steps, mode)
    for position, step in enumerate(steps):
        for hook in active:
            if not (prepared := hook.before(step.stage, cluster)):
                return
            cluster = prepared
        last = step is steps[-1] and not any(hook.has_work_after for hook in active)
        hosts = look.narrow(position, cluster) if len(steps) > 1 else run.alive  # a look would save no program
        if hosts:
            _take(run, hosts, cluster, step, mode, last=last)
    for hook in active:
        if hook.has_work_after and not run.report.failed:
            hook.after(cluster)


def _take(run: Run, hosts: Sequence[Host], cluster: Cluster, step: Step, mode: Mode, *, last: bool) -> None:
    resources = {host.name: step.resources(cluster, cluster.host(host.name), run.facts[host.name]) for host in hosts}
    stage = StageRun(run=run, name=step.stage.name, resources=resources, mode=mode, last=last)
    stage.take(quorum_role=step.stage.quorum_role, rolling_role=step.stage.rolling_role, canary=step.stage.canary)


def _wanted(step: Step, cluster: Cluster, host: Host, facts: Facts, *, joins: bool) -> list[Resource]:
    """The resources of a step on a host. With `joins` the cluster runs, so new services are started."""
    permitted = package_removals.permitted(step.resources(cluster, host, facts), facts)
    return [
        replace(item, start=True) if joins and isinstance(item, Service) and item.name not in facts.started else item
        for item in permitted
    ]
