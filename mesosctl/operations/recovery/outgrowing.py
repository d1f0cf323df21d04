"""Adapts a backup so that `restore` can move a cluster from the bundled runtime to Apache Mesos or Clusterd.

The manual calls this move "outgrowing" the bundled runtime.

Both clusters run the same Marathon, so Marathon's state is restored as usual, with two changes. First, job schedules
are disabled, and active job runs and event subscribers are dropped. The old cluster may still be running, and jobs and
events must not occur twice. Second, apps and pods are scaled to 0 if the new agents cannot run them. An example is a
Docker app with a secret.

The module also lists what will work differently, for the operator to accept.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

import msgspec

from mesosctl.clients.placement import allowed_hostnames
from mesosctl.errors import RefusedError
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role
from mesosctl.operations.backup import instances, trees
from mesosctl.operations.backup.contents import Data, SavedVolume
from mesosctl.problems import Problem
from mesosctl.settings.flag_values import uses_cgroup_isolator
from mesosctl.shared.marathon_model import App, Pod, RunSpec
from mesosctl.shared.marathon_model.admission import Setup, admit
from mesosctl.shared.marathon_model.apache_mesos import ClusterFeatures, Effect, find_differences
from mesosctl.shared.marathon_model.errors import ValidationError, Violation
from mesosctl.shared.marathon_model.job import JobSpec, make_job_app
from mesosctl.shared.marathon_model.output import app_json, pod_json
from mesosctl.support.text import list_some, printable
from mesosctl.tasks.marathon.flags import build_marathon_flags
from mesosctl.tasks.mesos.flags import agent_flags
from mesosctl.tasks.safety_checks.runtime import reads_registry_in_zookeeper

# The ids that the operator passes to `--accept` to go ahead despite the differences.
LOST_FEATURES = "lost-features"
GAINED_RIGHTS = "gained-rights"
PROCEDURE = "mesosctl explain docs/migrating.md#outgrow-the-bundled-runtime"


@dataclass(frozen=True, slots=True, kw_only=True)
class OldLogins:
    """The names of the old cluster's users and Docker registries.

    Their credentials are not stored in ZooKeeper, so the restore does not copy them.
    """

    users: Sequence[str] = ()
    registries: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class Difference:
    """One thing that will work differently in the new cluster."""

    what: str
    names: Sequence[str]
    """The apps, jobs, users or settings that are affected."""

    def __str__(self) -> str:
        return printable(f"{', '.join(self.names)}: {self.what}")


@dataclass(frozen=True, slots=True, kw_only=True)
class AdaptedBackup:
    """The adapted backup, and what will work differently in the new cluster."""

    data: Data
    """The part of the backup that is restored, with the changes."""
    lost_features: Sequence[Difference]
    gained_rights: Sequence[Difference]
    risks: Sequence[Difference]
    """The differences that may turn out to be harmless. The operator need not accept them."""
    suspended: Sequence[str]
    """The apps and pods that are scaled to 0."""
    unscheduled: Sequence[str]
    """The jobs whose schedules are disabled."""

    def find_refusals(self) -> Iterator[Problem]:
        """Yield the problems that the operator must accept before the restore: lost features, and gained rights."""
        fix = f"change what you can in this inventory, or in the old cluster before another backup (see `{PROCEDURE}`)"
        for id, heading, listed in (
            (LOST_FEATURES, "these will not work here as they did:", self.lost_features),
            (GAINED_RIGHTS, "these may have more rights here:", self.gained_rights),
        ):
            if listed:
                yield Problem(id, (), "\n    ".join([heading, *map(str, listed)]), fix, may_be_accepted=True)


class _Definition(NamedTuple):
    name: str
    """The id of an app or a pod, or `job ID`."""
    spec: RunSpec

    @property
    def json(self) -> dict[str, Any]:
        return pod_json(self.spec) if isinstance(self.spec, Pod) else app_json(self.spec)


def is_outgrowing(cluster: Cluster, facts: Mapping[str, Facts], backup: Data) -> bool:
    """Whether the backup comes from the bundled runtime, and the cluster runs another Mesos."""
    return trees.REGISTRY in backup.mesos and not reads_registry_in_zookeeper(cluster, facts)


def require_empty(cluster: Cluster, present: Data) -> None:
    """Raise RefusedError if the cluster already has apps or jobs.

    An operator may try the move with an early backup, and restore a final backup later. If the apps from the trial were
    still there, the final restore would keep their outdated volumes instead of using the final backup's data.
    """
    if names := [*sorted(trees.list_app_versions(present)), *(f"job {id}" for id in trees.list_jobs(present))]:
        raise RefusedError(
            f"a backup of the bundled runtime needs an empty cluster of {cluster.mesos_kind.value}, and this one has "
            f"{list_some(names, 'in all')}; nothing was changed",
            fix="if this backup has already been restored, run mesosctl start-cluster. To start over, remove them with "
            "mesosctl app destroy and mesosctl job destroy",
        )


def adapt_backup(cluster: Cluster, backup: Data, saved: Collection[SavedVolume], logins: OldLogins) -> AdaptedBackup:
    """Return the backup as it will be restored into this cluster, and what will work differently.

    `saved` has the volumes whose data is in the backup. Raises RefusedError if the cluster's Marathon cannot use the
    backup at all.
    """
    setup = _read_marathon_setup(cluster)
    records = trees.decode_records(backup)
    if saved and not setup.reserves:
        raise RefusedError(
            "the backup has volumes, which this cluster's Marathon cannot create; nothing was changed",
            fix="set mesos_role and mesos_authentication_principal in marathon.flags, and run mesosctl bootstrap",
        )

    jobs = [msgspec.convert(records[trees.JOB + id], JobSpec) for id in trees.list_jobs(backup)]
    definitions = [*_read_apps_and_pods(records), *(_Definition(f"job {job.id}", make_job_app(job)) for job in jobs)]
    findings = _find_differences(definitions, cluster, setup)

    # Scale the apps and pods that cannot run here to 0. `obstacles` may also name jobs, which need no scaling. The
    # intersection with the ids of apps and pods leaves the jobs out.
    obstacles = [*findings[Effect.REFUSED], *findings[Effect.FAILS]]
    suspended = sorted({name for name, _ in obstacles} & trees.list_app_versions(backup).keys())
    # None removes the record of the event subscribers.
    changes = {**_deactivate_jobs(records), **_scale_to_zero(records, suspended), trees.SUBSCRIBERS: None}

    return AdaptedBackup(
        data=Data(mesos={}, marathon=trees.with_records(backup, changes)),
        lost_features=[
            *_group_findings([*obstacles, *findings[Effect.LOSS]]),
            *_list_left_behind(backup, records, saved, logins),
        ],
        gained_rights=_group_findings(findings[Effect.MORE_RIGHTS]),
        risks=_group_findings(findings[Effect.RISK]),
        suspended=suspended,
        unscheduled=[job.id for job in jobs if job.schedule],
    )


def _read_marathon_setup(cluster: Cluster) -> Setup:
    """Return the settings that decide which definitions the cluster's Marathon accepts.

    Raises RefusedError if the cluster has no Marathon.
    """
    hosts = cluster.with_role(Role.MARATHON)
    if not hosts:
        raise RefusedError("this cluster has no Marathon", fix="give a host that role, and run mesosctl bootstrap")
    flags = build_marathon_flags(cluster, hosts[0])
    role = flags.get("mesos_role", "*")
    return Setup(
        network_name=flags.get("default_network_name"),
        features=tuple(flags.get("enable_features", "").split(",")),
        role=role,
        apache_mesos=True,
        reserves=role != "*" and "mesos_authentication_principal" in flags,
        secrets="secret_keys" in flags,
    )


def _read_apps_and_pods(records: Mapping[str, Any]) -> Iterator[_Definition]:
    """Yield the current version of each app and pod in Marathon's records.

    The record `app:ID` names the current version, and `app:ID@VERSION` has its definition. Pods are stored likewise.
    """
    for key in sorted(records):
        kind, _, id = key.partition(":")
        if kind in ("app", "pod") and "@" not in id:
            current = records[f"{key}@{records[key]}"]
            yield _Definition(id, msgspec.convert(current, App) if kind == "app" else msgspec.convert(current, Pod))


def _group_findings(findings: Iterable[tuple[str, str]]) -> list[Difference]:
    """Turn pairs of a name and a description into one `Difference` for each description."""
    names = defaultdict(list)
    for name, what in dict.fromkeys(findings):
        names[what].append(name)
    return [Difference(what, concerned) for what, concerned in names.items()]


# What differs.


def _find_differences(
    definitions: Iterable[_Definition], cluster: Cluster, setup: Setup
) -> Mapping[Effect, list[tuple[str, str]]]:
    """Find what the new cluster treats differently in these definitions.

    The result maps each kind of effect to a list of pairs: a definition's name, and a description of the difference.
    """
    agents = [agent_flags(cluster, host) for host in cluster.with_role(Role.AGENT)]
    hostnames = [flags["hostname"] for flags in agents]
    cluster_features = _describe_site(cluster, agents)

    findings: dict[Effect, list[tuple[str, str]]] = {effect: [] for effect in Effect}
    for definition in definitions:
        refused_fields = set()
        for field, difference in find_differences(definition.spec, cluster_features):
            findings[difference.effect].append((definition.name, str(difference)))
            if difference.effect is Effect.REFUSED:
                refused_fields.add(field)

        # Add the errors from Marathon's own validation. Skip a field that was refused above, so that it is not reported
        # twice.
        for violation in _find_violations(definition, setup):
            if violation.path not in refused_fields:
                findings[Effect.REFUSED].append((definition.name, f"{violation.path}: {violation.message}"))

        if not allowed_hostnames(definition.json, hostnames):
            findings[Effect.FAILS].append((definition.name, "the constraints allow none of this cluster's agents"))
    return findings


def _describe_site(cluster: Cluster, agents: Sequence[Mapping[str, str]]) -> ClusterFeatures:
    """Return the properties of the new cluster that decide what works there. `agents` has each agent's flags."""
    return ClusterFeatures(
        runs_docker=any("docker" in flags.get("containerizers", "") for flags in agents),
        provisions_images=any("image_providers" in flags for flags in agents),
        limits_memory=all(uses_cgroup_isolator(flags, "mem") for flags in agents),
        has_ingress=bool(cluster.with_role(Role.INGRESS)),
        has_proxy=cluster.proxy.configured and cluster.proxy.tools.configures_agent,
    )


def _find_violations(definition: _Definition, setup: Setup) -> Sequence[Violation]:
    """Return why this cluster's Marathon would reject the definition. The list is empty if it would be accepted."""
    spec = definition.spec
    try:
        if isinstance(spec, Pod):
            admit("pod", definition.json, lambda: spec, setup)
        else:
            admit("app", definition.json, lambda: spec, setup)
    except ValidationError as error:
        return error.violations
    return ()


def _list_left_behind(
    backup: Data, records: Mapping[str, Any], saved: Collection[SavedVolume], logins: OldLogins
) -> list[Difference]:
    """Return what does not move to the new cluster: unsaved volumes, logins, settings and other programs' data."""
    saved_ids = {volume.id for volume in saved}
    unsaved = sorted({volume.app for volume in instances.list_volumes(backup) if volume.id not in saved_ids})
    # The subscribers' URLs are not listed, because they may contain passwords.
    subscribers = ["event subscribers"] if records.get(trees.SUBSCRIBERS) else []
    candidates = (
        Difference("will stay stopped, because the backup lacks their volumes; back up with --volumes", unsaved),
        Difference("users cannot log in; there is only the administrator's login", logins.users),
        Difference("images will be pulled without a login, unless agents have a docker_config", logins.registries),
        Difference(
            "will not be copied; set this up again", [*sorted(trees.list_master_settings(backup)), *subscribers]
        ),
        Difference("other programs' data in ZooKeeper will not be copied", trees.list_other_trees(backup)),
    )
    return [difference for difference in candidates if difference.names]


# Changes to Marathon's records, by key. A value of None removes the record.


def _deactivate_jobs(records: Mapping[str, Any]) -> dict[str, Any]:
    """Return the changes that disable all job schedules and forget all active runs.

    A run that was active continues in the old cluster, and must not start here too.
    """
    changes = {}
    for key, record in records.items():
        if key.startswith(trees.JOB):
            schedules = [{**schedule, "enabled": False} for schedule in record.get("schedules", ())]
            changes[key] = {**record, "schedules": schedules}
        elif key.startswith(trees.JOB_STATE):
            changes[key] = {**record, "active": []}
    return changes


def _scale_to_zero(records: Mapping[str, Any], ids: Collection[str]) -> dict[str, Any]:
    """Return the changes that scale these apps and pods to 0.

    Instances without volumes are removed. An instance with volumes stays as a stopped instance, so that its data is
    still restored.
    """
    changes: dict[str, Any] = {}
    for id in ids:
        kind = "app" if f"app:{id}" in records else "pod"
        version = records[f"{kind}:{id}"]
        key = f"{kind}:{id}@{version}"
        scale = {"instances": 0} if kind == "app" else {"scaling": {**records[key]["scaling"], "instances": 0}}
        changes[key] = {**records[key], **scale}

    # The field `app` of an instance's record is a pair of the app's id and version.
    for key, record in records.items():
        if key.startswith(trees.INSTANCE) and record["app"][0] in ids:
            has_data = record.get("reservation") and record["goal"] != "Decommissioned"
            changes[key] = {**record, "goal": "Stopped", "condition": "Reserved"} if has_data else None
    return changes
