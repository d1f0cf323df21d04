"""Takes hosts through a list of steps: the safety checks first, and then one stage after another.

`ClusterWriter.apply_steps` and `ClusterReader.dry_run_steps` both open a run and call `run_steps`. They differ only in
`Mode.write`, so a dry run computes the same resources and passes the same checks as a real run.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial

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
from mesosctl.operations.stage_counter import StageCounter
from mesosctl.operations.stage_guard import LazyGuard, RunStopped, StageGuard
from mesosctl.operations.survey import Survey
from mesosctl.problems.accepted import Accepted
from mesosctl.resources.program import Mode
from mesosctl.resources.types import Resource, Service
from mesosctl.settings.mask import Mask
from mesosctl.support.frozen import frozen
from mesosctl.tasks.mesos.service import MASTER
from mesosctl.tasks.proxy.overrides.commands import allow_disabling
lazy from mesosctl.distribution import tarball
lazy from mesosctl.operations.bundles.offline import BundleSource

# A class would load a lazy import that its fields name directly.
type LazyBundleSource = BundleSource


@frozen(kw_only=True)
class Inputs:
    """What `run_steps` needs to know about the operation that calls it. A `ClusterReader` fills in these fields."""

    survey: Survey
    """The cached facts of the hosts.

    The cache expires after the operator has confirmed the plan, and after each change.
    """
    accepted: Accepted
    """The failed safety checks that the operator has overridden with `--accept`."""
    bundle: LazyBundleSource | None
    """The offline bundle to install from, if there is one."""
    defers_downloads: bool
    """Whether a dry run skips downloading tarballs, because the plan may never be applied.

    A real run always downloads the tarballs.
    """
    makes_ssh_keys: bool
    """Whether missing SSH keys are generated. False if the operation has already chosen the keys to install."""
    stage_counter: StageCounter | None = None
    """Numbers the stages for the progress display. A dry run has none."""
    lazy_guard: LazyGuard | None = None
    """Checks that the run does not break a running cluster, if the operation has asked for that."""


def build_bootstrap_steps(limit: Limit) -> list[Step]:
    """Return the steps of `bootstrap`: one for each stage that `--limit` selects."""
    selected = (stage for stage in tasks.STAGES if limit.stages is None or stage.name in limit.stages)
    return [Step(stage, partial(tasks.resources_of, stage)) for stage in selected]


def build_zookeeper_steps() -> list[Step]:
    """Return the steps that configure and run ZooKeeper, and nothing else."""
    stages = (replace(tasks.get_stage("configure"), components=("zookeeper",)), tasks.get_stage(ensemble.STAGE))
    return [Step(stage, partial(tasks.resources_of, stage)) for stage in stages]


def run_steps(run: ApplyingRun, steps: Sequence[Step], mode: Mode, inputs: Inputs) -> None:
    """Take the run's hosts through the steps. The results, and each host's failure, are in `run.report`.

    Raises RefusedError if a safety check fails. In that case this run has not changed anything.
    """
    try:
        prepared_cluster, facts = check_and_prepare(run, steps, mode, inputs)
        for name in inputs.survey.may_disable_overrides & run.facts.keys():
            run.facts[name] = allow_disabling(run.facts[name])

        components = _list_installed_components(steps, mode)
        if mode.write and "mesos_package" in components:
            run.announce_new_hosts()

        # The hosts of ZooKeeper and the masters keep a record of the cluster's hosts and settings. Update that record
        # before any other change. A colleague with an older inventory then learns of the changes even if this run is
        # interrupted, and does not undo the changes by accident.
        prepared_cluster = record.store_next_revision(run, prepared_cluster, facts, components, mode)

        if inputs.bundle and not mode.revert:
            steps = inputs.bundle.wrap_steps(steps)
        if counter := inputs.stage_counter:
            run.announce_stages(counter.number_stages(run, steps[::-1] if mode.revert else steps, prepared_cluster))
        with suppress(RunStopped):
            run_stages(run, steps, mode, prepared_cluster=prepared_cluster, lazy_guard=inputs.lazy_guard)
    except KeyboardInterrupt:
        # Ctrl-C ends the run, but its caller still gets the report, so that the operator sees what was done.
        run.report.interrupted = True


def check_and_prepare(
    run: Run, steps: Sequence[Step], mode: Mode, inputs: Inputs
) -> tuple[Cluster, Mapping[str, Facts]]:
    """Run the safety checks for these steps, and then add the keys and software that the steps need to the cluster.

    Returns that cluster and the hosts' current facts. Raises RefusedError for the problems that the operator has not
    accepted. `runner.py` calls this function for the whole plan before asking the operator, and `run_steps` calls it
    again.

    To add a check, add a `SafetyCheck` to the table `CHECKS` in `tasks/safety_checks/__init__.py`, and list the stages
    that it protects. The check then guards every command and every Ansible role that applies one of those stages.
    """
    survey = inputs.survey
    components = _list_installed_components(steps, mode)

    other_servers: list[Host] = []
    if components:
        _fetch_tarballs(run.cluster, inputs.bundle, download=mode.write or not inputs.defers_downloads)

        # A change to one server can endanger the others, so the checks also see the servers outside --limit.
        outside_run = survey.facts.keys() - run.report.hosts
        other_servers = [host for host in run.cluster.hosts if host.is_server and host.name in outside_run]

    # `check_run` selects the checks that protect these steps, and gathers new facts if the cached facts have expired.
    # `survey.verdict` caches the result, and `check_run` reuses that `earlier` result while the facts are the same. But
    # the checks also inspect the tarballs, so the earlier result is outdated if tarballs were downloaded just now.
    has_new_tarballs = mode.write and inputs.defers_downloads
    survey.verdict = gate.check_run(
        run,
        steps,
        revert=mode.revert,
        servers=other_servers,
        accepted=inputs.accepted,
        bundle=inputs.bundle,
        earlier=None if has_new_tarballs else survey.verdict,
    )

    # Add the SSH keys, secrets and software that the components need. A run that writes stores new keys and secrets on
    # this machine before any host gets them.
    checked_run = survey.verdict.checked_run
    prepared_cluster = prepare_cluster_for_run(
        checked_run, components, store=mode.write, makes_ssh_keys=inputs.makes_ssh_keys, packing=survey.packing
    )
    return prepared_cluster, checked_run.all_facts


def run_stages(
    run: ApplyingRun,
    steps: Sequence[Step],
    mode: Mode,
    *,
    prepared_cluster: Cluster,
    lazy_guard: LazyGuard | None = None,
) -> None:
    """Apply one step after another, or with `mode.revert` undo the steps in reverse order. No safety check is made.

    A step begins when all hosts have finished the previous step. A host that fails takes no further step, and the other
    hosts continue. `prepared_cluster` is the run's cluster plus the keys and software for these steps.
    """
    # `run.mask` hides secrets in diffs and messages. If the cluster has got new SSH keys or a new vault, the mask must
    # hide those too.
    if (prepared_cluster.keys, prepared_cluster.vault) != (run.cluster.keys, run.cluster.vault):
        run.mask = Mask(prepared_cluster)

    if mode.revert:
        for step in reversed(steps):
            _apply_stage(run, run.alive, prepared_cluster, step, mode, is_last=step is steps[0])
    else:
        _run_stages_forwards(run, steps, mode, prepared_cluster, lazy_guard)


def _run_stages_forwards(
    run: ApplyingRun, steps: Sequence[Step], mode: Mode, prepared_cluster: Cluster, lazy_guard: LazyGuard | None
) -> None:
    if not mode.write:
        # In a dry run, tell the operator which installed packages would be upgraded.
        package_removals.announce_upgrades(run)

    # A hook runs between two stages. It makes a change that needs several restarts in a special order, such as adding a
    # ZooKeeper server.
    active_hooks = [hook(run, steps, mode) for hook in hooks.HOOKS]

    # On a running cluster, new services are started at once. Otherwise `mesosctl start-cluster` starts them later. The
    # cluster counts as running if a master runs. Decide this before any change, because a single master exits while
    # ZooKeeper restarts, and the cluster would then look stopped.
    is_running = any(MASTER in facts.running for facts in run.facts.values())
    steps = [
        replace(step, resources=partial(_resources_for_host, step, start_new_services=is_running)) for step in steps
    ]

    # The drift check is one read-only script on each host, which compares the resources of all stages with what the
    # host has. A dry run does nothing more. A real run then applies each stage only to the hosts on which that stage
    # has something to change.
    drift = DriftCheck(run, steps, mode)
    stage_names = [step.stage.name for step in steps]
    guard: StageGuard | None = None

    for position, step in enumerate(steps):
        for hook in active_hooks:
            # A hook returns the cluster for the following stages, or None if the hook has failed.
            after_hook = hook.before(step.stage, prepared_cluster)
            if not after_hook:  # the hook could not do its work, so the remaining stages are not safe
                return
            prepared_cluster = after_hook

        # Applying a step makes the same comparison as the drift check. So a single step needs that check only to tell
        # whether the guard must take its baseline first.
        hosts = drift.find_hosts_to_change(position, prepared_cluster) if len(steps) > 1 or lazy_guard else run.alive
        if lazy_guard and (hosts or drift.expects_changes or step is steps[-1]):
            guard = lazy_guard.start_if_needed(run, drift.service_changes)

        if guard:
            guard.advance(run, prepared_cluster, stage_names[position:])
            if hosts:
                guard.apply_stage(step.stage, _build_stage_run(run, hosts, prepared_cluster, step, mode))
            guard.advance(run, prepared_cluster, stage_names[position + 1 :])
            if drift.expects_changes:
                guard.check_progress()
        elif hosts:
            is_last = step is steps[-1] and not any(hook.has_work_after for hook in active_hooks)
            _apply_stage(run, hosts, prepared_cluster, step, mode, is_last=is_last)

    for hook in active_hooks:
        if hook.has_work_after and not run.report.failed:
            hook.after(prepared_cluster)
    if guard and run.alive:
        guard.check_result()
    for host in run.alive:
        run.report.hosts[host.name].has_finished = True


def _apply_stage(
    run: ApplyingRun, hosts: Sequence[Host], cluster: Cluster, step: Step, mode: Mode, *, is_last: bool
) -> None:
    """Compute each host's resources for a step, and apply them.

    `ApplyingRun.apply` does the work on the hosts, and `StageRun` chooses one of three orders. All hosts may be changed
    at once. One host (the canary) may be changed before the others. Or the hosts may be restarted one at a time, so
    that ZooKeeper and the masters keep their quorum.
    """
    stage = step.stage
    stage_run = replace(_build_stage_run(run, hosts, cluster, step, mode), is_last=is_last)
    stage_run.apply(quorum_role=stage.quorum_role, rolling_role=stage.rolling_role, canary=stage.canary)


def _build_stage_run(run: ApplyingRun, hosts: Sequence[Host], cluster: Cluster, step: Step, mode: Mode) -> StageRun:
    resources = {host.name: step.resources(cluster, cluster.host(host.name), run.facts[host.name]) for host in hosts}
    return StageRun(run=run, name=step.stage.name, resources=resources, mode=mode, is_last=False)


def _resources_for_host(
    step: Step, cluster: Cluster, host: Host, facts: Facts, *, start_new_services: bool
) -> list[Resource]:
    """Return a host's resources for a step, adjusted in two ways.

    First, installing a package can force the removal of conflicting packages. The removals that the safety checks have
    foreseen and permitted are marked as allowed. Second, with `start_new_services`, a service is started if mesosctl
    has never started it on this host.
    """
    resources: list[Resource] = []
    for resource in package_removals.allow_predicted_removals(step.resources(cluster, host, facts), facts):
        if start_new_services and isinstance(resource, Service) and resource.name not in facts.started:
            resources.append(replace(resource, start=True))
        else:
            resources.append(resource)
    return resources


def _list_installed_components(steps: Sequence[Step], mode: Mode) -> set[str]:
    """Return the components that the steps install or configure, rather than only start or remove."""
    if mode.revert:
        return set()
    return {name for step in steps if step.effect is tasks.Effect.INSTALL for name in step.stage.components}


def _fetch_tarballs(cluster: Cluster, bundle: BundleSource | None, *, download: bool) -> None:
    """Bring the inventory's tarballs to this machine, so that the safety checks can see which Mesos they contain."""
    if bundle:
        bundle.provide_tarballs(cluster)

    if download:
        tarball.ensure_declared(cluster)
