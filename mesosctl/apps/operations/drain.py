"""Drains a Mesos agent: moves its apps and pods to other agents, so that its host can be stopped.

Replacements start before anything is killed. First the agent stops getting new tasks. Then each app is scaled up by the
number of instances that it has on this agent. Once the new instances are ready, the old instances are killed and the
app is scaled back. Whatever cannot move is killed at the end, by the master's own drain call.

The original instance counts are saved in a file on the machine that runs mesosctl, so that an interrupted drain can be
resumed or undone.
"""

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from time import monotonic

from mesosctl.apps.inspection.apache_marathon import derive_availability
from mesosctl.apps.inspection.download_watch import DownloadWatch
from mesosctl.apps.inspection.judgement import discount_earlier_refusals
from mesosctl.apps.inspection.waiting import POLL_SECONDS, DeploymentError, fetch_app_states
from mesosctl.apps.operations import drain_plan
from mesosctl.apps.operations.drain_plan import Move, Moves
from mesosctl.clients import workloads
from mesosctl.clients.errors import Locked, Unavailable
from mesosctl.clients.jobs import ActiveRun, runs_by_host
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.master import Agent, Master, is_agent_of_host
from mesosctl.clients.state import AppState, find_waiting
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.private_files import lock_state_folder, write_private
from mesosctl.model.state import ClusterState
from mesosctl.shared.marathon_model.answers.balancers import CONFIRM_SECONDS
from mesosctl.shared.marathon_model.answers.diagnosis import Symptom
from mesosctl.shared.marathon_model.answers.ports import Availability, InstanceAvailability
from mesosctl.shared.marathon_model.answers.release import StartupCheck, find_release_failure
from mesosctl.shared.marathon_model.answers.status import AppWarning, WarningCode
from mesosctl.shared.marathon_model.answers.verdict import Change, Code, Finding, Verdict
from mesosctl.support.default_timeout import DefaultTimeout
from mesosctl.support.polling import wait_until
from mesosctl.support.text import plural
from mesosctl.transport import TransportError

Workloads = Mapping[str, AppState]
"""The state of all apps and pods, by id."""


class Drain:
    """The drain of one host. Each step can be repeated, so an interrupted drain can be run again.

    `marathon` is None in a cluster without Marathon. `timeout` is in seconds, and applies to each wait separately.
    `waits_for_room` applies when no other agent has enough free resources for a task. If `waits_for_room` is true, the
    drain waits for resources. Otherwise the task is killed.
    """

    def __init__(
        self,
        master: Master,
        marathon: MarathonClient | None,
        cluster: Cluster,
        host: Host,
        timeout: float,
        *,
        waits_for_room: bool = True,
    ) -> None:
        self._master = master
        self._marathon = marathon
        self._cluster = cluster
        self._state = ClusterState(cluster.state_dir)
        self._host = host
        self._timeout = timeout
        self._waits_for_room = waits_for_room
        self._counts_file = self._state.drain(host.name)
        self._retry_advice = f"run this again, or cancel the drain: mesosctl undrain {host.name}"

    @property
    def is_unfinished(self) -> bool:
        return self._counts_file.exists()

    def read_workloads(self) -> Workloads:
        """Return all apps and pods of the cluster."""
        return self._fetch_workloads()

    def plan(self, successor: str = "") -> Moves:
        """Return what a drain would do now.

        `successor` is the host name of a new agent that is going to replace this agent. If it is given, plan as if the
        successor had already joined, with this agent's resources and attributes.
        """
        states = self._fetch_workloads()
        plan = self._make_plan(states, successor)
        moved_ids = {move.app for move in plan.moves}
        leaving = [state for id, state in states.items() if id in moved_ids]
        return replace(plan, discarded_data=self._find_discarded_data(leaving))

    def run(self, confirmed: Moves, on_progress: Callable[[str], None]) -> None:
        """Drain the agent, and return once it has no tasks. `on_progress` is called with progress messages.

        `confirmed` is the plan that the operator has seen. An app loses a task without a replacement only if the
        confirmed plan announced that loss. If the drain cannot continue, this method raises MesosctlError, and the apps
        keep running.
        """
        self._refuse_concurrent_drain(confirmed)
        self._wait_for_deployments(confirmed.agent, on_progress)
        self.deactivate()
        on_progress(f"{self._host.name} no longer accepts new tasks")

        # Tasks may have come and gone while the operator was reading the plan.
        current = self._fetch_workloads()
        plan = self._make_plan(current)
        plan.check_against(confirmed, self._host.name, f"to see the new plan, {self._retry_advice}")

        if self._marathon:
            with self._explain_locks(f"wait for that deployment, then {self._retry_advice}"):
                self._move_instances(self._marathon, plan, current, on_progress)
            self._wait_for_balancers(plan)
            self._wait_for_jobs(plan.agent, on_progress)
        if plan.agent.state != "DRAINED":
            self._kill_remaining_tasks(plan.agent)
        if self._marathon:
            self._check_balancers(self._marathon, plan)

    def deactivate(self) -> None:
        """Stop the agent from getting new tasks."""
        if not (agent := self._master.agent(self._host)).deactivated:
            self._master.deactivate(agent)

    def undo(self) -> None:
        """Scale back the apps that an interrupted drain has left scaled up, and let the agent get tasks again."""
        if self._marathon and self.is_unfinished:
            fix = "wait for that deployment, or end it with `mesosctl app cancel APP`; then run this again"
            with self._explain_locks(fix):
                self._scale_back(self._marathon)
        if (agent := self._master.find(self._host)) and agent.deactivated:
            self._master.reactivate(agent)

    def _fetch_workloads(self) -> Workloads:
        return workloads.read_states(self._marathon) if self._marathon else {}

    def _make_plan(self, states: Workloads, successor: str = "") -> Moves:
        agent, agents = self._master.agent(self._host), self._master.agents()
        if successor and not any(listed.hostname == successor for listed in agents):
            agents.append(drain_plan.make_successor(agent, successor))

        marathon_id = self._marathon.framework_id() if self._marathon else None
        other_frameworks = tuple(name for id, name in self._master.frameworks(agent).items() if id != marathon_id)
        original_counts = self._read_original_counts(states)
        moves = drain_plan.plan_moves(
            agent,
            agents,
            states,
            original_counts,
            waits_for_room=self._waits_for_room,
            silent=self._list_down_agents(agents),
        )
        return Moves(agent, moves, other_frameworks, self._list_job_runs(agent))

    def _find_discarded_data(self, leaving: Sequence[AppState]) -> tuple[Finding, ...]:
        """Ask Marathon which of these apps lose data when their containers are replaced, as in a restart."""
        docker_apps = tuple(state.id for state in leaving if (state.spec.get("container") or {}).get("docker"))
        if not (self._marathon and docker_apps):
            return ()
        restart = self._marathon.verdict(Change(restarts=docker_apps, force=True)) or Verdict()
        return tuple(mistake for mistake in restart.mistakes if mistake.code == Code.UNCOVERED_VOLUME)

    def _list_down_agents(self, agents: Sequence[Agent]) -> list[str]:
        """Return the names of the inventory's other agent hosts whose agents are down.

        An agent that was deliberately deactivated does not count as down, although the master does not report it as
        `connected`.
        """
        responding = [agent for agent in agents if agent.connected or agent.deactivated]
        others = (host for host in self._cluster.with_role(Role.AGENT) if host.name != self._host.name)
        return [host.name for host in others if not any(is_agent_of_host(agent, host) for agent in responding)]

    def _list_job_runs(self, agent: Agent) -> tuple[ActiveRun, ...]:
        return runs_by_host(self._marathon).get(agent.hostname, ()) if self._marathon else ()

    def _refuse_concurrent_drain(self, plan: Moves) -> None:
        """Raise RefusedError if the unfinished drain of another host has scaled up one of this plan's apps.

        Otherwise this drain would mistake the app's temporary instance count for its original count.
        """
        apps = {move.app for move in plan.moves}
        for other in self._cluster.hosts:
            shared = _read_saved_counts(self._state.drain(other.name)).keys() & apps
            if shared and other.name != self._host.name:
                raise RefusedError(
                    f"the drain of {other.name} has not finished moving {', '.join(sorted(shared))}",
                    fix=f"wait for it, run it again, or cancel it: mesosctl undrain {other.name}. Then run this again",
                )

    def _wait_for_deployments(self, agent: Agent, on_progress: Callable[[str], None]) -> None:
        """Wait until no app on the agent is being deployed. Apps that this drain itself has scaled up are ignored.

        Scaling an app would cancel its deployment, and that deployment may still need this agent.
        """

        def list_deploying(current: Workloads) -> list[str]:
            scaled_up = self._read_original_counts(current)
            return [id for id, app in current.items() if app.actions and app.on(agent) and id not in scaled_up]

        if ids := list_deploying(self._fetch_workloads()):
            on_progress(f"waiting for the deployment of {', '.join(ids)}")
            if self._poll_workloads(lambda current: not list_deploying(current)) is None:
                fix = f"let it finish or cancel it (mesosctl app show {ids[0]}), then {self._retry_advice}"
                raise DeploymentError(f"{', '.join(ids)} is still being deployed after {self._timeout:g} s", fix=fix)

    def _move_instances(
        self, marathon: MarathonClient, plan: Moves, current: Workloads, on_progress: Callable[[str], None]
    ) -> None:
        """Scale the apps up, kill their old tasks once the replacements are ready, and scale the apps back."""
        moving = [move for move in plan.moves if move.replaced]
        original_counts = self._read_original_counts(current) | {move.app: move.instances for move in moving}
        scaled_up_counts = {move.app: move.instances + len(move.replaced) for move in moving}
        # For each app, the file has the original count and the temporary count.
        saved_counts = {
            id: (instances, max(current[id].desired_instances, scaled_up_counts.get(id, 0)))
            for id, instances in original_counts.items()
        }

        # Save the counts before anything is scaled, so that an interrupted drain can restore them.
        with lock_state_folder(self._state):
            # Check again, because two drains may have begun at the same moment.
            self._refuse_concurrent_drain(plan)
            write_private(self._counts_file, json.dumps(saved_counts))

        for id, instances in scaled_up_counts.items():
            if current[id].desired_instances != instances:
                workloads.scale(marathon, current[id], instances, check=StartupCheck(is_move=True))

        for move in moving:
            on_progress(f"{move.app}: waiting for its replacement; `mesosctl app show {move.app}` shows the progress")
            self._replace_tasks(marathon, plan.agent, move)
            on_progress(f"{move.app}: moved {plural(len(move.replaced), 'instance')}")
            for warning in _list_warnings(marathon, move.app, WarningCode.PORT_UNANSWERED):
                on_progress(f"warning: {move.app}: {warning.message}; {warning.fix}")
        self._scale_back(marathon)

    def _replace_tasks(self, marathon: MarathonClient, agent: Agent, move: Move) -> None:
        """Wait for an app's replacements, then kill its old tasks."""
        downloads = DownloadWatch()
        may_retire = partial(self._has_working_replacements, marathon, agent, move, waiting_since=monotonic())
        while not (current := self._poll_workloads(may_retire)):
            may_wait_longer = current is None and isinstance(self._timeout, DefaultTimeout)
            if not (may_wait_longer and downloads.has_advanced(fetch_app_states(marathon, [move.app]).values())):
                break
        if current is None:
            raise self._make_timeout_error(marathon, move.app)

        # If someone else has scaled the app meanwhile, leave its tasks alone.
        is_still_scaled_up = move.app in self._read_original_counts(current)
        remaining = current[move.app].on(agent) if is_still_scaled_up else []
        if old_tasks := [instance.task for instance in remaining if instance.task in move.replaced]:
            workloads.retire(marathon, current[move.app], old_tasks)

    def _make_timeout_error(self, marathon: MarathonClient, id: str) -> DeploymentError:
        if obstacle := find_waiting(marathon.queue(), id):
            return DeploymentError(
                f"{id} has no replacement after {self._timeout:g} s: {obstacle}",
                fix=f"make room on other agents or repair the app, then {self._retry_advice}",
            )
        return DeploymentError(
            f"the replacement of {id} is not ready after {self._timeout:g} s: {_describe_progress(marathon, id)}",
            fix=self._advise_repair(id),
        )

    def _advise_repair(self, id: str) -> str:
        return (
            f"see why with `mesosctl app logs {id}`, repair the cause, and run this again.\n"
            f"  To change the app's definition, first cancel the drain: mesosctl undrain {self._host.name}"
        )

    def _has_working_replacements(
        self, marathon: MarathonClient, agent: Agent, move: Move, current: Workloads, *, waiting_since: float
    ) -> bool:
        """Return whether an app's old tasks may be killed. Raise DeploymentError if a new port stays closed."""
        if (app := current.get(move.app)) is None:
            return True

        # Tasks on the drained agent do not count. They may be unhealthy, and that may be the very reason for the drain.
        required = min(move.required_elsewhere, app.desired_instances)
        candidates = {instance.task for instance in app.outside(agent) if instance.ready}
        if len(candidates) < required:
            return False

        elsewhere = [instance for instance in _fetch_availability(marathon, app) if instance.id in candidates]
        if (
            sum(instance.state == Availability.AVAILABLE or instance.may_be_standby for instance in elsewhere)
            >= required
        ):
            return True

        closed_ports = discount_earlier_refusals(_list_closed_ports(elsewhere), monotonic() - waiting_since)
        if failure := find_release_failure(closed_ports):
            raise DeploymentError(
                f"the replacement of {move.app} {failure.message}\n  Its instances on {self._host.name} keep running.",
                fix=f"{self._advise_repair(move.app)}\n"
                "  An app that only starts slowly needs a health check.\n"
                "  If it can listen only after the old instance has stopped, an outage is unavoidable. "
                f"In that case, first run: mesosctl app kill {move.app} {agent.hostname}",
            )
        return False

    def _scale_back(self, marathon: MarathonClient) -> None:
        current = self._fetch_workloads()
        for id, instances in self._read_original_counts(current).items():
            workloads.scale(marathon, current[id], instances)
        self._counts_file.unlink(missing_ok=True)

    def _wait_for_balancers(self, plan: Moves) -> None:
        """Wait until Marathon has signalled the replaced tasks. The master would not wait for their requests."""
        replaced = {task for move in plan.moves for task in move.replaced}

        def are_signalled(current: Workloads) -> bool:
            instances = (instance for app in current.values() for instance in app.on(plan.agent))
            return not any(instance.task in replaced and instance.state == "TASK_RUNNING" for instance in instances)

        if replaced:
            self._poll_workloads(are_signalled, timeout=min(self._timeout, CONFIRM_SECONDS + 1))

    def _check_balancers(self, marathon: MarathonClient, plan: Moves) -> None:
        """Raise DeploymentError if a live host routes only to the tasks that this drain has stopped."""
        for move in plan.moves:
            if move.replaced and (stale := _list_warnings(marathon, move.app, WarningCode.STALE_BALANCER)):
                fix = f"{stale[0].fix}. {self._host.name} is drained; to continue, run this again"
                raise DeploymentError(f"{move.app}: {stale[0].message}", fix=fix)

    def _wait_for_jobs(self, agent: Agent, on_progress: Callable[[str], None]) -> None:
        """Give the jobs that run on the agent time to finish, because jobs cannot move.

        After the timeout the drain goes on, and the jobs are killed with the remaining tasks.
        """
        if runs := self._list_job_runs(agent):
            on_progress(f"waiting up to {self._timeout:g} s for {', '.join(map(str, runs))}")
            if self._poll_workloads(lambda _: not self._list_job_runs(agent)) is None:
                for run in self._list_job_runs(agent):
                    on_progress(f"killing {run}, which has not finished")

    def _kill_remaining_tasks(self, agent: Agent) -> None:
        """Let the master kill what is left, and wait until all tasks have ended."""
        self._master.drain(agent)

        def is_drained() -> bool:
            # If the leading master changes, the new leader does not list the agent until the agent has registered
            # again.
            listed = self._master.find(self._host)
            return listed is not None and listed.state == "DRAINED"

        if not wait_until(is_drained, timeout=self._timeout, interval=POLL_SECONDS):
            fix = f"`mesosctl logs mesos-agent --limit {self._host.name}` shows why; then run this again"
            raise MesosctlError(f"{self._host.name} still has tasks after {self._timeout:g} s", fix=fix)

    def _read_original_counts(self, current: Workloads) -> dict[str, int]:
        """Return the original instance count of each app that this drain has scaled up.

        The file has an app's original count and its temporary count, such as 4 and 6. The app counts as scaled up only
        if its current count is above the first and at most the second, here 5 or 6. Any other count means that the app
        has been scaled back, or that someone else has scaled it.
        """
        counts = _read_saved_counts(self._counts_file).items()
        return {
            id: count
            for id, (count, temporary_count) in counts
            if id in current and count < current[id].desired_instances <= temporary_count
        }

    def _poll_workloads(self, condition: Callable[[Workloads], bool], timeout: float = 0) -> Workloads | None:
        """Poll the state of the apps and pods until `condition` is true, and return that state, or None on timeout."""
        current: Workloads = {}

        def holds_now() -> bool:
            nonlocal current
            current = self._fetch_workloads()
            return condition(current)

        # These errors occur while a new Marathon leader is being elected. Keep polling after them.
        election_errors = (TransportError, Unavailable)
        is_met = wait_until(
            holds_now, timeout=timeout or self._timeout, interval=POLL_SECONDS, ignoring=election_errors
        )
        return current if is_met else None

    @contextmanager
    def _explain_locks(self, fix: str) -> Iterator[None]:
        """Turn Marathon's refusal to scale an app that is being deployed into a DeploymentError with this advice."""
        try:
            yield
        except Locked as error:
            raise DeploymentError(f"an app of {self._host.name} cannot be scaled: {error.what}", fix=fix) from None


def _list_warnings(marathon: MarathonClient, id: str, code: WarningCode) -> list[AppWarning]:
    overview = marathon.overview(id)
    return [warning for warning in overview.warnings if warning.code == code] if overview else []


def _fetch_availability(marathon: MarathonClient, app: AppState) -> Sequence[InstanceAvailability]:
    reported = marathon.availability(app.id)
    return derive_availability(app) if reported is None else reported


def _list_closed_ports(instances: Sequence[InstanceAvailability]) -> list[Symptom]:
    return [instance.symptom for instance in instances if instance.symptom and not instance.may_be_standby]


def _describe_progress(marathon: MarathonClient, id: str) -> str:
    """Return why an app's replacements are not ready, although all of them have been launched."""
    app = fetch_app_states(marathon, [id]).get(id)
    if app and (closed_ports := _list_closed_ports(_fetch_availability(marathon, app))):
        return closed_ports[0].reason
    return app.progress if app and app.progress and not app.has_health_checks else "it is not healthy yet"


def _read_saved_counts(path: Path) -> dict[str, tuple[int, int]]:
    """Return the original and the temporary instance count of each app that a drain has scaled up."""
    try:
        counts = json.loads(path.read_text(encoding="utf-8"))
    except OSError, ValueError:
        return {}
    # An entry is normally a pair. An entry that is a single number is the original count. For its temporary count,
    # assume the highest possible value: a drain at most doubles an app's instances.
    return {id: (saved[0], saved[1]) if isinstance(saved, list) else (saved, 2 * saved) for id, saved in counts.items()}
