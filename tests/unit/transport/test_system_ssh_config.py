"""The system's ssh_config and a bastion's own settings apply as they do for `ssh`, but never redirect a known host."""

import os
import pwd
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.model import Cluster, Host, Ssh
from mesosctl.model.known_hosts import SYSTEM_ROUTE_COMMENT
from mesosctl.transport.configuration import config_warnings, ssh_config
from mesosctl.transport.configuration.endpoint import Endpoints
from mesosctl.transport.logins.login import describe_control_connection_steps
from mesosctl.transport.trust.host_keys import TrustedKeys

pytestmark = pytest.mark.needs("ssh")

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIB8eHRwbGhkYFxYVFBMSERAPDg0MCwoJCAcGBQQDAgEA"


@pytest.fixture
def resolve(tmp_path, monkeypatch):
    """Return a function that writes the two configurations, and resolves the host n1."""
    (tmp_path / ".ssh").mkdir()
    (tmp_path / "state").mkdir()
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setattr(ssh_config, "SYSTEM_CONFIG", tmp_path / "system")
    config_warnings.take_all()

    def resolve_host(*, own="", system="", trusted="", ssh=None, **host_fields):
        for name, text in {".ssh/config": own, "system": system, "state/known_hosts": trusted}.items():
            (tmp_path / name).write_text(text)
            (tmp_path / name).chmod(0o600)
        host = replace(Host(name="n1", address="n1", roles=frozenset(), ssh=ssh or Ssh()), **host_fields)
        cluster = Cluster(name="c", hosts=(host,), path=tmp_path / "inventory.yaml", state_dir=tmp_path / "state")
        return Endpoints(cluster).resolve(host)

    return resolve_host


REDIRECTIONS = {
    "HostName 192.0.2.7": "root@192.0.2.7:22",
    "User ops": "ops@n1:22",
    "Port 2200": "root@n1:2200",
    "ProxyJump me@gate": "root@n1:22 via me@gate:22",
    "ProxyCommand nc %h %p": "root@n1:22 via `nc n1 22`",
}


@pytest.mark.parametrize(("line", "route"), REDIRECTIONS.items())
def test_a_new_host_follows_the_system_and_keeps_following_it_once_trusted(resolve, line, route):
    for trusted in ("", f"n1 {KEY} {SYSTEM_ROUTE_COMMENT}\n"):
        endpoint = resolve(system=f"Host n1\n {line}\n", trusted=trusted)
        assert (endpoint.describe_route(), endpoint.is_routed_by_system_config) == (route, True)
    assert config_warnings.take_all() == {}


@pytest.mark.parametrize("line", REDIRECTIONS)
@pytest.mark.parametrize("known", [{"trusted": f"n1 {KEY}\n"}, {"host_keys": (KEY,), "has_pinned_keys": True}])
def test_a_known_host_keeps_its_route_with_a_warning(resolve, line, known):
    assert resolve(system=f"Host n1\n {line}\n", **known).describe_route() == "root@n1:22"
    ((warning, hosts),) = config_warnings.take_all().items()
    assert "hosts trust --replace {hosts}" in warning
    assert f"as root@n1:22, but the file would lead to {REDIRECTIONS[line]}." in warning
    assert hosts == ["n1"]


def test_a_known_host_gets_the_settings_that_do_not_redirect_it(resolve):
    endpoint = resolve(system="CertificateFile /etc/ssh/me-cert.pub\n", trusted=f"n1 {KEY}\n")
    assert endpoint.certificates == (Path("/etc/ssh/me-cert.pub"),)
    assert config_warnings.take_all() == {}


def test_the_inventory_wins_over_the_users_file_which_wins_over_the_system(resolve, tmp_path):
    assert resolve(own="User own\n", system="User system\nPort 23\n").describe_route() == "own@n1:23"
    assert resolve(own="User own\n", system="Port 23\n", ssh=Ssh(user="ops", port=24)).describe_route() == "ops@n1:24"
    assert resolve(own="User own\n", has_own_ssh_user=True).user == "root"
    assert resolve(system="Port 23\n", ssh=Ssh(config=tmp_path / ".ssh/config")).port == 22


def test_the_local_user_of_another_block_does_not_replace_root(resolve):
    local_user = pwd.getpwuid(os.getuid()).pw_name
    own = f"Host other\n User {local_user}\nHost *\n Port 23\n"
    assert resolve(own=own, ssh=Ssh(user="ops", jump="gate")).jump.user == "ops"


def test_a_bastion_has_its_own_user_and_key(resolve):
    own = "Host n1\n ProxyJump gate\nHost gate\n User jump\n IdentityFile /keys/gate\n"
    bastion = resolve(own=own, ssh=Ssh(user="ops", key=Path("/keys/hosts"))).jump
    assert bastion.user == "jump"
    assert [str(identity.path) for identity in bastion.identities] == ["/keys/hosts", "/keys/gate"]
    assert resolve(own=own, ssh=Ssh(jump="root@gate")).jump.user == "root"


def test_the_control_path_is_that_of_the_user_who_logs_in(resolve):
    assert resolve(own="ControlPath /run/%r@%h:%p\n").control_path == Path("/run/root@n1:22")


def test_ssh_is_not_started_for_a_host_without_settings(resolve, monkeypatch):
    monkeypatch.setattr(subprocess, "run", lambda *args, **options: pytest.fail("ssh was started"))
    system = "Match final all\n GSSAPIAuthentication yes\nHost *\n SendEnv LANG\n"
    assert resolve(own="Host other\n User git\n", system=system).describe_route() == "root@n1:22"


def test_a_machine_without_ssh_reads_only_the_users_file(resolve, monkeypatch):
    monkeypatch.setattr(shutil, "which", lambda name: None)
    assert resolve(own="User own\n", system="Port 23\n").describe_route() == "own@n1:22"


def test_a_file_that_only_ssh_refuses_still_works_with_a_warning(resolve):
    assert resolve(own="NoSuchSetting yes\nUser own\n").user == "own"
    (warning,) = config_warnings.take_all()
    assert "nosuchsetting" in warning.lower()


def test_keys_from_a_known_hosts_command_are_trusted(resolve, tmp_path):
    trusted = TrustedKeys(tmp_path / "state/known_hosts")
    endpoint = resolve(system=f"KnownHostsCommand /bin/echo %H {KEY}\n", ssh=Ssh(port=2200))
    assert [key.text for key in trusted.look_up(endpoint).keys] == [KEY]

    assert not trusted.look_up(resolve(system="KnownHostsCommand /bin/false\n")).keys
    (warning,) = config_warnings.take_all()
    assert "/bin/false" in warning


def test_the_advice_on_control_connections_has_only_the_missing_steps(resolve, tmp_path):
    advice = describe_control_connection_steps(resolve(own="User alice\n"))
    assert "put `ControlPath" in advice
    assert advice.endswith("-l alice n1`")

    configured = resolve(own=f"ControlPath {tmp_path}/%h\n")
    assert "ControlPath" not in describe_control_connection_steps(configured)
    assert "in place of HOST" in describe_control_connection_steps(replace(configured, is_in_large_cluster=True))
