"""Lets the Mesos master notice within seconds that an agent's host is lost (`--quick_agent_detection`).

A *ping* is a message that the agent process answers. Apache Mesos waits long for an agent that misses its pings,
because the agent may only be busy or restarting. But in those cases the host's kernel is still running, and answers at
once. The kernel acknowledges data that is sent to a busy agent, and refuses connections to a restarting agent.

So an agent that does not answer becomes a *suspect*, and its host gets a *probe* over TCP (`host_probe.py`). If the
host stays silent, the agent is marked unreachable early. Every other case is left to the *usual timers*: the long
timeouts in `agents.py`, which keep running.

A firewall that drops probes looks like a lost host. So silence counts only if a running host would have answered:

    situation of the agent      when silence counts
    its connection is open      Always. A running host acknowledges the pings on that connection.
    it closed its connection    Only if its host has refused a probe since then, which shows that probes get through.
    missing after a failover    Only if the previous leader's probes reached it (`RegisteredAgent.answers_probes`).

An agent is *missing* after a failover if it is in the registry, but has not registered with the new leading master yet.
`State.recovered` holds these agents.

If many hosts are silent at once, the fault is probably with the network or this master. All these agents are then left
to the usual timers. They stay there, even if most of them come back later and only a few remain silent.

After a power cut of the whole cluster, hosts boot at different speeds, so many agents are missing at first. The usual
timer for a missing agent takes ten minutes. An agent is therefore *overdue* if it is still missing `OVERDUE_SECONDS`
after the first agent came back. The silence of an overdue agent's host counts, however many hosts are silent.

This module works in *rounds* of `ROUND_SECONDS`. It counts rounds instead of reading a clock, so that a pause of the
master does not look like silence of the agents.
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
"""A host is lost after this many unanswered probes in a row. It gets one probe each round."""
PROBES_PER_ROUND = 200
"""The maximum number of probes in one round, as each needs a file descriptor. Further suspects wait their turn."""
PINGS_PER_ROUND = 800
"""The number of pings per round to aim for. With more agents than this, each is pinged only every few rounds."""
MAX_ROUNDS_BETWEEN_PINGS = 9
"""The largest number of rounds between this module's pings to an agent.

`agents.py` sends its own pings at a shorter interval, and an answer to those pings counts here too. So in the largest
clusters, this module never needs to ping an agent that answers.
"""
RETURN_ROUNDS = 10
"""How many rounds the agents of a small, healthy cluster need at most to register again after a failover."""
OVERDUE_SECONDS = 90.0
"""How long hosts get to boot after a wider outage. The usual timers give a registered agent just as long."""


class _Verdict(Enum):
    """What has been decided about a suspect. Only suspects whose verdict is still OPEN are probed."""

    OPEN = auto()
    LOST = auto()
    LEFT_TO_TIMERS = auto()


@dataclass(eq=False)
class _Suspect:
    """An agent that has an unanswered ping, has disconnected, or is missing after a failover."""

    agent: RegisteredAgent
    silence_counts: bool
    """Whether the host would answer a probe if it were running. Otherwise a firewall may explain its silence."""
    is_overdue: bool = False
    verdict: _Verdict = _Verdict.OPEN
    silent_probes: int = 0
    last_probed: int = 0
    """The number of the round in which the host was last probed, or 0 if it has not been probed."""


class HostWatch:
    """Pings quiet agents, probes the hosts of agents that do not answer, and reports the hosts that stay silent.

    There are two callbacks. `lost` is called with an agent whose host is lost. `learned` is called when this class has
    learned whether probes reach an agent's host, so that the agent's new `answers_probes` can be stored.
    """

    def __init__(
        self, state: State, lost: Callable[[RegisteredAgent], None], learned: Callable[[RegisteredAgent], None]
    ) -> None:
        self._state = state
        self._on_lost = lost
        self._on_answers_probes_changed = learned
        self._is_on = state.options.watch_hosts
        self._round = 0

        self._last_heard_round: dict[str, int] = {}
        """For each agent that is not a suspect, the round in which it last answered. The oldest entries come first."""
        self._suspects: dict[str, _Suspect] = {}

        self._untested: dict[str, None] = {}
        """The ids of newly registered agents, as an ordered set.

        Each agent's host gets one test probe, to learn whether probes reach that host.
        """
        self._tests_under_way: set[str] = set()
        """The newly registered agents whose test probe is under way."""

        self._expected_agent_count = 0
        """The number of agents in the registry when this master began to lead."""
        self._suspects_if_missing: list[RegisteredAgent] = []
        """The agents from the registry that become suspects if they are still missing once most agents are back."""
        self._unusual_returns: set[str] = set()
        """The agents from the registry that came back, but that have restarted or do not answer probes.

        A mere failover of the master would cause neither. So such agents suggest a wider outage.
        """
        self._overdue_round: int | None = None
        """The round in which the missing agents become overdue, or None while no agent has registered."""

    def start(self) -> None:
        """Start the rounds, if the feature is on. Call this when the master begins to lead."""
        if not self._is_on:
            return
        recovered = self._state.recovered.values()
        self._expected_agent_count = len(recovered)
        if self._state.options.watch_hosts_after_failover:
            self._suspects_if_missing = [agent for agent in recovered if agent.answers_probes]
        self._state.clock.after(ROUND_SECONDS, self._run_round)

    def on_admitted(self, agent: RegisteredAgent, *, has_restarted: bool) -> None:
        """Start watching an agent that has registered. Call this before the agent is removed from `State.recovered`."""
        if not self._is_on:
            return
        if has_restarted and agent.id in self._state.recovered:
            self._unusual_returns.add(agent.id)
        if self._overdue_round is None:
            self._overdue_round = self._round + math.ceil(OVERDUE_SECONDS / ROUND_SECONDS)
        self._untested[agent.id] = None
        self.on_heard(agent)

    def on_heard(self, agent: RegisteredAgent) -> None:
        """Note that an agent has answered, which clears any suspicion."""
        if self._is_on:
            self._suspects.pop(agent.id, None)
            # Remove the entry first, so that it moves to the end of the dict.
            self._last_heard_round.pop(agent.id, None)
            self._last_heard_round[agent.id] = self._round

    def on_disconnected(self, agent: RegisteredAgent) -> None:
        """Suspect an agent whose connection has closed.

        A restarting agent closes its connection too, and a firewall may drop the probes. So silence does not count
        until the host has refused a probe.
        """
        if self._is_on:
            self._last_heard_round.pop(agent.id, None)
            self._suspects[agent.id] = _Suspect(agent, silence_counts=False)

    def is_lost(self, agent: RegisteredAgent) -> bool:
        suspect = self._suspects.get(agent.id)
        return suspect is not None and suspect.verdict is _Verdict.LOST

    def on_probed(self, agent_id: str, answer: HostAnswer) -> None:
        """Handle the result of a `ProbeHost` action."""
        if agent_id in self._tests_under_way:
            self._tests_under_way.remove(agent_id)
            self._record_test_probe(agent_id, answer)
        elif (suspect := self._suspects.get(agent_id)) and suspect.last_probed:
            self._record_suspect_probe(suspect, answer)

    def _record_test_probe(self, agent_id: str, answer: HostAnswer) -> None:
        """Remember whether the test probe reached the host of a newly registered agent."""
        agent = self._state.agents.get(agent_id)
        if agent is None or answer is HostAnswer.UNKNOWN:
            return
        if answer is HostAnswer.SILENT and self._state.recovered:
            self._unusual_returns.add(agent_id)
        self._set_answers_probes(agent, answers_probes=answer is not HostAnswer.SILENT)

    def _record_suspect_probe(self, suspect: _Suspect, answer: HostAnswer) -> None:
        """Count an unanswered probe of a suspect, or reset the count after any other result."""
        if answer is HostAnswer.SILENT:
            suspect.silent_probes += 1
            # Nothing shows that probes can reach this host, so the cause may be a firewall.
            if not suspect.silence_counts:
                suspect.verdict = _Verdict.LEFT_TO_TIMERS
                self._set_answers_probes(suspect.agent, answers_probes=False)
            return

        suspect.silent_probes = 0
        if answer is HostAnswer.REFUSED:
            suspect.silence_counts = True
        # The port of a missing agent accepts connections, but the agent may be frozen and never take them from its
        # listen queue. Further probes during the usual ten-minute timeout would fill that queue, and the host would
        # then look silent. So stop probing.
        if answer is HostAnswer.ALIVE and suspect.agent.id in self._state.recovered:
            suspect.verdict = _Verdict.LEFT_TO_TIMERS

    def _set_answers_probes(self, agent: RegisteredAgent, *, answers_probes: bool) -> None:
        if agent.answers_probes != answers_probes:
            agent.answers_probes = answers_probes
            self._on_answers_probes_changed(agent)

    def _run_round(self) -> None:
        self._state.clock.after(ROUND_SECONDS, self._run_round)
        self._round += 1

        self._drop_departed()
        self._suspect_missing()
        self._suspect_overdue()
        self._judge_suspects()
        self._send_probes()
        self._suspect_quiet()
        self._ping_suspects()

    def _drop_departed(self) -> None:
        """Stop suspecting agents that have been removed or marked unreachable."""
        agents, recovered = self._state.agents, self._state.recovered
        for agent_id in [key for key in self._suspects if key not in agents and key not in recovered]:
            del self._suspects[agent_id]

    def _suspect_missing(self) -> None:
        """After a failover, suspect the agents that are still missing once most of the others are back.

        If many agents are still missing when all should have returned, no agent is suspected. The missing agents are
        left to `_suspect_overdue`.
        """
        if not self._is_wider_outage():
            for agent in self._suspects_if_missing:
                if agent.id in self._state.recovered:
                    self._suspects[agent.id] = _Suspect(agent, silence_counts=True)
            self._suspects_if_missing = []
        elif self._round >= RETURN_ROUNDS + 2 * self._rounds_between_pings():
            # The agents have had enough time to return. `_rounds_between_pings` grows with the cluster, so a larger
            # cluster gets more time.
            self._suspects_if_missing = []

    def _suspect_overdue(self) -> None:
        """Suspect the missing agents when they become overdue, whatever was decided about them before."""
        if self._round != self._overdue_round or not self._state.options.watch_hosts_after_failover:
            return
        for agent in self._state.recovered.values():
            if agent.answers_probes and not self.is_lost(agent):
                self._suspects[agent.id] = _Suspect(agent, silence_counts=True, is_overdue=True)

    def _is_wider_outage(self) -> bool:
        """Return whether too many agents are missing or in `_unusual_returns` for a mere failover of the master.

        In that case the network may be split, or the whole cluster may be starting.
        """
        return _is_too_many(len(self._state.recovered) + len(self._unusual_returns), self._expected_agent_count)

    def _judge_suspects(self) -> None:
        """Report as lost the hosts that have been silent for long enough, unless too many are silent at once."""
        silent = [suspect for suspect in self._suspects.values() if suspect.silent_probes]
        newly_silent = [suspect for suspect in silent if not suspect.is_overdue]
        if _is_too_many(len(newly_silent), self._cluster_size()):
            self._leave_to_timers(newly_silent)
        undecided = [suspect for suspect in silent if suspect.verdict is _Verdict.OPEN]

        # When the network fails, many hosts fall silent at once. But their agents become suspects in different rounds,
        # because agents are pinged at different times. So wait a few extra rounds, until the check above has counted
        # all these hosts.
        required_silent_probes = SILENT_PROBES + self._rounds_between_pings() - 1
        for suspect in undecided:
            if suspect.silent_probes >= required_silent_probes and self._can_trust_silence(suspect):
                log.warning("The host of agent %s is silent", suspect.agent)
                suspect.verdict = _Verdict.LOST
                self._on_lost(suspect.agent)

    def _leave_to_timers(self, silent: list[_Suspect]) -> None:
        undecided = [suspect for suspect in silent if suspect.verdict is _Verdict.OPEN]
        if undecided:
            log.warning("The hosts of %d agents are silent at once: suspecting the network", len(silent))
        for suspect in undecided:
            suspect.verdict = _Verdict.LEFT_TO_TIMERS

    def _can_trust_silence(self, suspect: _Suspect) -> bool:
        """Return whether a suspect's silence really shows that its host is lost.

        Some other registered agent must still be answering. Otherwise this master itself may be cut off from the
        network. During a wider outage, the silence of a missing agent is not trusted until it is overdue.
        """
        if suspect.agent.id in self._state.recovered and not suspect.is_overdue and self._is_wider_outage():
            return False
        return any(agent_id in self._state.agents for agent_id in self._last_heard_round)

    def _send_probes(self) -> None:
        """Probe the suspects that have waited longest, then use the rest of `PROBES_PER_ROUND` to test new agents."""
        undecided = [suspect for suspect in self._suspects.values() if suspect.verdict is _Verdict.OPEN]
        chosen = sorted(undecided, key=lambda suspect: suspect.last_probed)[:PROBES_PER_ROUND]
        for suspect in chosen:
            suspect.last_probed = self._round
            agent = suspect.agent
            self._state.emit(ProbeHost(agent.id, agent.ip, agent.info.port, agent.stream))

        untested = (agent_id for agent_id in self._untested if agent_id not in self._suspects)
        for agent_id in list(islice(untested, PROBES_PER_ROUND - len(chosen))):
            del self._untested[agent_id]
            if newcomer := self._state.agents.get(agent_id):
                self._tests_under_way.add(agent_id)
                self._state.emit(ProbeHost(agent_id, newcomer.ip, newcomer.info.port, stream=None))

    def _suspect_quiet(self) -> None:
        """Turn the agents that have not been heard from recently into suspects, so that they are pinged.

        Such an agent is a suspect only until it answers, which it usually does long before the next round.
        """
        too_long_ago = self._round - self._rounds_between_pings()
        quiet_ids = list(takewhile(lambda key: self._last_heard_round[key] <= too_long_ago, self._last_heard_round))
        for agent_id in quiet_ids:
            del self._last_heard_round[agent_id]
            if agent := self._state.agents.get(agent_id):
                self._suspects[agent_id] = _Suspect(agent, silence_counts=True)

    def _ping_suspects(self) -> None:
        for suspect in list(self._suspects.values()):
            if suspect.verdict is _Verdict.OPEN:
                self._state.send_to_agent(suspect.agent, agent_protocol.Ping())

    def _rounds_between_pings(self) -> int:
        """Return the number of rounds without an answer after which an agent is pinged."""
        return min(max(1, math.ceil(self._cluster_size() / PINGS_PER_ROUND)), MAX_ROUNDS_BETWEEN_PINGS)

    def _cluster_size(self) -> int:
        return len(self._state.agents) + len(self._state.recovered)


def _is_too_many(count: int, total: int) -> bool:
    """Return whether `count` of `total` agents are too many to have failed independently at the same time.

    More than a third of the agents is too many. A single agent is never too many.
    """
    return count >= 2 and 3 * count > total
