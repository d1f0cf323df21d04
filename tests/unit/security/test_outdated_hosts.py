"""Hosts with secrets or data from earlier times: after a return to a snapshot, and after a reset."""

import hashlib
from dataclasses import replace
from pathlib import Path

import pytest
from kazoo.security import make_digest_acl_credential

from mesosctl.facts.identity import IdentityFacts
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.facts.record import RecordFacts
from mesosctl.facts.zookeeper import ZooKeeperFacts
from mesosctl.model.vault import parse_authorities
from mesosctl.security import vault
from mesosctl.tasks.safety_checks import authority, zookeeper_state
from tests.helpers.toolkit.snapshots import set_up_once
from tests.helpers.toolkit.without_defaults import add_settings
from tests.unit.components.ensembles import DATA, NEW, WRITTEN, member
from tests.unit.operations.every_operation import cluster, hosts, master, mesosctl

__all__ = ["hosts", "master", "mesosctl"]  # fixtures

SERVERS = ("m1", "m2", "m3")


@pytest.fixture
def steps(mesosctl):
    """The secrets before a rotation, and after each of its steps."""
    add_settings("secure: true")
    vault.store_vault(cluster())
    steps = [cluster().vault, *(vault.advance_rotation(cluster()) for _ in range(3))]
    vault.finish_rotation(cluster())
    return steps


def server(secrets):
    login = hashlib.sha256(f"mesos:{secrets.zookeeper}".encode()).hexdigest()
    configured = ServiceConfiguration(started=True, zookeeper=("10.0.0.1:2181",), zk_path="/mesos", login=login)
    trusted = IdentityFacts(authorities=parse_authorities(secrets.trusted))
    return replace(member(1, [1, 2, 3]), mesos=MesosFacts(master=configured), identity=trusted)


def refusals(facts):
    trusted = {name: host.identity.authorities for name, host in facts.items()}
    return [*authority.find_refusals(cluster(), trusted), *zookeeper_state.find_refusals(cluster(), facts)]


def test_a_server_from_before_or_during_a_rotation_is_updated(steps):
    current = dict.fromkeys(SERVERS, server(steps[-1]))
    for earlier in steps[:-1]:
        assert refusals(current | {"m3": server(earlier)}) == []
    assert authority.find_hosts_behind(cluster(), current | {"m3": server(steps[0])}) == ("m3",)


def test_servers_that_have_returned_together_have_the_old_data(steps):
    old = dict.fromkeys(SERVERS, server(steps[0]))
    assert [refusal.id for refusal in refusals(old)] == ["cluster-secrets", "zookeeper-login"]

    (refusal,) = refusals(old | {"m1": server(steps[-1])})
    assert refusal.fix.endswith("mesosctl recover quorum m2 m3")


def test_kept_data_need_the_password_that_they_belong_to(steps):
    def kept(*generations):
        ids = frozenset(make_digest_acl_credential("mesos", secrets.zookeeper) for secrets in generations)
        return dict.fromkeys(SERVERS, replace(NEW, zookeeper=ZooKeeperFacts(acl_ids=ids)))

    assert refusals(kept()) == []
    assert refusals(kept(steps[0], steps[-1])) == []
    (refusal,) = refusals(kept(steps[0]))
    assert (refusal.id, refusal.hosts) == ("zookeeper-login", SERVERS)


@pytest.mark.parametrize(
    ("options", "members", "stay"),
    [("", 3, True), ("--data", 3, False), ("--limit m1", 3, False), ("", 5, False)],
    ids=["with the data", "without them", "a server that leaves", "a part of another ensemble"],
)
def test_a_reset_keeps_the_passwords_as_long_as_the_data(options, members, stay, mesosctl, hosts):
    add_settings("secure: true")
    set_up_once(__name__, Path.cwd(), hosts, lambda: mesosctl("bootstrap -y"))
    for number, name in enumerate(SERVERS, 1):
        server = member(number, list(range(1, members + 1)), directories={DATA: replace(WRITTEN, myid=str(number))})
        hosts[name].facts = replace(server, record=RecordFacts(passwords="{}"))

    mesosctl(f"reset --yes-really demo {options}")
    assert ("passwords for other control machines" in hosts["m1"].resources) == stay
