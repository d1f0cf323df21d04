"""Definitions of apps: read, compared with what runs, and edited."""

import io
import json
import sys
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from mesosctl.apps.definitions.documents import parse_text
from mesosctl.apps.definitions.edit import collect_changed_fields, is_assignment, merge_changes, read_app_file
from mesosctl.apps.definitions.files import assign_id, define_command_app, read
from mesosctl.apps.inspection.diff import diff_update, list_differences
from mesosctl.cli.local.example import example
from mesosctl.errors import UsageError
from mesosctl.shared.marathon_model import app_json, parse_app
from tests.helpers.toolkit.definition_files import load

GUIDE: dict[str, Any] = json.loads((Path(__file__).parents[4] / "examples/nginx.json").read_text())
CHECKED = {
    "id": "/checked",
    "cmd": "serve $PORT",
    "ports": [0, 8081],
    "uris": ["http://x/y.tgz"],
    "env": {"A": "b"},
    "healthChecks": [{"protocol": "MESOS_HTTP", "portIndex": 0, "path": "/up"}],
    "upgradeStrategy": {"minimumHealthCapacity": 0.5},
    "portDefinitions": None,
}


def shown(definition: dict[str, Any]) -> dict[str, Any]:
    """As Marathon shows it."""
    found: dict[str, Any] = json.loads(json.dumps(app_json(parse_app(definition))))
    return found


def write(folder: Path, text: str, name: str = "app.yaml") -> str:
    path = folder / name
    path.write_text(text)
    return str(path)


class TestRead:
    def test_what_app_list_and_app_show_print(self, tmp_path: Path) -> None:
        app = {**shown(CHECKED), "version": "2020-01-01T00:00:00.000Z", "tasksRunning": 1, "tasks": []}
        for document in ({"apps": [app]}, {"app": app, "queue": None}):
            [found] = read(write(tmp_path, json.dumps(document)))
            assert found.body == shown(CHECKED)
        assert read(write(tmp_path, '{"apps": [{"id": "a"}]}'))[0].is_group, "its id comes with --id"

    @pytest.mark.parametrize(
        ("text", "ids"),
        [
            ('{"id": "a"}', ["/a"]),
            ('[{"id": "a"}, {"id": "/b/c"}]', ["/a", "/b/c"]),
            ("id: a\n---\nid: b\n---\n", ["/a", "/b"]),
            ("- id: a\n- id: b\n", ["/a", "/b"]),
            ("{id: a, cmd: x}", ["/a"]),
            ('\ufeff\t\n{\n\t"id": "a"\n}', ["/a"]),
        ],
    )
    def test_forms(self, text: str, ids: list[str], tmp_path: Path) -> None:
        assert [assign_id(found, None).id for found in read(write(tmp_path, text))] == ids

    @pytest.mark.parametrize(
        ("text", "said"),
        [
            ('{"id": "a",\n "cmd": }', ":2:9: is not valid JSON"),
            ("id: a\nenv: [\n", ":3:1: is not valid YAML"),
            ("", "defines nothing"),
            ("just words", "not a definition"),
            ("cmd: x", "has no id"),
            ("id: /", "has no id"),
            ('{"id": "a", // why\n "cmd": "x"}', ":1:13: is not valid JSON: JSON has no comments"),
            ('// why\n{"id": "a"}', ":1:1: is not valid JSON: JSON has no comments"),
            ('{"id": "a", "cpus": NaN}', "cpus is NaN, but must be a finite number"),
            ("id: g\napps: [{id: a, mem: .inf}]", "apps[0].mem is .inf, but must be a finite number"),
            ("&a {id: a, groups: [*a]}", "contains itself"),
        ],
    )
    def test_mistakes_have_a_place(self, text: str, said: str, tmp_path: Path) -> None:
        path = write(tmp_path, text, "app.json" if text.startswith(("{", "/")) else "app.yaml")
        with pytest.raises(UsageError) as raised:
            [assign_id(found, None) for found in read(path)]
        assert path in str(raised.value)
        assert said in str(raised.value)

    def test_standard_input_and_another_id(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(b"id: a\nlabels: {since: 2026-01-31}\n")))
        (found,) = read("-")
        assert assign_id(found, "b/c").body == {"id": "/b/c", "labels": {"since": "2026-01-31"}}

    @pytest.mark.parametrize(
        ("name", "text"),
        [
            ("a.yaml", "id: a\nmem: 1.10\nenv: {V: 1.10, P: 80, B: true}\nlabels: {V: 1.10}\nargs: [sleep, 1e3]"),
            (
                "a.json",
                '{"id": "a", "mem": 1.10, "env": {"V": 1.10, "P": 80, "B": true}, "labels": {"V": 1.10},'
                ' "args": ["sleep", 1e3]}',
            ),
        ],
    )
    def test_numbers_and_booleans_stay_as_typed_where_marathon_wants_text(self, name, text, tmp_path) -> None:
        (app,) = load([write(tmp_path, text, name)])
        assert app.body == {
            "id": "/a",
            "mem": 1.1,
            "env": {"V": "1.10", "P": "80", "B": "true"},
            "labels": {"V": "1.10"},
            "args": ["sleep", "1e3"],
        }

    def test_yaml_does_not_reinterpret_variables(self, tmp_path: Path) -> None:
        text = "id: p\ncontainers:\n- environment: {MODE: 0755, AT: 12:30, NO: no, EMPTY: , GONE: null}"
        (pod,) = load([write(tmp_path, text)])
        variables = {"MODE": "0755", "AT": "12:30", "NO": "no", "EMPTY": "", "GONE": None}
        assert pod.body["containers"] == [{"environment": variables}]

    def test_an_export_of_the_root_has_members_without_read_only_fields(self, tmp_path: Path) -> None:
        pod = {"id": "p", "containers": [{"name": "c"}], "version": "v"}
        group = {"id": "g", "version": "v", "dependencies": ["/a"], "pods": [{"id": "/g/p", "spec": pod}]}
        export = {"id": "/", "version": "v", "apps": [{"id": "a", "version": "v", "tasks": []}], "groups": [group]}
        (root,) = load([write(tmp_path, json.dumps(export))])
        assert [(member.kind, member.body) for member in root.members] == [
            ("group", {"id": "/", "groups": []}),
            ("app", {"id": "/a"}),
            ("group", {"id": "/g", "dependencies": ["/a"], "groups": []}),
            ("pod", {"id": "/g/p", "containers": [{"name": "c"}]}),
        ]

    def test_a_missing_file_is_a_usage_error(self, tmp_path: Path) -> None:
        with pytest.raises(UsageError, match="No such file"):
            read(str(tmp_path / "none"))

    def test_the_apps_of_a_group(self, tmp_path: Path) -> None:
        text = "id: g\napps: [{id: a}, {id: /g/b}]\ngroups: [{id: h, apps: [{id: ../c}, {id: d}]}]\n"
        (found,) = read(write(tmp_path, text))
        assert found.is_group
        apps = [member.id for member in assign_id(found, None).members if member.kind == "app"]
        assert apps == ["/g/a", "/g/b", "/g/c", "/g/h/d"]


HOST = {"id": "/host", "cmd": "x", "ports": [0]}


class TestDifferences:
    @pytest.mark.parametrize("definition", [GUIDE, CHECKED, {"id": "/a", "cmd": "x", "constraints": []}])
    def test_nothing_differs_from_what_it_became(self, definition: dict[str, Any]) -> None:
        definition = {name: value for name, value in definition.items() if value is not None}
        assert list_differences(definition, shown(definition)) == []

    @pytest.mark.parametrize(
        ("field", "value"),
        [
            ("cpus", 0.2),
            ("instances", 0),
            ("constraints", [["hostname", "CLUSTER", "a"]]),
            ("constraints", []),
            ("env", {"A": "b"}),
            ("cmd", "x"),
            ("labels", {"a": "b"}),
        ],
    )
    def test_what_differs_is_named(self, field: str, value: Any) -> None:
        assert [each.field for each in list_differences({**GUIDE, field: value}, shown(GUIDE))] == [field]

    def test_what_the_network_decides_is_no_difference(self) -> None:
        """`requirePorts` is for host networking; on others Marathon resets it."""
        assert [each.field for each in list_differences({**HOST, "requirePorts": True}, shown(HOST))] == [
            "requirePorts"
        ]
        assert list_differences({**GUIDE, "requirePorts": True}, shown(GUIDE)) == []

    def test_defaults_are_those_of_marathon(self) -> None:
        """In its own field each: a timeout of 20 s is the default of a health check, but not of a readiness check."""
        before = {**HOST, "healthChecks": [{"protocol": "TCP"}], "readinessChecks": [{"portName": "default"}]}
        health, readiness = {"protocol": "TCP", "timeoutSeconds": 20}, {"portName": "default", "timeoutSeconds": 20}
        assert list_differences({"healthChecks": [health]}, shown(before)) == []
        assert [each.field for each in list_differences({"readinessChecks": [readiness]}, shown(before))] == [
            "readinessChecks"
        ]

    def test_marathon_chooses_service_ports_and_the_default_network(self) -> None:
        network = {"mode": "container", "name": "dcos"}
        before = {
            "id": "/a",
            "cmd": "x",
            "networks": [network],
            "container": {"portMappings": [{"servicePort": 10001}]},
        }
        definition = {"networks": [{"mode": "container"}], "container": {"portMappings": [{}]}}
        assert list_differences(definition, shown(before)) == []

    @pytest.mark.parametrize(
        ("now", "then"),
        [
            ({"role": "dev"}, {"role": "prod"}),
            ({"container": {"linuxInfo": {"seccomp": {"unconfined": True}}}}, {"container": {"linuxInfo": {}}}),
            ({"upgradeStrategy": "later"}, {"upgradeStrategy": "much later"}),
        ],
    )
    def test_fields_of_later_marathons(self, now: dict[str, Any], then: dict[str, Any]) -> None:
        app = {**shown(HOST), **now}
        assert list_differences(now, app) == []
        assert [each.field for each in list_differences(then, app)] == list(now)

    def test_fields_that_marathon_does_not_store_are_no_difference(self) -> None:
        extras = {"role": "marathon", "_why": "x", "storeUrls": [], "upgradeStrategy": {"_why": "x"}}
        assert list_differences({**HOST, **extras}, shown(HOST)) == []

    def test_within_a_container(self) -> None:
        other = json.loads(json.dumps(GUIDE))
        other["container"]["docker"]["image"] = "nginx:2"
        assert [each.field for each in list_differences(other, shown(GUIDE))] == ["container"]
        other = json.loads(json.dumps(GUIDE))
        other["container"]["docker"]["network"] = "HOST"
        assert "networks" in [each.field for each in list_differences(other, shown(GUIDE))]

    def test_what_was_taken_out_of_a_field(self) -> None:
        before = {**GUIDE, "env": {"A": "b", "C": "d"}}
        assert [each.field for each in list_differences({**GUIDE, "env": {"A": "b"}}, shown(before))] == ["env"]


class TestEdit:
    @pytest.mark.parametrize(
        ("word", "is_one"),
        [
            ("instances=3", True),
            ("env.A-B.c=x=y", True),
            ("env.OLD-", True),
            ("labels.example.com/name=x", True),
            ("cmd=", True),
            ("app.json", False),
            ("-", False),
            ("./a=b.yaml", False),
            ("my-app", False),
        ],
    )
    def test_words(self, word: str, is_one: bool) -> None:
        assert is_assignment(word) is is_one

    @pytest.mark.parametrize(
        ("word", "sent"),
        [
            ("instances=3", {"instances": 3}),
            ("cmd=echo 1", {"cmd": "echo 1"}),
            ("env.PORT=80", {"env": {"A": "b", "PORT": "80"}}),
            ("env.a.b=x", {"env": {"A": "b", "a.b": "x"}}),
            ("env.A-", {"env": {}}),
            ("env={}", {"env": {}}),
            ("healthChecks.0.path=/x", {"healthChecks": [{"path": "/x", "protocol": "MESOS_HTTP"}]}),
            ("healthChecks.0-", {"healthChecks": []}),
            ("labels.t=1", {"labels": {"t": "1"}}),
            ("cmd-", {"cmd": None}),
            ('constraints=[["hostname","UNIQUE"]]', {"constraints": [["hostname", "UNIQUE"]]}),
        ],
    )
    def test_fields(self, word: str, sent: dict[str, Any]) -> None:
        app = {
            "id": "/a",
            "env": {"A": "b"},
            "healthChecks": [{"path": "/", "protocol": "MESOS_HTTP"}],
            "cmd": "x",
            "version": "v",
        }
        kept = json.loads(json.dumps(app))
        assert collect_changed_fields(app, None, [word]) == sent
        assert app == kept

    @pytest.mark.parametrize(
        "word",
        ["healthChecks.1.path=/", "healthChecks.x.path=/", "healthChecks.².path=/", "cmd.x=1", "id=b", "version=1"],
    )
    def test_fields_that_are_none(self, word: str) -> None:
        with pytest.raises(UsageError):
            collect_changed_fields({"id": "/a", "cmd": "x", "healthChecks": [{}]}, None, [word])

    def test_a_definition_and_fields(self, tmp_path: Path) -> None:
        path = write(tmp_path, "id: a\ncpus: 1\nversion: old\nenv: {B: c}\n")
        sent = collect_changed_fields({"id": "/a", "env": {"A": "b"}}, read_app_file(path, "/a"), ["env.D=e"])
        assert sent == {"cpus": 1, "env": {"B": "c", "D": "e"}}

    @pytest.mark.parametrize("text", ["id: b\ncpus: 1\n", "id: a\n---\nid: c\n", "apps: []\n"])
    def test_a_definition_of_something_else(self, text: str, tmp_path: Path) -> None:
        with pytest.raises(UsageError):
            read_app_file(write(tmp_path, text), "/a")

    def test_a_diff(self) -> None:
        app = {**shown(GUIDE), "tasks": [], "tasksRunning": 1}
        lines = diff_update(app, {"instances": 3, "cpus": 0.1}, replaces_definition=False)
        assert [line for line in lines[2:] if line[0] in "+-"] == ["-instances: 1", "+instances: 3"]
        assert diff_update(app, GUIDE, replaces_definition=False) == []

    def test_a_removed_field_takes_the_whole_definition(self) -> None:
        app = {**shown({**HOST, "user": "root"}), "tasks": [], "version": "v"}
        changes = collect_changed_fields(app, None, ["user-", "instances=2"])
        assert (
            diff_update(app, changes, replaces_definition=False)[2:]
            != diff_update(app, merge_changes(app, changes), replaces_definition=True)[2:]
        )
        lines = diff_update(app, merge_changes(app, changes), replaces_definition=True)
        assert [line for line in lines[2:] if line[0] in "+-"] == ["-instances: 1", "+instances: 2", "-user: root"]

    def test_a_diff_of_the_whole(self) -> None:
        app = shown({**GUIDE, "env": {"A": "b"}, "labels": {}})
        assert "-env:" in diff_update(app, GUIDE, replaces_definition=True)
        assert not diff_update(app, GUIDE, replaces_definition=False)


@pytest.mark.parametrize("name", ["hello", "web", "nginx"])
def test_examples_are_definitions(name: str) -> None:
    text = CliRunner().invoke(example, [name]).output
    assert json.loads(text)["id"] == name


def test_a_command_is_an_app_without_a_definition() -> None:
    assert assign_id(define_command_app("date", None), "/now").body == {
        "id": "/now",
        "cmd": "date",
        "cpus": 0.1,
        "mem": 64,
    }
    assert define_command_app(None, "nginx").body["container"] == {"type": "DOCKER", "docker": {"image": "nginx"}}


def test_an_exported_group_is_run_as_written_and_not_as_its_version_was(tmp_path):
    [found] = read(write(tmp_path, '{"id": "/g", "version": "2026-01-01T00:00:00.000Z", "apps": []}'))
    assert assign_id(found, None).body == {"id": "/g", "apps": []}


def test_yaml_in_flow_style_needs_no_file_name() -> None:
    assert parse_text("{id: web, env: {PORT: 80}}", "standard input").documents == [
        {"id": "web", "env": {"PORT": "80"}}
    ]
