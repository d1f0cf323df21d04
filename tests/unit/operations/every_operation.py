"""The command line of every operation, and the fake cluster that they run on."""

from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.apps.operations.drain import Drain
from mesosctl.apps.operations.drain_plan import Moves
from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.master import Agent
from mesosctl.inventory.load import load_inventory
from mesosctl.model.state import ClusterState
from mesosctl.operations.access import secure
from mesosctl.operations.hosts import replace
from mesosctl.security import vault
from tests.helpers.toolkit.fake_hosts import FakeHosts
from tests.helpers.toolkit.without_defaults import add_settings

INSTALLING = [
    "bootstrap -y",
    "secure -y",
    "secure --rotate -y",
    "remove a1 -y",
    "remove a1 --force -y",
    "replace a1 a2=192.0.2.9 -y",
    "replace a1 a2=192.0.2.9 --force -y",
    "upgrade -y",
]
OPERATIONS = [
    *INSTALLING,
    *("start-cluster", "stop-cluster -y", "restart zookeeper -y", "proxy unset -y", "selinux set -y"),
    *("keys push", "keys rotate", "keys revoke -y", "drain a1 -y", "undrain a1", "rollback -y"),
    *("upgrade --finalize -y", "reset --yes-really demo", "patch -y", "reboot -y"),
]


@pytest.fixture
def master():
    agent = Agent("S1", "a1", "", True, "DRAINED")
    return Mock(**{"agent.return_value": agent, "find.return_value": agent, "strangers.return_value": []})


@pytest.fixture
def hosts(cli, master, monkeypatch):
    monkeypatch.setattr(ClusterApis, "master", lambda apis: master)
    monkeypatch.setattr(Drain, "_fetch_workloads", lambda _: {})
    monkeypatch.setattr("mesosctl.apps.operations.drain.runs_by_host", lambda *_: {})
    monkeypatch.setattr(Drain, "_make_plan", lambda *_: Moves(master.agent(), (), ()))
    monkeypatch.setattr(replace, "scan", lambda *_: [])
    monkeypatch.setattr(secure, "_update_zookeeper_acls", Mock())
    monkeypatch.setattr("mesosctl.operations.upgrade.steps.refuse_upgrade", Mock())
    return FakeHosts(monkeypatch)


@pytest.fixture
def mesosctl(cli, hosts):
    return cli


def cluster():
    return load_inventory(Path("inventory.yaml"))


def prepare(line):
    """Give a rotation its passwords."""
    if "--rotate" in line:
        add_settings("secure: true")
        vault.store_vault(cluster())


def control_machine():
    """Every file of the control machine, except the records that an operation has been tried."""
    state = ClusterState(cluster().state_dir)
    files = (path for path in Path.cwd().rglob("*") if path.is_file() and path not in (state.audit, state.lock))
    return {path: path.read_bytes() for path in files}


def changes_through(master):
    return [name for name, *_ in master.method_calls if name not in ("agent", "find", "strangers")]
