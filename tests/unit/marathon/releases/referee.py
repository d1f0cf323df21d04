"""The invariants of releases. They are judged by what the user asked for and by what really listens."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum

from mesosctl.shared.marathon_model import App, config_version
from tests.unit.marathon.releases.agents import Agents, Program, Task, get_program
from tests.unit.marathon.releases.steps import APPS, WEB, Sender

PROOF_SECONDS = 45
"""After all instances have listened for this long, Marathon must know that their version works."""
RELEARN_SECONDS = 10
"""How long a program needs to become stable once it listens."""
LISTEN_SECONDS = 60
"""The start-up time of an app without a health check."""
PROBE_SECONDS = 3
"""The longest pause between two probes of a starting port. Marathon cannot know that it has opened since."""


class Invariant(Enum):
    CAPACITY = "Marathon's own kills leave the working instances that upgradeStrategy demands"
    ROLLBACK = "a failed release is rolled back if that was asked for, to the last version that worked"
    SUCCESS = "a release or a rollback that is reported as complete has working instances"
    PROGRESS = "a version that works within its declared times is released, and not rolled back"
    UNDOING = "a restart keeps its definition, and a cancellation undoes only its deployment, as its plan says"
    SERVING = "an old instance that exits during a release is replaced, as far as upgradeStrategy demands"
    RULES = "a request never reaches an instance through another version's port or path rules"
    ACCESS = "a version is served with the password and networks of the newest definition, or else with its own"
    REQUESTS = "while an instance of a good version serves, only a version that works takes its requests away"
    HANDOVER = "whoever serves a URL keeps it until an instance of its successor is available"
    PROTECTION = "while a path moves, and either app protects it, it never answers publicly"
    ORDER = "a rollback undoes dependents before their dependencies, and new apps last"


class BrokenInvariant(AssertionError):
    def __init__(self, invariant: Invariant, details: str) -> None:
        super().__init__(f"{details}\nbut: {invariant.value}")
        self.invariant = invariant


@dataclass(frozen=True)
class Request:
    """A change that Marathon has accepted. `id` is that of its deployment, and `versions` is by app."""

    id: str
    versions: Mapping[str, str]
    sender: Sender
    stable: int = 5

    def is_outlasted_by(self, version: str) -> bool:
        """Return whether the version runs for as long as this request demands."""
        program = get_program(version)
        return program.exits_after - 1 > self.stable


@dataclass
class Expectation:
    """What the user may expect of one app."""

    definition: App
    request: Request | None = None
    """The request that led to the definition, or None if a rollback did."""
    must_roll_back: bool = False
    is_stopped: bool = False
    is_unprotected: bool = False
    """Whether a plain request has said that the definition's tasks count as working as soon as they run."""
    is_forgotten: bool = False
    """Whether Marathon has neither a record nor a working instance from which to learn the app's port."""
    seems_to_have_standby: bool = False
    """Whether Marathon 0.8.0 has left no record, but a task that is being killed and has closed its port."""
    worked: set[str] = field(default_factory=set)
    """The last version that has certainly worked, and those of which some instance has listened since then."""
    settled_seconds: int = 0
    proven: dict[str, str] = field(default_factory=dict)
    """The configuration of each version that has certainly worked."""
    is_restarted: bool = False
    is_accepted: bool = False
    """Whether the definition has certainly been deployed in a way that requires no port of it."""
    owed: int = 0
    """How many instances must work again, after an old one has exited."""
    count_before_drain: int | None = None
    """The number of instances before a drain raised it. A rollback may restore this or the raised number."""

    @property
    def is_hanging_unnoticed(self) -> bool:
        """Whether Marathon has neither a known port nor a health check by which to see that a version hangs."""
        return self.is_forgotten and not self.definition.healthChecks

    @property
    def may_ignore_port(self) -> bool:
        """Whether the last good version may be one without a port. Then a running process counts as working."""
        return not all(get_program(version).ever_listens for version in self.worked)


class Referee:
    """Follows a simulation, and raises BrokenInvariant. It does not judge Marathon 0.8.0."""

    def __init__(self, agents: Agents) -> None:
        self._agents = agents
        self.apps: dict[str, Expectation] = {}
        self.requested_kills: set[str] = set()
        self.is_judging = True
        self._too_short_lived: set[tuple[str, str]] = set()
        """The apps and versions that crash sooner than their latest release allows."""
        self._trial_seconds: dict[tuple[str, str], int] = {}
        self._tried: set[tuple[str, str]] = set()
        """The apps and versions of which Marathon must have seen an instance pass its trial."""
        self._commands: dict[tuple[str, str], str] = {}
        """The command that each app had at each of Marathon's timestamps."""
        self._relearned_at: dict[str, float] = {}
        """When the successor of Marathon 0.8.0 has had the time to rebuild its records."""

    def note_request(self, request: Request, definitions: Mapping[str, App]) -> None:
        for id, version in request.versions.items():
            if request.sender is Sender.PLAIN:
                # It ends the app's release, and with it the trials of earlier versions.
                self._too_short_lived = {entry for entry in self._too_short_lived if entry[0] != id}
            self._trial_seconds.setdefault((id, version), request.stable)
            self._too_short_lived.discard((id, version))
            if not request.is_outlasted_by(version) and version not in self.apps[id].worked:
                self._too_short_lived.add((id, version))

            is_new = id not in self.apps
            before = self.apps.setdefault(id, Expectation(definitions[id]))
            is_restart = not is_new and before.definition.cmd == version
            if is_restart and (before.is_unprotected or before.is_stopped) and self._runs_alone(id):
                self._accept(id)

            app = self._begin_version(definitions[id], request)
            app.is_restarted, app.is_accepted = is_restart, is_new or version in app.proven
            if app.is_accepted:
                app.worked.add(version)
            asks_for_rollback = request.sender is Sender.WAITING and not is_restart
            app.must_roll_back = asks_for_rollback and self.is_judging and app.definition.instances > 0
            app.is_unprotected = request.sender is Sender.PLAIN
            # A plain deployment does not wait until the old instances have been probed.
            is_unprobed = app.is_unprotected and self._agents.now < self._relearned_at.get(id, 0)
            app.is_forgotten |= is_unprobed and not app.definition.healthChecks

    def note_scaling(self, definition: App, *, is_move: bool = False) -> None:
        app = self.apps[definition.id]
        if definition.version != app.definition.version:
            app.count_before_drain = app.definition.instances if is_move else None
        app.definition, app.settled_seconds, app.owed = definition, 0, 0
        if not definition.instances:
            app.must_roll_back = False

    def note_stop(self, id: str) -> None:
        app = self.apps[id]
        app.is_stopped, app.must_roll_back, app.owed = True, False, 0

    def note_exit(self, task: Task) -> None:
        app = self.apps[task.app]
        is_protected = app.request and not (app.is_unprotected or app.is_stopped or app.definition.resident)
        is_last_good = app.worked == {task.version} and task.version in app.proven and task.program.is_sound
        if is_protected and is_last_good:
            app.owed = min(self._compute_minimum(app.definition), self._count_working(task.app))

    def note_end_of_earlier_leader(self, seen_running: set[str]) -> None:
        """Note what the next leader cannot know. `seen_running` has the tasks that are stored as running."""
        self._too_short_lived.clear()
        for id, app in self.apps.items():
            self._relearned_at[id] = self._agents.now + self._agents.timings[id].start + RELEARN_SECONDS
            app.owed, app.proven, app.is_accepted = 0, {}, False
            app.must_roll_back = False
            tasks = self._agents.list_tasks(id)
            # As the upgrade notes say: if only the newest version listens, the older ones seem not to need the port.
            witnesses = [task for task in tasks if task.version != app.definition.cmd]
            witnesses = witnesses or [task for task in tasks if task.id in seen_running]
            app.is_forgotten |= not any(task.listens and task.program.is_sound for task in witnesses)
            app.seems_to_have_standby = any(task.is_killed for task in witnesses)

    def observe_tasks(self) -> None:
        """Note which versions work. Call this once a second."""
        for id, app in self.apps.items():
            age = max((task.age for task in self._agents.list_tasks(id) if task.runs), default=0)
            if (app.is_unprotected or app.is_stopped) and age >= LISTEN_SECONDS - 1 and self._runs_alone(id):
                self._accept(id)
            app.worked.update(task.version for task in self._agents.list_tasks(id) if self._works(task))
            self._tried.update((id, task.version) for task in filter(self._is_tried, self._agents.list_tasks(id)))
            # Apps that were released together are rolled back together, so none is proven before the others.
            is_settled = app.definition.instances and all(map(self._is_settled, self._list_released_with(id)))
            app.settled_seconds = app.settled_seconds + 1 if is_settled and self.is_judging else 0
            if app.settled_seconds >= PROOF_SECONDS + max(map(self._get_probe_seconds, APPS)) - PROBE_SECONDS:
                app.worked, app.is_forgotten = {app.definition.cmd}, False
                app.proven[app.definition.cmd] = config_version(app.definition)

    def check_kill(self, task: Task) -> None:
        is_known_to_work = self._works(task) and task.age > task.starts_after + self._get_probe_seconds(task.app)
        if task.id in self.requested_kills or not (is_known_to_work and task.program.is_sound):
            return

        app = self.apps[task.app]
        definition = app.definition
        minimum = self._compute_minimum(definition)
        others = [other for other in self._agents.list_tasks(task.app) if other is not task]
        trusts_processes = app.is_unprotected and not definition.healthChecks
        left = sum(other.runs if trusts_processes else self._works(other) for other in others)
        # A stop forces a choice at once, and nobody can know which version would pass its trial, or its next check.
        is_on_trial = task.age - task.starts_after < self._trial_seconds[task.app, task.version]
        if app.is_stopped and (is_on_trial or (task.has_faltered and not task.has_passed_check)):
            left = max(left, sum(self._is_up(other) for other in others))
        # If two versions were both abandoned during their trials, Marathon cannot know which one would crash later.
        if (task.app, task.version) not in self._tried and task.version != definition.cmd:
            left = max(
                left, sum(self._is_up(one) if one.version != definition.cmd else self._works(one) for one in others)
            )
        if left < minimum and not app.is_hanging_unnoticed:
            self.object_to(task.app, Invariant.CAPACITY, f"a kill of {task.version} leaves {left} of {minimum}")

    def check_cancellation(self, definition: App, *, is_plain: bool) -> None:
        """Check the definition to which a client has returned the app by cancelling its deployment."""
        app = self.apps[definition.id]
        if definition.cmd != app.definition.cmd and not app.is_unprotected:
            self._check_target(definition)
        # Undoing a scaling begins no release, so a plain deployment still counts running tasks as working.
        stays_plain = is_plain or definition.cmd == app.definition.cmd
        self._begin_version(definition, None).is_unprotected = app.is_unprotected and stays_plain

    def check_result(self, definition: App, version: str, instances: int) -> None:
        """Check that a cancellation has led to the definition that the app had at the timestamp `version`."""
        expected, result = (self._commands[definition.id, version], instances), (definition.cmd, definition.instances)
        if result != expected:
            self.object_to(definition.id, Invariant.UNDOING, f"the cancellation leads to {result}, not to {expected}")

    def check_own_changes(self, definitions: Mapping[str, App]) -> None:
        """Check the definitions that Marathon has changed by itself, which it may do only to roll back."""
        self._commands |= {(id, definition.version): definition.cmd for id, definition in definitions.items()}
        changed = [id for id, app in self.apps.items() if definitions[id].version != app.definition.version]
        for id in changed:
            app, definition = self.apps[id], definitions[id]
            if not (app.request and app.request.sender is Sender.WAITING) or app.is_stopped:
                self.object_to(id, Invariant.ROLLBACK, f"{app.definition.cmd} is rolled back unasked")
            if all(map(self._is_sound, self._list_released_with(id))):
                self.object_to(id, Invariant.PROGRESS, f"{app.definition.cmd} is rolled back")
            if definition.instances not in (app.definition.instances, app.count_before_drain):
                self.object_to(id, Invariant.ROLLBACK, f"the rollback scales to {definition.instances}")
            if any(self.apps[one].must_roll_back and one not in changed for one in self._list_released_with(id)):
                self.object_to(id, Invariant.ROLLBACK, "it is rolled back without the other apps of its request")
            if not app.is_restarted:
                self._check_target(definition)
            elif definition.cmd != app.definition.cmd:
                self.object_to(id, Invariant.UNDOING, f"the restart of {app.definition.cmd} ends on {definition.cmd}")
        for id in changed:
            self._begin_version(definitions[id], None)

    def check_success(self, id: str) -> None:
        app = self.apps[id]
        version = app.definition.cmd
        count = sum(task.version == version and self._works(task) for task in self._agents.list_tasks(id))
        if count < app.definition.instances and not app.is_hanging_unnoticed:
            self.object_to(id, Invariant.SUCCESS, f"{version} is reported as working with {count} instances")

    def find_unfinished(self) -> BrokenInvariant | None:
        """Return what must still happen if the cluster is left alone, or None."""
        for id, app in self.apps.items():
            version = app.definition.cmd
            if self._count_working(id) < app.owed:
                return BrokenInvariant(Invariant.SERVING, f"{id}: fewer than {app.owed} instances work")

            never_starts = not (get_program(version).ever_listens or self._is_sound(id) or app.may_ignore_port)
            is_failing = (
                app.request and app.definition.instances and (never_starts or not app.request.is_outlasted_by(version))
            )
            if is_failing and app.must_roll_back and not app.is_hanging_unnoticed:
                return BrokenInvariant(Invariant.ROLLBACK, f"{id}: {version} is never rolled back")

            is_held_up = app.definition.dependencies and not self._is_sound(WEB) and WEB in self._list_released_with(id)
            if self._is_sound(id) and not (self._is_settled(id) or app.is_stopped or is_held_up):
                return BrokenInvariant(Invariant.PROGRESS, f"{id}: {version} never runs on exactly its instances")
        return None

    def is_sound_version(self, id: str, version: str) -> bool:
        program = get_program(version)
        return program.is_sound or (program is Program.IGNORES_PORT and version in self.apps[id].proven)

    def _accept(self, id: str) -> None:
        """Note that the present version needs only its own ports, because the user has taken it as it is."""
        app = self.apps[id]
        if not app.definition.healthChecks and get_program(app.definition.cmd) is not Program.CRASHES:
            app.worked.add(app.definition.cmd)
            app.is_accepted = True

    def _compute_minimum(self, definition: App) -> int:
        minimum = math.ceil(definition.instances * definition.upgradeStrategy.minimumHealthCapacity)
        return min(minimum, definition.instances - 1) if definition.resident or self._agents.slots else minimum

    def _get_probe_seconds(self, id: str) -> int:
        return max([PROBE_SECONDS, *(check.intervalSeconds for check in self.apps[id].definition.healthChecks)])

    def _count_working(self, id: str) -> int:
        return sum(map(self._works, self._agents.list_tasks(id)))

    def _runs_alone(self, id: str) -> bool:
        return all(task.version == self.apps[id].definition.cmd for task in self._agents.list_tasks(id) if task.runs)

    def _is_up(self, task: Task) -> bool:
        needs_no_port = task.program is Program.PORTLESS or self.apps[task.app].may_ignore_port
        return task.listens or (task.runs and needs_no_port and task.program is not Program.CRASHES)

    def _begin_version(self, definition: App, request: Request | None) -> Expectation:
        before = self.apps[definition.id]
        app = Expectation(
            definition, request, is_forgotten=before.is_forgotten, worked=before.worked, proven=before.proven
        )
        if request and before.settled_seconds < PROOF_SECONDS:
            app.count_before_drain = before.count_before_drain
        self.apps[definition.id] = app
        return app

    def _check_target(self, definition: App) -> None:
        worked = self.apps[definition.id].worked
        # An app without instances returns to the definition with which it was parked, although that may never have run.
        if definition.instances and definition.cmd not in worked and not self.apps[definition.id].is_forgotten:
            self.object_to(
                definition.id, Invariant.ROLLBACK, f"it returns to {definition.cmd}, not to {sorted(worked)}"
            )

    def _works(self, task: Task) -> bool:
        """Return whether the task is up, and will not crash within the time that its release has to wait."""
        return self._is_up(task) and (task.app, task.version) not in self._too_short_lived

    def _is_tried(self, task: Task) -> bool:
        trial_seconds = self._trial_seconds.get((task.app, task.version), 0)
        return self._is_up(task) and task.age > task.starts_after + trial_seconds + self._get_probe_seconds(task.app)

    def _is_sound(self, id: str) -> bool:
        return self.is_sound_version(id, self.apps[id].definition.cmd)

    def _is_settled(self, id: str) -> bool:
        app, tasks = self.apps[id], self._agents.list_tasks(id)
        is_worker = not get_program(app.definition.cmd).ever_listens and (app.is_accepted or self._is_sound(id))
        steady = (task for task in tasks if task.version == app.definition.cmd and not task.failures_to_come)
        working = [task for task in steady if (self._is_up(task) if is_worker else task.listens)]
        return len(tasks) == len(working) == app.definition.instances

    def _list_released_with(self, id: str) -> list[str]:
        return [other for other in APPS if self.apps[other].request == self.apps[id].request]

    def object_to(self, id: str, invariant: Invariant, details: str) -> None:
        if self.is_judging:
            raise BrokenInvariant(invariant, f"{id}: {details}")
