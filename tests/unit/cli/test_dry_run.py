"""Every command that changes something has --dry-run, and then changes nothing."""

from pathlib import Path

import pytest

from mesosctl.cli import root
from mesosctl.errors import ExitCode
from tests.helpers.runtime.app_server import serving
from tests.unit.cli.command_line import INVENTORY, commands, run

READS = {
    *(
        "app history",
        "app list",
        "app logs",
        "app show",
        "app wait",
        "audit",
        "bundle show",
        "bundle verify",
        "completion",
        "doctor",
        "example",
        "explain",
    ),
    *("hosts list", "inventory", "keys show", "logs", "plan", "proxy show", "proxy test", "schema", "selinux show"),
    *("status", "validate", "verify", "lab list", "secret list", "user list", "volume list"),
    *("alert test", "dev status", "nodes", "tasks", "framework credentials", "framework list"),
    *("job history", "job list", "job logs", "job show"),
}
LOGINS = {"lab ssh", "ssh"}


def test_every_command_that_changes_something_has_it() -> None:
    found = {name for name, command in commands(root)}
    dry = {name for name, command in commands(root) if any("--dry-run" in each.opts for each in command.params)}
    assert found - dry == READS | LOGINS


def test_every_change_to_a_cluster_accepts_yes() -> None:
    options = {name: {option for param in command.params for option in param.opts} for name, command in commands(root)}
    without = {name for name, own in options.items() if "--dry-run" in own and not {"-y", "--yes"} <= own}
    local = {name for name in without if name.split()[0] in ("dev", "init", "lab", "render")}
    pass_input_on = {"api", "app exec", "exec"}
    assert without - local - pass_input_on == {"reset"}, "it wants the cluster's name instead"


@pytest.mark.parametrize(
    ("words", "code", "said"),
    [
        (["scale", "web", "3"], ExitCode.CHANGES_PENDING, "/web would be scaled: 1 → 3 instances"),
        (["scale", "web", "1"], ExitCode.OK, "/web already has 1 instance"),
        (["restart", "web"], ExitCode.CHANGES_PENDING, "/web: 1 instance would be replaced"),
        (["restart", "web", "--yes"], ExitCode.CHANGES_PENDING, "/web: 1 instance would be replaced"),
        (["destroy", "web"], ExitCode.CHANGES_PENDING, "/web would be destroyed"),
    ],
)
def test_of_an_app(words: list[str], code: ExitCode, said: str) -> None:
    with serving(lambda *_: (200, {"app": {"id": "/web", "cmd": "serve", "instances": 1}})) as asked:
        done = run("app", *words, "--dry-run", "--marathon", asked.url)
    assert (done.returncode, done.stdout.strip()) == (code, said), done.stderr
    assert {(method, path) for method, path, *_ in asked.requests if method != "GET"} == {("POST", "/v2/verdict")}


@pytest.mark.parametrize("words", ["init -n -o new.yaml 192.0.2.1", "render -n out", "exec -n true", "dev -n"])
def test_nothing_is_written(words: str, tmp_path: Path) -> None:
    inventory = tmp_path / "inventory.yaml"
    inventory.write_text(INVENTORY)
    arguments = [str(tmp_path / word) if word in ("new.yaml", "out") else word for word in words.split()]
    done = run(*arguments, MESOSCTL_STATE=str(tmp_path / "state"), MESOSCTL_INVENTORY=str(inventory))
    assert done.returncode == ExitCode.CHANGES_PENDING, done.stderr
    assert done.stdout
    assert list(tmp_path.iterdir()) == [inventory]
