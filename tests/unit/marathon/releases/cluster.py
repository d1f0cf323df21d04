"""Carries out the steps of a scenario, with the requests that mesosctl's commands send to Marathon."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from copy import deepcopy
from typing import Any

from msgspec.structs import replace

from mesosctl.runtime.marathon.core.deployments import LockedError
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.core.structs import Deployment
from mesosctl.shared.marathon_model import App, parse_app, put, update_app
from mesosctl.shared.marathon_model.answers.release import StartupCheck, find_release_failure
from tests.helpers.runtime.marathon_core import START
from tests.unit.marathon.releases import steps
from tests.unit.marathon.releases.agents import HOSTS, TASK_CPUS, Agents, Program, Routes, Task, get_program
from tests.unit.marathon.releases.leaders import EarlierLeader, EndlessWrites, Leader
from tests.unit.marathon.releases.referee import BrokenInvariant, Invariant, Referee, Request
from tests.unit.marathon.releases.steps import APPS, WEB, WORKER, Scenario, Sender, Shape, Step
from tests.unit.marathon.releases.traffic import Traffic

TIMEOUT_SECONDS = 600
DRAIN_SECONDS = 90
AFTERMATH_SECONDS = 30
"""How long the cluster is watched after the last step, even if nothing more has to happen."""
VOLUME = {"containerPath": "data", "mode": "RW", "persistent": {"size": 64}}

Command = Iterator[None]
"""A running command of mesosctl. It yields to wait for a second."""


class Cluster:
    """One run of a scenario. `log` gets a line for each step, and for each change of an app's tasks."""

    def __init__(self, scenario: Scenario) -> None:
        self._scenario = scenario
        self._shapes = {WEB: scenario.web, WORKER: scenario.worker}
        self._agents = Agents({id: shape.timings for id, shape in self._shapes.items()})
        self._referee = Referee(self._agents)
        self._traffic = Traffic(self._agents, self._referee)
        self._store: dict[str, bytes] = {}
        self._leader = Leader(self._store, self._agents, self._check_kill)
        self._commands: list[Command] = []
        self._versions: dict[str, list[str]] = {id: [] for id in APPS}
        self._successes: set[tuple[str, str]] = set()
        self._descriptions: dict[str, str] = {}
        self._before_scaling: dict[str, App] = {}
        """By the id of each deployment that has only scaled an app, the app before it."""
        self.log: list[str] = []

    @property
    def _marathon(self) -> Marathon:
        return self._leader.marathon

    def play(self) -> None:
        """Deploy working apps, take the steps, and let the cluster come to rest. Raise BrokenInvariant on the way."""
        try:
            self._take_steps()
            self._come_to_rest()
        except EndlessWrites as error:
            raise BrokenInvariant(Invariant.PROGRESS, f"Marathon writes {error} without end") from None

    def _take_steps(self) -> None:
        self._create_apps(self._shapes)
        if self._scenario.is_full:
            self._agents.slots = {host: self._agents.count_tasks(host) for host in HOSTS}
            self._send({"/waiting": {"cmd": "v1 PORTLESS", "cpus": TASK_CPUS, "mem": 32}})
        self._back_up()
        self.log.clear()

        for step in self._scenario.steps:
            self._write_log(repr(step))
            with suppress(LockedError):
                self._take(step)

    def _come_to_rest(self) -> None:
        if not self._leader.judges_releases:
            self._elect(steps.Elect())
        self._wait(AFTERMATH_SECONDS)
        # Up to five instances of each app may be replaced one at a time, and then be rolled back.
        declared = sum(one.start + one.stop + one.interval for one in self._agents.timings.values())
        deadline = self._agents.now + 2 * TIMEOUT_SECONDS + 10 * declared
        while unfinished := self._referee.find_unfinished():
            if self._agents.now > deadline:
                raise unfinished
            self._wait(10)

    def _take(self, step: Step) -> None:
        if isinstance(step, steps.Elect):
            self._elect(step)
            return

        self._observe_marathon()
        match step:
            case steps.Wait(seconds):
                self._wait(seconds)
            case steps.Apply(web, worker, sender, force, stable, routes):
                programs = zip(APPS, (web, worker), strict=True)
                versions = {id: self._name_version(id, program, routes) for id, program in programs if program}
                self._release(versions, sender, force=force, stable=stable)
            case steps.Restart(id, sender, force):
                self._release({id: self._marathon.apps[id].cmd}, sender, force=force)
            case steps.RollBack(id):
                self._roll_back(id)
            case steps.Scale(instances, id, force):
                self._scale(id, instances, force=force)
            case steps.Kill(id, scale):
                tasks = self._agents.list_tasks(id)[:1]
                self._referee.requested_kills.update(task.id for task in tasks)
                self._kill(id, tasks, scale=scale)
            case steps.Exit(id):
                self._exit_old_task(id)
            case steps.Falter(id):
                for task in self._agents.list_tasks(id):
                    if task.has_passed_check:
                        task.failures_to_come = (task.timings.max_failures or 4) - 1
            case steps.BreakStarts(seconds):
                self._agents.starts_fail_until = self._agents.now + seconds
            case steps.Cancel(id, keep, is_plain):
                for deployment in self._marathon.list_deployment_ids(id):
                    self._cancel(deployment, keep=keep, is_plain=is_plain)
            case steps.Drain(host):
                self._commands.append(self._drain(host))
            case steps.LoseClients():
                self._lose_clients()
            case steps.BackUp():
                self._back_up()
            case steps.Restore():
                self._restore()

    def _exit_old_task(self, id: str) -> None:
        for task in self._agents.list_tasks(id):
            if task.runs and task.version != self._marathon.apps[id].cmd:
                self._referee.note_exit(task)
                task.exits_after = task.age
                self._wait(1)
                return

    # Time and leaders.

    def _wait(self, seconds: int) -> None:
        for _ in range(seconds):
            self._observe_marathon()
            self._leader.advance()
            self._observe_marathon()
            if self._scenario.routes:
                self._traffic.follow(self._marathon)
                self._traffic.send_requests()
            for command in list(self._commands):
                try:
                    next(command)
                except StopIteration:
                    self._commands.remove(command)
            self._leader.deliver_news()
            self._referee.observe_tasks()
            self._log_changes()

    def _observe_marathon(self) -> None:
        """Let Marathon store its decisions, and show the referee its rollbacks and its reports of success."""
        self._leader.flush()
        self._referee.check_own_changes(self._marathon.apps)
        for id, app in self._referee.apps.items():
            if app.request and (id, app.request.id) not in self._successes and self._has_succeeded(id, app.request):
                self._successes.add((id, app.request.id))
                self._referee.check_success(id)

            release = self._leader.find_release(id)
            is_rolled_back = release and release.state == "rolled-back"
            if is_rolled_back and (id, release.deployment) not in self._successes:
                self._successes.add((id, release.deployment))
                self._referee.check_success(id)

    def _has_succeeded(self, id: str, request: Request) -> bool:
        release = self._leader.find_release(id)
        return release is not None and (release.id, release.state) == (request.id, "succeeded")

    def _check_kill(self, task: Task) -> None:
        self._referee.check_own_changes(self._marathon.apps)
        self._referee.check_kill(task)

    def _elect(self, step: steps.Elect) -> None:
        if self._scenario.routes:
            self._traffic.note_election(self._marathon)
        for _ in range(step.after):
            self._agents.advance()
        self._leader = (EarlierLeader if step.is_earlier else Leader)(self._store, self._agents, self._check_kill)
        if not self._referee.is_judging:
            running = {one.task_id for id in APPS for one in self._marathon.instances(id) if one.is_running}
            self._referee.note_end_of_earlier_leader(running)
            self._traffic.forget_tasks()  # That leader has not stored which version it routed to.
        self._referee.is_judging = self._leader.judges_releases

    def _back_up(self) -> None:
        if self._leader.judges_releases:
            running = {task.id for task in self._agents.tasks.values() if not task.is_killed}
            self._backup = dict(self._store), deepcopy(self._referee.apps), running

    def _restore(self) -> None:
        store, expectations, known_tasks = deepcopy(self._backup)
        self._lose_clients()
        self._traffic.forget_tasks()
        self._store = store
        self._elect(steps.Elect())
        self._referee.apps = expectations
        # To restore a backup is to ask for the end of all tasks that it does not have.
        self._referee.requested_kills |= self._agents.tasks.keys() - known_tasks

    def _lose_clients(self) -> None:
        self._commands.clear()
        self._agents.deactivated = None

    # Requests.

    def _create_apps(self, shapes: Mapping[str, Shape]) -> None:
        versions = {id: self._name_version(id, shape.first, self._scenario.routes) for id, shape in shapes.items()}
        deployment = self._send(
            {
                id: _define_app(shape, is_full=self._scenario.is_full) | self._define_version(id, versions[id])
                for id, shape in shapes.items()
            }
        )
        self._referee.note_request(Request(deployment.id, versions, Sender.PLAIN), self._marathon.apps)
        while self._marathon.deployments or self._referee.find_unfinished() or self._has_starting_tasks():
            assert self._agents.now < START + 4 * TIMEOUT_SECONDS
            self._wait(1)
        self._wait(15 + max(shape.timings.interval * shape.has_health_check for shape in shapes.values()))
        for app in self._referee.apps.values():
            app.is_unprotected = False

    def _has_starting_tasks(self) -> bool:
        return any(task.program.ever_listens and not task.listens for task in self._agents.tasks.values())

    def _name_version(self, id: str, program: Program, routes: Routes | None) -> str:
        if self._shapes[id].has_health_check and program in (Program.PORTLESS, Program.IGNORES_PORT):
            program = Program.SLOW
        self._versions[id].append(f"v{len(self._versions[id]) + 1} {program.name}")
        version, known = self._versions[id][-1], self._agents.routes
        if routes and self._shapes[id].has_volume:
            routes = replace(routes, index=0)  # The simulated agents cannot add ports to a reservation.
        if self._scenario.routes:
            known[id, version] = routes or known[id, self._marathon.apps[id].cmd]
        return version

    def _define_version(self, id: str, version: str) -> dict[str, Any]:
        if get_program(version) is Program.PORTLESS:
            return {"cmd": version, "portDefinitions": [], "labels": {}}
        shape, routes = self._shapes[id], self._agents.routes.get((id, version))
        check = {
            "protocol": "HTTP",
            "portIndex": routes.index if routes else 0,
            "intervalSeconds": shape.timings.interval,
            "timeoutSeconds": 1,
            "gracePeriodSeconds": shape.timings.start + shape.timings.spare_grace,
            "maxConsecutiveFailures": shape.timings.max_failures,
        }
        ports = routes.make_fields(id) if routes else {"portDefinitions": [{"port": 0}]}
        return {"cmd": version, "healthChecks": [check] if shape.has_health_check else [], **ports}

    def _send(
        self,
        changes: Mapping[str, dict[str, Any]],
        check: StartupCheck | None = None,
        *,
        force: bool = False,
        sources: Mapping[str, str] = {},
    ) -> Deployment:
        """Change these fields of these apps. An app whose `cmd` is set to its present value is restarted."""
        marathon, restart = self._marathon, []
        root = marathon.root
        for id, fields in changes.items():
            app, raw = marathon.apps.get(id), {"id": id, **fields}
            root = put(root, update_app(app, raw, partial=True) if app else parse_app(raw))
            if app and app.cmd == fields.get("cmd"):
                restart.append(id)
        check = self._leader.read_check(check)
        planned = marathon.plan_update(marathon.root, root, restart=restart, startup_check=check)
        if force and check is None:
            self._note_plain_override(planned.deployment.affected)
        return marathon.commit_update(planned._replace(image_sources=sources), force=force)

    def _note_plain_override(self, ids: Collection[str]) -> None:
        """In Marathon's own API, a forced request stops another plain deployment for all its apps."""
        for progress in self._marathon.deployments:
            affected = set(progress.deployment.affected)
            if progress.deployment.startup_check is None and not affected.isdisjoint(ids):
                for id in affected.difference(ids):
                    self._referee.note_stop(id)

    def _release(
        self,
        versions: Mapping[str, str],
        sender: Sender,
        *,
        force: bool,
        stable: int = 5,
        sources: Mapping[str, str] = {},
    ) -> None:
        changes = {id: self._define_version(id, version) for id, version in versions.items()}
        deployment = self._send(changes, _make_check(sender, stable), force=force, sources=sources)
        request = Request(deployment.id, versions, sender, 0 if sender is Sender.PLAIN else stable)
        self._referee.note_request(request, self._marathon.apps)
        self._observe_marathon()
        if sender in (Sender.WAITING, Sender.EARLIER_CLIENT):
            self._commands.append(self._follow(request, deployment.version))

    def _roll_back(self, id: str) -> None:
        earlier = self._versions[id][: self._versions[id].index(self._marathon.apps[id].cmd)]
        proven = self._referee.apps[id].proven
        if sound := [version for version in earlier if self._referee.is_sound_version(id, version)]:
            self._release({id: sound[-1]}, Sender.NO_WAIT, force=True, sources={id: proven.get(sound[-1], "")})

    def _scale(self, id: str, instances: int, check: StartupCheck | None = None, *, force: bool) -> None:
        before, was_idle = self._marathon.apps[id], not self._marathon.list_deployment_ids(id)
        deployment = self._send({id: {"instances": instances}}, check, force=force)
        if was_idle:
            self._before_scaling[deployment.id] = before
        self._referee.note_scaling(self._marathon.apps[id], is_move=bool(check and check.is_move))
        self._observe_marathon()

    def _kill(self, id: str, tasks: list[Task], *, scale: bool) -> None:
        if scale:
            self._note_plain_override([id])
        self._marathon.kill([task.id for task in tasks], scale=scale, force=True)
        if scale:
            self._referee.note_scaling(self._marathon.apps[id])
        self._observe_marathon()

    def _cancel(self, deployment: str, *, keep: bool = False, is_plain: bool) -> None:
        affected = self._list_affected(deployment)
        plans = {id: self._marathon.diagnose(self._marathon.apps[id]).deploying for id in affected}
        self._marathon.cancel(deployment, force=keep, startup_check=None if is_plain else StartupCheck())
        for id in () if keep else affected:
            if before := self._before_scaling.get(deployment):
                self._referee.check_result(self._marathon.apps[id], before.version, before.instances)
            if not is_plain:
                self._referee.check_result(
                    self._marathon.apps[id], plans[id].cancel_version, plans[id].cancel_instances
                )

        for id, app in list(self._referee.apps.items()):
            if keep and id in affected:
                self._referee.note_stop(id)
                if not self._leader.judges_releases:
                    # As the upgrade notes say, 0.8.0 keeps no trace of the move, so its instances pass for standbys.
                    leaving = (task for task in self._agents.list_tasks(id) if task.host == self._agents.deactivated)
                    self._referee.requested_kills.update(task.id for task in leaving)
            elif keep and app.request and app.request.id == deployment:
                app.must_roll_back = False  # the release stops too, although a scaling has taken over its deployment
            elif (
                id in affected
                and deployment in self._before_scaling
                and self._marathon.apps[id].cmd == app.definition.cmd
            ):
                self._referee.note_scaling(self._marathon.apps[id])
            elif self._marathon.apps[id].version != app.definition.version:
                self._referee.check_cancellation(self._marathon.apps[id], is_plain=is_plain)
        self._observe_marathon()

    def _list_affected(self, deployment: str) -> list[str]:
        return [id for id in APPS if deployment in self._marathon.list_deployment_ids(id)]

    # Commands that keep running.

    def _follow(self, request: Request, version: str) -> Command:
        """Poll a release as `app apply` does, and cancel it if it fails and the leader will not roll it back."""
        while affected := self._list_affected(request.id):
            for id in affected:
                release = self._leader.find_release(id)
                is_left_to_marathon = release and release.id == request.id and release.rolls_back
                if is_left_to_marathon or (request.sender is Sender.WAITING and self._referee.apps[id].is_restarted):
                    continue
                if find_release_failure(self._marathon.diagnose(self._marathon.apps[id]).symptoms, since=version):
                    self._cancel(request.id, is_plain=request.sender is Sender.EARLIER_CLIENT)
                    return
            yield
            yield

    def _drain(self, host: str) -> Command:
        """Move the apps off a host that has no volumes, one after the other, and then let it take tasks again."""
        if self._agents.deactivated or self._agents.has_volumes(host):
            return
        self._agents.deactivated = host
        for id in APPS:
            if not self._marathon.list_deployment_ids(id):
                yield from self._move(id, host)
        self._agents.deactivated = None

    def _move(self, id: str, host: str) -> Command:
        count = self._marathon.apps[id].instances
        leaving = [task for task in self._agents.list_tasks(id) if task.host == host and task.runs]
        if not leaving:
            return

        self._scale(id, count + len(leaving), StartupCheck(is_move=True), force=False)
        version = self._marathon.apps[id].version
        for _ in range(DRAIN_SECONDS):
            yield
            if self._marathon.apps[id].version != version:
                return
            if self._count_available_elsewhere(id, host) >= count:
                if self._referee.apps[id].seems_to_have_standby:
                    # Marathon then does not wait for the added instances to listen, so this kill is not judged.
                    self._referee.requested_kills.update(task.id for task in leaving)
                self._kill(id, leaving, scale=True)
                return
        self._scale(id, count, force=True)

    def _count_available_elsewhere(self, id: str, host: str) -> int:
        instances = self._marathon.list_availability(self._marathon.apps[id])
        return sum(instance.state == "available" and instance.host != host for instance in instances)

    # The log.

    def _log_changes(self) -> None:
        for id, app in self._marathon.apps.items():
            tasks = (
                task.version.split()[0] + ("" if task.listens else "(closed)") for task in self._agents.list_tasks(id)
            )
            release = self._leader.find_release(id)
            description = (
                f"{app.instances} x {app.cmd}, {release.state if release else 'no release'}: {' '.join(tasks)}"
            )
            if description != self._descriptions.get(id):
                self._descriptions[id] = description
                self._write_log(f"  {id} {description}")

    def _write_log(self, text: str) -> None:
        self.log.append(f"{self._agents.now - START:4.0f} s {text}")


def _make_check(sender: Sender, stable: int) -> StartupCheck | None:
    if sender is Sender.WAITING:
        return StartupCheck(
            stable_seconds=stable, rolls_back=True, timeout_seconds=TIMEOUT_SECONDS, extends_timeout=True
        )
    return None if sender is Sender.PLAIN else StartupCheck(stable_seconds=stable)


def _define_app(shape: Shape, *, is_full: bool) -> dict[str, Any]:
    minimum, over = shape.minimum_capacity, shape.over_capacity
    if shape.has_volume:
        minimum, over = min(minimum, 0.5), 0
    strategy = {"minimumHealthCapacity": minimum, "maximumOverCapacity": over}
    return {
        "cpus": TASK_CPUS,
        "mem": 32,
        "instances": shape.instances,
        "taskKillGracePeriodSeconds": shape.timings.stop,
        # Without a strategy, an old instance may give way to its successor.
        **({} if is_full and minimum == 1 else {"upgradeStrategy": strategy}),
        "dependencies": [WEB] if shape.depends_on_web else [],
        **({"container": {"type": "MESOS", "volumes": [VOLUME]}} if shape.has_volume else {}),
    }
