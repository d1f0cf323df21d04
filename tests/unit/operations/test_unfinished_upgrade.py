"""An interrupted upgrade or rollback does not pass for a complete one."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from mesosctl.cli.output import versions
from mesosctl.errors import ExitCode
from mesosctl.inspection.doctor import unfinished_upgrade
from mesosctl.inspection.status import status
from mesosctl.tasks.status import HostStatus, ServiceState
from tests.helpers.toolkit.fake_hosts import FakeHosts

OLD = HostStatus(host="m1", version="0.4.0", services=(ServiceState(name="marathon", state="active"),))
RESTARTED = replace(OLD, version="0.5.0", former_version="0.4.0", upgrading=True)
INSTALLED = replace(RESTARTED, awaiting_restart=("marathon",))
COMPLETE = replace(RESTARTED, upgrading=False)
STOPPED = replace(INSTALLED, services=(ServiceState(name="marathon", state="inactive"),))


@pytest.mark.parametrize(
    ("canary", "other", "left"),
    [
        pytest.param(RESTARTED, OLD, ["m2"], id="after the canary"),
        pytest.param(RESTARTED, INSTALLED, ["m2"], id="before a restart"),
        pytest.param(RESTARTED, RESTARTED, [], id="after the last restart"),
        pytest.param(RESTARTED, STOPPED, [], id="a stopped service"),
        pytest.param(RESTARTED, HostStatus(host=""), [], id="a host without Mesos"),
        pytest.param(COMPLETE, OLD, [], id="an upgrade with --limit"),
        pytest.param(COMPLETE, replace(INSTALLED, upgrading=False), [], id="a later change"),
        pytest.param(OLD, replace(INSTALLED, version="0.4.0"), ["m2"], id="a rollback"),
    ],
)
def test_only_hosts_with_work_left_are_named(canary, other, left):
    hosts = [canary, replace(other, host="m2")]
    assert [name for problem in unfinished_upgrade.find_problems(hosts) for name in problem.hosts] == left
    offers_to_finalize = any("--finalize" in line for line in versions.format_open_upgrade(hosts))
    assert offers_to_finalize == (not left)


def test_it_cannot_be_finalized(cli, monkeypatch):
    hosts = FakeHosts(monkeypatch)
    monkeypatch.setattr(status, "gather_status", lambda run: Mock(hosts=[INSTALLED]))
    assert "marathon must still restart" in cli("upgrade --finalize -y", ExitCode.REFUSED).err
    assert hosts.written == []
