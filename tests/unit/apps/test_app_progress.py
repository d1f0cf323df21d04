"""What a deployment's progress says about apps that depend on each other."""

import pytest

from mesosctl.cli.output.app_progress import AppLines
from mesosctl.inspection.apps.waiting import Snapshot
from tests.unit.apps.answers import diagnosis, state


@pytest.mark.parametrize(("tasks", "is_waiting"), [([], True), ([{"id": "t", "state": "TASK_RUNNING"}], False)])
def test_only_an_app_that_is_not_ready_waits_for_the_others(tasks, is_waiting, capsys):
    waits = diagnosis("deploying", deploying={"waitsFor": "other-apps", "reason": "waiting for /db"})
    AppLines().show(Snapshot({"/web": state({"id": "/web", "tasks": tasks, "diagnosis": waits})}))
    assert ("/web: waiting for /db" in capsys.readouterr().out) is is_waiting
