"""The decisions of `app apply` and `app rollback`: the plan, when a release has failed, and where a rollback goes."""

from __future__ import annotations

import base64
import re
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

import mesosctl.cli
from mesosctl.cli.app.show import contrast
from mesosctl.cli.common import about
from mesosctl.clients import specs
from mesosctl.clients.errors import MarathonError
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.state import states
from mesosctl.definitions.files import Definition, files_in
from mesosctl.errors import MesosctlError, RefusedError, UsageError
from mesosctl.inspection.apps.diff import diff
from mesosctl.inspection.apps.history import VersionHistory
from mesosctl.inspection.apps.logs import TaskLogs
from mesosctl.inspection.apps.verdict import Judge, ReleaseFailed
from mesosctl.inspection.apps.wait import Picture
from mesosctl.marathon_model import app_json, parse_app
from mesosctl.operations.apps import apply_plan
from mesosctl.text import printable
from mesosctl.transport.http import HttpServer
from tests.unit.app_server import serving
from tests.unit.test_app_wait import BEGUN, EARLIER, LATER, Clock, app, failed, task, waiting

Json = dict[str, Any]
VOLUME = {"type": "MESOS", "volumes": [{"containerPath": "data", "mode": "RW", "persistent": {"size": 16}}]}


def shown(id: str = "/web", **fields: Any) -> Json:
    return app_json(parse_app({"id": id, "cmd": "serve", **fields}))


class Stored:
    """A Marathon with these apps, or with these versions of one app, the oldest first."""

    url = "http://marathon"

    def __init__(self, *apps: Json, crashed: tuple[int, ...] = ()) -> None:
        self._apps = apps
        self._crashed = crashed

    def settings(self) -> Json:
        return {"buildref": "mesosctl"}

    def group(self, id: str) -> Json:
        return {"id": "/", "apps": list(self._apps), "groups": [{"id": "/shop", "apps": []}]}

    def versions(self, id: str) -> list[str]:
        return [str(number) for number in reversed(range(len(self._apps)))]

    def app_at(self, id: str, version: str) -> Json:
        return self._apps[int(version)]

    def history(self, id: str) -> list[Json]:
        return [{"kind": "crashed", "version": str(number)} for number in self._crashed]


def planned(marathon: Any, *bodies: Json, scope: tuple[str, ...] = ()) -> apply_plan.ApplyPlan:
    return apply_plan.plan(marathon, [Definition(f"{n}.yaml", body) for n, body in enumerate(bodies)], scope)


class TestPlan:
    @pytest.mark.parametrize(
        ("fields", "kind", "instances"),
        [({"mem": 64}, "none", 5), ({"mem": 64, "instances": 2}, "scale", 2), ({}, "update", 5)],
    )
    def test_omitted_fields_get_defaults_except_instances(self, fields: Json, kind: str, instances: int) -> None:
        (change,) = planned(Stored(shown(instances=5, mem=64)), {"id": "/web", "cmd": "serve", **fields}).specs
        assert (change.kind, change.after["instances"]) == (kind, instances)

    def test_every_invalid_definition_is_named(self) -> None:
        with pytest.raises(MarathonError, match=r"(?s)0\.yaml: /a: .*cpus.*1\.yaml: /b: .*mem"):
            planned(Stored(), {"id": "/a", "cmd": "x", "cpus": -1}, {"id": "/b", "cmd": "x", "mem": -1})

    @pytest.mark.parametrize("body", [{"id": "/web", "containers": []}, {"id": "/shop"}, {"id": "/web/below"}])
    def test_an_id_keeps_its_kind(self, body: Json) -> None:
        with pytest.raises(RefusedError, match="cannot become"):
            planned(Stored(shown()), body)

    def test_an_id_is_defined_once(self) -> None:
        with pytest.raises(UsageError, match=r"twice, in 0\.yaml and 1\.yaml"):
            planned(Stored(), shown("/g/a"), {"id": "/g", "apps": [{"id": "a"}]})

    def test_pruning_stays_within_its_groups(self) -> None:
        marathon = Stored(*map(shown, ("/shop/web", "/shop/deep/old", "/shopping")))
        assert planned(marathon, shown("/shop/web")).pruned == ()
        pruned = planned(marathon, shown("/shop/web"), scope=("/shop",)).pruned
        assert [each["id"] for each in pruned] == ["/shop/deep/old"]

    @pytest.mark.parametrize(("body", "groups"), [(shown(), []), ({"id": "/", "apps": []}, []), (shown(), ["shop"])])
    def test_pruning_needs_a_scope_that_the_files_concern(self, body: Json, groups: list[str]) -> None:
        with pytest.raises(UsageError):
            apply_plan.prune_scope([Definition("a.yaml", body)], groups)

    def test_a_folder_means_its_definitions_except_hidden_ones(self, tmp_path: Path) -> None:
        for name in ("b.yaml", "a/c.json", "README.md", ".github/ci.yml"):
            (tmp_path / name).parent.mkdir(exist_ok=True)
            (tmp_path / name).touch()
        assert list(files_in([str(tmp_path), "-"])) == [f"{tmp_path}/a/c.json", f"{tmp_path}/b.yaml", "-"]


def seconds_until_failure(*scenes: Json, queue: tuple[Json, ...] = (), check: Json | None = None) -> float | None:
    """Shows a judge a scene each second, the last one for five minutes."""
    clock = Clock()
    judge, start = Judge({"/web": {"healthChecks": [check or {}]}}, 15, clock), clock.now
    for scene in (*scenes, *[scenes[-1]] * 300):
        try:
            judge.check(Picture(states([scene], queue), begun=BEGUN))
        except ReleaseFailed:
            return clock.now - start
        clock.sleep(1)
    return None


class TestVerdict:
    @pytest.mark.parametrize(
        ("failing", "seconds"),
        [
            ({"crashes": 3, "instances": 1, "inARow": 3, "at": LATER}, 0),
            ({"crashes": 5, "instances": 5, "inARow": 1, "at": LATER}, None),
            ({"crashes": 9, "instances": 1, "inARow": 9, "at": EARLIER}, None),
            ({"crashes": 6, "instances": 2, "at": LATER}, 0),
        ],
    )
    def test_three_crashes_of_a_new_instance_are_a_loop(self, failing: Json, seconds: float | None) -> None:
        assert seconds_until_failure(app(diagnosis={"status": "failing", "failing": failing})) == seconds

    def test_crashes_are_counted_for_a_marathon_without_diagnoses(self) -> None:
        scenes = [app(lastTaskFailure=failed(LATER) | {"taskId": name}) for name in "aabbc"]
        assert (seconds_until_failure(*scenes[:-1]), seconds_until_failure(*scenes)) == (None, 4)

    def test_an_instance_may_wait_while_another_one_makes_room(self) -> None:
        queue = (waiting(("InsufficientMemory", 1, 1)),)
        assert seconds_until_failure(app(), queue=queue) == 15
        assert seconds_until_failure(*[app(task("TASK_KILLING"))] * 100, app(), queue=queue) == 115

    @pytest.mark.parametrize(
        ("check", "seconds"),
        [({}, 75), ({"intervalSeconds": 5}, 20), ({"intervalSeconds": 5, "gracePeriodSeconds": 200}, 220)],
    )
    def test_a_health_check_gets_the_time_that_its_file_asks_for(self, check: Json, seconds: float) -> None:
        assert seconds_until_failure(app(task(), healthChecks=[{}]), check=check) == seconds
        assert seconds_until_failure(app(task(alive=True), healthChecks=[{}]), check=check) is None


def history(*apps: Json, crashed: tuple[int, ...] = ()) -> VersionHistory:
    return VersionHistory(Stored(*apps, crashed=crashed), apps[-1])  # type: ignore[arg-type]


class TestRollback:
    A, B, C = (shown(cmd=name) for name in "ABC")

    def test_scalings_do_not_count_and_instances_stay(self) -> None:
        past = history(self.A, self.B, self.B | {"instances": 4}, self.B | {"instances": 7})
        assert past.previous() == "0"
        assert (past.restored("0")["cmd"], past.restored("0")["instances"]) == ("A", 7)

    def test_a_release_that_failed_and_was_undone_is_skipped(self) -> None:
        assert history(self.A, self.B, self.C, self.B).previous() == "2"
        assert history(self.A, self.B, self.C, self.B, crashed=(2,)).previous() == "0"
        with pytest.raises(MesosctlError, match="no previous version"):
            history(self.B, self.C, self.B, crashed=(1,)).previous()

    def test_a_volume_is_never_released(self) -> None:
        with pytest.raises(RefusedError, match="release"):
            history(self.A, shown(container=VOLUME)).restored("0")


def test_a_log_that_marathon_may_not_read_comes_from_the_agent() -> None:
    source = {"taskId": "t", "instance": "t", "host": "a1", "agentId": "S1", "stagedAt": BEGUN, "ended": False}
    answers = {
        "/v2/logs/sources": {"sources": [source]},
        "/v2/apps/web": {"app": app()},
        "/state": {"frameworks": [{"executors": [{"id": "t", "directory": "/sandbox"}]}]},
        "/api/v1": {"read_file": {"size": 3, "data": base64.b64encode(b"hi\n").decode()}},
    }

    def route(method: str, path: str, body: object) -> tuple[int, object]:
        answer = answers.get(path.partition("?")[0])
        return (200, answer) if answer else (403, {"message": "The master does not know this login"})

    with serving(route) as asked:
        agents: Any = SimpleNamespace(of=lambda instance: HttpServer(asked.url))
        logs = TaskLogs(MarathonClient([HttpServer(asked.url)]), lambda: agents)
        (listed,) = logs.sources("/web")
        assert logs.reader("/web", listed.task, "stdout").last(5) == ["hi"]
        del answers["/state"]
        with pytest.raises(MarathonError, match="does not know this login"):
            logs.reader("/web", listed.task, "stdout").last(5)


def test_diffs_say_that_a_secret_changes_and_do_not_show_it() -> None:
    def with_secrets(value: str) -> Json:
        return shown(env={"DB_PASSWORD": value, "URL": f"db://me:{value}@h", "MONKEY": value[:3]})

    lines = diff(with_secrets("old-canary"), with_secrets("new-canary"), whole=True)
    assert "canary" not in "".join(lines)
    assert {"+  DB_PASSWORD: '******** (changed)'", "+  MONKEY: new"} <= set(lines)


@pytest.mark.parametrize(
    ("selector", "matches"),
    [("a", True), ("c", False), ("a==1,b!=1", True), ("a in (2, 3)", False), ("a notin (2), b", True), ("c!=1", False)],
)
def test_pods_are_selected_by_labels_as_apps_are(selector: str, matches: bool) -> None:
    assert specs.has_labels({"a": "1", "b": "2"}, selector) is matches


def test_long_values_are_shortened_around_their_difference() -> None:
    image = "registry.example.com/" + "team/" * 20 + "shop:"
    assert [text[-8:] for text in contrast(f"{image}41", f"{image}42")] == ['shop:41"', 'shop:42"']


def test_control_characters_are_shown_and_colours_dropped() -> None:
    assert printable("\x1b]0;T\x07\x1b[31mö\tb\x1b[0m\rc\x9b\r\n") == "\\x1b]0;T\\x07ö\tb\\x0dc\\x9b\n"


def test_app_commands_print_only_through_the_filter() -> None:
    """The exceptions are the lines of `app logs`, and the coloured list of volumes, which `holdings` has filtered."""
    cli = Path(mesosctl.cli.__file__).parent
    files = [*cli.glob("app/*.py"), cli / "app_connection.py"]
    unfiltered = [
        (file.name, call) for file in files for call in re.findall(r"(?:echo|\bprint)\(\w*", file.read_text())
    ]
    assert sorted(unfiltered) == [("destroy.py", "echo(line"), ("logs.py", "echo(f")]


def test_a_question_names_its_cluster_once() -> None:
    assert about("prod", "Destroy /prod/web?") == "Cluster prod: Destroy /prod/web?"
    assert about("prod", "Upgrade prod?") == "Upgrade prod?"
