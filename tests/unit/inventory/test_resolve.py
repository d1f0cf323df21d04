"""`resolve_cluster` gives its final answer the first time, whatever the site's names and networks are."""

import random
import re
from dataclasses import fields, replace
from pathlib import Path

import pytest

import mesosctl
from mesosctl.facts import make_typical_facts
from mesosctl.facts.network import Interface, NetworkFacts
from mesosctl.inventory.load import read_bytes
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.model import Cluster
from mesosctl.support.addresses import is_address
from tests.helpers.cases import limit_cases

BLANK = make_typical_facts("debian")


@pytest.fixture(autouse=True)
def empty_state_folder(tmp_path, monkeypatch):
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path))


def declare(masters, agents, more=""):
    text = f"name: shop\nmasters: [{', '.join(masters)}]\nagents: [{', '.join(agents)}]\n{more}"
    loaded = read_bytes(text.encode(), Path("inventory.yaml"))
    assert loaded.cluster, loaded.errors
    return loaded.cluster


def facts_with(*addresses, lookups=None):
    cards = tuple(Interface(f"eth{number}", address, 24) for number, address in enumerate(addresses))
    return replace(BLANK, network=NetworkFacts(machine=addresses[0], interfaces=cards, lookups=lookups or {}))


def generate_site(seed, more=""):
    """Return a declared cluster and its facts. Hosts are listed by alias, DNS name or address; some are down."""
    dice = random.Random(seed)
    cards, dns = {}, {}
    for number in range(1, dice.randint(2, 5) + 1):
        front, back = f"10.0.0.{number}", f"192.168.5.{number}"
        addresses = dice.choice([(front,), (front, back), (back, front)])
        entry = dice.choice([f"alias{number}"] * 4 + [f"h{number}.example", front])
        cards[entry] = addresses
        if entry.endswith(".example"):
            dns[entry] = (front,)

    facts = {}
    for entry, addresses in cards.items():
        if dice.random() < 0.9:
            facts[entry] = facts_with(*addresses, lookups={name: dice.choice([dns[name]] * 4 + [()]) for name in dns})

    master, *agents = cards
    return declare([master], agents, more), facts


def test_resolving_twice_equals_resolving_once_on_generated_sites():
    decided_between_two_cards = 0
    for seed in range(limit_cases(80)):
        declared, facts = generate_site(seed, "secure: false\n")

        once = resolve_cluster(declared, facts)

        assert resolve_cluster(once, facts) == once, seed
        assert resolve_cluster(once, facts, refresh_only=True) == once, seed
        for host in once.hosts:
            has_two_cards = host.name in facts and len(facts[host.name].network.interfaces) == 2
            decided_between_two_cards += has_two_cards and host.name.startswith("alias") and is_address(host.address)
    assert decided_between_two_cards > limit_cases(25)


def test_certificates_have_the_final_address_of_every_host_on_generated_sites():
    for seed in range(limit_cases(25)):
        declared, facts = generate_site(seed)

        once = resolve_cluster(declared, facts)
        twice = resolve_cluster(once, facts)

        assert twice == once, seed
        for host in twice.hosts:
            assert {host.address, host.ip} <= set(once.vault.find_certificate(host.name).names), (seed, host.name)


def test_a_host_with_one_card_decides_the_network_of_the_hosts_with_two():
    facts = {
        "alias1": facts_with("10.0.0.1", "192.168.5.1"),
        "alias2": facts_with("10.0.0.2", "192.168.5.2"),
        "alias3": facts_with("10.0.0.3"),
    }

    cluster = resolve_cluster(declare(["alias1"], ["alias2", "alias3"]), facts)

    assert [host.address for host in cluster.hosts] == ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
    assert all(host.address in cluster.vault.find_certificate(host.name).names for host in cluster.hosts)


def test_without_facts_only_the_type_changes():
    """A provisional ZooKeeper id, for example, must not be remembered as one that a server has had."""
    declared = declare(["10.0.0.1"], ["10.0.0.2"])

    cluster = resolve_cluster(declared)

    assert not isinstance(declared, Cluster)
    assert isinstance(cluster, Cluster)
    assert all(getattr(cluster, field.name) is getattr(declared, field.name) for field in fields(cluster) if field.init)


def test_only_resolve_cluster_makes_a_cluster():
    """mypy checks that components get a `Cluster`, which proves nothing if other code can construct one."""
    home = Path(mesosctl.__file__).parent
    constructs = re.compile(r"Cluster(?<![\w.]Cluster)(?<!class Cluster)\(")  # a leading literal is found faster

    found = {str(path.relative_to(home)) for path in home.rglob("*.py") if constructs.search(path.read_text())}

    assert found == {"inventory/resolve.py", "ansible/memory.py"}  # the second one unpickles a resolved cluster


def test_resolving_stores_nothing(tmp_path):
    declared, facts = generate_site(1)

    cluster = resolve_cluster(declared, facts)

    assert cluster.vault
    assert not list(tmp_path.iterdir())
