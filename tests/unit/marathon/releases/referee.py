"""The invariants of releases. They are judged by what the user asked for and by what really listens."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum

from mesosctl.shared.marathon_model import App
from tests.unit.marathon.releases.agents import Agents, Task, get_program
from tests.unit.marathon.releases.steps import APPS, WEB, Sender

PROOF_SECONDS = 45
"""After all instances have listened for this long, Marathon must know that their version works."""
RELEARN_SECONDS = 30
"""How long the slowest program needs to listen and to become stable."""
PROBE_SECONDS = 3
"""The longest pause between two probes of a starting task. Marathon cannot know of a port that has opened since."""


class Invariant(Enum):
    CAPACITY = "Marathon's own kills leave the working instances that upgradeStrategy demands"
    ROLLBACK = "a failed release is rolled back if that was asked for, to the last version that worked"
    SUCCESS = "a release that is reported as successful has working instances"
    PROGRESS = "the release of a sound version is not abandoned"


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

    def can_pass(self, version: str) -> bool:
        """Return whether the version listens for as long as this request demands."""
        program = get_program(version)
        return program.ever_listens and program.exits_after - program.listens_after > self.stable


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
    """Whether Marathon 0.8.0 has left neither a record nor a working instance from which to learn the app's port."""
    worked: set[str] = field(default_factory=set)
    """The last version that has certainly worked, and those of which some instance has listened since then."""
    settled_seconds: int = 0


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
        self._relearned_at = 0.0
        """When the successor of Marathon 0.8.0 has had the time to rebuild its records."""

    def note_request(self, request: Request, definitions: Mapping[str, App]) -> None:
        for id, version in request.versions.items():
            if request.sender is Sender.PLAIN:
                # It ends the app's release, and with it the trials of earlier versions.
                self._too_short_lived = {entry for entry in self._too_short_lived if entry[0] != id}
            self._trial_seconds.setdefault((id, version), request.stable)
            self._too_short_lived.discard((id, version))
            if not request.can_pass(version) and version not in self.apps[id].worked:
                self._too_short_lived.add((id, version))

            self.apps.setdefault(id, Expectation(definitions[id]))
            app = self._begin_version(definitions[id], request)
            app.must_roll_back = request.sender is Sender.WAITING and self.is_judging and app.definition.instances > 0
            app.is_unprotected = request.sender is Sender.PLAIN
            # A plain deployment does not wait until the old instances have been probed.
            app.is_forgotten |= app.is_unprotected and self._agents.now < self._relearned_at

    def note_scaling(self, definition: App) -> None:
        app = self.apps[definition.id]
        app.definition, app.settled_seconds = definition, 0
        if not definition.instances:
            app.must_roll_back = False

    def note_stop(self, id: str) -> None:
        self.apps[id].is_stopped, self.apps[id].must_roll_back = True, False

    def note_end_of_earlier_leader(self, seen_running: set[str]) -> None:
        """Note what the next leader cannot know. `seen_running` has the tasks that are stored as running."""
        self._too_short_lived.clear()
        self._relearned_at = self._agents.now + RELEARN_SECONDS
        for id, app in self.apps.items():
            app.must_roll_back = False
            tasks = self._agents.list_tasks(id)
            # If only the newest version listens, the older ones may never have needed the port.
            witnesses = [task for task in tasks if task.version != app.definition.cmd]
            witnesses = witnesses or [task for task in tasks if task.id in seen_running]
            app.is_forgotten |= not any(task.listens and task.program.is_sound for task in witnesses)

    def observe_tasks(self) -> None:
        """Note which versions work. Call this once a second."""
        for id, app in self.apps.items():
            app.worked.update(task.version for task in self._agents.list_tasks(id) if self._works(task))
            self._tried.update((id, task.version) for task in filter(self._is_tried, self._agents.list_tasks(id)))
            # Apps that were released together are rolled back together, so none is proven before the others.
            is_settled = app.definition.instances and all(map(self._is_settled, self._list_released_with(id)))
            app.settled_seconds = app.settled_seconds + 1 if is_settled and self.is_judging else 0
            if app.settled_seconds >= PROOF_SECONDS:
                app.worked, app.is_forgotten = {app.definition.cmd}, False

    def check_kill(self, task: Task) -> None:
        is_known_to_listen = task.listens and task.age > task.program.listens_after + PROBE_SECONDS
        if task.id in self.requested_kills or not (is_known_to_listen and task.program.is_sound):
            return

        app = self.apps[task.app]
        definition = app.definition
        minimum = math.ceil(definition.instances * definition.upgradeStrategy.minimumHealthCapacity)
        if definition.resident:
            minimum = min(minimum, definition.instances - 1)

        others = [other for other in self._agents.list_tasks(task.app) if other is not task]
        trusts_processes = app.is_unprotected and not definition.healthChecks
        left = sum(other.runs if trusts_processes else self._works(other) for other in others)
        # A stop forces a choice at once, and nobody can know which of two versions would have passed its trial.
        if app.is_stopped and task.age - task.program.listens_after < self._trial_seconds[task.app, task.version]:
            left = max(left, sum(other.listens for other in others))
        # If two versions were both abandoned during their trials, Marathon cannot know which one would crash later.
        if (task.app, task.version) not in self._tried and task.version != definition.cmd:
            left = max(left, sum(one.listens if one.version != definition.cmd else self._works(one) for one in others))
        if left < minimum:
            self._object(task.app, Invariant.CAPACITY, f"a kill of {task.version} leaves {left} of {minimum}")

    def check_cancellation(self, definition: App, *, is_plain: bool) -> None:
        """Check the definition to which a client has returned the app by cancelling its deployment."""
        app = self.apps[definition.id]
        if definition.cmd != app.definition.cmd and not app.is_unprotected:
            self._check_target(definition)
        was_unprotected = app.is_unprotected
        self._begin_version(definition, None).is_unprotected = was_unprotected and is_plain

    def check_own_changes(self, definitions: Mapping[str, App]) -> None:
        """Check the definitions that Marathon has changed by itself, which it may do only to roll back."""
        changed = [id for id, app in self.apps.items() if definitions[id].version != app.definition.version]
        for id in changed:
            app, definition = self.apps[id], definitions[id]
            if not (app.request and app.request.sender is Sender.WAITING) or app.is_stopped:
                self._object(id, Invariant.ROLLBACK, f"{app.definition.cmd} is rolled back unasked")
            if all(map(self._is_sound, self._list_released_with(id))):
                self._object(id, Invariant.PROGRESS, f"{app.definition.cmd} is rolled back")
            if definition.instances != app.definition.instances:
                self._object(id, Invariant.ROLLBACK, f"the rollback scales to {definition.instances}")
            self._check_target(definition)
        for id in changed:
            self._begin_version(definitions[id], None)

    def check_success(self, id: str) -> None:
        app = self.apps[id]
        version = app.definition.cmd
        works = any(task.version == version and self._works(task) for task in self._agents.list_tasks(id))
        if app.definition.instances and not works:
            self._object(id, Invariant.SUCCESS, f"{version} is reported as successful")

    def find_unfinished(self) -> BrokenInvariant | None:
        """Return what must still happen if the cluster is left alone, or None."""
        for id, app in self.apps.items():
            version = app.definition.cmd
            is_failing = app.request and app.definition.instances and not app.request.can_pass(version)
            if is_failing and app.must_roll_back and not app.is_forgotten:
                return BrokenInvariant(Invariant.ROLLBACK, f"{id}: {version} is never rolled back")

            is_held_up = app.definition.dependencies and not self._is_sound(WEB) and WEB in self._list_released_with(id)
            if self._is_sound(id) and not (self._is_settled(id) or app.is_stopped or is_held_up):
                return BrokenInvariant(Invariant.PROGRESS, f"{id}: {version} never runs on exactly its instances")
        return None

    def _begin_version(self, definition: App, request: Request | None) -> Expectation:
        before = self.apps[definition.id]
        app = Expectation(definition, request, is_forgotten=before.is_forgotten, worked=before.worked)
        self.apps[definition.id] = app
        return app

    def _check_target(self, definition: App) -> None:
        worked = self.apps[definition.id].worked
        # An app without instances returns to the definition with which it was parked, although that may never have run.
        if definition.instances and definition.cmd not in worked:
            self._object(definition.id, Invariant.ROLLBACK, f"it returns to {definition.cmd}, not to {sorted(worked)}")

    def _works(self, task: Task) -> bool:
        """Return whether the task listens, and will not crash within the time that its release has to wait."""
        return task.listens and (task.app, task.version) not in self._too_short_lived

    def _is_tried(self, task: Task) -> bool:
        trial_seconds = self._trial_seconds.get((task.app, task.version), 0)
        return task.listens and task.age > task.program.listens_after + trial_seconds + PROBE_SECONDS

    def _is_sound(self, id: str) -> bool:
        return get_program(self.apps[id].definition.cmd).is_sound

    def _is_settled(self, id: str) -> bool:
        definition, tasks = self.apps[id].definition, self._agents.list_tasks(id)
        return len(tasks) == definition.instances and all(t.listens and t.version == definition.cmd for t in tasks)

    def _list_released_with(self, id: str) -> list[str]:
        return [other for other in APPS if self.apps[other].request == self.apps[id].request]

    def _object(self, id: str, invariant: Invariant, details: str) -> None:
        if self.is_judging and not self.apps[id].is_forgotten:
            raise BrokenInvariant(invariant, f"{id}: {details}")
