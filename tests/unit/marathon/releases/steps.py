"""The apps and the steps of a sequence, and their generation from a seed. Each prints as the code that creates it."""

from __future__ import annotations

from enum import Enum, auto
from random import Random

import msgspec

from tests.unit.marathon.releases.agents import HOSTS, Program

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


def generate_scenario(seed: int) -> Scenario:
    random = Random(seed)
    steps: list[Step] = []
    for _ in range(random.randint(8, 20)):
        steps += (_draw_step(random), Wait(random.choice(PAUSES)))
    return Scenario(tuple(steps), _draw_shape(random, may_depend=False), _draw_shape(random, may_depend=True))


def _draw_shape(random: Random, *, may_depend: bool) -> Shape:
    return Shape(
        instances=random.choice((1, 2, 2, 3)),
        first=random.choice((Program.WORKS, Program.SLOW)),
        has_health_check=random.random() < 0.4,
        has_volume=random.random() < 0.25,
        depends_on_web=may_depend and random.random() < 0.6,
        minimum_capacity=random.choice((1.0, 1.0, 1.0, 0.5, 0.0)),
        over_capacity=random.choice((1.0, 1.0, 0.0)),
    )


def _draw_step(random: Random) -> Step:
    app = random.choice((WEB, WEB, WORKER))
    web, worker = random.choices(list(Program), k=2)
    (sender,) = random.choices(list(Sender), (5, 3, 1, 1))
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
        Drain(random.choice(HOSTS)): 2,
        LoseClients(): 2,
        Elect(random.choice((1, 10, 100))): 5,
        Elect(is_earlier=True): 1,
        BackUp(): 2,
        Restore(): 1,
    }
    return random.choices(list(weights), list(weights.values()))[0]
