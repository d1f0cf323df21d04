"""The rule for restarting a voter, and the query that tells whether a master serves."""

import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.engine.rolling import RollingMember, check_quorum_for_restart
from mesosctl.facts import make_typical_facts
from mesosctl.inventory.load import load_inventory
from mesosctl.model import Role
from mesosctl.model.distribution import MesosKind
from mesosctl.tasks.mesos import service
from mesosctl.tasks.quorum import Quorum, get_quorum


@pytest.mark.parametrize(
    ("voters", "declared", "fewest"),
    [(1, 1, 1), (2, 2, 1), (3, 0, 3), (3, 3, 3), (4, 3, 4), (5, 0, 4), (5, 4, 5), (5, 5, 4)],
)
def test_how_many_voters_must_serve_before_a_restart(voters, declared, fewest):
    for serving in range(1, voters + 1):
        members = {f"m{number}": RollingMember("follower", restarts=True) for number in range(serving)}
        assert (check_quorum_for_restart("m0", members, Quorum(voters, declared)) is None) == (serving >= fewest)


@pytest.mark.parametrize(("voters", "fewest"), [(1, 1), (2, 2), (3, 2), (5, 2)])
def test_a_bundled_master_needs_one_other_that_serves(voters, fewest):
    for serving in range(1, voters + 1):
        members = {f"m{number}": RollingMember("follower", restarts=True) for number in range(serving)}
        failure = check_quorum_for_restart("m0", members, Quorum(voters, leads_alone=True))
        assert (failure is None) == (serving >= fewest)


@pytest.mark.parametrize("kind", MesosKind)
def test_the_declared_quorum_counts_only_for_a_replicated_log(cli, monkeypatch, kind):
    cluster = load_inventory(Path("inventory.yaml"))
    cluster = replace(cluster, mesos=replace(cluster.mesos, quorum=3))
    monkeypatch.setattr(type(cluster), "mesos_kind", kind)
    assert get_quorum(cluster, Role.MASTER) == (
        Quorum(3, leads_alone=True) if kind is MesosKind.BUNDLED else Quorum(3, 3)
    )
    assert get_quorum(cluster, Role.ZOOKEEPER) == Quorum(3)


@pytest.mark.parametrize(
    ("response", "printed"),
    [
        pytest.param("echo Location: //other:5050", "follower", id="serving"),
        pytest.param("[ -e slept ] && echo Location: //other:5050 || echo HTTP/1.1 503", "z follower", id="electing"),
        pytest.param("echo HTTP/1.1 503", "z " * service.ELECTION_SECONDS, id="without a leader"),
        pytest.param("false", "", id="down"),
    ],
)
def test_only_a_master_in_an_election_is_waited_for(cli, monkeypatch, response, printed):
    cluster = load_inventory(Path("inventory.yaml"))
    monkeypatch.setattr(service, "make_request_command", lambda *_, **__: f"({response})")
    query = service.master_service(cluster, cluster.host("m1"), make_typical_facts("debian")).member
    script = query.replace("command sleep 1", "echo z | tee slept")
    assert subprocess.check_output(["dash", "-c", script], text=True).split() == printed.split()
