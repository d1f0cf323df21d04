"""A generated definition is refused, or Marathon, the master and the agent survive it, and a restart with it.

Definitions come from the tables of fields and of limits. `make fuzz` runs many more than the seeded few.
"""

from __future__ import annotations

import os
from typing import Any

import msgspec.inspect as types
import pytest
from hypothesis import event, given, settings
from hypothesis import strategies as st

from mesosctl.shared.marathon_model import ModelError, remove
from mesosctl.shared.marathon_model.field_table import MARATHON_LIMITS, TABLES, Implemented
from tests.helpers import at_limits
from tests.helpers.cases import limit_cases
from tests.unit.marathon.fields import FORMS, VALUES, children, samples, with_field
from tests.unit.simulation.small_cluster import LIMITS, SETTLE_SECONDS, small_cluster

Json = dict[str, Any]
EXAMPLES = 1000 if os.environ.get("MESOSCTL_TESTS_BY_CHANCE") else 60
LIMIT_OF = {limit.name: LIMITS.get_value(limit) for limit in MARATHON_LIMITS}
BYSTANDER = {**at_limits.APP, "id": "/bystander"}


def tasks_that_survive(kind: str, raw: Json) -> int | None:
    """How many of its tasks run after a restart of every server; None if the definition is refused."""
    with small_cluster() as cluster:
        try:
            cluster.submit(kind, raw)
        except ModelError:
            return None
        cluster.world.clock.advance(SETTLE_SECONDS)
        cluster.marathon.diagnose_all()
        assert cluster.marathon.set_aside() == []
        stored = dict(cluster.marathon.specs)
        cluster.restart()
        assert (cluster.marathon.specs, cluster.framework.scheduler.archive.unreadable) == (stored, {})
        cluster.world.clock.advance(SETTLE_SECONDS)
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


@settings(max_examples=limit_cases(EXAMPLES))
@given(definitions())
def test_a_generated_definition_is_refused_or_survived(definition: tuple[str, Json]) -> None:
    event(f"{definition[0]} {'refused' if tasks_that_survive(*definition) is None else 'accepted'}")
