"""An unset shell variable never chooses what a command destroys. Every command and parameter is classified here."""

import json

import click
import pytest

from mesosctl.cli import root
from mesosctl.cli.empty_values import accepts_text, check_empty_values, get_label
from mesosctl.errors import ExitCode, UsageError
from tests.unit.cli.command_line import commands, run

TARGETS = {
    "app cancel": "ID",
    "app destroy": "ID",
    "app exec": "ID --instance --container",
    "app kill": "ID INSTANCE",
    "app restart": "ID",
    "drain": "HOST",
    "exec": "--limit",
    "job destroy": "ID",
    "job run": "ID --app",
    "job stop": "ID RUN",
    "keys revoke": "--operator --limit",
    "lab down": "--name",
    "lab partition": "--name A B",
    "lab ssh": "--name USER@HOST",
    "lab stop": "--name HOST",
    "patch": "--limit",
    "proxy unset": "--limit",
    "reboot": "--limit",
    "remove": "HOST",
    "replace": "OLD NEW=ADDRESS",
    "reset": "--limit",
    "restart": "SERVICE --limit",
    "secret remove": "NAME",
    "ssh": "HOST",
    "stop-cluster": "--limit",
    "unlock": "--limit",
    "user remove": "NAME",
    "volume purge": "ID|APP --limit",
    "volume start-empty": "APP|INSTANCE",
}
"""The commands that delete, stop, restart, revoke or run the user's command, and what selects their targets."""
SELECT_THE_CLUSTER = {"INVENTORY", "--inventory", "--marathon"}
SELECT_NOTHING = {"COMMAND", "--accept", "--agent-user", "--ca-file", "--cmd", "--image", "--user", "--yes-really"}

OTHER_COMMANDS = {
    "": "api audit backup bootstrap check completion doctor example explain init inventory logs nodes plan render "
    "restore rollback schema secure start-cluster status tasks undrain upgrade validate verify",
    "alert": "test",
    "app": "apply history list logs rollback run scale show update wait",
    "bundle": "create show verify",
    "dev": "status stop",
    "hosts": "list trust",
    "job": "apply history list logs show",
    "keys": "push rotate show",
    "lab": "heal list load start up",
    "proxy": "set show test",
    "recover": "quorum secrets without-backup",
    "secret": "list rollback set",
    "selinux": "set show",
    "state": "export import",
    "user": "add list",
    "volume": "export import list restore",
}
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
    check_empty_values(context, root.get_command(context, name), arguments)


def build_line(name, param, value):
    """Return a command line that gives one parameter this value, and each other argument an ordinary one."""
    arguments = [other for other in COMMANDS[name].params if isinstance(other, click.Argument)]
    option = [] if param in arguments else [param.opts[0], value]
    return [*name.split(), *option, *(value if argument is param else "1" for argument in arguments)]


def test_every_command_is_classified():
    others = [f"{group} {name}".strip() for group, names in OTHER_COMMANDS.items() for name in names.split()]
    assert sorted([*TARGETS, *others]) == sorted(COMMANDS)


@pytest.mark.parametrize("name", TARGETS)
def test_every_parameter_of_a_destructive_command_is_classified(name):
    labels = {get_label(param) for param in COMMANDS[name].params if accepts_text(param)}
    assert labels - SELECT_THE_CLUSTER - SELECT_NOTHING == set(TARGETS[name].split())


@pytest.mark.parametrize("name", COMMANDS)
def test_an_empty_target_is_refused_and_any_other_empty_value_causes_a_warning(name, capsys):
    for param in filter(accepts_text, COMMANDS[name].params):
        label = get_label(param)
        is_target = (name in TARGETS and label not in SELECT_NOTHING) or (name, label) == ("proxy set", "URL")

        for value in ("", " \t", ",", " , ,"):
            if is_target:
                with pytest.raises(UsageError, match=f"is empty, so `{name}` did nothing"):
                    check(*build_line(name, param, value))
            else:
                check(*build_line(name, param, value))
                assert capsys.readouterr().err.count(f"warning: {label} is empty") == (label != "COMMAND")

        check(*build_line(name, param, "a,"))
        assert not capsys.readouterr().err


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
