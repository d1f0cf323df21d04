"""A machine keeps its SSH route to a host when it gets host keys from the servers or from an export."""

from dataclasses import replace

import pytest

from mesosctl.inventory.load import read
from mesosctl.model.known_hosts import SYSTEM_ROUTE_COMMENT
from mesosctl.operations.backup.control_machine import _keep_local_routes
from mesosctl.transport.configuration import config_warnings, ssh_config
from mesosctl.transport.configuration.endpoint import Endpoints
from tests.helpers.toolkit.team import Team

pytestmark = pytest.mark.needs("ssh")


@pytest.fixture
def team(tmp_path, monkeypatch):
    made = Team(tmp_path, monkeypatch)

    def scan_with_routes(cluster, hosts):
        is_routed = Endpoints(cluster).is_routed_by_system_config
        scans = made.hosts._scan(cluster, hosts)
        return [replace(scan, is_routed_by_system_config=is_routed(cluster.host(scan.host))) for scan in scans]

    monkeypatch.setattr("mesosctl.operations.access.host_trust.scan", scan_with_routes)
    return made


@pytest.fixture
def add_system_user(tmp_path, monkeypatch):
    """Return a function that makes the system's ssh_config log in as bob."""
    # With another HOME, mesosctl passes the system's file to `ssh` explicitly.
    monkeypatch.setenv("HOME", str(tmp_path))

    def add():
        (tmp_path / "system").write_text("User bob\n")
        (tmp_path / "system").chmod(0o600)
        monkeypatch.setattr(ssh_config, "SYSTEM_CONFIG", tmp_path / "system")

    yield add
    config_warnings.take_all()


def list_ssh_users(machine):
    cluster = read(machine.inventory).cluster
    return {Endpoints(cluster).resolve(host).user for host in cluster.hosts}


def test_keys_from_the_record_keep_the_systems_route(team, add_system_user):
    add_system_user()
    team.ben.run("plan", None)
    assert team.ben.state.known_hosts.read_text()
    assert list_ssh_users(team.ben) == {"bob"}


@pytest.mark.parametrize(("is_trusted_earlier", "user"), [(True, "root"), (False, "bob")])
def test_the_route_survives_adopting_the_recorded_name(team, add_system_user, is_trusted_earlier, user):
    team.ben.check_out(team.ben.inventory.read_text().replace("name: shop\n", ""))
    if not is_trusted_earlier:
        add_system_user()
    team.ben.run("hosts trust -y")
    add_system_user()
    assert not team.ben.state.known_hosts.exists()

    team.ben.run("bootstrap -y")
    assert read(team.ben.inventory).cluster.state_dir == team.ben.state.folder
    assert list_ssh_users(team.ben) == {user}


def test_an_import_changes_keys_but_not_routes():
    comment = SYSTEM_ROUTE_COMMENT
    local = [f"a,10.0.0.1 type old {comment}", "b type old"]
    exported = ["a type new", f"b type new {comment}", f"c type new {comment}", "d type new"]
    assert _keep_local_routes(exported, local) == [f"a type new {comment}", "b type new", *exported[2:]]
