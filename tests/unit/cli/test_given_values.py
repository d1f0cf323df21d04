"""An empty, repeated or misplaced value never chooses what a command works on."""

import json

import click
import pytest

from mesosctl.cli import root
from mesosctl.cli.given_values import accepts_text, check_given_values, get_label
from mesosctl.errors import ExitCode, UsageError
from tests.unit.cli.command_line import commands, run

COMMANDS = dict(commands(root))


@pytest.fixture(autouse=True)
def without_a_cluster(tmp_path, monkeypatch):
    """Leave nothing to destroy, in case a command is not refused."""
    monkeypatch.chdir(tmp_path)
    for variable in ("MESOSCTL_STATE", "XDG_STATE_HOME"):
        monkeypatch.setenv(variable, str(tmp_path))
    for variable in ("MESOSCTL_INVENTORY", "MESOSCTL_MARATHON", "MESOSCTL_USER"):
        monkeypatch.setenv(variable, "")


def check(name, *arguments):
    context = click.Context(root, info_name="mesosctl")
    check_given_values(context, root.get_command(context, name), arguments)


def build_line(name, param, value):
    """Return a command line that gives one parameter this value, and each other argument an ordinary one."""
    arguments = [other for other in COMMANDS[name].params if isinstance(other, click.Argument)]
    option = [] if param in arguments else [param.opts[0], value]
    return [*name.split(), *option, *(value if argument is param else "1" for argument in arguments)]


@pytest.mark.parametrize("name", COMMANDS)
def test_an_empty_value_is_refused(name):
    for param in filter(accepts_text, COMMANDS[name].params):
        check(*build_line(name, param, "a,"))
        for value in ("", " \t", ",", " , ,"):
            if get_label(param) in ("COMMAND", "--accept", "--data"):
                check(*build_line(name, param, value))
            else:
                with pytest.raises(UsageError, match=f"is empty, so `{name}` did nothing"):
                    check(*build_line(name, param, value))


@pytest.mark.parametrize("name", COMMANDS)
def test_a_second_value_is_refused_unless_the_option_is_repeatable(name):
    for param in filter(accepts_text, COMMANDS[name].params):
        if isinstance(param, click.Option):
            line = [*name.split(), param.opts[0], "a", param.opts[-1]]
            check(*line, "a")
            if param.multiple:
                check(*line, "b")
            else:
                with pytest.raises(UsageError, match=f"{get_label(param)} is given twice, so `{name}` did nothing"):
                    check(*line, "b")


@pytest.mark.parametrize(
    "line",
    [
        ["reset", "--data", "--limit=", "--yes-really", "demo"],
        ["reset", "-l", "a1", "-l,"],
        ["stop", "--limit", ""],
        ["keys", "revoke", "--operator", "", "--yes"],
        ["app", "remove", "web", ""],
        ["job", "destroy", "/"],
        ["app", "--", "destroy", "--group", "//"],
        ["app", "exec", "web", "-ti", "--instance", ""],
        ["app", "apply", "web.yaml", "--prune", "--group", ""],
        ["app", "scale", "web", "0", "-i", ""],
        ["app", "apply", "-i", "", "web.yaml"],
        ["bootstrap", "--yes", "--limit", ""],
        ["proxy", "set", "", "--dry-run"],
    ],
    ids=" ".join,
)
def test_no_spelling_gets_past_the_check(line):
    done = run(*line)
    assert done.returncode == ExitCode.USAGE
    assert "is empty, so" in done.stderr


def test_the_refusal_is_also_reported_as_json():
    document = json.loads(run("app", "destroy", "", "-o", "json").stdout)
    assert (document["action"], document["dry_run"], document["result"]) == ("app destroy", False, "failed")
    assert document["error"]["message"] == "ID is empty, so `app destroy` did nothing"


def test_the_root_group_and_empty_environment_variables_are_accepted(capsys):
    check("app", "destroy", "--group", "/")
    check("app", "apply", "web.yaml", "--prune", "--group", "/")
    assert not capsys.readouterr().err


def parse_user_command(name, line):
    return COMMANDS[name].make_context(name, line.split()).params


@pytest.mark.parametrize(
    ("name", "line"),
    [
        ("exec", "systemctl stop docker -l h2"),
        ("exec", "--limit h2 sh -c reboot --dry-run"),
        ("exec", "reboot --limit=h2"),
        ("exec", "reboot -vn"),
        ("exec", "git checkout -- file -n"),
        ("app exec", "web grep -q word file"),
        ("app exec", "web -q sh -c reboot"),
        ("ssh", "a1 grep -i word file"),
        ("ssh", "a1 df --help"),
        ("lab ssh", "h1 reboot --name other"),
    ],
)
def test_an_own_option_after_the_users_command_is_refused(name, line):
    with pytest.raises(UsageError, match="or of your command, so nothing was run"):
        parse_user_command(name, line)


@pytest.mark.parametrize(
    ("name", "line", "command"),
    [
        ("exec", "-l h2 ss -ltnp", "ss -ltnp"),
        ("exec", "-vl h2 -n uname -r", "uname -r"),
        ("exec", "-lh2 -- ls -l", "ls -l"),
        ("app exec", "web --instance a3 -q ls", "ls"),
        ("app exec", "web -it -- grep -q word", "grep -q word"),
        ("ssh", "a1 -i x ls -lh", "ls -lh"),
        ("ssh", "a1 -ix -N -L 1:h:2", "-N -L 1:h:2"),
        ("ssh", "a1 -- df -h", "df -h"),
        ("ssh", "a1 git log -- file", "git log -- file"),
        ("lab ssh", "--name x h1 sh -c id", "sh -c id"),
    ],
)
def test_any_other_command_is_passed_on_whole(name, line, command):
    assert parse_user_command(name, line)["command"] == tuple(command.split())
