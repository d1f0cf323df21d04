"""Checks restarted agents before further agents follow: a new task starts, and the old tasks have survived."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from mesosctl.clients.master import LastStatus
from mesosctl.errors import MesosctlError
from mesosctl.model import Role
from mesosctl.model.distribution import MesosKind
from mesosctl.operations.dependents.after import TASK_ENDING_REFUSALS
from mesosctl.operations.regressions.baseline import LAUNCHING, Ability, Faults, Kind
from mesosctl.operations.regressions.judge import Judge
from mesosctl.support.text import list_some
from mesosctl.tasks.mesos.agent_identity import get_advertised_address
from mesosctl.tasks.mesos.flags import agent_flags

WATCHED_TASKS = 50
"""How many tasks of each agent are watched. Their ids are stored with the baseline."""
_RESTART_REASONS = frozenset(
    {"REASON_EXECUTOR_REREGISTRATION_TIMEOUT", "REASON_AGENT_RESTARTED", "REASON_AGENT_REMOVED"}
)
"""The reasons for a task's end that are neither its own exit, nor a kill that somebody has asked for."""


@dataclass
class AgentRestarts:
    """The `RestartWatch` of a stage that restarts agents."""

    judge: Judge
    store_baseline: Callable[[], None]
    lacks_answers: Callable[[], bool]
    """Tells whether an unanswered question forbids further restarts."""
    has_held_back: bool = False
    """Whether an agent was not restarted for that reason."""
    faults: Faults = field(default_factory=dict)
    """Once there is a fault, only the agents that an earlier run has broken may restart."""
    _task_statuses: Mapping[str, LastStatus] | None = None

    def order(self, names: Sequence[str]) -> list[str]:
        """Put the broken agents first, and then those on which a test task can show something."""
        baseline = self.judge.baseline
        # An earlier run's agents may have the same settings that these would get.
        if earlier := [name for name in baseline.unchecked_agents if name not in names]:
            self.confirm(earlier)
            self.judge.has_launched = False  # this run's first agent needs its own test

        def rank(name: str) -> tuple[bool, ...]:
            has_room = Ability(Role.AGENT, Kind.OFFERS, name) in baseline.abilities
            return self._may_be_broken(name), baseline.launches.get(name, False), has_room

        return sorted(names, key=rank, reverse=True)

    def admit(self, names: Sequence[str]) -> Sequence[str]:
        admitted = [name for name in names if not self.faults or self._may_be_broken(name)]
        baseline = self.judge.baseline
        earlier = baseline.unchecked_agents
        promised = {name: sorted({*earlier.get(name, ()), *self._list_promised_tasks(name)}) for name in admitted}
        baseline.unchecked_agents = earlier | promised
        self.store_baseline()
        if admitted and self.lacks_answers():
            baseline.unchecked_agents, self.has_held_back = earlier, True
            return []

        self.judge.expect_restarts()
        return admitted

    def confirm(self, names: Sequence[str]) -> None:
        judge, baseline = self.judge, self.judge.baseline
        if not names:
            return

        faults: Faults = {}
        if (LAUNCHING in baseline.abilities and not judge.has_launched) or judge.inherited_faults:
            own = [ability for ability in baseline.abilities if ability.role is Role.AGENT and ability.host in names]
            faults = judge.await_services(own, at_a_glance=True)
            if not (faults or judge.has_launched):
                faults = judge.await_launch(names)
        faults |= judge.drop_accepted(self._find_ended_tasks(names))

        self.faults |= faults
        if not (faults or self.lacks_answers()):
            for name in names:
                del baseline.unchecked_agents[name]

    def _may_be_broken(self, name: str) -> bool:
        is_broken = any(Ability(Role.AGENT, kind, name) in self.judge.inherited_faults for kind in Kind)
        return name in self.judge.baseline.unchecked_agents or (is_broken and not self._has_recovered(name))

    def _has_recovered(self, name: str) -> bool:
        registration = self.judge.observations.get(Ability(Role.AGENT, Kind.CONNECTS, name))
        return registration is not None and not registration.fault

    def _list_promised_tasks(self, name: str) -> list[str]:
        """Return the running tasks that the plan has promised to keep on an agent."""
        observer = self.judge.observer
        accepted = observer.context.accepted.problems
        if any(problem.id in TASK_ENDING_REFUSALS and name in problem.hosts for problem in accepted):
            return []

        # The facts list only the tasks of frameworks that checkpoint. No other task ever survives a restart.
        tasks = observer.run.facts[name].mesos.started_tasks
        if tasks and (address := self._find_vanished_address(name)):
            observer.note(f"the tasks on {name} may be restarted, because the host no longer has the address {address}")
            return []

        if tasks and self._task_statuses is None:
            self._task_statuses = self._fetch_task_statuses()
        statuses = self._task_statuses or {}
        return [task for task in tasks if task in statuses and statuses[task].state == "TASK_RUNNING"][:WATCHED_TASKS]

    def _find_vanished_address(self, name: str) -> str:
        """Return the address at which an agent's executors look for it, if the host has lost that address, or ""."""
        observer = self.judge.observer
        host, facts = observer.cluster.host(name), observer.run.facts[name]
        flags = agent_flags(observer.cluster, host)
        registered = observer.registered_addresses.get(flags["hostname"], "")
        network = facts.network
        # Behind NAT, the advertised address is none of the host's own, so its absence proves nothing.
        can_tell = network.lists_all_addresses and get_advertised_address(flags) in network.addresses
        return registered if can_tell and registered not in network.addresses else ""

    def _find_ended_tasks(self, names: Sequence[str]) -> Faults:
        promised = {name: self.judge.baseline.unchecked_agents[name] for name in names}
        if not any(promised.values()):
            return {}

        self._task_statuses = statuses = self._fetch_task_statuses()
        faults: Faults = {}
        for name, tasks in promised.items():
            if ended := [task for task in tasks if task in statuses and self._is_victim(task, statuses[task])]:
                reason = statuses[ended[0]].message or statuses[ended[0]].reason
                text = f"has lost tasks in its restart: {reason} ({list_some(ended, 'tasks')})"
                faults[Ability(Role.AGENT, Kind.KEEPS_TASKS, name)] = text
        return faults

    def _is_victim(self, task: str, status: LastStatus) -> bool:
        """Return whether a task with this last status was ended by its agent's restart."""
        if status.reason != "REASON_EXECUTOR_TERMINATED":
            return status.reason in _RESTART_REASONS
        # Only the bundled executor of a single task is certain to wait for its agent if the task exits meanwhile.
        is_bundled = self.judge.observer.cluster.mesos_kind is MesosKind.BUNDLED
        return is_bundled and status.executor_id == task

    def _fetch_task_statuses(self) -> Mapping[str, LastStatus]:
        observer = self.judge.observer
        with suppress(MesosctlError):
            return observer.fetch_task_statuses()

        self.judge.find_leader_again()
        try:
            return observer.fetch_task_statuses()
        except MesosctlError as error:
            self.judge.note_silent_master(f"it was not checked whether the agents keep their tasks: {error.what}")
            return {}
