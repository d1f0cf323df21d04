"""Definitions in files as editors save them, and the files of other orchestrators."""

import re
from pathlib import Path

import pytest

from mesosctl.apps.definitions.files import Definition, file_warnings, read
from mesosctl.apps.definitions.jobs import split_jobs
from mesosctl.errors import UsageError
from tests.helpers.toolkit.definition_files import load

APP = "id: web\nmem: 32\nenv:\n  CITY: Köln\n"


def loaded(folder: Path, data: bytes, name: str = "app.yaml") -> list[Definition]:
    (folder / name).write_bytes(data)
    return load([str(folder / name)])


def refusal(folder: Path, data: bytes, name: str = "app.yaml") -> str:
    with pytest.raises(UsageError) as raised:
        loaded(folder, data, name)
    return str(raised.value).removeprefix(str(folder / name))


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_a_file_from_windows_means_the_same(tmp_path: Path, encoding: str) -> None:
    [app] = loaded(tmp_path, APP.replace("\n", "\r\n").encode(encoding))
    assert (app.body, app.warnings) == ({"id": "/web", "mem": 32, "env": {"CITY": "Köln"}}, ())


@pytest.mark.parametrize(
    ("data", "said"),
    [
        (APP.encode("latin-1"), ":4: cannot be read: it is not UTF-8"),
        (APP.encode("utf-16"), ":1: cannot be read: it is not UTF-8"),
        (APP.replace("mem: ", "mem:\u00a0").encode(), ":2:5: an invisible character, U+00A0 (no-break space); replace"),
        (APP.replace("  CITY", "\u00a0\u00a0CITY").encode(), ":4:1: an invisible character, U+00A0"),
        (APP.replace("32", "32\u200b").encode(), ":2:8: an invisible character, U+200B (zero width space); delete it"),
        (APP.replace("CITY", "CITY\u200b").encode(), ":4:7: an invisible character, U+200B"),
        ('{"id":\u00a0"web"}'.encode(), ":1:7: an invisible character, U+00A0"),
        ("id: web\ncmd: a\u00a0b\nenv: [\n".encode(), ":4:1: is not valid YAML"),
    ],
)
def test_the_cause_is_named_with_its_place(tmp_path: Path, data: bytes, said: str) -> None:
    assert refusal(tmp_path, data).startswith(said)


def test_an_invisible_character_within_a_value_is_kept_with_a_warning(tmp_path: Path) -> None:
    apps = loaded(tmp_path, "id: a # \u00a0\ncmd: serve\u00a0--fast\n---\nid: b\n".encode())
    [warning] = file_warnings(apps)
    assert (apps[0].body["cmd"], ":2:11: an invisible character, U+00A0" in warning) == ("serve\u00a0--fast", True)


@pytest.mark.parametrize(
    ("name", "text", "fix"),
    [
        ("app.yaml", "id: web\nenv:\n\tA: b", "use spaces"),
        ("app.yaml", "```yaml\nid: web\n```", "Markdown"),
        ("job.yaml", "id: dump\ncron: @daily", "in quotes"),
        ("job.yaml", "id: dump\ncron: */5 * * * *", "in quotes"),
        ("app.json", '{"id": "web",\n}', "trailing comma"),
    ],
)
def test_a_common_slip_of_syntax_has_its_fix(tmp_path: Path, name: str, text: str, fix: str) -> None:
    assert fix in refusal(tmp_path, text.encode(), name)


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("version: '3'\nservices: {web: {image: nginx}}", "is a Compose file"),
        ("apiVersion: v1\nkind: Pod\nspec: {containers: [{name: web}]}", "is a Kubernetes manifest (kind: Pod)"),
        ("apiVersion: batch/v1\nkind: CronJob", "write a job"),
    ],
)
def test_a_file_of_another_orchestrator_is_recognized(tmp_path: Path, text: str, said: str) -> None:
    message = refusal(tmp_path, text.encode())
    assert said in message
    page = Path(__file__).parents[4] / re.search(r"docs/\S+\.md", message)[0]
    assert "| Compose | Kubernetes |" in page.read_text()


def test_a_command_without_an_option_for_the_id_suggests_none(tmp_path: Path) -> None:
    assert "--id" not in refusal(tmp_path, b"cmd: x")


def test_jobs_are_told_from_apps(tmp_path: Path) -> None:
    text = "id: web\ncmd: x\n---\nid: /shop/dump\nrun: {}\n---\njobs: [{id: listed, run: {}, history: {}}]"
    (tmp_path / "all.yaml").write_text(text)
    apps, jobs = split_jobs(read(str(tmp_path / "all.yaml")))
    assert [app.id for app in apps] == ["web"]
    assert [job.body for job in jobs] == [{"id": "shop.dump", "run": {}}, {"id": "listed", "run": {}}]
