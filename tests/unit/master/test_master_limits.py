"""Calls of frameworks have limits, and no record of the registry keeps the master from leading."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Any

import msgspec
import msgspec.inspect as types
import pytest

from mesosctl.runtime.master.validation.call_limits import LIMITED_FIELDS, check_limits
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.protocol.resources import WeightInfo
from mesosctl.runtime.protocol.scheduler import Call
from mesosctl.shared.limits import LimitUnit, ServerLimits
from tests.helpers.runtime.master_cluster import Cluster

TASK = {"name": "t", "task_id": {"value": "t"}, "agent_id": {"value": "a"}}


def fields_below(form: types.Type, seen: set[type]) -> Iterator[tuple[str, types.Type]]:
    if isinstance(form, types.StructType) and form.cls not in seen:
        seen.add(form.cls)
        for field in form.fields:
            yield f"{form.cls.__qualname__}.{field.name}", field.type
            yield from fields_below(field.type, seen)
    for inner in (*getattr(form, "types", ()), getattr(form, "item_type", None), getattr(form, "value_type", None)):
        if inner:
            yield from fields_below(inner, seen)


def test_the_table_names_only_fields_that_its_limits_can_measure() -> None:
    fields = dict(fields_below(types.type_info(Call), set()))
    for limit, names in LIMITED_FIELDS.items():
        for name in names.split():
            is_list = isinstance(fields[name], types.VarTupleType | types.DictType)
            assert is_list if limit.unit is LimitUnit.ITEMS else "StrType" in repr(fields[name]), name


def launching(*launches: list[dict[str, Any]]) -> Call:
    operations = [{"type": "LAUNCH", "launch": {"task_infos": tasks}} for tasks in launches]
    return msgspec.convert({"type": "ACCEPT", "accept": {"operations": operations}}, Call)


@pytest.mark.parametrize(
    ("name", "call"),
    [
        ("tasks", lambda count: launching(*[[TASK]] * count)),
        ("list_length", lambda count: launching([{**TASK, "labels": {"labels": [{"key": "k"}] * count}}])),
        ("text_length", lambda count: launching([{**TASK, "command": {"arguments": ["x" * count]}}])),
        ("roles", lambda count: Call(revive=Call.Revive(("r",) * count))),
    ],
)
def test_a_call_is_taken_at_a_limit_and_refused_beyond_it(name: str, call: Any) -> None:
    limits = ServerLimits(((name, 5),))
    check_limits(call(5), limits)
    with pytest.raises(Refusal, match=f"has 6 .*; the limit '{name}' is 5") as refused:
        check_limits(call(6), limits)
    assert refused.value.status == 422


def test_a_record_that_cannot_be_read_is_kept_until_it_is_written_again() -> None:
    infinite = b'{"weight":null,"role":"r"}'  # as 0.3.0 stored it
    cluster = Cluster({"weights/r": infinite, "weights/other": b'{"weight":2.0,"role":"other"}'})
    state = cluster.master.state
    assert (state.weights, list(state.registrar.unreadable)) == ({"other": 2.0}, ["weights/r"])
    assert cluster.registry["weights/r"] == infinite
    cluster.master.commit(cluster.master.weights.prepare_update([WeightInfo(3.0, "r")]))
    assert not state.registrar.unreadable


def test_a_framework_beyond_the_limit_is_refused_but_a_known_one_returns() -> None:
    cluster = Cluster(limits=ServerLimits((("frameworks", 1),)))
    cluster.subscribe("s1")
    cluster.subscribe("s2", framework_id=None)
    cluster.subscribe("s3")
    (error,) = cluster.take("s2")
    assert "the limit 'frameworks' is 1" in error.error.message
    assert cluster.take("s3", "SUBSCRIBED")


def test_an_infinite_weight_is_refused_because_it_could_not_be_read_again() -> None:
    with pytest.raises(Refusal, match="Invalid weight"):
        Cluster().master.weights.prepare_update([WeightInfo(math.inf, "r")])
