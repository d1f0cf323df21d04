"""A generated definition is refused, or Marathon, the master and the agent survive it, and a restart with it.

Definitions come from the tables of fields and of limits. `make fuzz` runs many more than the seeded few.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any
from unittest import mock

import msgspec.inspect as types
import pytest
from hypothesis import event, given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from mesosctl.limits import ServerLimits
from mesosctl.marathon_model import ModelError, Setup, admit, parse_app, parse_pod, put, remove
from mesosctl.marathon_model.field_table import MARATHON_LIMITS, TABLES, Implemented
from mesosctl.marathon_model.job_admission import admit_job
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.core.structs import Condition
from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.runtime.protocol.tasks import TaskInfo
from tests import at_limits
from tests.unit.marathon.test_marathon_fields import FORMS, VALUES, children, samples, with_field
from tests.unit.simulation import executors
from tests.unit.simulation.agents import Host
from tests.unit.simulation.books import Books
from tests.unit.simulation.coordination import ZooKeeper
from tests.unit.simulation.marathons import ROLE, MarathonFramework
from tests.unit.simulation.masters import MasterProcess
from tests.unit.simulation.run import simulated
from tests.unit.simulation.world import World

Json = dict[str, Any]
EXAMPLES = 1000 if os.environ.get("MESOSCTL_TESTS_BY_CHANCE") else 60
LIMITS = ServerLimits((("instances", 12),))
"""Each running instance costs a simulated executor. The other limits are the real ones."""
SETUP = Setup(role=ROLE)
LIMIT_OF = {limit.name: LIMITS.of(limit) for limit in MARATHON_LIMITS}
BYSTANDER = {**at_limits.APP, "id": "/bystander"}
_RESOURCES = "cpus:8;mem:8192;disk:4096;ports:[1-300]"
_SETTLE_SECONDS = 20


class _EndlessCommand(executors._Command):
    """Whatever the task's command is."""

    def __init__(self, container: executors.Container, task: TaskInfo) -> None:
        super().__init__(container, replace(task, command=CommandInfo(value="1e9 0 0")))


class _SilentProber:
    """The agent's checks get no answer."""

    def probe(self, target: object, done: object) -> Callable[[], None]:
        return lambda: None


class SmallCluster:
    """One Marathon, one master and one agent. An exception in any of them fails the test."""

    def __init__(self, world: World, folder: Path) -> None:
        self.world = world
        self.zookeeper = ZooKeeper(world)
        self.books = Books(self.zookeeper.registry)
        self.master = MasterProcess(world, self.zookeeper, self.books, "master", 1)
        self.host = Host(world, self.zookeeper, self.books, "h1", folder, _RESOURCES)
        self.framework = MarathonFramework(world, self.zookeeper, self.books, LIMITS)
        self.host.start_soon(0)
        self.framework.start_scheduler()

    @property
    def marathon(self) -> Marathon:
        return self.framework.scheduler.core

    def submit(self, kind: str, raw: Json) -> None:
        """Raises ModelError."""
        if kind == "job":
            job = admit_job(raw, SETUP)
            self.marathon.jobs.put(job)
            self.marathon.jobs.run(job.id)
            return
        spec = admit(kind, raw, partial(parse_app if kind == "app" else parse_pod, raw), SETUP)
        self.marathon.update_root(lambda root: put(root, spec))

    def restart(self) -> None:
        for process in (self.framework.scheduler, self.master, self.host.agent):
            process.kill()
        self.master = MasterProcess(self.world, self.zookeeper, self.books, "master", 2)
        self.host.start_soon(0)
        self.framework.start_scheduler()

    def wait_for_bystander(self) -> None:
        for _ in range(30):
            self.world.clock.advance(_SETTLE_SECONDS)
            if [instance.condition for instance in self.marathon.instances("/bystander")] == [Condition.RUNNING]:
                return
        raise AssertionError(self.marathon.diagnoses())


@contextmanager
def small_cluster() -> Iterator[SmallCluster]:
    world = World(1)
    with (
        simulated(world) as folder,
        mock.patch.object(executors, "_Command", _EndlessCommand),
        mock.patch.object(_EndlessCommand, "prober", _SilentProber, create=True),
        mock.patch.object(executors._Outside, "prober", _SilentProber, create=True),
    ):
        cluster = SmallCluster(world, folder)
        try:
            yield cluster
        finally:
            if cluster.host.agent:
                cluster.host.agent.kill()


def tasks_that_survive(kind: str, raw: Json) -> int | None:
    """How many of its tasks run after a restart of every server; None if the definition is refused."""
    with small_cluster() as cluster:
        try:
            cluster.submit(kind, raw)
        except ModelError:
            return None
        cluster.world.clock.advance(_SETTLE_SECONDS)
        cluster.marathon.diagnoses()
        assert cluster.marathon.set_aside() == []
        stored = dict(cluster.marathon.specs)
        cluster.restart()
        assert (cluster.marathon.specs, cluster.framework.scheduler.archive.unreadable) == (stored, {})
        cluster.world.clock.advance(_SETTLE_SECONDS)
        assert cluster.marathon.set_aside() == []
        running = len(cluster.books.running)
        cluster.marathon.update_root(lambda root: remove(root, "/"), force=True)
        cluster.submit("app", BYSTANDER)
        cluster.wait_for_bystander()
        assert (cluster.master.alive, cluster.host.agent.alive) == (True, True)
        return running


@pytest.mark.parametrize("limit", at_limits.APP_FIELDS)
def test_an_app_at_a_limit_runs_through_a_restart(limit: str) -> None:
    raw = at_limits.app_at(limit, LIMIT_OF[limit])
    assert tasks_that_survive("app", raw) == raw.get("instances", 1)


def test_a_pod_at_its_limit_runs_through_a_restart() -> None:
    assert tasks_that_survive("pod", at_limits.pod_at(LIMIT_OF["containers"])) == LIMIT_OF["containers"]


# Generated definitions.

_EDGES = sorted({edge + step for edge in (0, 2**31 - 1, 2**53, 2**64, *LIMIT_OF.values()) for step in (-1, 0, 1)})
_LENGTHS = st.sampled_from([edge for edge in _EDGES if 0 <= edge <= LIMIT_OF["text_length"] + 1])
_ODD_TEXTS = ["", "\0", "\n", "..", "/", "a/b", "a#b", "é", "\N{RIGHT-TO-LEFT OVERRIDE}", "(a|aa)+$", "a{99999999999}"]
TEXTS = st.one_of(
    st.sampled_from(_ODD_TEXTS),
    st.text(max_size=8),
    st.builds(lambda letter, length: letter * length, st.sampled_from("aé/"), _LENGTHS),
)
NUMBERS = st.one_of(st.sampled_from(_EDGES), st.floats(allow_nan=False, allow_infinity=False))
CONSTRAINTS = st.lists(
    st.tuples(st.just("hostname") | TEXTS, st.sampled_from(["LIKE", "UNLIKE", "GROUP_BY", "MAX_PER", "IS"]), TEXTS).map(
        list
    ),
    max_size=3,
)


def values_of(form: types.Type) -> st.SearchStrategy[Any]:
    if isinstance(form, types.UnionType):
        return st.one_of([values_of(alternative) for alternative in form.types])
    if isinstance(form, types.VarTupleType):
        return st.lists(values_of(form.item_type), max_size=3)
    if isinstance(form, types.IntType | types.FloatType):
        return NUMBERS
    return TEXTS if isinstance(form, types.StrType) else st.sampled_from(samples(form) or [None])


@st.composite
def with_one_field(draw: st.DrawFn, kind: str) -> Json:
    """A definition in which one implemented field has an extreme value."""
    path = draw(st.sampled_from([path for path, how in TABLES[kind].items() if isinstance(how, Implemented)]))
    form = FORMS[kind]
    for name in path.split("."):
        form = children(form)[name]
    if path == "constraints":
        return with_field(kind, path, draw(CONSTRAINTS))
    return with_field(kind, path, VALUES[path][0] if path in VALUES else draw(values_of(form)))


@st.composite
def near_a_limit(draw: st.DrawFn) -> Json:
    limit = draw(st.sampled_from(list(at_limits.APP_FIELDS)))
    return at_limits.APP_FIELDS[limit](LIMIT_OF[limit] + draw(st.sampled_from([0, -1, 1])))


@st.composite
def definitions(draw: st.DrawFn) -> tuple[str, Json]:
    kind = draw(st.sampled_from(["app", "app", "pod", "job"]))
    if kind == "pod":
        return kind, draw(with_one_field("pod"))
    fields = draw(with_one_field("app"))
    for more in draw(st.lists(near_a_limit(), max_size=2)):
        fields = {**more, **fields}
    if kind == "app":
        return kind, fields
    job = at_limits.job("j")
    job["run"] |= {name: fields[name] for name in ("cmd", "cpus", "mem", "disk", "env", "user") if name in fields}
    return kind, {**job, "labels": fields.get("labels", {})}


@settings(max_examples=EXAMPLES)
@given(definitions())
def test_a_generated_definition_is_refused_or_survived(definition: tuple[str, Json]) -> None:
    event(f"{definition[0]} {'refused' if tasks_that_survive(*definition) is None else 'accepted'}")
