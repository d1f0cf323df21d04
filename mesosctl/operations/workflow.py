"""Takes hosts through a list of steps: the safety checks first, and then one stage after another.

A *stage* is a group of components that must be in place on all hosts before the next stage begins. `tasks.STAGES` lists
them, from SSH access through packages and configuration files to each service. A *step* is a stage together with a pure
function that returns a host's *resources* for it: the files, packages and services that the host must have. A
*component* is one part of the stack or one setting of the hosts, such as ZooKeeper or the proxy.

`ClusterWriter.apply_steps` and `ClusterReader.dry_run_steps` both open a run (`engine/run.py`) and call `run_steps`.
They differ only in `Mode.write`, so a dry run computes the same resources and passes the same checks as a real run.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING

from mesosctl import tasks
from mesosctl.engine.drift_check import DriftCheck
from mesosctl.engine.limit import Limit
from mesosctl.engine.run import ApplyingRun, Run
from mesosctl.engine.stage import StageRun
from mesosctl.engine.step import Step
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.operations import gate, hooks, record
from mesosctl.operations.parts import ensemble, package_removals
from mesosctl.operations.preparation import prepare_cluster_for_run
from mesosctl.operations.survey import Survey
from mesosctl.problems.accepted import Accepted
from mesosctl.resources.program import Mode
from mesosctl.resources.types import Resource, Service
from mesosctl.settings.mask import Mask
from mesosctl.tasks.mesos.service import MASTER

if TYPE_CHECKING:
    from mesosctl.operations.bundles.offline import BundleSource


@dataclass(frozen=True, slots=True, kw_only=True)
class Inputs:
    """What a run of steps needs to know about its operation. A `ClusterReader` fills it in."""

    survey: Survey
    """The facts that the runner has gathered. They expire after the question to the operator, and after each change."""
    accepted: Accepted
    """The refusals that the operator has overridden with `--accept`."""
    bundle: BundleSource | None
    """The offline bundle to install from, if there is one."""
    defers_downloads: bool
    """Whether tarballs are downloaded only once a run writes, because the plan may never be applied."""
    makes_ssh_keys: bool
    """False if the operation has chosen the SSH keys to install."""


def steps_for(limit: Limit) -> list[Step]:
    """Return the steps of `bootstrap`: one for each stage that `--limit` selects."""
    selected = (stage for stage in tasks.STAGES if limit.stages is None or stage.name in limit.stages)
    return [Step(stage, partial(tasks.resources_of, stage)) for stage in selected]


def ensemble_steps() -> list[Step]:
    """Return the steps that concern only ZooKeeper's servers."""
    stages = (replace(tasks.get_stage("configure"), components=("zookeeper",)), tasks.get_stage(ensemble.STAGE))
    return [Step(stage, partial(tasks.resources_of, stage)) for stage in stages]


def run_steps(run: ApplyingRun, steps: Sequence[Step], mode: Mode, inputs: Inputs) -> None:
    """Take the run's hosts through the steps. The results, and each host's failure, are in `run.report`.

    Raises RefusedError if a safety check objects, before this run has changed anything.
    """
    try:
        cluster, facts = check_and_prepare(run, steps, mode, inputs)

        # The servers keep a record of the cluster's members and settings. Its next revision is stored before any other
        # change. If this run is interrupted, a colleague with an older inventory then still learns of it, and does not
        # undo it by accident.
        cluster = record.store_next_revision(run, cluster, facts, _list_installed_components(steps, mode), mode)

        if inputs.bundle and not mode.revert:
            steps = inputs.bundle.wrap_steps(steps)
        run_stages(run, steps, mode, cluster=cluster)
    except KeyboardInterrupt:
        # Ctrl-C ends the run, but its caller still gets the report, so that the operator sees what was done.
        run.report.interrupted = True


def check_and_prepare(
    run: Run, steps: Sequence[Step], mode: Mode, inputs: Inputs
) -> tuple[Cluster, Mapping[str, Facts]]:
    """Run the safety checks for these steps. Returns the cluster that the steps set up, and the current facts.

    A safety check is a function of the cluster and the hosts' facts that returns a `Problem` for each danger. To add
    one, add a `SafetyCheck` to the table `CHECKS` in `tasks/safety_checks/__init__.py`, with the stages that it
    protects. It then guards every command and every Ansible role that applies one of those stages.

    The runner calls this for the whole plan before it asks the operator, and each run of steps calls it again. Raises
    RefusedError for the problems that the operator has not accepted.
    """
    survey = inputs.survey
    components = _list_installed_components(steps, mode)

    other_servers: list[Host] = []
    if components:
        _fetch_tarballs(run.cluster, inputs.bundle, download=mode.write or not inputs.defers_downloads)

        # A change to one host can endanger ZooKeeper or the masters, so the checks also see servers outside --limit.
        outside_run = survey.facts.keys() - run.report.hosts
        other_servers = [host for host in run.cluster.hosts if host.is_server and host.name in outside_run]

    # `check_run` selects the checks that protect these steps, and gathers new facts if the survey has expired.
    # It reuses an earlier result for the same facts. That result is outdated if tarballs were downloaded just now,
    # because the checks look into them.
    has_new_tarballs = mode.write and inputs.defers_downloads
    survey.verdict = gate.check_run(
        run,
        steps,
        revert=mode.revert,
        servers=other_servers,
        accepted=inputs.accepted,
        source=inputs.bundle,
        earlier=None if has_new_tarballs else survey.verdict,
    )

    # Add the SSH keys, secrets and software that the components need. A run that writes stores new keys and secrets on
    # this machine before any host gets them.
    checked = survey.verdict.survey  # the cluster and the facts that have passed the checks
    cluster = prepare_cluster_for_run(checked, components, store=mode.write, makes_ssh_keys=inputs.makes_ssh_keys)
    return cluster, checked.all_facts


def run_stages(run: ApplyingRun, steps: Sequence[Step], mode: Mode, *, cluster: Cluster) -> None:
    """Apply one step after another, or undo them in reverse order with `mode.revert`. This makes no safety check.

    A step begins when all hosts have finished the one before. A host that fails takes no further step, and the others
    continue. `cluster` is the run's cluster, with the keys and software for these steps.
    """
    # New keys and passwords must be hidden in diffs and messages too.
    if (cluster.keys, cluster.vault) != (run.cluster.keys, run.cluster.vault):
        run.mask = Mask(cluster)

    if mode.revert:
        for step in reversed(steps):
            _apply_stage(run, run.alive, cluster, step, mode, is_last=step is steps[0])
    else:
        _run_stages_forwards(run, steps, mode, cluster)


def _run_stages_forwards(run: ApplyingRun, steps: Sequence[Step], mode: Mode, cluster: Cluster) -> None:
    if not mode.write:
        package_removals.announce_upgrades(run)

    # Hooks make the changes that need several restarts in an order of their own, such as adding a ZooKeeper server.
    active_hooks = [hook(run, steps, mode) for hook in hooks.HOOKS]

    # In a running cluster, new services are started at once. Otherwise that is left to `start-cluster`. This is decided
    # before any change: a lone master exits while ZooKeeper is down, so later the cluster might look stopped.
    is_running = any(MASTER in facts.running for facts in run.facts.values())
    steps = [
        replace(step, resources=partial(_resources_for_host, step, start_new_services=is_running)) for step in steps
    ]

    # One read-only program on each host compares the resources of all stages with what the host has. That is the whole
    # of a dry run. A real run then applies each stage only to the hosts that differ in it.
    drift = DriftCheck(run, steps, mode)

    for position, step in enumerate(steps):
        for hook in active_hooks:
            prepared = hook.before(step.stage, cluster)
            if not prepared:  # the hook could not do its work, so the remaining stages are not safe
                return
            cluster = prepared

        # A single step needs no drift check, because its own program makes the same comparison.
        hosts = drift.find_hosts_to_change(position, cluster) if len(steps) > 1 else run.alive
        is_last = step is steps[-1] and not any(hook.has_work_after for hook in active_hooks)
        if hosts:
            _apply_stage(run, hosts, cluster, step, mode, is_last=is_last)

    for hook in active_hooks:
        if hook.has_work_after and not run.report.failed:
            hook.after(cluster)


def _apply_stage(
    run: ApplyingRun, hosts: Sequence[Host], cluster: Cluster, step: Step, mode: Mode, *, is_last: bool
) -> None:
    """Compute each host's resources for a step, and apply them with `ApplyingRun.apply`.

    `StageRun` only decides the order: all hosts at once, a canary before the others, or one restart at a time, so that
    ZooKeeper and the masters keep their quorum.
    """
    stage = step.stage
    resources = {host.name: step.resources(cluster, cluster.host(host.name), run.facts[host.name]) for host in hosts}

    stage_run = StageRun(run=run, name=stage.name, resources=resources, mode=mode, is_last=is_last)
    stage_run.apply(quorum_role=stage.quorum_role, rolling_role=stage.rolling_role, canary=stage.canary)


def _resources_for_host(
    step: Step, cluster: Cluster, host: Host, facts: Facts, *, start_new_services: bool
) -> list[Resource]:
    """Return a host's resources for a step, with the package removals that the safety checks have permitted."""
    resources: list[Resource] = []
    for resource in package_removals.allow_predicted_removals(step.resources(cluster, host, facts), facts):
        if start_new_services and isinstance(resource, Service) and resource.name not in facts.started:
            resources.append(replace(resource, start=True))
        else:
            resources.append(resource)
    return resources


def _list_installed_components(steps: Sequence[Step], mode: Mode) -> set[str]:
    """Return the components that the steps bring to the inventory's state, as opposed to starting or removing them."""
    if mode.revert:
        return set()
    return {name for step in steps if step.effect is tasks.Effect.INSTALL for name in step.stage.components}


def _fetch_tarballs(cluster: Cluster, bundle: BundleSource | None, *, download: bool) -> None:
    """Bring the inventory's tarballs to this machine. The safety checks look at which runtime they contain."""
    if bundle:
        bundle.provide_tarballs(cluster)

    if download:
        from mesosctl.distribution import tarball  # also imports everything that downloads

        tarball.ensure_declared(cluster)
