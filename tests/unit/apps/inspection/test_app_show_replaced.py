"""`app show` and `app kill` tell when an app may have more copies than it counts."""

from mesosctl.shared.marathon_model import SINGLE_INSTANCE
from tests.helpers.runtime.app_server import serving
from tests.unit.cli.command_line import run

REPLACED = {"id": "single.old", "host": "h4", "unreachableSince": "2020-01-01T00:00:00.000Z", "givenUp": True}
APP = {
    "id": "/single",
    "labels": {SINGLE_INSTANCE: "true"},
    "unreachableStrategy": {"inactiveAfterSeconds": 0, "expungeAfterSeconds": 0},
    "tasks": [{"id": "single.new", "host": "h5", "state": "TASK_RUNNING"}],
    "diagnosis": {
        "id": "/single",
        "kind": "app",
        "status": "running",
        "instances": {"desired": 1, "running": 1},
        "replaced": [REPLACED],
    },
}


def answer(method: str, path: str, body: object) -> tuple[int, object]:
    if path.startswith("/v2/apps/single"):
        return 200, {"app": APP}
    if path.startswith("/v2/overview"):
        return 200, {"diagnosis": APP["diagnosis"]}
    if path.startswith("/v2/info"):
        return 200, {}
    return 200, {"queue": []} if path.startswith("/v2/queue") else []


def test_replaced_tasks_are_listed_with_a_warning() -> None:
    with serving(answer) as marathon:
        shown = run("app", "show", "single", "--marathon", marathon.url).stdout

    instances, _, replaced = shown.partition("Replaced, but possibly still running:")
    assert "single.new" in instances
    assert "set unreachableStrategy: disabled" in instances
    assert "single.old on h4" in replaced
    assert "it will be killed if its host returns" in replaced
