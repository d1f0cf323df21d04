"""The accounts of groups, and the agents' logins for registries, from the inventory to the programs."""

from pathlib import Path

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.inventory.load import read_bytes
from mesosctl.runtime.agent import group_accounts
from mesosctl.runtime.agent.containerizer.login import find_login
from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.flags.base import load
from mesosctl.runtime.marathon.api import rights
from mesosctl.runtime.marathon.task_users import TaskUsers
from mesosctl.settings.mask import Mask
from mesosctl.shared.logins import LoginEntry
from mesosctl.shared.marathon_model import parse_app
from mesosctl.tasks.mesos import configuration, task_user
from mesosctl.tasks.mesos.flags import agent_flags
from tests.helpers.toolkit.without_defaults import with_settings
from tests.unit.cli.command_line import INVENTORY

USERS = TaskUsers("mesos-task", by_group=True)
HARDENING = "hardening: {task_user: mesos-task, group_users: true}\n"
LOGINS = """docker:
  logins:
    registry.example.com:5000: {username: robot$ci, password: env:REGISTRY_PASSWORD}
    docker.io: {username: hub, password: env:REGISTRY_PASSWORD}
"""


@pytest.fixture(autouse=True)
def password(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("REGISTRY_PASSWORD", 'tr0ub"4:dor')


def loaded(folder: Path, more: str):
    return read_bytes(with_settings(INVENTORY, more).encode(), folder / "inventory.yaml")


def test_each_top_level_group_has_a_valid_account_of_its_own() -> None:
    assert [USERS.choose_account(id) for id in ("/web", "/shop/eu/web")] == ["mesos-task", "mesos-task-shop"]
    names = {USERS.choose_account(f"/{group}/web") for group in ("a.b", "a-b", "x" * 21, "x" * 22, "x" * 23)}
    assert (len(names), max(map(len, names)), any("." in name for name in names)) == (5, 32, False)
    assert TaskUsers("mesos-task").choose_account("/shop/web") == "mesos-task"


@pytest.mark.parametrize(
    ("group", "id", "user", "is_allowed"),
    [
        ("/shop", "/shop/web", None, True),
        ("/shop", "/shop/web", "mesos-task-shop", True),
        ("/shop", "/shop/web", "mesos-task-blog", False),
        ("/shop", "/shop/web", "mesos-task", False),
        ("/shop", "/shop/web", "nobody", False),
        ("/shop", "/shop", None, False),
        ("/shop", "/shop", "mesos-task-shop", True),
        ("/", "/web", None, True),
        ("/", "/shop/web", "root", False),
    ],
)
def test_deploy_runs_only_as_its_groups_account(group: str, id: str, user: str | None, is_allowed: bool) -> None:
    app = parse_app({"id": id, "cmd": "x", "user": user})
    assert (not rights.find_forbidden_privileges(LoginEntry("ci", "deploy", (group,)), app, USERS)) is is_allowed


def test_agents_and_marathon_get_the_flags_only_if_the_inventory_asks(tmp_path: Path) -> None:
    before, after = (loaded(tmp_path, more).cluster for more in ("", HARDENING))
    assert not {"group_users", "docker_config"} & agent_flags(before, before.host("a1")).keys()
    assert agent_flags(after, after.host("a1"))["group_users"] == "mesos-task"
    assert task_user.marathon_flags(after, bundled=True) == {"task_user": "mesos-task", "group_users": ""}
    assert task_user.GROUP_ACCOUNT == group_accounts.COMMENT


def test_an_agent_pulls_with_the_inventorys_logins_and_shows_none(tmp_path: Path) -> None:
    cluster = loaded(tmp_path, f"{LOGINS}mesos: {{prefix: {tmp_path}}}\n").cluster
    resources = {
        name: configuration.resources(cluster, cluster.host(name), make_typical_facts("debian"))
        for name in ("m1", "a1")
    }
    files = {name: [each for each in resources[name] if "tr0ub" in getattr(each, "content", "")] for name in resources}
    [file] = files["a1"]
    assert (files["m1"], file.mode, file.secret, file.notify) == ([], "0600", True, ("mesos-agent",))
    assert "tr0ub" not in Mask(cluster)(file.content)
    Path(file.path).parent.mkdir(parents=True)
    Path(file.path).write_text(file.content)
    given = agent_flags(cluster, cluster.host("a1"))["docker_config"]
    flags = load(AgentFlags, ["--master=127.0.0.1:1", f"--work_dir={tmp_path}", f"--docker_config={given}"], {})[0]
    images = ("registry.example.com:5000/shop/web", "acme/web", "registry.example.com/web")
    logins = [find_login(image, str(tmp_path), flags.docker_config) for image in images]
    assert [login and login["username"] for login in logins] == ["robot$ci", "hub", None]
    assert logins[0]["password"] == 'tr0ub"4:dor'
    assert "tr0ub" not in str(flags.format_values())


@pytest.mark.parametrize(
    "more",
    [
        "hardening: {group_users: true}\n",
        f"hardening: {{task_user: {'a' * 21}, group_users: true}}\n",
        LOGINS + "distribution: preinstalled\n",
        LOGINS + "mesos: {agent: {flags: {docker_config: 'file:///a'}}}\n",
        LOGINS.replace("docker.io", "https://docker.io/v1"),
        "docker: {logins: {docker.io: {username: a}}}\n",
    ],
    ids=["no-task-user", "long-task-user", "distribution", "flag", "url", "no-password"],
)
def test_a_setting_that_cannot_work_is_refused(tmp_path: Path, more: str) -> None:
    assert len(loaded(tmp_path, more).errors) == 1
