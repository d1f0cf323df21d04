"""The exported inventory logs in as Ansible does, and contains no secret."""

import getpass
from pathlib import Path
from typing import Any

import pytest
import yaml

from mesosctl.ansible import portable
from mesosctl.ansible.variables import ExportedInventory, export_inventory, read_declaration
from mesosctl.errors import InventoryError, RefusedError
from mesosctl.inventory.exported import refuse_dropping_lost_hosts
from mesosctl.inventory.load import load_inventory
from mesosctl.model import Cluster
from mesosctl.settings.references import list_secret_texts

GROUPS = {"zookeeper": ["alpha"], "mesos_master": ["alpha"], "mesos_agent": ["beta"], "monitoring": ["alpha"]}
SECRET = "s3cret-0f-the-v4ult"
OPS = {"remote_user": "ops"}


@pytest.fixture(autouse=True)
def _control_machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)


def hosts(alpha: dict[str, Any] | None = None, beta: dict[str, Any] | None = None) -> dict[str, Any]:
    return {
        "alpha": {"ansible_host": "192.0.2.1", **(alpha or {})},
        "beta": {"ansible_host": "192.0.2.2", **(beta or {})},
    }


def export(settings: object, variables: dict[str, Any], configured: dict[str, str] = OPS) -> ExportedInventory:
    return export_inventory(settings, GROUPS, variables, Path.cwd(), target=Path.cwd(), configured=configured)


def load(exported: ExportedInventory) -> Cluster:
    Path("mesosctl.yaml").write_text(exported.text)
    return load_inventory(Path("mesosctl.yaml"))


@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        ({}, {"user": "ops", "sudo": True, "port": 22, "jump": None, "address": None}),
        ({"ansible_user": "root"}, {"user": "root", "sudo": False}),
        ({"ansible_ssh_user": "old", "ansible_ssh_port": "2222"}, {"user": "old", "port": 2222}),
        ({"ansible_ssh_common_args": "-C -J me@gate:2200,inner"}, {"jump": "me@gate:2200,inner"}),
        ({"ansible_ssh_extra_args": "-oProxyJump=gate -o 'Port 23'"}, {"jump": "gate", "port": 23}),
        ({"ansible_ssh_common_args": '-o ProxyCommand="ssh -p 2200 -W %h:%p -q me@gate"'}, {"jump": "me@gate:2200"}),
        ({"ansible_ssh_common_args": "-o ProxyJump=none"}, {"jump": None}),
        ({"mesosctl_host": {"address": "198.51.100.1"}}, {"address": "192.0.2.1"}),
        ({"mesosctl_host": {"ssh": {"jump": "gate"}}}, {"user": "ops", "jump": "gate"}),
        ({"mesosctl_host": {"ssh": {"user": "root"}}}, {"user": "root", "sudo": False}),
    ],
)
def test_the_roles_and_the_file_have_ansibles_login(variables: dict[str, Any], expected: dict[str, Any]) -> None:
    exported = export({}, hosts(variables))
    of_roles = read_declaration({}, GROUPS, hosts(variables), "alpha", Path.cwd(), configured=OPS).cluster

    assert exported.warnings == ()
    for cluster in (load(exported), of_roles):
        assert {key: getattr(cluster.host("alpha").ssh, key) for key in expected} == expected


def test_without_a_user_it_is_the_one_that_ssh_would_choose() -> None:
    Path("ssh_config").write_text("Host 192.0.2.1\n  User admin\n")
    cluster = load(export({}, hosts(), {"ssh_args": f"-F {Path.cwd()}/ssh_config", "private_key_file": "key"}))

    assert [host.ssh.user for host in cluster.hosts] == ["admin", getpass.getuser()]
    assert {(host.ssh.config, host.ssh.key) for host in cluster.hosts} == {
        (Path.cwd() / "ssh_config", Path.cwd() / "key")
    }


@pytest.mark.parametrize(
    ("variables", "words"),
    [
        ({"ansible_ssh_common_args": "-o 'ProxyCommand=nc -x socks %h %p'"}, "set mesosctl_cluster.ssh.jump"),
        ({"ansible_ssh_common_args": "-o 'ProxyCommand=ssh -i other -W %h:%p gate'"}, "move it to ~/.ssh/config"),
        ({"ansible_become_method": "community.general.doas"}, "becomes root with doas"),
        ({"ansible_connection": "community.docker.docker"}, "does not use SSH"),
    ],
)
def test_a_login_that_cannot_be_exported_is_reported(variables: dict[str, Any], words: str) -> None:
    (warning,) = export({}, hosts(variables)).warnings
    assert warning.startswith("alpha: ")
    assert words in warning


@pytest.mark.parametrize(
    ("of_beta", "names"),
    [
        (SECRET, ["MESOSCTL_SSH_SUDO_PASSWORD"]),
        ("another", ["MESOSCTL_HOSTS_ALPHA_SSH_SUDO_PASSWORD", "MESOSCTL_HOSTS_BETA_SSH_SUDO_PASSWORD"]),
    ],
)
def test_equal_sudo_passwords_share_a_variable(of_beta: str, names: list[str]) -> None:
    exported = export({}, hosts({"ansible_become_password": SECRET}, {"ansible_become_pass": of_beta}))

    assert SECRET not in exported.text
    assert portable.list_secret_variables(exported.text) == names
    assert all(host.ssh.sudo_password for host in load(exported).hosts)


@pytest.mark.parametrize(
    ("settings", "name", "value"),
    [
        ({"proxy": f"http://me:{SECRET}@192.0.2.9:3128"}, "PROXY_PASSWORD", SECRET),
        ({"proxy": dict.fromkeys(("http_proxy", "https"), f"me:{SECRET}@192.0.2.9:3128")}, "PROXY_PASSWORD", SECRET),
        ({"ssh": {"sudo_password": SECRET}}, "SSH_SUDO_PASSWORD", SECRET),
        (
            {"monitoring": {"alerts": {"webhooks": [f"https://192.0.2.9/?token={SECRET}"]}}},
            "MONITORING_ALERTS_WEBHOOKS_0",
            f"https://192.0.2.9/?token={SECRET}",
        ),
    ],
)
def test_secrets_become_references(settings: object, name: str, value: str, monkeypatch: pytest.MonkeyPatch) -> None:
    exported = export(settings, hosts())
    assert SECRET not in exported.text
    assert portable.list_secret_variables(exported.text) == [f"MESOSCTL_{name}"]

    monkeypatch.setenv(f"MESOSCTL_{name}", value)
    assert value in list_secret_texts(load(exported))


def test_invalid_settings_are_not_exported() -> None:
    with pytest.raises(InventoryError, match="did you mean password") as caught:
        export({"proxy": {"http": "http://192.0.2.9:3128", "username": "me", "pasword": SECRET}}, hosts())
    assert SECRET not in str(caught.value)


def test_relative_paths_lead_to_the_same_files(tmp_path: Path) -> None:
    settings = {"ssh": {"key": "keys/id", "passphrase": "file:phrase", "config": "~/config"}}
    exported = export_inventory(settings, GROUPS, hosts(), tmp_path / "production", target=tmp_path)

    expected = {"key": "production/keys/id", "passphrase": "file:production/phrase", "config": "~/config"}
    assert yaml.safe_load(exported.text)["ssh"] == expected


def test_a_new_export_does_not_drop_lost_hosts() -> None:
    path = Path("mesosctl.yaml")
    without, with_lost = (export(settings, hosts()).text for settings in ({}, {"lost_hosts": ["192.0.2.9"]}))

    for present in ("", without, with_lost):
        refuse_dropping_lost_hosts(path, present, with_lost)
    with pytest.raises(RefusedError, match=r"192\.0\.2\.9 in lost_hosts"):
        refuse_dropping_lost_hosts(path, with_lost, without)
