"""What people type because another tool has taught them to."""

import sys
from pathlib import Path

import pytest
from click.shell_completion import ShellComplete

from mesosctl.cli import root
from mesosctl.cli.app.apply import apply
from mesosctl.errors import ExitCode
from mesosctl.support.spelling import find_near_names
from tests.unit.cli.command_line import INVENTORY, run


@pytest.fixture(autouse=True)
def empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize(
    ("line", "notes"),
    [("-f a.yaml", 1), ("-f -", 1), ("-f a.yaml -f b.yaml", 1), ("a.yaml -f", 0), ("--force a.yaml", 0)],
)
def test_f_forces_and_is_explained_before_a_file(line, notes, capsys):
    assert apply.make_context("apply", line.split()).params["force"]
    printed = capsys.readouterr()
    assert (printed.out, printed.err.count("-f means --force")) == ("", notes)


@pytest.mark.parametrize(
    ("line", "is_attended", "asks"),
    [
        ("-f a.yaml", True, True),
        ("-f a.yaml", False, False),
        ("a.yaml -f", True, False),
        ("--force a.yaml", True, False),
    ],
)
def test_only_f_before_a_file_in_a_terminal_needs_a_confirmation(line, is_attended, asks, monkeypatch):
    Path("a.yaml").write_text("{id: web, cmd: serve}")
    operations = []
    module = sys.modules[apply.callback.__module__]
    monkeypatch.setattr(module, "is_attended", lambda: is_attended)
    monkeypatch.setattr(module, "perform_on_marathon", lambda operation, *_, **__: operations.append(operation))
    run("app", "apply", "-m", "http://127.0.0.1:1", *line.split())
    assert [(operation.force, operation.confirms_force) for operation in operations] == [(True, asks)]


def test_f_is_explained_once_and_left_out_of_the_help():
    assert run("app", "apply", "-m", "http://127.0.0.1:1", "-f", "none.yaml").stderr.count("-f means") == 1
    assert "\n  --force " in run("app", "apply", "--help").stdout


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("hosts.ini", "mesosctl validate hosts.ini"),
        ("staging.yaml 10.0.0.11", "-o staging.yaml"),
        ("--masters m1,conf/all.YML", "-o conf/all.YML"),
        ("web.json", "mesosctl app apply web.json"),
    ],
)
def test_init_refuses_a_file_in_place_of_a_host(line, advice):
    done = run("init", *line.split())
    assert done.returncode == ExitCode.USAGE
    assert advice in done.stderr
    assert not Path("inventory.yaml").exists()


def test_a_host_may_have_the_name_of_a_file():
    Path("masters").write_text("m1\n")
    done = run("init", "--masters", "masters", "--agents", "a1=hosts.ini")
    assert (done.returncode, done.stderr.count("is also a file")) == (ExitCode.OK, 1)
    assert run("validate").returncode == ExitCode.OK


@pytest.mark.parametrize(
    ("name", "text", "advice"),
    [
        ("web.yaml", "id: /web\ncmd: serve\nsecrets: {}\n", "mesosctl app apply --dry-run web.yaml"),
        ("all.json", '[{"id": "/web"}]', "mesosctl app apply --dry-run all.json"),
        ("two.yaml", "id: /web\n---\nid: /db\n", "mesosctl app apply --dry-run two.yaml"),
        ("job.yaml", "id: dump\nrun: {cmd: dump}\n", "mesosctl job apply --dry-run job.yaml"),
        ("slaves", "# rack 1\r\na1\r\na2\r\n", "`agents: [a1, a2]`"),
        ("masters", "m1\n", "`masters: [m1]`"),
        ("stray.yaml", "masters: [m1]\nagents: [a1]\nid: 1\n", "unknown key"),
    ],
)
def test_validate_says_what_another_file_is(name, text, advice):
    Path(name).write_text(text)
    done = run("validate", name)
    assert (done.returncode, done.stderr.count(": error: ")) == (ExitCode.INVALID_INVENTORY, 1)
    assert advice in done.stderr


@pytest.mark.parametrize(
    ("text", "warning"),
    [("", "has no agents"), ("agents: [a1]\nssh: {user: \uff52oot}\n", "only look like ASCII")],
)
def test_validate_warns_of_a_probable_slip(text, warning):
    Path("inventory.yaml").write_text(f"masters: [m1]\n{text}")
    done = run("validate")
    assert (done.returncode, done.stderr.count(warning)) == (ExitCode.OK, 1)


@pytest.mark.parametrize(
    ("line", "hint"),
    [("deploy a.json", "app apply"), ("uninstall", "reset"), ("dev start", "--detach"), ("start cluster", "start-cl")],
)
def test_a_likely_word_leads_to_the_command(line, hint):
    done = run(*line.split())
    assert done.returncode == ExitCode.USAGE
    assert hint in done.stderr


@pytest.mark.parametrize(
    ("line", "hint"),
    [
        ("scale web 3", "app scale"),
        ("ps", "app list"),
        ("describe web", "app show"),
        ("delete web", "app destroy"),
        ("rollout undo web", "app rollback"),
        ("top", "tasks shows"),
        ("secret get shop/db", "cannot be read"),
        ("restart web", "mesosctl app restart web"),
        ("logs web", "mesosctl app logs web"),
        ("rollback web", "mesosctl app rollback web"),
        ("exec -it web -- sh", "mesosctl app exec web -- COMMAND"),
    ],
)
def test_a_habit_with_apps_leads_to_the_command_for_apps(line, hint):
    done = run(*line.split())
    assert done.returncode in (ExitCode.USAGE, ExitCode.INVALID_INVENTORY)
    assert hint in " ".join(done.stderr.split())


def test_rollback_of_a_missing_inventory_is_not_taken_for_an_app():
    assert "app rollback" not in run("rollback", "staging.yaml").stderr


@pytest.mark.parametrize(
    ("line", "command", "notes"),
    [
        ("web -- ls", "web -- ls", 1),
        ("-- ls -l", "ls -l", 0),
        ("--limit a1 -- git log -- file", "git log -- file", 0),
        ("uptime", "uptime", 0),
    ],
)
def test_exec_shows_its_command_and_notes_a_word_before_the_dashes(line, command, notes):
    Path("inventory.yaml").write_text(INVENTORY)
    done = run("exec", "--dry-run", *line.split())
    assert (done.returncode, done.stderr.count("app exec")) == (ExitCode.CHANGES_PENDING, notes)
    assert done.stdout.endswith(f": {command}\n")


@pytest.mark.parametrize(
    "line", ["proxy get", "selinux get", "job top", "keys create", "volume start", "watch", "app apply --format"]
)
def test_another_word_is_not_corrected_to_a_change(line):
    done = run(*line.split())
    assert done.returncode == ExitCode.USAGE
    assert "did you mean" not in done.stderr.lower()


@pytest.mark.parametrize(
    ("line", "name"), [("boostrap", "bootstrap"), ("stauts", "status"), ("app apply --dryrun", "--dry-run")]
)
def test_a_slip_of_the_finger_is_corrected(line, name):
    assert name in run(*line.split()).stderr.lower().partition("did you mean")[2]


@pytest.mark.parametrize(("typed", "near"), [("web3", []), ("web", []), ("wbe1", ["web1"]), ("web01", ["web1"])])
def test_a_name_with_another_number_is_not_suggested(typed, near):
    assert find_near_names(typed, ["web1", "web2"]) == near


def test_an_inventory_may_be_named_cluster():
    Path("cluster").touch()
    assert "the inventory is empty" in run("start", "cluster").stderr


@pytest.mark.parametrize(
    ("line", "completion"),
    [("drain -i x a", "a1"), ("ssh -i x a", "a1"), ("logs zoo", "zookeeper"), ("explain docs/jo", "docs/jobs.md")],
)
def test_arguments_are_completed(line, completion):
    Path("x").write_text(INVENTORY)
    *words, incomplete = line.split()
    found = ShellComplete(root, {}, "mesosctl", "_MESOSCTL_COMPLETE").get_completions(words, incomplete)
    assert [item.value for item in found] == [completion]
