"""The inventory for Ansible, and what the roles say of themselves."""

import json
import os
import re
import shutil
import subprocess
import sys
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import yaml
from click.testing import CliRunner

from mesosctl import tasks
from mesosctl.cli import root
from mesosctl.errors import ExitCode, MesosctlError, RefusedError
from mesosctl.tasks.components import COMPONENTS
from tests.helpers.tiers import needs
from tests.unit.ansible.role_settings import NAMES, ROLES

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGogfb/byE/p0rTOdjP4PGHvbQ0cCV5kFC+JlpNHPB5T"
INVENTORY = f"""
name: c
ssh: {{user: ops, sudo: true, sudo_password: 'file:secret', password: 'env:LOGIN', jump: 'b@192.0.2.99'}}
hosts:
  m1: {{address: 192.0.2.1, roles: [zookeeper, master, marathon], zookeeper_id: 1, host_keys: ['{KEY}']}}
  a1: {{address: 192.0.2.2, roles: [agent], ssh: {{port: 2222, user: root, key: key}}, host_keys: ['{KEY}']}}
"""


@pytest.fixture
def inventory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("LOGIN", raising=False)
    path = tmp_path / "inventory.yaml"
    path.write_text(INVENTORY)
    return path


def listed(inventory: Path, *arguments: str) -> Any:
    done = CliRunner().invoke(root, ["inventory", "--ansible", *arguments, str(inventory)], standalone_mode=False)
    assert done.exception is None, done.exception
    return json.loads(done.stdout)


def test_groups_and_hosts(inventory: Path, tmp_path: Path) -> None:
    # `ssh` ignores $HOME, so it is told which configuration mesosctl has read.
    config = tmp_path / ".ssh/config"
    config.parent.mkdir()
    config.touch()

    found = listed(inventory, "--list")
    assert found["zookeeper"]["hosts"] == found["mesos_master"]["hosts"] == found["marathon"]["hosts"] == ["m1"]
    assert found["mesos_agent"]["hosts"] == ["a1"]
    assert found["all"]["vars"] == {"mesosctl_inventory": str(inventory)}
    assert set(found["all"]["children"]) == set(found) - {"all", "_meta"}
    known_hosts = tmp_path / "state/c/ansible_known_hosts"
    assert known_hosts.read_text() == f"192.0.2.1 {KEY}\n[192.0.2.2]:2222 {KEY}\n"
    options = f"-o UserKnownHostsFile={known_hosts} -o GlobalKnownHostsFile=/dev/null -o StrictHostKeyChecking=yes"
    way = found["_meta"]["hostvars"]["m1"].pop("ansible_ssh_common_args")
    assert way.startswith(f"-o RemoteCommand=none {options} -F {config} -o 'ProxyCommand=ssh -W ")
    assert way.endswith(" -l b -p 22 192.0.2.99'")
    assert found["_meta"]["hostvars"]["m1"] == {
        "ansible_host": "192.0.2.1",
        "ansible_port": 22,
        "ansible_user": "ops",
        "ansible_become": True,
        "ansible_password": "{{ lookup('ansible.builtin.env', 'LOGIN') }}",
        "ansible_become_password": f"{{{{ lookup('ansible.builtin.file', '{tmp_path}/secret') }}}}",
    }
    assert listed(inventory, "--host", "m1")["ansible_ssh_common_args"] == way
    assert listed(inventory, "--host", "a1") == found["_meta"]["hostvars"]["a1"]
    assert found["_meta"]["hostvars"]["a1"]["ansible_ssh_private_key_file"] == str(tmp_path / "key")


def test_a_host_without_a_key_of_its_own_is_offered_the_users_default_key(inventory: Path) -> None:
    key = Path("~/.ssh/id_ed25519").expanduser()
    key.parent.mkdir(exist_ok=True)
    key.touch()
    hosts = listed(inventory, "--list")["_meta"]["hostvars"]
    assert [name for name in hosts if str(key) in hosts[name]["ansible_ssh_common_args"]] == ["m1"]


def test_a_password_in_the_inventory_is_not_shown(inventory: Path) -> None:
    inventory.write_text(INVENTORY.replace("env:LOGIN", "plain"))
    done = CliRunner().invoke(root, ["inventory", "--ansible", str(inventory)], standalone_mode=False)
    assert isinstance(done.exception, MesosctlError)
    assert "plain" not in done.output


def test_what_is_not_known(inventory: Path) -> None:
    for arguments in (["--ansible", "--host", "m9"], []):
        done = CliRunner().invoke(root, ["inventory", *arguments, str(inventory)], standalone_mode=False)
        assert isinstance(done.exception, MesosctlError)
        assert done.exception.exit_code == ExitCode.USAGE


def test_all_roles_are_there() -> None:
    settings = ["ssh_keys", "common", "selinux", "proxy", "docker"]
    played = [
        name
        for play in yaml.safe_load((ROLES / "site.yml").read_text())
        for name in map(role_name, play.get("roles", []))
    ]
    assert played == [*settings, *(component.group for component in COMPONENTS)]
    assert sorted(played) == NAMES
    index = (ROLES / "README.md").read_text()
    assert sorted(re.findall(r"\]\((\w+)/README\.md\)", index)) == NAMES


def test_only_the_play_that_changes_nothing_is_for_all_hosts() -> None:
    first, *others = yaml.safe_load((ROLES / "site.yml").read_text())
    assert (first["hosts"], first["tags"], "roles" in first) == ("all", ["always"], False)
    assert all(play["hosts"].startswith("{{ groups.mesosctl_") for play in others)


@pytest.mark.needs(needs.ANSIBLE)
@pytest.mark.parametrize("role", NAMES)
def test_a_role_with_turns_refuses_the_free_strategy_in_its_first_task(role: str) -> None:
    from mesosctl.ansible.action import COMPONENTS_BEFORE_ROLLING_RESTART

    first, *others = yaml.safe_load((ROLES / role / "tasks/main.yml").read_text())
    assert bool(COMPONENTS_BEFORE_ROLLING_RESTART.intersection(first["mesosctl_chapters"]["chapters"])) is bool(others)


def role_name(role: dict[str, str]) -> str:
    return role["role"]


@pytest.mark.parametrize("role", NAMES)
def test_role_variables_are_documented_consistently(role: str) -> None:
    folder = ROLES / role
    defaults = yaml.safe_load((folder / "defaults/main.yml").read_text())
    options = yaml.safe_load((folder / "meta/argument_specs.yml").read_text())["argument_specs"]["main"]["options"]
    assert set(options) == set(defaults)
    for name, option in options.items():
        if not option.get("required"):
            assert option["default"] == defaults[name]
    assert set(re.findall(r"^\| `(\w+)`", (folder / "README.md").read_text(), re.MULTILINE)) == set(defaults)


def test_the_roles_apply_every_component_of_bootstrap_in_its_order() -> None:
    applied: list[str] = []
    for play in yaml.safe_load((ROLES / "site.yml").read_text()):
        for role in map(role_name, play.get("roles", [])):
            text = (ROLES / role / "tasks/main.yml").read_text()
            for components in re.findall(r"chapters: \[(.*)\]", text):
                applied += [name for name in components.split(", ") if name not in applied]
    assert "chapters: [firewall_cleanup]" in (ROLES / "common/tasks/lost_roles.yml").read_text()  # the last play
    applied.append("firewall_cleanup")
    assert set(applied) == {name for stage in tasks.STAGES for name in stage.components}
    services = [
        name for stage in tasks.STAGES[4:] for name in stage.components if name not in ("mesos_releases", "quotas")
    ]
    assert [name for name in applied if name in services] == services


@pytest.mark.needs(needs.ANSIBLE)
@pytest.mark.parametrize(
    ("done", "lines", "error"),
    [
        ({"rc": 0, "stdout": "n 0 ok\nn end\n", "stderr": ""}, ["n 0 ok", "n end"], ""),
        ({"rc": 1, "stdout": "n 0 failed no\n", "stderr": "secret"}, ["n 0 failed no"], ""),
        ({"rc": 1, "stdout": "", "stderr": "sudo: no\n"}, [], "exited with status 1: sudo: no"),
    ],
)
def test_why_a_program_failed_is_for_it_to_say(done: dict[str, object], lines: list[str], error: str) -> None:
    from mesosctl.ansible.connection import BorrowedConnection

    action = SimpleNamespace(
        _connection=SimpleNamespace(transport="ssh"), _low_level_execute_command=lambda command, in_data: done
    )
    seen: list[str] = []
    with pytest.raises(MesosctlError, match=error) if error else nullcontext():
        BorrowedConnection(action).execute("program", seen.append)
    assert [line for line in seen if line] == lines


@pytest.mark.needs(needs.ANSIBLE)
def test_a_file_is_copied_through_a_temporary_folder_with_a_space(tmp_path: Path) -> None:
    from mesosctl.ansible.connection import BorrowedConnection

    def run(command: str, in_data: None) -> dict[str, object]:
        done = subprocess.run(["sh", "-c", command], cwd=tmp_path, capture_output=True, text=True, check=False)
        return {"rc": done.returncode, "stdout": done.stdout, "stderr": done.stderr}

    source, folder, target = tmp_path / "source", tmp_path / "jane doe", tmp_path / "bob's files" / "archive"
    source.write_text("content")
    folder.mkdir()
    action = SimpleNamespace(
        _connection=SimpleNamespace(put_file=shutil.copy),
        _low_level_execute_command=run,
        _make_tmp_path=lambda: folder,
        _remove_tmp_path=shutil.rmtree,
    )
    BorrowedConnection(action).copy(source, str(target))
    assert (target.read_text(), folder.exists()) == ("content", False)


@pytest.mark.needs(needs.ANSIBLE)
def test_an_inventory_that_is_not_valid_ends_a_playbook(tmp_path: Path) -> None:
    inventory = tmp_path / "inventory.yaml"
    inventory.write_text("name: c\nhosts: {}\nprxy: {}\n")
    folder = Path(sys.executable).parent
    environment = {**os.environ, "MESOSCTL_INVENTORY": str(inventory), "LC_ALL": "C.UTF-8"}
    done = subprocess.run(
        [folder / "ansible-playbook", "site.yml"],
        cwd=ROLES,
        env={**environment, "PATH": f"{folder}:{os.environ['PATH']}"},
        capture_output=True,
        text=True,
        stdin=subprocess.DEVNULL,
    )
    assert done.returncode == 1, done.stdout
    assert "did you mean proxy?" in done.stderr
    assert "PLAY" not in done.stdout


def look(
    host: str, mode: str = "", *, restarts: bool = False, obstacle: str = "", pending: bool = True
) -> dict[str, Any]:
    return {"host": host, "member": {"mode": mode, "restarts": restarts, "obstacle": obstacle}, "pending": pending}


LEADER, FOLLOWERS = (
    look("z1", "leader", restarts=True),
    [look(name, "follower", restarts=True) for name in ("z2", "z3")],
)
ENSEMBLE = ["z1", "z2", "z3"]


@pytest.mark.needs(needs.ANSIBLE)
@pytest.mark.parametrize(
    ("stage", "looks", "outside", "expected"),
    [
        ("zookeeper", [look(name) for name in ENSEMBLE], [], [("z1 z2 z3", False), ("z1 z2 z3", True)]),
        ("zookeeper", [look("z1")], [look("z2"), look("z3")], [("z1", False)]),
        ("zookeeper", [look("z1")], [look("z2", "leader"), {"item": "z3", "unreachable": True}], [("z1", True)]),
        ("zookeeper", [LEADER, *FOLLOWERS], [], [("z2", True), ("z3", True), ("z1", True)]),
        (
            "zookeeper",
            [LEADER, look("z2", "follower"), look("z3", "follower")],
            [],
            [("z2 z3", False), ("z2 z3", True), ("z1", True)],
        ),
        ("marathons", [look("z1", "leader", restarts=True), look("z2")], [], [("z2", True), ("z1", True)]),
        ("zookeeper", [LEADER, *(look(name, "follower", pending=False) for name in ("z2", "z3"))], [], [("z1", True)]),
        (
            "agents",
            [look(f"a{n}", restarts=n > 1) for n in range(1, 5)],
            [],
            [("a1 a2", True), ("a3", True), ("a4", True)],
        ),
    ],
)
def test_turns_of_a_play(
    stage: str, looks: list[dict[str, Any]], outside: list[dict[str, Any]], expected: list[tuple[str, bool]]
) -> None:
    from mesosctl.ansible.turns import plan_turns

    group = [] if stage == "agents" else ENSEMBLE if stage == "zookeeper" else ["z1", "z2"]
    found = [(" ".join(turn["hosts"]), turn["wait"]) for turn in plan_turns(looks, stage, group, outside)]
    assert found == expected
    everybody = [each["host"] for each in looks if each["pending"]]
    assert plan_turns(looks, stage, group, outside, check=True) == [{"hosts": everybody, "wait": True}]


@pytest.mark.needs(needs.ANSIBLE)
@pytest.mark.parametrize(
    ("stage", "looks", "reason"),
    [
        ("zookeeper", [LEADER, FOLLOWERS[0]], "z2: not restarted: only 1 of the other 2 members are serving"),
        ("packages", [look("a1"), look("a2", restarts=True, obstacle="no live-restore")], "a2: not restarted: no live"),
    ],
)
def test_a_restart_that_would_do_harm_ends_the_play(stage: str, looks: list[dict[str, Any]], reason: str) -> None:
    from mesosctl.ansible.turns import plan_turns

    with pytest.raises(RefusedError, match=reason):
        plan_turns(looks, stage, ENSEMBLE if stage == "zookeeper" else [])


@pytest.mark.needs(needs.ANSIBLE)
def test_a_play_ends_the_tasks_of_only_one_agent() -> None:
    from mesosctl.ansible.turns import plan_turns

    looks = [{"host": name, "member": {"mode": "", "restarts": True, "ends_tasks": True}} for name in ("a1", "a2")]
    assert plan_turns(looks[:1], "packages") == [{"hosts": ["a1"], "wait": True}]
    with pytest.raises(RefusedError, match="ends tasks on several agents"):
        plan_turns(looks, "packages")


@pytest.mark.needs(needs.ANSIBLE)
def test_hosts_without_changes_have_no_turn() -> None:
    from mesosctl.ansible.turns import plan_turns

    assert (
        plan_turns([look("a1", pending=False)], "agents")
        == plan_turns([look("a1", pending=False)], "agents", check=True)
        == []
    )
