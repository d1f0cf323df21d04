"""What a deployment's progress says about apps that depend on each other."""

import pytest

from mesosctl.cli.app.progress import AppLines
from mesosctl.clients.state import states
from mesosctl.inspection.apps.wait import Picture


@pytest.mark.parametrize(("tasks", "is_waiting"), [([], True), ([{"id": "t", "state": "TASK_RUNNING"}], False)])
def test_only_an_app_that_is_not_ready_waits_for_the_others(tasks, is_waiting, capsys):
    diagnosis = {"deploying": {"waitsFor": "other-apps", "reason": "waiting for /web"}}
    AppLines().show(Picture(states([{"id": "/db", "tasks": tasks, "diagnosis": diagnosis}], [])), {})
    assert ("/db: waiting for /web" in capsys.readouterr().out) is is_waiting
