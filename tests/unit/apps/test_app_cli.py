"""`mesosctl app` around its work: which Marathon, secrets, completion, and how quickly it starts."""

import socket
from pathlib import Path

import pytest
from click.shell_completion import BashComplete
from click.testing import CliRunner

from mesosctl.cli import connection, root
from mesosctl.cli.app.list import list_
from mesosctl.errors import ExitCode, UsageError
from mesosctl.settings.references import read_secret_reference
from tests.helpers.runtime.app_server import serving
from tests.unit.apps.answers import app, task
from tests.unit.cli.command_line import HEAVY, imported_by, run

APPS = {"apps": [{"id": "/web", "instances": 0}, {"id": "/shop/web"}, {"id": "/shop/db"}]}


@pytest.mark.parametrize(
    ("words", "found"),
    [
        ("app show /", ["/web", "/shop/web", "/shop/db"]),
        ("app show shop/d", ["shop/db"]),
        ("app destroy /web /s", ["/shop/web", "/shop/db"]),
        ("app show -m http://127.0.0.1:1 /w", []),
    ],
)
def test_ids_are_completed(words: str, found: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    *before, incomplete = words.split()
    monkeypatch.setattr(connection, "COMPLETION_SECONDS", 60.0)
    with serving(lambda *_: (200, APPS)) as asked:
        monkeypatch.setenv("MESOSCTL_MARATHON", asked.url)
        shell = BashComplete(root, {}, "mesosctl", "_MESOSCTL_COMPLETE")
        assert [each.value for each in shell.get_completions(before, incomplete)] == found


def test_completion_does_not_wait_for_marathon(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connection, "COMPLETION_SECONDS", 0.1)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        monkeypatch.setenv("MESOSCTL_MARATHON", f"http://127.0.0.1:{silent.getsockname()[1]}")
        assert BashComplete(root, {}, "mesosctl", "_MESOSCTL_COMPLETE").get_completions(["app", "show"], "/") == []


def test_nothing_heavy_is_imported() -> None:
    def route(method: str, path: str, body: object) -> tuple[int, object]:
        return 200, APPS if path.startswith("/v2/apps") else {"queue": []}

    with serving(route) as asked:
        assert not imported_by("app", "--help") & HEAVY - {"msgspec"}
        assert not imported_by("app", "list", "--marathon", asked.url) & HEAVY - {"msgspec"}
    assert len(asked.requests) == 3


@pytest.mark.parametrize(
    ("arguments", "code", "said"),
    [
        (["list"], ExitCode.USAGE, "--marathon"),
        (["list", "-m", "http://127.0.0.1:1"], ExitCode.FAILED, "nothing is listening on this port"),
        (["list", "-m", "http://127.0.0.1:1,http://127.0.0.2:1"], ExitCode.FAILED, "no other Marathon responds"),
        (["list", "-m", "http://ops:secret@127.0.0.1:1"], ExitCode.USAGE, "--user"),
        (["list", "-m", "http://127.0.0.1:1", "--user", "ops:secret"], ExitCode.USAGE, "env:NAME or file:PATH"),
        (["list", "-m", "http://127.0.0.1:1", "--user", "ops"], ExitCode.USAGE, "ops:env:VARIABLE"),
        (["list", "-m", "http://127.0.0.1:1", "--via-ssh", "-i", "none.yaml"], ExitCode.INVALID_INVENTORY, "none.yaml"),
        (["destroy", "--group", "", "-y", "-m", "http://127.0.0.1:1"], ExitCode.USAGE, "ID is empty"),
        (["delete", "web"], ExitCode.USAGE, "did you mean destroy?"),
        (["logs", "web", "--tail", "2", "-m", "http://127.0.0.1:1"], ExitCode.FAILED, "nothing is listening"),
        (["exec", "web", "ls", "-l"], ExitCode.USAGE, "Put -- before a command"),
        (["exec", "web", "-it", "-m", "http://127.0.0.1:1", "--", "sh"], ExitCode.NOT_EXECUTED, "nothing is listening"),
        (["run", "none.json", "-m", "http://127.0.0.1:1"], ExitCode.USAGE, "No such file"),
    ],
)
def test_a_mistake_is_explained_and_reveals_no_secret(
    arguments: list[str], code: ExitCode, said: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(Path(__file__).parents[3]))
    done = run("app", *arguments)
    assert (done.returncode, said in done.stderr) == (code, True), done.stderr
    assert "secret" not in done.stderr.replace("a secret as a reference", "").replace("a secret in plain text", "")


def test_a_dry_run_sends_no_app_to_apaches_marathon(tmp_path: Path) -> None:
    shown = {"id": "/old", "cmd": "serve", "instances": 1}

    def route(method: str, path: str, body: object) -> tuple[int, object]:
        answers = {"/v2/groups": {"id": "/", "apps": [shown]}, "/v2/apps": {"apps": [shown]}, "/v2/info": {}}
        answer = answers.get(path.partition("?")[0], [] if path == "/v2/deployments" else None)
        return (404, {"message": "Not found"}) if answer is None else (200, answer)

    (tmp_path / "apps.json").write_text('[{"id": "/old", "cmd": "serve"}, {"id": "/new", "cmd": "serve"}]')
    (tmp_path / "old.json").write_text('{"id": "/old", "cmd": "serve"}')
    with serving(route) as asked:
        both = run("app", "run", "-n", str(tmp_path / "apps.json"), "-m", asked.url)
        same = run("app", "run", "-n", str(tmp_path / "old.json"), "-m", asked.url)
    assert both.returncode == ExitCode.CHANGES_PENDING, both.stderr
    assert both.stdout.splitlines() == ["/old already exists and matches the definition", "/new would be created"]
    assert same.returncode == ExitCode.OK
    assert {path for method, path, _ in asked.requests if method != "GET"} == {"/v2/verdict"}


class TestSecret:
    def test_references(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setenv("PASSWORD", "p")
        (tmp_path / "password").write_text("q\n")
        assert read_secret_reference("env:PASSWORD").reveal() == "p"
        assert read_secret_reference(f"file:{tmp_path / 'password'}").reveal() == "q"

    @pytest.mark.parametrize("reference", ["plain", "env:", "file:", "env:NO_SUCH_VARIABLE", "file:/no/such/file"])
    def test_what_is_none(self, reference: str) -> None:
        with pytest.raises(UsageError):
            read_secret_reference(reference)

    def test_more_than_a_line(self, tmp_path: Path) -> None:
        (tmp_path / "password").write_text("q\nr\n")
        with pytest.raises(UsageError, match="one line"):
            read_secret_reference(f"file:{tmp_path / 'password'}")


@pytest.mark.parametrize(("state", "instances"), [("TASK_RUNNING", "1/1"), ("TASK_UNREACHABLE", "0/1")])
def test_the_list_counts_only_instances_that_are_running(state: str, instances: str) -> None:
    apps = {"apps": [app(task(state))], "queue": []}
    with serving(lambda _, path, *__: (200, apps if path.startswith(("/v2/apps", "/v2/queue")) else [])) as marathon:
        listed = CliRunner().invoke(list_, ["--marathon", marathon.url], catch_exceptions=False)
    assert listed.output.splitlines()[1].split()[2] == instances


@pytest.mark.parametrize(("state", "healthy"), [("TASK_RUNNING", "1/1"), ("TASK_UNREACHABLE", "0/1")])
def test_an_unreachable_instance_does_not_count_as_healthy(state: str, healthy: str) -> None:
    checked = app(task(state) | {"healthCheckResults": [{"alive": True}]}) | {"healthChecks": [{"protocol": "TCP"}]}
    apps = {"apps": [checked], "queue": []}
    with serving(lambda _, path, *__: (200, apps if path.startswith(("/v2/apps", "/v2/queue")) else [])) as marathon:
        listed = CliRunner().invoke(list_, ["--marathon", marathon.url], catch_exceptions=False)
    assert listed.output.splitlines()[1].split()[3] == healthy
