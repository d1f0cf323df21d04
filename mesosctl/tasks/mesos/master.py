"""Describes the Mesos masters to the rest of mesosctl: their service, their status, and their removal.

Most of the module serves `mesosctl status`, in three steps. `build_status_script` returns the shell commands that query
the master on one host. `parse_status` turns their output into a `MasterState`. `judge_masters` combines the states of
all masters into a `MastersHealth`.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any
from urllib.parse import quote, unquote

from mesosctl.facts import Facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Capability
from mesosctl.problems import Problem
from mesosctl.resources.types import Resource
from mesosctl.shared.marathon_model.answers.set_aside import SetAside
from mesosctl.support.frozen import frozen
from mesosctl.support.text import plural
from mesosctl.tasks.common import set_aside
from mesosctl.tasks.common.local_http import pack_output, unpack_json_object
from mesosctl.tasks.component import Component, Entries, Folders
from mesosctl.tasks.mesos import configuration, package, releases, sbin, service, start_scripts
from mesosctl.tasks.mesos.directories import LOG_ENTRIES, MASTER_ENTRIES
from mesosctl.tasks.mesos.flags import master_flags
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

TITLE = "Masters"


@frozen(kw_only=True)
class MasterState:
    """What one master reports about itself and, if it leads, about the cluster."""

    standing: str
    """The master's part in the election: `leader`, `follower`, or "" if it knows no leader."""
    agents: int = 0
    """The number of agents that are registered and connected.

    Only the leading master reports this field and the fields below.
    """
    frameworks: int = 0
    tasks: int = 0
    """Tasks that are staging, starting or running."""
    drained: tuple[str, ...] = ()
    """Names of agents that `mesosctl drain` has emptied. They have no tasks, and get no new tasks."""
    draining: tuple[str, ...] = ()
    """Names of agents that are being drained: they get no new tasks, but may still be running old tasks."""
    cut_off: tuple[str, ...] = ()
    """Names of agents that have tasks, and have lost their connection to the master."""
    disconnected: int = 0
    """The number of frameworks that are not connected, although their tasks may be running."""
    subscribed: tuple[str, ...] | None = None
    """Names of the frameworks that are subscribed; None if the master does not say (before Mesos 1.9)."""
    set_aside: tuple[Problem, ...] = ()
    """A problem for each record in the registry that the master cannot read, and has therefore skipped ("set
    aside").
    """

    @property
    def state(self) -> RoleState:
        """`standing` as the enum that `status` uses for all roles."""
        return RoleState(self.standing)


@frozen(kw_only=True)
class MastersHealth:
    """The health of all masters together, and the leading master's totals for the cluster."""

    leaders: tuple[str, ...]
    """The masters that claim to lead. In a healthy cluster there is exactly one."""
    followers: tuple[str, ...]
    missing: tuple[str, ...]
    """Masters that know no leader, or did not respond."""
    address: str
    """The URL of the leading master's API and web UI, or "" if no master leads."""
    agents: int
    """The number of agents that are registered with the leading master, and connected to it."""
    agents_declared: int
    """The number of agents in the inventory."""
    drained: tuple[str, ...]
    """Agents that have no tasks and get none."""
    draining: tuple[str, ...]
    """Agents that get no new tasks, but may still be running old tasks."""
    frameworks: int
    tasks: int

    @property
    def healthy(self) -> bool:
        return len(self.leaders) == 1 and not self.missing and self.agents >= self.agents_declared

    def describe(self, unasked: frozenset[str]) -> Description:
        """Return the summary that `mesosctl status` prints. `unasked` names the hosts that could not be queried."""
        if not self.leaders:
            return describe_leaderless(self.missing, unasked)
        standbys = describe_followers(len(self.followers), len(self.followers) + len(self.missing), "standby")
        return Description.from_health(
            self.healthy,
            f"{', '.join(self.leaders)} leads at {self.address}, {standbys}",
            f"{self.agents} of {self.agents_declared} agents registered{self._describe_drains()}",
            f"{plural(self.frameworks, 'framework')}, {plural(self.tasks, 'task')}",
            missing=self.missing,
        )

    def _describe_drains(self) -> str:
        """Return a suffix such as " (a1 draining; a2 drained)", or "" if no agent is affected."""
        states = {"draining": self.draining, "drained": self.drained}
        parts = [f"{', '.join(names)} {state}" for state, names in states.items() if names]
        return f" ({'; '.join(parts)})" if parts else ""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the master's service if the host is a master, and nothing otherwise."""
    return [service.master_service(cluster, host, facts)] if host.has(Role.MASTER) else []


def build_status_script(cluster: Cluster, host: Host, *, brief: bool = False) -> str:
    """Return the shell commands that query a host's master and print its state for `parse_status`.

    The commands use two of mesosctl's shell functions. `tell KEY VALUE` prints one value, and `metrics PATTERN` prints
    the metrics in its input whose names match the pattern. `pack_output` compresses a response into one word.

    Every master first prints whether it is the leader. A follower then prints only which master it follows. The leader
    alone knows the agents, frameworks and tasks, so the leader prints:

    1. the counts of agents, frameworks and tasks (`[sft]` matches `slaves_*`, `frameworks_*` and `tasks_*`),
    2. for each framework, whether it is subscribed,
    3. the list of agents,
    4. the registry records that the master cannot read.

    With `brief`, those records and a follower's leader are left out.
    """
    # Only mesosctl's own master reports unreadable records. For any other master, run the shell's no-op `:`.
    asks_set_aside = cluster.can(Capability.SET_ASIDE) and not brief
    set_aside_query = pack_output(service.build_master_request(cluster, host, "/set-aside")) if asks_set_aside else ":"
    leader_query = ":" if brief else service.build_leader_query(cluster, host)
    return f"""\
_standing=$({service.build_leadership_query(cluster, host)})
tell standing "$_standing"
if [ "$_standing" = leader ]; then
	_metrics=$({service.build_master_metrics_query(cluster, host)})
	printf '%s\\n' "$_metrics" | metrics 'master/[sft][a-z]*_[a-z]*'
	printf '%s\\n' "$_metrics" | metrics 'master/frameworks/[^/"]*/[^/"]*/subscribed'
	tell slaves "$({pack_output(service.build_master_request(cluster, host, "/slaves"))})"
	tell master_set_aside "$({set_aside_query})"
elif [ -n "$_standing" ]; then
	tell follows "$({leader_query})"
fi
"""


def parse_status(answer: PrintedValues) -> MasterState:
    """Parse the output of the commands from `build_status_script`."""
    metrics = answer.metrics()
    tasks = sum(metrics.get(f"master/tasks_{state}", 0) for state in ("staging", "starting", "running"))

    agents = unpack_agents(answer.first("slaves"))
    # The metric is a fallback for when the list of agents is missing.
    connected_agents = sum(map(is_connected, agents)) or int(metrics.get("master/slaves_active", 0))

    # Draining an agent deactivates it.
    deactivated = [agent for agent in agents if agent.get("deactivated")]
    drains = {str(agent.get("hostname")): agent.get("drain_info") or {} for agent in deactivated}

    return MasterState(
        standing=answer.first("standing"),
        agents=connected_agents,
        frameworks=int(metrics.get("master/frameworks_active", 0)),
        tasks=int(tasks),
        drained=tuple(name for name in sorted(drains) if drains[name].get("state") == "DRAINED"),
        draining=tuple(name for name in sorted(drains) if drains[name].get("state") != "DRAINED"),
        cut_off=tuple(sorted(str(agent.get("hostname")) for agent in agents if _is_cut_off(agent))),
        disconnected=int(metrics.get("master/frameworks_disconnected", 0)),
        subscribed=_list_subscribed_frameworks(metrics),
        set_aside=tuple(
            set_aside.make_problems(set_aside.parse_items(answer.first("master_set_aside")), _describe_repair)
        ),
    )


def is_connected(agent: Mapping[str, Any]) -> bool:
    # The master reports a drained (deactivated) agent as not `active`, although that agent is connected.
    return bool(agent.get("active", True) or agent.get("deactivated", False))


def _is_cut_off(agent: Mapping[str, Any]) -> bool:
    """Return whether an agent has resources in use but no connection to the master."""
    return not is_connected(agent) and any((agent.get("used_resources") or {}).values())


def _describe_repair(item: SetAside) -> str:
    """Return the advice for a registry record that the master cannot read."""
    return f"set it again, or delete it as an admin: DELETE /set-aside?record={quote(item.id)} on the leading master"


def unpack_agents(packed_response: str) -> list[dict[str, Any]]:
    """Return the agents in a compressed response of `/slaves`, or an empty list if it is missing or truncated."""
    return [agent for agent in unpack_json_object(packed_response).get("slaves") or () if isinstance(agent, dict)]


def _list_subscribed_frameworks(metrics: Mapping[str, float]) -> tuple[str, ...] | None:
    """Return the names of the subscribed frameworks, or None if the master has no per-framework metrics.

    These metrics are named `master/frameworks/NAME/ID/subscribed`.
    """
    framework_metrics = {name: value for name, value in metrics.items() if name.startswith("master/frameworks/")}
    # If no framework is active, the lack of such metrics is expected, and the result is empty.
    if not framework_metrics and metrics.get("master/frameworks_active") != 0:
        return None
    return tuple(sorted({unquote(name.split("/")[2]) for name, value in framework_metrics.items() if value}))


def judge_masters(cluster: Cluster, hosts: Sequence[HostStatus]) -> MastersHealth | None:
    """Combine the states of all masters. Return None if there are no masters, or if not all of them were queried."""
    statuses = select_role_statuses(cluster, Role.MASTER, hosts)
    if not statuses:
        return None

    election = classify_members(Role.MASTER, statuses)
    leader_report = statuses[election.leaders[0]].standings[Role.MASTER] if election.leaders else None
    leader = leader_report if isinstance(leader_report, MasterState) else MasterState(standing="")

    return MastersHealth(
        leaders=election.leaders,
        followers=election.followers,
        missing=election.missing,
        address=service.master_address(cluster, cluster.host(election.leaders[0])) if election.leaders else "",
        agents=leader.agents,
        agents_declared=len(cluster.with_role(Role.AGENT)),
        drained=leader.drained,
        draining=leader.draining,
        frameworks=leader.frameworks,
        tasks=leader.tasks,
    )


def _list_leftovers(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the configuration files and links to remove when Mesos is removed from a host.

    The list includes the agent's files, and covers every `mesos.prefix` that the host has ever had.
    """
    leftovers: list[Resource] = []
    for prefix in dict.fromkeys((*facts.mesos.prefixes, cluster.mesos.prefix)):
        cluster_with_prefix = replace(cluster, mesos=replace(cluster.mesos, prefix=prefix))
        # For a host without roles, `configuration.resources` returns the removal of all files.
        leftovers += configuration.resources(cluster_with_prefix, replace(host, roles=frozenset()), facts)
        leftovers += [
            package.build_link_removal(package.MESOS, prefix),
            sbin.build_link_removal(prefix),
            *start_scripts.revert_scripts(prefix),
        ]
    return leftovers


def _describe_open_access(cluster: Cluster, host: Host) -> str:
    """Return what anyone can do at this master without credentials, or "" if the master requires credentials.

    Anyone who can register a framework can start tasks, and tasks can run as any user.
    """
    flags = master_flags(cluster, host)
    requires_credentials = all(
        service.is_on(flags, f"authenticate_http_{name}") for name in ("frameworks", "readwrite")
    )
    return "" if requires_credentials else service.RUN_COMMANDS


COMPONENT = Component(
    role=Role.MASTER,
    service=service.MASTER,
    title="Masters",
    stage="masters",
    group="mesos_master",
    removal_modules=("mesos", "mesos_service"),
    folders=lambda cluster, host: Folders(data=(cluster.mesos.master.work_dir,), logs=(cluster.mesos.log_dir,)),
    entries=Entries(data=MASTER_ENTRIES, logs=LOG_ENTRIES),
    folders_in_use=lambda facts: Folders(data=service.list_work_dirs(facts.mesos.master)),
    log=lambda cluster: service.log_file(cluster, service.MASTER),
    leftovers=_list_leftovers,
    # `mesosctl reset` deletes the unpacked releases last, when nothing needs them any more.
    after_reset=lambda: [releases.build_removal_of_all_releases()],
    describe_open_access=_describe_open_access,
    probe=Probe(
        title="Mesos",
        key="master",
        summary_key="masters",
        ask=build_status_script,
        ask_briefly=lambda cluster, host: build_status_script(cluster, host, brief=True),
        read=parse_status,
        judge=judge_masters,
        problems=lambda state: state.set_aside,
        document=set_aside.make_document,
    ),
)
