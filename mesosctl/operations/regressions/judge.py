"""Takes a cluster's baseline, waits for its abilities after a restart, and reports those that stay missing."""

import time
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from mesosctl.model import Role
from mesosctl.operations.dependents import after
from mesosctl.operations.regressions import messages
from mesosctl.operations.regressions.baseline import LAUNCHING, OFFER_KINDS, Ability, Baseline, Faults, Kind
from mesosctl.operations.regressions.expectations import Expectations
from mesosctl.operations.regressions.launches import LaunchResult
from mesosctl.operations.regressions.observer import Observer
from mesosctl.operations.regressions.services import (
    KEEPS_EXITING,
    LEADERSHIP,
    STEADY_SECONDS,
    Observation,
    find_leading_master,
)

POLL_SECONDS = (0.25, 2.0)
"""The shortest and the longest pause between two queries. Queries take processor time from the starting services."""
WITHHELD_SECONDS = 45.0
"""How long the offers of an agent with room must stay away to count as lost."""
LAUNCH_ATTEMPTS = 3
HOPELESS_EXITS = 5
"""If a service exits this often during one wait, the wait ends early."""


@dataclass
class Judge:
    """Finds the faults of a cluster during one operation."""

    observer: Observer
    baseline: Baseline
    expectations: Expectations
    inherited_faults: Faults = field(default_factory=dict)
    """The services' faults that an earlier run has left behind."""
    observations: Mapping[Ability, Observation] = field(default_factory=dict)
    has_launched: bool = False
    """Whether a test task has started since the first restart."""
    why_untested: str = ""
    """Why the latest test task gave no result, or "" if it gave one."""
    is_master_silent: bool = False
    """Whether the latest wait for offers and a test task has ended without an answer from the master."""
    _last_states: dict[Ability, Observation] = field(default_factory=dict)
    """The latest state of each ability that has been seen since the last restart."""
    _comebacks: Counter[Ability] = field(default_factory=Counter)
    _unsteady_until: dict[Ability, float] = field(default_factory=dict)

    def complete_baseline(self, agents: Sequence[str], *, restarts_servers: bool) -> None:
        """Add what the cluster can do now to the baseline. The test task prefers the first of the `agents`."""
        observer, baseline = self.observer, self.baseline
        self.observations = observer.observe()
        self.expectations.excuse_stopped_services()

        faults = {ability: state.fault for ability, state in self.observations.items() if state.fault}
        self.inherited_faults = {ability: fault for ability, fault in faults.items() if ability in baseline.abilities}
        working = {
            ability for ability in self.observations.keys() - faults if ability._replace(kind=Kind.RUNS) not in faults
        }
        # Only a restart of the servers can affect the agents outside --limit, and a colleague may be working on them.
        outside = {ability.host for ability in working} - {"", *observer.statuses}
        ignored = observer.exclude_dead_agents(outside) if restarts_servers else outside
        working = {ability for ability in working if ability.host not in ignored}
        baseline.abilities |= working
        self.drop_accepted(self.inherited_faults)

        if baseline.abilities and LAUNCHING not in baseline.abilities:
            self._add_launching([name for name in agents if Ability(Role.AGENT, Kind.CONNECTS, name) in working])

    def _add_launching(self, agents: Sequence[str]) -> None:
        """Add the agents' offers to the baseline, and the start of a task if one of two attempts succeeds."""
        baseline = self.baseline
        result = self.observer.try_launch(agents, awaited=agents)
        if not result.has_answer:
            self.find_leader_again()
            result = self.observer.try_launch(agents, awaited=agents)
        baseline.abilities |= {ability for ability, fault in result.offer_faults.items() if not fault}

        others = [name for name in agents if name in result.offered and name != result.host]
        results = [result, self.observer.try_launch(others, awaited=())] if result.failure and others else [result]
        baseline.launches |= {attempt.host: not attempt.failure for attempt in results if attempt.host}

        if results[-1].failure:
            self.observer.note(f"the test task is left out, as it cannot start before the change: {result.failure}")
        else:
            baseline.abilities.add(LAUNCHING)

    def drop_accepted(self, faults: Faults) -> Faults:
        """Remove the faults that `--accept` covers from the baseline, with a warning, and return the others."""
        context = self.observer.context
        remaining: Faults = {}
        for problem, group in messages.group_faults(faults):
            if context.accepted.covers(problem):
                context.events.warn(f"warning: accepted: {problem}")
                self.baseline.abilities -= {*group, *(LAUNCHING for lost in group if lost.kind is Kind.LAUNCHES)}
            else:
                remaining |= group
        return remaining

    def expect_restarts(self) -> None:
        """Forget which processes and connections were seen, because the operation is about to replace some."""
        self._last_states.clear()

    def await_services(self, abilities: Collection[Ability], *, at_a_glance: bool = False) -> Faults:
        """Wait until those of the abilities that are due are there, and return the ones that stay missing.

        `at_a_glance` makes the first query a cheap one, for a cluster that has been asked a moment ago.
        """
        began, has_announced_wait = time.monotonic(), False
        hosts = {ability.host for ability in abilities}
        exits_at_start: dict[Ability, int] = {}
        while True:
            self.observations = self.observer.observe(hosts, at_a_glance=at_a_glance)
            known = self.expectations.select_due(abilities) & self.observations.keys()
            faults = {ability: fault for ability in known if (fault := self._find_fault(ability))}

            exits = {ability: self.observations[ability].exits for ability in faults}
            exits_at_start = exits | exits_at_start
            is_hopeless = any(count - exits_at_start[ability] >= HOPELESS_EXITS for ability, count in exits.items())
            waited = time.monotonic() - began
            if not faults or is_hopeless or waited >= after.SETTLE_SECONDS:
                return self.drop_accepted(faults)

            if waited >= STEADY_SECONDS and not has_announced_wait:
                has_announced_wait = True
                self._announce_wait(after.SETTLE_SECONDS, faults)
            hosts, at_a_glance = {ability.host for ability in faults}, False
            time.sleep(min(POLL_SECONDS[0] + waited / 10, POLL_SECONDS[1]))

    def _find_fault(self, ability: Ability) -> str:
        """Return an ability's fault, or "". The more often it has come and gone, the longer it must last."""
        state, now = self.observations[ability], time.monotonic()
        last = self._last_states.get(ability)
        if last or not state.fault:
            self._last_states[ability] = state
        if state.fault:
            return state.fault

        if last and (last.fault or last.incarnation != state.incarnation):
            self._unsteady_until[ability] = now + STEADY_SECONDS * min(3 ** self._comebacks[ability], 6)
            self._comebacks[ability] += 1
        if now >= self._unsteady_until.get(ability, now):
            return ""
        return KEEPS_EXITING if ability.kind is Kind.RUNS else "keeps losing its connection"

    def await_launch(self, agents: Sequence[str]) -> Faults:
        """Wait for the offers of these agents, start a test task on one of them, and return the faults."""
        baseline = self.baseline
        # An agent that is not registered is left out later, so it does not matter which settings the masters have.
        agents = [name for name in agents if not self.expectations.awaits_restart(Role.AGENT, name)]
        hosts = {"", *agents}
        awaited = {ability for ability in baseline.abilities if ability.kind in OFFER_KINDS and ability.host in hosts}

        # An agent on which a task has started before is the best witness.
        candidates = [name for name in agents if baseline.launches.get(name, True)]
        candidates.sort(
            key=lambda name: (name not in baseline.launches, Ability(Role.AGENT, Kind.OFFERS, name) not in awaited)
        )
        needs_task = LAUNCHING in baseline.abilities and bool(candidates)

        results: list[LaunchResult] = []
        withheld: Faults = {}
        deadline, silences = time.monotonic() + WITHHELD_SECONDS, 0
        while needs_task or (awaited and time.monotonic() < deadline):
            if withheld:
                time.sleep(POLL_SECONDS[1])
            awaited_agents = {ability.host for ability in awaited if ability.host}
            result = self.observer.try_launch(candidates if needs_task else (), awaited_agents)
            self.is_master_silent = not result.has_answer
            if self.is_master_silent:
                silences += 1
                if silences == LAUNCH_ATTEMPTS:
                    self.note_silent_master(f"it was not checked whether a new task starts: {result.failure}")
                    break
                time.sleep(POLL_SECONDS[1])
                self.find_leader_again()
                continue

            if needs_task:
                results.append(result)
                needs_task = bool(result.failure) and len(results) < LAUNCH_ATTEMPTS
                candidates.sort(key=lambda name: (name not in result.offered, name == result.host))

            is_waiting = bool(withheld)
            withheld = self.drop_accepted({each: fault for each in awaited if (fault := result.offer_faults.get(each))})
            awaited = set(withheld)
            if withheld and not is_waiting:
                self._announce_wait(WITHHELD_SECONDS, withheld)
        return withheld | self._judge_attempts(results)

    def find_leader_again(self) -> None:
        """Prepare to repeat a question to the master: log in again if necessary, and wait out an election."""
        is_worth_waiting = not (self.observer.unanswered or LEADERSHIP in self.inherited_faults)
        if self.await_services(self.baseline.abilities & {LEADERSHIP} if is_worth_waiting else ()):
            self.observer.note_unanswered("the agents were not checked: no master leads")

    def note_silent_master(self, text: str) -> None:
        """Report a question that the master has not answered. If it answered before the change, restarts must stop."""
        # It never answers at a site that forbids tunnels. `find_leader_again` judges a missing leader.
        has_answered = any(ability.kind in OFFER_KINDS for ability in self.baseline.abilities)
        if has_answered and find_leading_master(self.observer.statuses):
            self.observer.note_unanswered(text)
        else:
            self.observer.note(text)

    def _judge_attempts(self, results: Sequence[LaunchResult]) -> Faults:
        """Return the faults that these attempts to start a task prove. A single failure proves nothing."""
        failed = [result for result in results if result.host and result.failure]
        self.why_untested = results[-1].failure if results and len(failed) < 2 else ""
        if results and not results[-1].failure:
            self.has_launched = True
        elif len(failed) >= 2:
            return self.drop_accepted(
                {LAUNCHING._replace(host=each.host): f"cannot start a test task: {each.failure}" for each in failed}
            )
        return {}

    def _announce_wait(self, seconds: float, faults: Faults) -> None:
        # Masters and Marathon also exit once when their ZooKeeper restarts.
        faults = {ability: "is starting again" if text == KEEPS_EXITING else text for ability, text in faults.items()}
        lines = (f"  - {problem}" for problem, _ in messages.group_faults(faults))
        self.observer.context.events.warn("\n".join([f"Waiting up to {seconds:g} s for these to recover:", *lines]))
