"""Asks a cluster what it can do, while some hosts have their installed settings and others those of the inventory."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from mesosctl.clients.master import LastStatus
from mesosctl.engine.probe import ask_without_failing
from mesosctl.engine.run import Run
from mesosctl.engine.service_log import find_reason_line, strip_log_prefix
from mesosctl.errors import MesosctlError
from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.status.status import build_units_script, parse_host_status
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.applied_settings import SettingChange
from mesosctl.model.host import SERVER_ROLES
from mesosctl.model.report import HostFailure
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.regressions import launches, services
from mesosctl.operations.regressions.baseline import Ability
from mesosctl.operations.regressions.launches import LaunchResult
from mesosctl.operations.stage_guard import NOT_CHECKED
from mesosctl.support.text import host_list, printable_line
from mesosctl.tasks.common.local_http import unpack_json_object
from mesosctl.tasks.component import Component
from mesosctl.tasks.components import list_components
from mesosctl.tasks.installed import with_installed_access
from mesosctl.tasks.marathon.service import get_framework_name
from mesosctl.tasks.mesos import task_user
from mesosctl.tasks.status import HostStatus
from mesosctl.templates.filters import sh

_NO_LEADER = "no leading master was found"


def _is_systemd_silent(answer: PrintedValues) -> bool:
    return not all(properties for _, properties in answer.pairs("unit"))


@dataclass
class Observer:
    """Makes all queries of the check. It contacts only hosts that the operation has logged in to already."""

    context: ClusterReader
    run: Run
    cluster: Cluster
    edit: Sequence[SettingChange] = ()
    """How the inventory differs from the settings of the last successful run."""
    configured: set[str] = field(default_factory=set)
    """The hosts that have got the inventory's settings for masters and Marathon."""
    statuses: dict[str, HostStatus] = field(default_factory=dict)
    """The latest answer of each host."""
    disconnected: dict[str, HostFailure] = field(default_factory=dict)
    """The hosts that have stopped answering. They are not asked again."""
    unanswered: list[str] = field(default_factory=list)
    """A sentence for each question that has got no answer, although it should have. They forbid further restarts."""
    dead_agents: set[str] = field(default_factory=set)
    """The agents outside `--limit` that were down before the change, although the master still listed them."""
    registered_addresses: dict[str, str] = field(default_factory=dict)
    """By an agent's `hostname`, the address with which it was last seen registered."""

    def list_reachable_hosts(self) -> list[Host]:
        names = self.context.facts.keys() - self._find_unreachable_hosts()
        return [host for host in self.cluster.hosts if host.name in names]

    def observe(
        self, names: Collection[str] | None = None, *, at_a_glance: bool = False
    ) -> dict[Ability, services.Observation]:
        """Ask the servers and these hosts, by default all, and return the abilities whose state is known.

        `at_a_glance` is several times cheaper. Of ZooKeeper, Marathon and the standby masters, it checks only the
        processes, and repeats their last answers.
        """
        hosts = [host for host in self.list_reachable_hosts() if names is None or host.is_server or host.name in names]
        answers = self._update_statuses(hosts, skipped={Role.AGENT, *(SERVER_ROLES if at_a_glance else ())})

        leader = services.find_leading_master(self.statuses)
        agents = unpack_json_object(answers[leader].first("slaves")).get("slaves") if leader else None
        if agents is None:  # then the agents must speak for themselves
            agent_hosts = [host for host in self.list_reachable_hosts() if host.has(Role.AGENT)]
            self._update_statuses(agent_hosts, skipped=set(Role) - {Role.AGENT})
        else:
            self.registered_addresses |= {agent.get("hostname"): services.parse_address(agent) for agent in agents}

        # A master may keep the name under which Marathon first subscribed.
        installed = (self._get_installed_settings(host) for host in self.cluster.with_role(Role.MARATHON))
        framework_names = set(map(get_framework_name, (self.cluster, *installed)))

        observations = services.assess_abilities(self.cluster, self.statuses, agents, framework_names)
        unreachable = self._find_unreachable_hosts()
        return {ability: state for ability, state in observations.items() if ability.host not in unreachable}

    def _update_statuses(self, hosts: Sequence[Host], skipped: set[Role]) -> dict[str, PrintedValues]:
        """Query the hosts, and return their answers. Of the `skipped` roles, only the leading master is asked."""
        leader = services.find_leading_master(self.statuses)
        unasked = {host.name: skipped - {Role.MASTER} if host.name == leader else skipped for host in hosts}

        def build_script(host: Host) -> str:
            cluster = self.choose_settings(host)
            probes = (each.probe for each in list_components(host) if each.role not in unasked[host.name])
            questions = ((probe.ask_briefly or probe.ask)(cluster, host) for probe in probes)
            return "".join((build_units_script(cluster, host), *questions))

        answers, failures = ask_without_failing(self.run, hosts, build_script)
        silent = [host for host in hosts if host.name in answers and _is_systemd_silent(answers[host.name])]
        answers |= ask_without_failing(self.run, silent, build_script)[0]
        for name, answer in answers.items():
            if _is_systemd_silent(answer):
                failures[name] = HostFailure(cause=NOT_CHECKED, message="systemctl does not answer")
            status = parse_host_status(answer, self.cluster.host(name), self.run.mask)
            last = self.statuses.get(name, status).standings
            kept = {role: standing for role, standing in last.items() if role in unasked[name]}
            self.statuses[name] = replace(status, standings={**status.standings, **kept})

        self.disconnected |= failures
        for name, failure in failures.items():
            self.note_unanswered(f"the services of {name} were not checked: {failure.message}")
        for name in self._find_unreachable_hosts():
            self.statuses.pop(name, None)
        return answers

    def exclude_dead_agents(self, names: Collection[str]) -> set[str]:
        """Return those of these agents that the leading master cannot connect to, and ignore them from now on."""
        if names and (leader := self._find_leader()):
            self.dead_agents = launches.find_dead_agents(*leader, [self.cluster.host(name) for name in names])
        if self.dead_agents:
            self.note(f"{host_list(sorted(self.dead_agents), 60)} did not answer the master, and will not be checked")
        return self.dead_agents

    def try_launch(self, candidates: Sequence[str], awaited: Collection[str]) -> LaunchResult:
        """Start a test task on one of the `candidates`, and wait for offers of the `awaited` agents."""
        if not (leader := self._find_leader()):
            return LaunchResult(failure=_NO_LEADER, has_answer=False)

        unreachable = self._find_unreachable_hosts()
        candidate_hosts, awaited_hosts = (
            [self.cluster.host(name) for name in names if name not in unreachable] for names in (candidates, awaited)
        )
        return launches.try_launch(*leader, self._find_marathon_flags(), candidate_hosts, awaited_hosts)

    def fetch_task_statuses(self) -> dict[str, LastStatus]:
        """Return the last status of each task by its id. Raises MesosctlError if the master does not answer."""
        if not (leader := self._find_leader()):
            raise MesosctlError(_NO_LEADER)
        return launches.fetch_last_statuses(*leader)

    def fetch_error(self, component: Component, names: Collection[str]) -> str:
        """Return the line that best explains a service's trouble on one of these hosts, or "" if it has logged none."""
        hosts = [host for host in self.list_reachable_hosts() if host.name in names][:3]
        script = (
            f'faults {component.service} {sh(component.log(self.cluster))} | sed "s/^/$n error /"\n'
            f"said {component.service} | grep -E '^W[0-9]| W(ARN)? ' | tail -n 3 | sed \"s/^/$n warning /\"\n"
        )
        answers, _ = ask_without_failing(self.run, hosts, lambda host: script)
        errors, warnings = (
            [line for name in answers for line in answers[name].all(key)] for key in ("error", "warning")
        )
        return printable_line(self.run.mask(strip_log_prefix(find_reason_line(errors or warnings))))

    def note(self, text: str) -> None:
        """Tell the operator what could not be checked."""
        self.context.events.warn(f"note: {self.run.mask(text)}")

    def note_unanswered(self, text: str) -> None:
        """Tell the operator what could not be checked, and forbid further restarts."""
        if text not in self.unanswered:
            self.unanswered.append(text)
            self.note(text)

    def _find_unreachable_hosts(self) -> set[str]:
        return {*self.context.survey.list_unreached_hosts(), *self.disconnected, *self.dead_agents}

    def _get_installed_settings(self, host: Host) -> Cluster:
        return with_installed_access(self.cluster, self.context.facts.get(host.name))

    def choose_settings(self, host: Host) -> Cluster:
        return self.cluster if host.name in self.configured else self._get_installed_settings(host)

    def _find_leader(self) -> tuple[Cluster, Host] | None:
        """Return the cluster with the port at which the leading master listens now, and the leader's host."""
        if not (name := services.find_leading_master(self.statuses)):
            return None
        host, mesos = self.cluster.host(name), self.cluster.mesos
        port = int(self.choose_settings(host).mesos.master.flags.get("port", mesos.master.port))
        return replace(self.cluster, mesos=replace(mesos, master=replace(mesos.master, port=port))), host

    def _find_marathon_flags(self) -> Mapping[str, str]:
        """Return the newest flags that Marathon's hosts have."""
        installed = {name: facts.mesos.marathon for name, facts in self.context.facts.items() if facts.mesos.marathon}
        if installed and self.configured.isdisjoint(installed):
            return next(iter(installed.values())).flags
        return task_user.list_declared_flags(self.cluster)
