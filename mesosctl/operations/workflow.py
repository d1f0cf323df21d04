"""Runs the stages on the hosts of a cluster, forwards (bootstrap) or backwards (reset)."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Protocol

from mesosctl import tasks
from mesosctl.engine.limit import Limit
from mesosctl.engine.probe import gather_occupants
from mesosctl.engine.run import Run
from mesosctl.engine.stage import StageRun
from mesosctl.engine.step import Step
from mesosctl.facts import Facts
from mesosctl.mask import Mask
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations import ensemble, hooks, package_removals, refusals, secret_key_file
from mesosctl.operations import key_files as keys
from mesosctl.resources.program import Mode
from mesosctl.resources.types import Resource, Service
from mesosctl.security import users, vault
from mesosctl.tasks import identity, safety_checks
from mesosctl.tasks.marathon.secret_keys import are_used as uses_secret_keys
from mesosctl.tasks.mesos import logins, shared_login
from mesosctl.tasks.mesos.service import MASTER
from mesosctl.tasks.safety_checks import authority, zookeeper_members
from mesosctl.tasks.zookeeper import tls


class InstallSource(Protocol):
    """The source of a run's packages, instead of the hosts' own package sources."""

    def provide_tarballs(self, cluster: Cluster) -> None:
        """Bring the inventory's tarballs to the control machine. Raises RefusedError if one is missing."""

    def gather_packages(self, run: Run, steps: Sequence[Step]) -> None:
        """Add `Facts.packages` to the facts of the run's hosts. Raises RefusedError if a package is missing."""

    def steps(self, steps: Sequence[Step]) -> list[Step]:
        """The same steps, with packages from this source."""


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


def execute(
    run: Run,
    steps: Sequence[Step],
    mode: Mode,
    *,
    guarded: bool = True,
    accepted: Collection[str] = (),
    source: InstallSource | None = None,
) -> None:
    """Gather facts, refuse what would lose data, and take the hosts through the steps (backwards with `mode.revert`).

    A step begins when all hosts have finished the one before.

    `guarded` is off for what touches no data; `accepted` names refusals that the operator overrides. Without a
    `source`, packages come from the hosts' own package sources. Raises RefusedError before anything is changed.
    """
    if mode.revert:
        _go_back(run, steps, mode, guarded=guarded)
        return
    _survey_software(run, steps, mode, source, guarded=guarded)
    others = other_members(run.cluster, run.hosts) if guarded else []
    seen = _check_safety(run, steps, others, accepted=accepted) if guarded else {}
    if not guarded and _includes(steps, "zookeeper_service"):
        refusals.refuse(zookeeper_members.before_start(run.cluster, run.facts), accepted)
    if mode.write and _includes(steps, "zookeeper_package"):
        from mesosctl.distribution import tarball  # also imports everything that downloads

        tarball.ensure_pinned(run.cluster, run.facts)
    _keep_vault(run, steps, store=mode.write, accepted=accepted)
    cluster = _with_generated(run, steps, others, seen, store=mode.write, make_keys=guarded)
    cluster = _with_present_tls(run, cluster, steps, seen)
    cluster = _with_present_logins(run, cluster, steps, seen)
    cluster = logins.with_users_of_servers(cluster, seen | run.facts)
    if mode.write:
        users.keep(cluster)
    cluster = _with_secret_keys(run, cluster, steps, seen, store=mode.write)
    _go_forward(run, cluster, source.steps(steps) if source else steps, mode, guarded=guarded)


def _survey_software(
    run: Run, steps: Sequence[Step], mode: Mode, source: InstallSource | None, *, guarded: bool
) -> None:
    """Fetch the tarballs, and gather the hosts' facts with the packages that the steps install or remove."""
    if source:
        source.provide_tarballs(run.cluster)
    if mode.write:
        from mesosctl.distribution import tarball  # also imports everything that downloads

        tarball.ensure(run.cluster)
    run.gather()
    if source:
        source.gather_packages(run, steps)
    elif guarded and package_removals.SOFTWARE.name in (step.stage.name for step in steps):
        package_removals.gather_packages(run)
    if not mode.write:
        package_removals.announce(run)


def _includes(steps: Sequence[Step], component: str) -> bool:
    return any(component in step.stage.components for step in steps)


def _go_back(run: Run, steps: Sequence[Step], mode: Mode, *, guarded: bool) -> None:
    run.gather()
    if guarded and _includes(steps, "zookeeper_service"):
        refusals.refuse(safety_checks.reset.refusals(run.cluster, run.hosts, run.facts))
    cluster = secret_key_file.completed(run.cluster, run.facts, store=mode.write)
    for step in reversed(steps):
        _take(run, cluster, step, mode, joins=False, last=step is steps[0])


def _go_forward(run: Run, cluster: Cluster, steps: Sequence[Step], mode: Mode, *, guarded: bool) -> None:
    """Take the steps, and let the components' hooks work between them."""
    active = [hook(run, steps, mode, guarded) for hook in hooks.HOOKS]
    # Decided before any change: a single master exits when ZooKeeper restarts for long, and later facts may miss it.
    joins = any(MASTER in facts.running for facts in run.facts.values())
    for step in steps:
        for hook in active:
            if not (prepared := hook.before(step.stage, cluster)):
                return
            cluster = prepared
        last = step is steps[-1] and not any(hook.has_work_after for hook in active)
        _take(run, cluster, step, mode, joins=joins, last=last)
    for hook in active:
        if hook.has_work_after and not run.report.failed:
            hook.after(cluster)


def _take(run: Run, cluster: Cluster, step: Step, mode: Mode, *, joins: bool, last: bool) -> None:
    resources = {
        host.name: _wanted(step, cluster, cluster.host(host.name), run.facts[host.name], joins=joins)
        for host in run.alive
    }
    stage = StageRun(run=run, name=step.stage.name, resources=resources, mode=mode, last=last)
    stage.take(quorum_role=step.stage.quorum_role, rolling_role=step.stage.rolling_role, canary=step.stage.canary)


def _with_present_tls(run: Run, cluster: Cluster, steps: Sequence[Step], seen: dict[str, Facts]) -> Cluster:
    """The cluster with the TLS that its ZooKeeper servers have now: whatever the run configures must work with them."""
    if not any(step.stage.name == "configure" for step in steps):
        return cluster
    facts = seen | run.facts
    servers = cluster.with_role(Role.ZOOKEEPER)
    if tls.is_declared(cluster) and not any(host.name in facts for host in servers):
        facts |= run.facts_of([host for host in servers if host.name not in run.report.hosts])
    return tls.as_found(cluster, facts)


def _with_present_logins(run: Run, cluster: Cluster, steps: Sequence[Step], seen: dict[str, Facts]) -> Cluster:
    """The cluster with the credentials for agents that its masters will accept."""
    if not (cluster.vault and _includes(steps, "mesos")):
        return cluster
    facts = seen | run.facts
    if any(host.has(Role.AGENT) and not facts[host.name].mesos.logins.uses_own for host in run.alive):
        masters = cluster.with_role(Role.MASTER)
        facts |= run.facts_of([host for host in masters if host.name not in {*facts, *run.report.hosts}])
    return shared_login.as_found(cluster, facts, [host.name for host in run.alive])


def _with_secret_keys(
    run: Run, cluster: Cluster, steps: Sequence[Step], seen: dict[str, Facts], *, store: bool
) -> Cluster:
    """The cluster with the keys of its apps' secrets. One is generated only if no Marathon that answers has any."""
    cluster = secret_key_file.completed(cluster, seen | run.facts, store=store)
    configures = _includes(steps, "marathon") and uses_secret_keys(cluster)
    if cluster.secret_keys or not configures or not any(host.has(Role.MARATHON) for host in run.alive):
        return cluster
    others = [host for host in cluster.with_role(Role.MARATHON) if host.name not in {*seen, *run.report.hosts}]
    return secret_key_file.completed(cluster, run.facts_of(others) if others else {}, store=store, create=True)


def _wanted(step: Step, cluster: Cluster, host: Host, facts: Facts, *, joins: bool) -> list[Resource]:
    """The resources of a step on a host. With `joins` the cluster runs, so new services are started."""
    permitted = package_removals.permitted(step.resources(cluster, host, facts), facts)
    return [
        replace(item, start=True) if joins and isinstance(item, Service) and item.name not in facts.started else item
        for item in permitted
    ]


def _check_safety(
    run: Run, steps: Sequence[Step], others: Sequence[Host], *, accepted: Collection[str]
) -> dict[str, Facts]:
    """Refuse what would lose data. Returns the facts of the `others`."""
    gather_occupants(run)
    seen = run.facts_of(others)
    refuse(run.cluster, seen | run.facts, accepted, in_steps=hooks.changes_members(run, steps))
    return seen


def _keep_vault(run: Run, steps: Sequence[Step], *, store: bool, accepted: Collection[str]) -> None:
    """Store the certificates and passwords before a host gets them."""
    cluster, components = run.cluster, {name for step in steps for name in step.stage.components}
    if not (cluster.vault and run.alive and components & {"zookeeper", "mesos", "marathon"}):
        return
    if not authority.has_secrets(cluster):
        others = [host for host in identity.servers(cluster) if host.name not in run.report.hosts]
        refusals.refuse(authority.unseen(cluster, run.facts | run.facts_of(others)), accepted)
    if store:
        vault.keep(cluster)


def _with_generated(
    run: Run, steps: Sequence[Step], others: Sequence[Host], seen: dict[str, Facts], *, store: bool, make_keys: bool
) -> Cluster:
    """The cluster with what the inventory does not have and the steps need: SSH keys, and the bundled runtime.

    `seen` has the facts of the `others`. With `store` new keys are kept. Without `make_keys` the caller
    has chosen the SSH keys.
    """
    cluster, components = run.cluster, {name for step in steps for name in step.stage.components}
    if "ssh_keys" in components:
        if make_keys and store:
            cluster = replace(cluster, keys=keys.ensure(cluster))
        elif make_keys and not cluster.keys.operator_public:
            cluster = replace(cluster, keys=keys.TO_BE_MADE)
        asked = {*run.report.hosts, *(host.name for host in others)}
        masters = [host for host in cluster.with_role(Role.MASTER) if host.name not in asked]
        facts = seen | run.facts_of(masters) | run.facts
        cluster = replace(cluster, keys=keys.shared(cluster, facts, store=store))
        if cluster.keys != run.cluster.keys:
            run.mask = Mask(cluster)
    if "mesos_package" in components:
        from mesosctl.distribution import bundled  # importing it takes a sixth of most commands' start

        cluster = bundled.ensure(cluster, run.facts)
    return cluster


def other_members(cluster: Cluster, hosts: Sequence[Host]) -> list[Host]:
    """The other members of these hosts' ensembles. They may have data that the hosts must take over."""
    roles = [role for role in (Role.ZOOKEEPER, Role.MASTER) if any(host.has(role) for host in hosts)]
    names = {host.name for host in hosts}
    return [host for host in cluster.hosts if host.name not in names and any(host.has(role) for role in roles)]


def refuse(
    cluster: Cluster, facts: Mapping[str, Facts], accepted: Collection[str] = (), *, in_steps: bool = False
) -> None:
    """Raise RefusedError for whatever would lose data, naming the safe way. `accepted` has the ids that the operator
    overrides, as far as that is possible. `in_steps` is that of `safety_checks.refusals`."""
    refusals.refuse(safety_checks.refusals(cluster, facts, in_steps=in_steps), accepted)
