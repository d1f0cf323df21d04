"""Updates and reboots one batch of hosts, for `mesosctl patch` and `mesosctl reboot`.

A host's "turn" consists of its OS updates and, if needed, a reboot. Before the reboot, the host's agent is drained,
which means that its tasks move to other agents. A turn ends when the host's services and apps work again. Marker files
on the hosts (see `needs.py`) let a later run continue after an interruption.
"""

import secrets
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from mesosctl import tasks
from mesosctl.clients import workloads
from mesosctl.clients.master import find_agent_of_host
from mesosctl.clients.state import AppState
from mesosctl.engine.failure_causes import raise_refused_login
from mesosctl.engine.step import Step
from mesosctl.errors import MesosctlError
from mesosctl.inspection.status import status
from mesosctl.model import Host, Role
from mesosctl.operations.agents import drain
from mesosctl.operations.context import ClusterReader, ClusterWriter, raise_if_failed
from mesosctl.operations.patch import needs
from mesosctl.operations.patch.planning import Turn
from mesosctl.resources.program import APPLY, STATE_DIR
from mesosctl.resources.types import Command
from mesosctl.support.polling import wait_until
from mesosctl.support.text import host_list

POLL = 1.0
"""The seconds between two polls."""
FAILURE_ADVICE = "the remaining hosts were not changed. Fix this, then run the same command again"

REQUEST_REBOOT = Command(
    name="reboot request", check=f"[ -e {needs.REBOOT_MARKER} ]", apply=f": >{needs.REBOOT_MARKER}"
)
"""The command that marks a host as still having to reboot, by creating an empty marker file."""
_UPDATES_STEP = Step(tasks.Stage("updates", "OS updates", ()), lambda *given: [needs.make_updates_resource(*given)])


def apply_quietly(context: ClusterWriter, command: Command) -> None:
    """Apply a command to the selected hosts, without a line on the screen. The audit log still records it.

    A `Command` runs its shell code `apply` only if its `check` fails.
    """
    with context.open_writing_run() as run:
        run.on_hosts(
            context.action, run.hosts, lambda host: run.apply(host, context.action, [command], APPLY, unlock=False)
        )
    raise_if_failed(run.report, FAILURE_ADVICE)


def record_drain(context: ClusterWriter, hosts: Sequence[Host]) -> None:
    """Write the marker file which says that this command has taken the agents of these hosts out of service."""
    write = f"mkdir -p {STATE_DIR} && echo {context.action} >{needs.DRAIN_MARKER}"
    command = Command(name="record of the drain", check=f"[ -s {needs.DRAIN_MARKER} ]", apply=write)
    apply_quietly(context.on(*hosts), command)


def forget_drain(context: ClusterWriter, hosts: Sequence[Host]) -> None:
    """Delete the marker file that `record_drain` has written."""
    marker = needs.DRAIN_MARKER
    command = Command(name="end of the drain", check=f"[ ! -e {marker} ]", apply=f"rm {marker}")
    apply_quietly(context.on(*hosts), command)


def wait_until_working(context: ClusterReader, hosts: Sequence[Host], timeout: float) -> status.ClusterStatus:
    """Wait until every service of these hosts works, and return their status. Raises MesosctlError on timeout."""
    broken: list[str] = []

    def status_if_working() -> status.ClusterStatus | None:
        with context.on(*hosts).open_run() as run:
            current = status.gather_status(run)
        raise_refused_login(run.report.failures)
        broken[:] = [host.host for host in current.hosts if not status.is_host_working(host)]
        return None if broken or current.has_component_trouble else current

    if working := wait_until(status_if_working, timeout=timeout, interval=POLL):
        return working
    names = ", ".join(broken) or "the cluster"
    fix = f"`mesosctl doctor` says why; {FAILURE_ADVICE}"
    raise MesosctlError(f"the services of {names} are still not working after {timeout:g} s", fix=fix)


@dataclass(frozen=True, slots=True)
class Batch:
    """Hosts that take their turns together."""

    context: ClusterWriter
    turns: Sequence[Turn]
    timeout: float

    @property
    def hosts(self) -> list[Host]:
        return [turn.host for turn in self.turns]

    def take_turns(self, servers: Sequence[Host]) -> list[str]:
        """Update, drain and reboot the hosts as needed, and return the names of the rebooted hosts.

        `servers` are the cluster's hosts with a role besides the agent. The method returns when the batch's hosts, the
        servers and the affected apps work again. Raises MesosctlError if they do not recover in time.
        """
        needs_by_host = {turn.host.name: turn.needs for turn in self.turns}
        ready_before = self._count_ready_instances()

        # An update of Docker restarts the containers, so in that case the tasks move away first.
        drains_before_updates = any(need.restarts_containers for need in needs_by_host.values())
        if drains_before_updates:
            self._drain_agents(self.turns)
        if outdated := [host for host in self.hosts if needs_by_host[host.name].updates]:
            raise_if_failed(self.context.on(*outdated).apply_steps([_UPDATES_STEP]), FAILURE_ADVICE)
            needs_by_host |= self._gather_needs(outdated)

        # The updates may have made a reboot necessary.
        rebooting = [turn for turn in self.turns if needs_by_host[turn.host.name].reboot]
        if not drains_before_updates:
            self._drain_agents(rebooting)
        for turn in rebooting:
            self.context.events.say(f"{turn.host.name}: rebooting ({needs_by_host[turn.host.name].reboot})")
        if rebooting:
            self._reboot_hosts([turn.host for turn in rebooting])

        # Put the agents back in service only when everything works.
        must_work = {host.name: host for host in (*self.hosts, *servers)}
        wait_until_working(self.context, list(must_work.values()), self.timeout)
        needs_by_host = self._gather_needs(self.hosts)
        if drained := [host for host in self.hosts if needs_by_host[host.name].drained_by]:
            self._undrain_agents(drained)
        self._wait_for_apps(ready_before)
        return [turn.host.name for turn in rebooting]

    def _gather_needs(self, hosts: Sequence[Host], *, require_all_answers: bool = True) -> dict[str, needs.Needs]:
        """Ask the hosts whether they need a reboot or are drained, and return the answers by host name.

        With `require_all_answers`, a host that cannot be reached raises MesosctlError. Otherwise that host is missing
        from the result.
        """
        with self.context.on(*hosts).open_run() as run:
            answers = needs.gather_needs(run, self.context.facts, with_updates=False)
        if require_all_answers:
            raise_if_failed(run.report, FAILURE_ADVICE)
        raise_refused_login(run.report.failures)
        return answers

    def _drain_agents(self, turns: Sequence[Turn]) -> None:
        """Move the tasks of these hosts to other agents.

        A drain scales apps up and back down, and two drains must not scale the same app at once. So the agents are
        drained one at a time. Agents with tasks that cannot move are drained last.
        """
        plans = [(turn.host, turn.moves) for turn in turns if turn.moves]
        plans.sort(key=lambda host_and_moves: bool(host_and_moves[1].killed))
        if not plans:
            return

        # Write the drain marker on the agents that are in service now. Only marked agents are put back in service
        # afterwards.
        with self.context.apis() as apis:
            agents = apis.master().agents()
        in_service: list[Host] = []
        for host, _ in plans:
            agent = find_agent_of_host(host, agents)
            if agent and not agent.deactivated:
                in_service.append(host)
        if in_service:
            record_drain(self.context, in_service)

        # Before the first agent is drained, deactivate the others, so that no task moves within the batch.
        for host, _ in plans[1:]:
            with drain.open_drain(self.context, host) as draining:
                draining.deactivate()
            self.context.record_change("agent deactivated", host.name)
        for host, moves in plans:
            drain.move_tasks(self.context, host, moves, self.timeout, waits_for_room=False)

    def _undrain_agents(self, hosts: Sequence[Host]) -> None:
        """Put the agents back in service, and delete the marker files of their drain."""
        for host in hosts:
            with drain.open_drain(self.context, host) as draining:
                draining.undo()
            self.context.record_change("agent reactivated", host.name)
        forget_drain(self.context, hosts)

    def _reboot_hosts(self, hosts: Sequence[Host]) -> None:
        """Reboot the hosts, and wait until they answer again. Raises MesosctlError on timeout."""
        # The command writes the reboot marker and starts the reboot, unless the marker already has this attempt's
        # random id. Without the id, a marker left by an earlier, failed attempt would make this attempt skip the
        # reboot.
        attempt = secrets.token_hex(4)
        # Reboot after two seconds, so that our script on the host can finish first. The reboot must outlive our SSH
        # session. So it runs in its own systemd unit, or in its own session on a host without systemd.
        later = "sh -c 'sleep 2; exec reboot'"
        start = (
            f"if [ -d /run/systemd/system ]; then systemd-run -q {later}; else setsid -f {later} >/dev/null 2>&1; fi"
        )
        check = f"grep -qsx {attempt} {needs.REBOOT_MARKER}"
        command = Command(name="reboot", check=check, apply=f"echo {attempt} >{needs.REBOOT_MARKER} && {start}")
        apply_quietly(self.context.on(*hosts), command)

        # mesosctl's lock on a host does not survive the reboot, so stop counting these locks as held.
        if lock := self.context.lock:
            lock.certainly_locked.difference_update(host.name for host in hosts)

        # A host is back when it answers and its marker file is gone. The marker is in /run, so the reboot deletes it.
        away = list(hosts)

        def are_back() -> bool:
            answers = self._gather_needs(away, require_all_answers=False)
            away[:] = [host for host in away if host.name not in answers or answers[host.name].is_requested]
            return not away

        self._wait_or_fail(
            are_back,
            lambda: f"{_format_host_names(away)} did not come back within {self.timeout:g} s of the reboot",
            "check the console",
        )

    def _count_ready_instances(self) -> dict[str, int]:
        """Return the number of ready instances of each app and pod, but at most its configured number of instances."""
        return {id: min(app.desired_instances, app.ready_count) for id, app in self._read_workloads().items()}

    def _read_workloads(self) -> dict[str, AppState]:
        """Return Marathon's apps and pods by id, or none if the batch has no agent or the cluster has no Marathon."""
        if not (any(turn.moves for turn in self.turns) and self.context.cluster.with_role(Role.MARATHON)):
            return {}
        with self.context.apis() as apis:
            return workloads.read_states(apis.marathon)

    def _wait_for_apps(self, before: dict[str, int]) -> None:
        """Wait until the apps of these hosts have as many ready instances as `before`.

        For example, one replica of a database may still be starting on a rebooted host. Without the wait, the next
        batch might reboot the host of the only other replica.
        """
        lagging = sorted({move.app for turn in self.turns if turn.moves for move in turn.moves.moves})

        def have_recovered() -> bool:
            now = self._read_workloads()
            lagging[:] = [
                id
                for id in lagging
                if id in now and now[id].ready_count < min(before.get(id, 0), now[id].desired_instances)
            ]
            return not lagging

        self._wait_or_fail(
            have_recovered,
            lambda: (
                f"{', '.join(lagging)} did not recover within {self.timeout:g} s "
                f"of the return of {_format_host_names(self.hosts)}"
            ),
            "`mesosctl app list` says why",
        )

    def _wait_or_fail(self, condition: Callable[[], bool], make_message: Callable[[], str], advice: str) -> None:
        """Poll until `condition()` is true. On timeout, raise MesosctlError with the text from `make_message()`."""
        # Requests fail while the host is down, or a leader is being elected.
        if not wait_until(condition, timeout=self.timeout, interval=POLL, ignoring=(MesosctlError,)):
            raise MesosctlError(make_message(), fix=f"{advice}; {FAILURE_ADVICE}")


def _format_host_names(hosts: Sequence[Host]) -> str:
    return host_list((host.name for host in hosts), 60)
