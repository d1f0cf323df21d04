"""`status` and `doctor` name what Marathon and the master have set aside, with the way to delete it."""

import base64
import gzip
import json

import pytest

from mesosctl.facts.answer import PrintedValues
from mesosctl.tasks.component import Component
from mesosctl.tasks.marathon.component import COMPONENT as MARATHON
from mesosctl.tasks.mesos.master import COMPONENT as MASTER


@pytest.mark.parametrize(
    ("component", "name", "kind", "id", "fix"),
    [
        (MARATHON, "marathon_set_aside", "app", "/a/db", "mesosctl app destroy /a/db --force"),
        (MARATHON, "marathon_set_aside", "job", "a.dump", "mesosctl job destroy a.dump"),
        (MARATHON, "marathon_set_aside", "record", "history:/a", "DELETE /v2/set-aside?record=history%3A/a"),
        (MASTER, "master_set_aside", "record", "weights/r", "DELETE /set-aside?record=weights/r"),
    ],
    ids=["app", "job", "record of Marathon", "record of the master"],
)
def test_an_item_becomes_a_problem_of_the_leader(component: Component, name: str, kind: str, id: str, fix: str) -> None:
    body = json.dumps({"set_aside": [{"kind": kind, "id": id, "reason": "why"}]}).encode()
    answer = PrintedValues("N")
    answer.add_line(f"N {name} {base64.b64encode(gzip.compress(body)).decode()}")
    state = component.probe.read(answer)
    (problem,) = component.probe.problems(state)
    assert (problem.id, problem.text) == ("set-aside", f"the {kind} {id} is set aside: why")
    assert fix in problem.fix
    assert id in json.dumps(component.probe.document(state))
