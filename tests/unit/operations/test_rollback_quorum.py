"""A rollback that could not restart its servers is refused before it changes anything."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from mesosctl.errors import ExitCode
from mesosctl.inspection.status import status
from mesosctl.model import Role
from mesosctl.model.report import Action
from mesosctl.operations.upgrade import back, steps
from mesosctl.tasks.status import HostStatus, RoleState
from tests.helpers.toolkit.fake_hosts import FakeHosts


@pytest.mark.parametrize(
    ("lost", "restarted", "master_state", "is_refused"),
    [
        pytest.param("m3", "mesos-master", RoleState.LEADER, True, id="no master can be spared"),
        pytest.param("m3", "mesos-master", RoleState.NONE, False, id="the upgrade has broken a master"),
        pytest.param("m3", "marathon", RoleState.LEADER, False, id="no master restarts"),
        pytest.param("a1", "mesos-master", RoleState.LEADER, False, id="only an agent is lost"),
    ],
)
def test_a_rollback_without_one_host(cli, monkeypatch, lost, restarted, master_state, is_refused):
    hosts = FakeHosts(monkeypatch)
    hosts[lost].is_up = False
    hosts["m1"].facts = replace(hosts["m1"].facts, running=frozenset({"zookeeper", "mesos-master", "marathon"}))

    upgraded = HostStatus(host="m1", standings={Role.MASTER: Mock(state=master_state)})
    former = steps.Former(releases={"m1": "old"}, zookeepers={}, packages={}, obstacles=[])
    dry_run = Mock(results=lambda: [("m1", Mock(subject=restarted, actions=[Action.RESTART]))])
    monkeypatch.setattr(status, "gather_status", lambda run: Mock(hosts=[upgraded]))
    monkeypatch.setattr(steps, "gather_former_version", lambda run: former)
    monkeypatch.setattr(back, "add_dry_run", lambda plan: Mock(report=dry_run))

    printed = cli("rollback -y", ExitCode.REFUSED if is_refused else ExitCode.FAILED)

    assert ("no-spare-voter" in printed.err) == is_refused
    assert bool(hosts.written) != is_refused
    assert "previous mesosctl" not in printed.out
