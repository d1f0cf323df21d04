"""What stops a plan for reasons that Marathon cannot know: a mistyped argument, a missing Docker, a doubtful `-f`."""

import re
from types import SimpleNamespace
from typing import Any

import pytest

from mesosctl.apps.definitions.files import Definition
from mesosctl.apps.inspection import deployments
from mesosctl.apps.inspection.connection import ClusterConnection, MarathonSelection
from mesosctl.apps.operations.apply import ApplyApps
from mesosctl.apps.operations.run import RunApps
from mesosctl.apps.operations.tracking import WaitOptions
from mesosctl.apps.operations.update import UpdateApp, UpdatePlan
from mesosctl.errors import ExitCode, RefusedError, UsageError
from mesosctl.shared.marathon_model import app_json, parse_app
from mesosctl.support.yaml_writer import format_yaml
from tests.helpers.toolkit.definition_files import load
from tests.unit.apps.stored_apps import Stored

WEB = {"id": "/web", "cmd": "serve", "env": {"DEBUG": "1"}, "healthChecks": [{"path": "/"}, {"path": "/up"}]}
BOXED = {"id": "/boxed", "container": {"docker": {"image": "shop:1"}}, "restart": "always"}


@pytest.fixture
def connection() -> Any:
    connection: Any = ClusterConnection(MarathonSelection(url=Stored.url))
    connection.marathon = Stored(app_json(parse_app(WEB)))
    connection.dev_cluster = SimpleNamespace(has_docker=False, has_names=False, urls={})
    return connection


def plan_update(connection: ClusterConnection, *arguments: str, **options: Any) -> UpdatePlan:
    return UpdateApp(name="web", arguments=arguments, options=WaitOptions(), **options).plan(connection)


@pytest.mark.parametrize(
    ("line", "field", "advice"),
    [
        ("DEBUG=0", "/DEBUG", "write env.DEBUG"),
        ("DEBUG-", "/DEBUG", "write env.DEBUG"),
        ("mem=64 PORT=80", "/PORT", "write env.PORT"),
        ("verbose=1", "/verbose", "write env.verbose"),
        ("replicas=1", "/replicas", "did you mean instances?"),
        ("image=shop:2", "/image", "container.docker.image"),
        ("memory=512", "/memory", "did you mean mem?"),
        ("instance=2", "/instance", "did you mean instances?"),
        ("healthChecks.1.retries=5", "/healthChecks(1)/retries", "maxConsecutiveFailures"),
        ("healthChecks.1.colour-", "/healthChecks(1)/colour", "mesosctl explain app"),
        ('upgradeStrategy={"colour":1}', "/upgradeStrategy/colour", "mesosctl explain app"),
    ],
)
def test_update_refuses_an_unknown_name_in_an_argument(connection, line, field, advice):
    plan = plan_update(connection, *line.split())
    assert plan.refusal.exit_code == ExitCode.USAGE
    assert advice in str(plan.refusal)
    assert [(mistake.code, mistake.field) for mistake in plan.verdict.mistakes] == [("unknown-field", field)]
    assert field not in [warning.field for warning in plan.verdict.warnings]
    assert plan_update(connection, *line.split(), accepted=["unknown-field"]).refusal is None


@pytest.mark.parametrize(
    ("argument", "pending"),
    [
        ("env.DEBUG=0", True),
        ("env.DEBUG=1", False),
        ("env.DEBUG-", True),
        ("env.UNSET-", False),
        ("labels.com.example.0=x", True),
        ("healthChecks.1.path=/ok", True),
        ("healthChecks.1-", True),
        ("instances=1", False),
    ],
)
def test_update_accepts_known_names(connection, argument, pending):
    plan = plan_update(connection, argument)
    assert (plan.refusal, plan.pending) == (None, pending)


def test_removing_a_variable_that_is_not_set_causes_a_warning(connection):
    plan = plan_update(connection, "env.DEBUG-", "env.DEBGU-", "labels.team-")
    assert [warning.split()[0] for warning in plan.warnings] == ["env.DEBGU", "labels.team"]


def test_an_index_in_brackets_is_not_taken_for_a_file(connection):
    with pytest.raises(UsageError, match=r"as in healthChecks\.0\.path"):
        plan_update(connection, "healthChecks[0].path=/")


def find_refusal(connection, operation, file, **options):
    """Return the error that stops `app apply`, `app run` or `app update` of a file, or None."""
    try:
        if operation is UpdateApp:
            return plan_update(connection, str(file), **options).refusal
        return operation(definitions=load([str(file)]), options=WaitOptions(), **options).plan(connection).refusal
    except RefusedError as error:
        return error


@pytest.mark.parametrize("operation", [ApplyApps, RunApps, UpdateApp])
@pytest.mark.parametrize(
    ("line", "place", "code"),
    [("autoscale: {min: 2}", "3:1", "unknown-field"), ("user: #root", "3:7", "empty-value")],
)
def test_a_half_read_file_is_refused_unless_accepted(connection, tmp_path, operation, line, place, code):
    file = tmp_path / "web.yaml"
    file.write_text(f"id: /web\ncmd: serve\n{line}\n")
    refusal = find_refusal(connection, operation, file)
    assert refusal.exit_code == ExitCode.USAGE
    assert re.search(rf"(?s)web\.yaml:{place}: .*--accept {code}", str(refusal))
    assert find_refusal(connection, operation, file, accepted=[code]) is None


def test_each_unknown_field_of_a_group_has_its_own_place(connection, tmp_path):
    lines = [
        '[{"id": "/g",',
        '"owner": 1, "groups": [{"id": "h", "apps": [{"id": "a", "cmd": "x"}, {"id": "b", "cmd": "x", "fetch": [{',
        ' "owner": 1, "uri": "http://h/a"}]}]}], "pods": [{"id": "p", "containers": [{"name": "c",',
        '  "owner": 1, "exec": {"command": {"shell": "x"}}, "resources": {"cpus": 1, "mem": 32}}]}]}]',
    ]
    (tmp_path / "g.json").write_text("\n".join(lines))
    places = re.findall(r"g\.json:(\S+): (\S+):", str(find_refusal(connection, ApplyApps, tmp_path / "g.json")))
    assert places == [("2:1", "/g"), ("3:2", "/g/h/b"), ("4:3", "/g/p")]


@pytest.mark.parametrize("operation", [ApplyApps, UpdateApp])
def test_what_marathon_has_stored_can_be_applied_again(connection, tmp_path, operation):
    stored = app_json(parse_app(WEB | {"env": {"DB": "${var.DB}", "EMPTY": ""}})) | {"version": "1", "fork": {"a": 1}}
    connection.marathon = Stored(stored)
    file = tmp_path / "export.yaml"
    file.write_text(format_yaml({"app": stored | {"mem": 256}, "queue": None}))
    assert find_refusal(connection, operation, file) is None

    file.write_text(file.read_text().replace("var.DB", "var.OTHER"))
    assert "--accept placeholder" in str(find_refusal(connection, operation, file))


@pytest.mark.parametrize("operation", [ApplyApps, RunApps])
def test_without_docker_the_plan_and_its_warnings_come_with_the_refusal(connection, operation):
    plan = operation(definitions=[Definition("boxed.yaml", BOXED)], options=WaitOptions()).plan(connection)
    assert (plan.refusal.exit_code, "/boxed needs Docker" in str(plan.refusal)) == (ExitCode.REFUSED, True)
    assert [change.kind for change in plan.changes] == ["create"]
    assert "/restart" in [warning.field for warning in plan.verdict.warnings]


def test_an_error_in_the_definition_outranks_the_missing_docker(connection):
    plan = ApplyApps(definitions=[Definition("a.yaml", BOXED | {"mem": -1})], options=WaitOptions()).plan(connection)
    assert "/mem" in str(plan.refusal)


@pytest.mark.parametrize(("confirms", "running", "asks"), [(True, 1, True), (True, 0, False), (False, 1, False)])
def test_a_doubtful_force_asks_only_if_it_replaces_a_deployment(connection, monkeypatch, confirms, running, asks):
    monkeypatch.setattr(deployments, "describe_running", lambda *_: (object(),) * running)
    definitions = [Definition("web.yaml", WEB | {"mem": 64})]
    operation = ApplyApps(definitions=definitions, options=WaitOptions(), force=True, confirms_force=confirms)
    assert operation.plan(connection).question == (
        "Apply this, and replace the deployment in progress?" if asks else ""
    )
