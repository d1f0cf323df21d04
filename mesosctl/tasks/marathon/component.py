"""Describes Marathon for the commands that handle all services alike: `mesosctl status`, `doctor`, `reset` and more.

Most of this module serves `status`. It builds the shell code that queries the Marathon on one host, and parses the
output into a `MarathonState`. Then it combines the states of all hosts into a `MarathonHealth`. The commands use
`COMPONENT`, at the end of the module.
"""

from collections.abc import Sequence
from dataclasses import asdict, replace
from urllib.parse import quote

from mesosctl.facts import Facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem
from mesosctl.resources.types import Resource
from mesosctl.shared.marathon_model.answers.diagnosis import Diagnosis
from mesosctl.shared.marathon_model.answers.set_aside import SetAside
from mesosctl.shared.marathon_model.answers.troubles import BlockedJob, HeldApp
from mesosctl.support.frozen import frozen
from mesosctl.support.text import plural
from mesosctl.tasks.common import set_aside
from mesosctl.tasks.common.local_http import pack_output
from mesosctl.tasks.component import Component, Entries, Folders
from mesosctl.tasks.marathon import configuration, diagnoses, service
from mesosctl.tasks.marathon.flags import build_marathon_flags
from mesosctl.tasks.mesos import package
from mesosctl.tasks.mesos.directories import LOG_ENTRIES
from mesosctl.tasks.mesos.master import MasterState
from mesosctl.tasks.mesos.service import RUN_COMMANDS
from mesosctl.tasks.status import (
    Description,
    HostStatus,
    Probe,
    RoleState,
    classify_members,
    describe_followers,
    describe_leaderless,
    select_role_statuses,
)

# Marathon 1.7 renamed its metrics. Each tuple has the old name and the new name.
_APP_COUNT_METRICS = ("service.mesosphere.marathon.app.count", "marathon.apps.active.gauge")
_TASK_COUNT_METRICS = ("service.mesosphere.marathon.task.running.count", "marathon.instances.running.gauge")


@frozen(kw_only=True)
class MarathonState:
    """What the Marathon on one host reports about itself."""

    standing: str
    """This Marathon's part in the election: `leader`, `follower`, or "" if it knows no leader."""
    apps: int = 0
    """The number of apps. Only the leader reports this field and all fields below."""
    tasks: int = 0
    """The number of running tasks."""
    troubled: tuple[Diagnosis, ...] = ()
    """Apps and pods that are failing, waiting or unhealthy."""
    set_aside: tuple[Problem, ...] = ()
    """A problem for each stored item that Marathon has "set aside".

    Marathon sets an item aside if it cannot act on the item, as with an invalid app. Marathon keeps running without
    that item.
    """
    held_apps: tuple[HeldApp, ...] | None = None
    """Apps and pods that Marathon has kept stopped ever since a backup was restored.

    The field is None if the Marathon does not report such apps.
    """
    blocked_jobs: tuple[BlockedJob, ...] = ()
    """Jobs that miss their runs because of an unreachable agent."""

    @property
    def state(self) -> RoleState:
        return RoleState(self.standing)


@frozen(kw_only=True)
class MarathonHealth:
    """The health of Marathon in the whole cluster."""

    leaders: tuple[str, ...]
    """The hosts that claim to lead. There is exactly one if all is well."""
    followers: tuple[str, ...]
    missing: tuple[str, ...]
    """Hosts that know no leader, or did not respond."""
    address: str
    """The URL of the leader's API and web UI, or "" if there is no leader."""
    apps: int
    tasks: int
    subscribed: bool | None = None
    """Whether Marathon is subscribed to the leading master, or None if that is unknown.

    No task can start while Marathon is not subscribed.
    """
    troubled: tuple[Diagnosis, ...] = ()
    """Apps and pods that are failing, waiting or unhealthy. They do not make Marathon unhealthy."""
    held_apps: tuple[HeldApp, ...] | None = None
    """This field and `blocked_jobs` are copied from the leader's `MarathonState`."""
    blocked_jobs: tuple[BlockedJob, ...] = ()

    @property
    def healthy(self) -> bool:
        return len(self.leaders) == 1 and not self.missing and self.subscribed is not False

    def describe(self, unasked: frozenset[str]) -> Description:
        """Return Marathon's line in the summary of `status`."""
        if not self.leaders:
            return describe_leaderless(self.missing, unasked)
        standbys = describe_followers(len(self.followers), len(self.followers) + len(self.missing), "standby")
        return Description.from_health(
            self.healthy,
            f"{', '.join(self.leaders)} leads at {self.address}, {standbys}",
            f"{plural(self.apps, 'app')} with {plural(self.tasks, 'running task')}",
            missing=self.missing,
            trouble="not connected to the leading master: no task can start" if self.subscribed is False else "",
        )


def build_status_script(cluster: Cluster, host: Host) -> str:
    """Return shell code that prints the status of the host's Marathon, for `parse_status`.

    The code uses two of mesosctl's shell functions. `tell KEY VALUE` prints one value, and `metrics PATTERN` prints the
    metrics in its input whose names match the pattern.

    First the code prints whether this Marathon is the leader. Only the leader knows the apps and tasks, so only the
    leader's host goes on to print three more things:

    1. The numbers of apps and tasks. They come from `/metrics`, where `sed` replaces each `{"value": N}` with N.
    2. The diagnoses of apps in trouble. `pack_output` compresses the response into a single word.
    3. The items that Marathon has set aside, compressed in the same way.
    """
    metric_patterns = " ".join(f"-e {name}" for name in (*_APP_COUNT_METRICS, *_TASK_COUNT_METRICS))
    metrics_query = service.build_get_command(cluster, host, "/metrics")
    return f"""\
_standing=$({service.build_leadership_query(cluster, host)})
tell marathon "$_standing"
if [ "$_standing" = leader ]; then
	{metrics_query} | sed "s|{{ *\\"value\\" *: *\\([0-9.e+-]*\\) *}}|\\1|g" |
		metrics '[.a-z]*marathon[.][.a-z]*' | grep -F {metric_patterns}
	tell diagnoses "$({pack_output(service.build_get_command(cluster, host, "/v2/diagnoses?troubled=true"))})"
	tell marathon_set_aside "$({pack_output(service.build_get_command(cluster, host, "/v2/set-aside"))})"
fi
"""


def parse_status(answer: PrintedValues) -> MarathonState:
    """Return the state of a host's Marathon, from the output of `build_status_script`."""
    metrics = answer.metrics()

    def read_count(names: tuple[str, ...]) -> int:
        # A Marathon reports the metric under only one of its names.
        return int(max(metrics.get(name, 0) for name in names))

    apps = read_count(_APP_COUNT_METRICS)
    tasks = read_count(_TASK_COUNT_METRICS)
    return MarathonState(
        standing=answer.first("marathon"),
        apps=apps,
        tasks=tasks,
        troubled=diagnoses.read_diagnoses(answer.first("diagnoses")),
        set_aside=tuple(
            set_aside.make_problems(set_aside.parse_items(answer.first("marathon_set_aside")), _suggest_repair)
        ),
        held_apps=diagnoses.read_held_apps(answer.first("diagnoses")),
        blocked_jobs=diagnoses.read_blocked_jobs(answer.first("diagnoses")),
    )


def _suggest_repair(item: SetAside) -> str:
    """Return the advice for a stored item that Marathon cannot act on."""
    if item.kind == "record":
        return f"restore a backup, or delete it as an admin: DELETE /v2/set-aside?record={quote(item.id)} on Marathon"
    if item.kind == "job":
        return f"apply a corrected definition, or delete it: mesosctl job destroy {item.id}"
    return f"apply a corrected definition, or delete it: mesosctl app destroy {item.id} --force"


def judge_marathons(cluster: Cluster, hosts: Sequence[HostStatus]) -> MarathonHealth | None:
    """Combine the states of the hosts into Marathon's health in the cluster.

    Return None if the cluster has no Marathon hosts, or if the status of any Marathon host is missing from `hosts`.
    """
    statuses = select_role_statuses(cluster, Role.MARATHON, hosts)
    if not statuses:
        return None

    election = classify_members(Role.MARATHON, statuses)
    leader_report = statuses[election.leaders[0]].standings[Role.MARATHON] if election.leaders else None
    leader = leader_report if isinstance(leader_report, MarathonState) else MarathonState(standing="")

    frameworks = _find_subscribed_frameworks(hosts)
    subscribed: bool | None = None
    if frameworks is not None and election.leaders:
        subscribed = service.get_framework_name(cluster) in frameworks

    return MarathonHealth(
        leaders=election.leaders,
        followers=election.followers,
        missing=election.missing,
        address=service.build_url(cluster, cluster.host(election.leaders[0])) if election.leaders else "",
        apps=leader.apps,
        tasks=leader.tasks,
        subscribed=subscribed,
        troubled=leader.troubled,
        held_apps=leader.held_apps,
        blocked_jobs=leader.blocked_jobs,
    )


def _build_workload_fields(state: MarathonState | MarathonHealth) -> dict[str, object]:
    """Return the fields about apps and jobs in the JSON document of `status`."""
    return {
        "troubled": diagnoses.format_for_json(state.troubled),
        "held_apps": list(dict.fromkeys(app.id for app in state.held_apps or ())),
        "blocked_jobs": [{"id": job.id, "run": job.run_id, "host": job.host} for job in state.blocked_jobs],
    }


def _find_subscribed_frameworks(hosts: Sequence[HostStatus]) -> tuple[str, ...] | None:
    """Return the names of the frameworks that are subscribed to the leading master, or None if that is unknown."""
    states = [host.standings.get(Role.MASTER) for host in hosts]
    # One entry for each master that claims to lead. The result is unknown unless exactly one master leads.
    frameworks_by_leader = [
        state.subscribed for state in states if isinstance(state, MasterState) and state.state.leads
    ]
    return frameworks_by_leader[0] if len(frameworks_by_leader) == 1 else None


def _list_leftovers(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the files and links that `reset` must remove.

    The inventory's `marathon.home` may have changed over time, so every folder that the host has used is covered.
    """
    leftovers: list[Resource] = []
    for home in dict.fromkeys((*facts.mesos.marathon_homes, cluster.marathon.home)):
        cluster_with_home = replace(cluster, marathon=replace(cluster.marathon, home=home))
        # Pretend that the host has no roles. `configuration.resources` then returns the removal of Marathon's files.
        leftovers += configuration.resources(cluster_with_home, replace(host, roles=frozenset()), facts)
        # The home folder may also have a link to the Marathon that comes with mesosctl. The link points to
        # `package.MARATHON` if the cluster runs mesosctl's own implementation of Mesos, and to `package.MARATHON_ALONE`
        # if the cluster runs Apache Mesos.
        leftovers += [package.build_link_removal(part, home) for part in (package.MARATHON, package.MARATHON_ALONE)]
    return leftovers


def _describe_open_access(cluster: Cluster, host: Host) -> str:
    """Return what anyone can do through this Marathon without a password, or "" if it requires a password.

    Apps can run as any user, so an open Marathon lets anyone run commands as root.
    """
    return "" if "http_credentials" in build_marathon_flags(cluster, host) else RUN_COMMANDS


COMPONENT = Component(
    role=Role.MARATHON,
    service=configuration.NAME,
    title="Marathon",
    stage="marathons",
    group="marathon",
    removal_modules=("marathon",),
    folders=lambda cluster, host: Folders(logs=(cluster.mesos.log_dir,)),
    entries=Entries(logs=LOG_ENTRIES),
    log=configuration.log_file,
    describe_open_access=_describe_open_access,
    leftovers=_list_leftovers,
    probe=Probe(
        title="Marathon",
        key="marathon",
        summary_key="marathon",
        ask=build_status_script,
        ask_briefly=lambda cluster, host: f'tell marathon "$({service.build_leadership_query(cluster, host)})"\n',
        read=parse_status,
        judge=judge_marathons,
        problems=lambda state: state.set_aside,
        document=lambda state: set_aside.make_document(state) | _build_workload_fields(state),
        summary_document=lambda health: asdict(health) | _build_workload_fields(health),
    ),
)
