"""The apps and the steps of a sequence, and their generation from a seed. Each prints as the code that creates it."""

from __future__ import annotations

from enum import Enum, auto
from random import Random

import msgspec

from mesosctl.shared.marathon_model.answers.release import LISTEN_SECONDS
from tests.unit.marathon.releases.agents import HOSTS, Program, Routes, Timings

WEB, WORKER = APPS = ("/web", "/worker")
PAUSES = (0, 0, 0, 0, 1, 1, 2, 2, 3, 4, 5, 6, 8, 10, 12, 18, 25, 30, 90)
"""The seconds between two steps. Most steps should come while the previous one is still being carried out."""


class Sender(Enum):
    """Who sends a change."""

    WAITING = auto()
    """A command that asks for a rollback, and follows the release."""
    NO_WAIT = auto()
    """A command that asks only for the startup check, and exits."""
    EARLIER_CLIENT = auto()
    """A command of mesosctl 0.8.0, which judges the release and cancels it by itself."""
    PLAIN = auto()
    """A request without any of our query parameters."""

    def __repr__(self) -> str:
        return self.name


class Shape(msgspec.Struct, frozen=True, repr_omit_defaults=True):
    """What all versions of an app have in common, and how the app begins."""

    instances: int = 2
    first: Program = Program.WORKS
    has_health_check: bool = False
    has_volume: bool = False
    depends_on_web: bool = False
    minimum_capacity: float = 1.0
    over_capacity: float = 1.0
    timings: Timings = Timings()

    @property
    def declares_start(self) -> bool:
        """Whether the definition allows for the time that a slow version needs to start."""
        return self.has_health_check or self.timings.start <= LISTEN_SECONDS


class Step(msgspec.Struct, frozen=True, repr_omit_defaults=True):
    """Something that happens to the cluster. A step that is refused or has nothing to act on does nothing."""


class Wait(Step):
    seconds: int


class Apply(Step):
    """Release new versions of one app or of both, in one request."""

    web: Program | None = None
    worker: Program | None = None
    sender: Sender = Sender.WAITING
    force: bool = False
    stable: int = 5
    routes: Routes | None = None
    """The new versions' routes, or None to keep the present ones."""


class Restart(Step):
    app: str = WEB
    sender: Sender = Sender.WAITING
    force: bool = False


class RollBack(Step):
    """Release the app's previous sound version again."""

    app: str = WEB


class Scale(Step):
    instances: int
    app: str = WEB
    force: bool = False


class Kill(Step):
    """Kill the app's oldest task."""

    app: str = WEB
    scale: bool = False


class Exit(Step):
    """Let one of the app's old tasks exit by itself."""

    app: str = WEB


class Falter(Step):
    """Let each healthy task of the app fail as many health checks as its definition allows."""

    app: str = WEB


class BreakStarts(Step):
    """Let all tasks crash that start in the next seconds, as a wrong secret does."""

    seconds: int


class Cancel(Step):
    """Undo the app's deployment. With `keep`, only stop it."""

    app: str = WEB
    keep: bool = False
    is_plain: bool = False


class Drain(Step):
    host: str


class LoseClients(Step):
    """Kill all commands that are still running."""


class Elect(Step):
    """Kill the leader, and start another after a pause. With `is_earlier`, that one is Marathon 0.8.0."""

    after: int = 1
    is_earlier: bool = False


class BackUp(Step):
    pass


class Restore(Step):
    """Start a leader on the latest backup. The first backup is made before the first step."""


class Scenario(msgspec.Struct, frozen=True, repr_omit_defaults=True):
    steps: tuple[Step, ...]
    web: Shape = Shape()
    worker: Shape = Shape()
    is_full: bool = False
    """Whether the apps fill the cluster, while another app waits for room."""
    routes: Routes | None = None
    """The apps' first routes, or None for a cluster without an ingress."""


def generate_scenario(seed: int) -> Scenario:
    random = Random(seed)
    is_full = random.random() < 0.15
    web, worker = (_draw_shape(random, may_depend=may_depend, is_full=is_full) for may_depend in (False, True))
    pauses = (*PAUSES, web.timings.start, web.timings.stop)

    steps: list[Step] = []
    for _ in range(random.randint(8, 20)):
        steps += (_draw_step_without_room(random) if is_full else _draw_step(random), Wait(random.choice(pauses)))
    if seed % 2:
        return Scenario(tuple(steps), web, worker, is_full)

    for number, step in enumerate(steps):
        if isinstance(step, Apply) and random.random() < 0.7:
            steps[number] = msgspec.structs.replace(step, routes=_draw_routes(random))
    return Scenario(tuple(steps), web, worker, is_full, _draw_routes(random))


def _draw_routes(random: Random) -> Routes:
    index, name, password, network = random.choices((0, 1, 2), (4, 1, 1), k=4)
    return Routes(index, name, random.random() < 0.25, password, network)


def _draw_shape(random: Random, *, may_depend: bool, is_full: bool) -> Shape:
    has_health_check = random.random() < 0.45
    return Shape(
        instances=random.choice((2, 3) if is_full else (1, 2, 2, 3)),
        first=random.choices((Program.WORKS, Program.SLOW, Program.PORTLESS, Program.IGNORES_PORT), (5, 4, 1, 1))[0],
        has_health_check=has_health_check,
        has_volume=not is_full and random.random() < 0.25,
        depends_on_web=may_depend and random.random() < 0.6,
        minimum_capacity=random.choice((1.0, 1.0, 1.0, 0.5, 0.0)),
        over_capacity=1.0 if is_full else random.choice((1.0, 1.0, 0.0)),
        timings=Timings(
            start=_draw_seconds(random, 900 if has_health_check else LISTEN_SECONDS),
            stop=_draw_seconds(random, 900),
            spare_grace=random.choice((1, 10, 140)),
            interval=random.choice((2, 3, 5, 10, 30, 60)),
            max_failures=random.choice((0, 1, 2, 3, 3, 5)),
        ),
    )


def _draw_seconds(random: Random, longest: float) -> int:
    """Return a time from 2 seconds to `longest`. Each order of magnitude is equally likely."""
    return round(2 * (longest / 2) ** random.random())


def _draw_step_without_room(random: Random) -> Step:
    """Return a step that needs no further room, and after which an app is entitled to the room that it had."""
    app, force = random.choice(APPS), random.random() < 0.5
    web, worker = random.choices((Program.WORKS, Program.SLOW, Program.HANGS, Program.CRASHES), k=2)
    releases = (Apply(web, force=force), Apply(web, worker, force=force), Restart(app))
    return random.choice((*releases, Cancel(app), Falter(app), Elect(), LoseClients()))


def _draw_step(random: Random) -> Step:
    app = random.choice((WEB, WEB, WORKER))
    web, worker = random.choices(list(Program), (3, 4, 3, 3, 3, 1, 1), k=2)
    (sender,) = random.choices(list(Sender), (5, 3, 1, 1))
    if web is Program.IGNORES_PORT:
        sender = Sender.PLAIN
    force, stable = random.random() < 0.8, random.choice((5, 5, 30))

    weights = {
        Apply(web, None, sender, force, stable): 8,
        Apply(None, worker, sender, force, stable): 3,
        Apply(web, worker, sender, force, stable): 5,
        Restart(app, sender, force): 2,
        RollBack(app): 2,
        Scale(random.randrange(5), app, force): 4,
        Kill(app, scale=random.random() < 0.3): 3,
        Cancel(app, keep=random.random() < 0.5, is_plain=random.random() < 0.5): 5,
        Exit(app): 3,
        Falter(app): 4,
        Drain(random.choice(HOSTS)): 2,
        LoseClients(): 2,
        Elect(random.choice((1, 10, 100))): 5,
        Elect(is_earlier=True): 1,
        BackUp(): 2,
        Restore(): 1,
    }
    return random.choices(list(weights), list(weights.values()))[0]
