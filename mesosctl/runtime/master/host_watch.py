"""Notices within seconds that an agent's host is lost (`--quick_agent_detection`).

Apache Mesos' timers are long because a missed ping has many causes. Most of them leave the host's kernel running, and
a kernel answers at once, whatever its programs do: it acknowledges what is sent to a busy agent, and refuses
connections to one that restarts. So the host of an agent that does not answer is probed, and only a silent host is
given up early. The usual timers in `agents.py` run all the while, and decide every other case.

A firewall that drops probes looks like a lost host. So silence counts only where an answer was due:

    the agent's stream is open      its host must acknowledge the pings, which pass any firewall
    the agent closed its stream     its host has refused a probe since then
    missing after a failover        the previous leader could probe it (`RegisteredAgent.answers_probes`)

If many hosts are silent at once, the fault is probably the network's or this master's. These agents are left to the
usual timers, even when most of them have come back.

Time is counted in rounds, not read from a clock, so a pause of the master counts against nobody.
"""

from __future__ import annotations

import logging
import math
from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum, auto
from itertools import islice, takewhile

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.master.actions import HostAnswer, ProbeHost
from mesosctl.runtime.master.records import RegisteredAgent
from mesosctl.runtime.master.state import State

log = logging.getLogger(__name__)

ROUND_SECONDS = 2.0
SILENT_PROBES = 4
"""A host is lost after so many probes in a row without an answer, one each round."""
PROBES_PER_ROUND = 200
"""Each probe needs a file descriptor. If more hosts are in question, they take turns."""
PINGS_PER_ROUND = 800
"""Bounds the idle cost: in a larger cluster an agent may be quiet for more rounds."""
MOST_QUIET_ROUNDS = 9
"""The usual pings are more frequent than this, so the largest clusters need no others."""
RETURN_ROUNDS = 10
"""After a failover, the agents of a small cluster that is otherwise well are back within this time."""


class _Verdict(Enum):
    OPEN = auto()
    LOST = auto()
    LEFT_TO_TIMERS = auto()


@dataclass(eq=False)
class _Suspect:
    """An agent that owes an answer."""

    agent: RegisteredAgent
    answer_is_due: bool
    """Whether its host would answer a probe if it were there."""
    verdict: _Verdict = _Verdict.OPEN
    silent_probes: int = 0
    last_probed: int = 0
    """The number of the round."""


class HostWatch:
    """`lost` gets an agent whose host is lost, and `learned` one whose `answers_probes` has changed."""

    def __init__(
        self, state: State, lost: Callable[[RegisteredAgent], None], learned: Callable[[RegisteredAgent], None]
    ) -> None:
        self._state = state
        self._lost = lost
        self._learned = learned
        self._is_on = state.options.watch_hosts
        self._round = 0
        self._heard: dict[str, int] = {}
        """The round in which each agent last answered, the longest ago first. Suspects are not in it."""
        self._suspects: dict[str, _Suspect] = {}
        self._untried: dict[str, None] = {}
        """Newly registered agents, which get one probe to learn whether probes reach them."""
        self._trials: set[str] = set()
        """Those of them whose probe is under way."""
        self._expected = 0
        """The number of agents in the registry when this master began to lead."""
        self._awaited: list[RegisteredAgent] = []
        """Those of them to probe if they stay missing while the others come back."""
        self._no_witnesses: set[str] = set()
        """Those of them that came back, but not as from a mere failover: they have restarted, or probes fail."""

    def start(self) -> None:
        if not self._is_on:
            return
        recovered = self._state.recovered.values()
        self._expected = len(recovered)
        if self._state.options.watch_hosts_after_failover:
            self._awaited = [agent for agent in recovered if agent.answers_probes]
        self._state.clock.after(ROUND_SECONDS, self._next_round)

    def admitted(self, agent: RegisteredAgent, *, has_restarted: bool) -> None:
        """The agent has registered. Call this while it is still among the recovered ones, if it was."""
        if not self._is_on:
            return
        if has_restarted and agent.id in self._state.recovered:
            self._no_witnesses.add(agent.id)
        self._untried[agent.id] = None
        self.heard(agent)

    def heard(self, agent: RegisteredAgent) -> None:
        if self._is_on:
            self._suspects.pop(agent.id, None)
            self._heard.pop(agent.id, None)
            self._heard[agent.id] = self._round

    def disconnected(self, agent: RegisteredAgent) -> None:
        """The agent's stream has ended, as it does when the agent restarts."""
        if self._is_on:
            self._heard.pop(agent.id, None)
            self._suspects[agent.id] = _Suspect(agent, answer_is_due=False)

    def is_lost(self, agent: RegisteredAgent) -> bool:
        suspect = self._suspects.get(agent.id)
        return suspect is not None and suspect.verdict is _Verdict.LOST

    def probed(self, agent_id: str, answer: HostAnswer) -> None:
        """Take the result of a `ProbeHost`."""
        if agent_id in self._trials:
            self._trials.remove(agent_id)
            self._note_trial(agent_id, answer)
        elif (suspect := self._suspects.get(agent_id)) and suspect.last_probed:
            self._note_probe(suspect, answer)

    def _note_trial(self, agent_id: str, answer: HostAnswer) -> None:
        agent = self._state.agents.get(agent_id)
        if agent is None or answer is HostAnswer.UNKNOWN:
            return
        if answer is HostAnswer.SILENT and self._state.recovered:
            self._no_witnesses.add(agent_id)
        self._learn(agent, answers_probes=answer is not HostAnswer.SILENT)

    def _note_probe(self, suspect: _Suspect, answer: HostAnswer) -> None:
        if answer is HostAnswer.SILENT:
            suspect.silent_probes += 1
            if not suspect.answer_is_due:
                suspect.verdict = _Verdict.LEFT_TO_TIMERS
                self._learn(suspect.agent, answers_probes=False)
            return

        suspect.silent_probes = 0
        if answer is HostAnswer.REFUSED:
            suspect.answer_is_due = True
        # Ten minutes of probes would fill the queue of a frozen agent's port, which is silent from then on.
        if answer is HostAnswer.ALIVE and suspect.agent.id in self._state.recovered:
            suspect.verdict = _Verdict.LEFT_TO_TIMERS

    def _learn(self, agent: RegisteredAgent, *, answers_probes: bool) -> None:
        if agent.answers_probes != answers_probes:
            agent.answers_probes = answers_probes
            self._learned(agent)

    def _next_round(self) -> None:
        self._state.clock.after(ROUND_SECONDS, self._next_round)
        self._round += 1
        self._drop_departed()
        self._suspect_missing()
        self._judge()
        self._probe()
        self._suspect_quiet()
        self._ping_suspects()

    def _drop_departed(self) -> None:
        agents, recovered = self._state.agents, self._state.recovered
        for agent_id in [key for key in self._suspects if key not in agents and key not in recovered]:
            del self._suspects[agent_id]

    def _suspect_missing(self) -> None:
        """After a failover, suspect the agents that are missing once most of the others are back."""
        if not self._is_more_than_a_failover():
            for agent in self._awaited:
                if agent.id in self._state.recovered:
                    self._suspects[agent.id] = _Suspect(agent, answer_is_due=True)
            self._awaited = []
        elif self._round >= RETURN_ROUNDS + 2 * self._quiet_rounds():
            self._awaited = []

    def _is_more_than_a_failover(self) -> bool:
        """Whether the network is split, or the whole cluster is starting."""
        return _is_too_many(len(self._state.recovered) + len(self._no_witnesses), self._expected)

    def _judge(self) -> None:
        silent = [suspect for suspect in self._suspects.values() if suspect.silent_probes]
        undecided = [suspect for suspect in silent if suspect.verdict is _Verdict.OPEN]
        if undecided and _is_too_many(len(silent), self._cluster_size()):
            log.warning("The hosts of %d agents are silent at once: suspecting the network", len(silent))
            for suspect in undecided:
                suspect.verdict = _Verdict.LEFT_TO_TIMERS
            return

        # Hosts that fell silent together are noticed over `_quiet_rounds`. All of them must have been counted.
        enough = SILENT_PROBES + self._quiet_rounds() - 1
        for suspect in undecided:
            if suspect.silent_probes >= enough and self._is_credible(suspect):
                log.warning("The host of agent %s is silent", suspect.agent)
                suspect.verdict = _Verdict.LOST
                self._lost(suspect.agent)

    def _is_credible(self, suspect: _Suspect) -> bool:
        """Whether other agents show that this master's view is sound."""
        if suspect.agent.id in self._state.recovered and self._is_more_than_a_failover():
            return False
        return any(agent_id in self._state.agents for agent_id in self._heard)

    def _probe(self) -> None:
        """Probe the suspects that have waited longest, then as many new agents as there is room for."""
        undecided = [suspect for suspect in self._suspects.values() if suspect.verdict is _Verdict.OPEN]
        chosen = sorted(undecided, key=lambda suspect: suspect.last_probed)[:PROBES_PER_ROUND]
        for suspect in chosen:
            suspect.last_probed = self._round
            agent = suspect.agent
            self._state.emit(ProbeHost(agent.id, agent.ip, agent.info.port, agent.stream))

        untried = (agent_id for agent_id in self._untried if agent_id not in self._suspects)
        for agent_id in list(islice(untried, PROBES_PER_ROUND - len(chosen))):
            del self._untried[agent_id]
            if newcomer := self._state.agents.get(agent_id):
                self._trials.add(agent_id)
                self._state.emit(ProbeHost(agent_id, newcomer.ip, newcomer.info.port, stream=None))

    def _suspect_quiet(self) -> None:
        """An agent is a suspect from its ping until its answer, which usually comes long before the next round."""
        too_long_ago = self._round - self._quiet_rounds()
        for agent_id in list(takewhile(lambda key: self._heard[key] <= too_long_ago, self._heard)):
            del self._heard[agent_id]
            if agent := self._state.agents.get(agent_id):
                self._suspects[agent_id] = _Suspect(agent, answer_is_due=True)

    def _ping_suspects(self) -> None:
        for suspect in list(self._suspects.values()):
            if suspect.verdict is _Verdict.OPEN:
                self._state.tell(suspect.agent, agent_protocol.Ping())

    def _quiet_rounds(self) -> int:
        """After how many rounds without an answer an agent is pinged."""
        return min(max(1, math.ceil(self._cluster_size() / PINGS_PER_ROUND)), MOST_QUIET_ROUNDS)

    def _cluster_size(self) -> int:
        return len(self._state.agents) + len(self._state.recovered)


def _is_too_many(count: int, total: int) -> bool:
    """Whether so many of the agents are unlikely to fail at once."""
    return count >= 2 and 3 * count > total
