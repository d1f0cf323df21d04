"""The changes that a playbook leaves to `mesosctl bootstrap`."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from mesosctl.ansible import beyond_the_roles
from mesosctl.facts import make_typical_facts
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.inventory.load import read_bytes

INVENTORY = """\
name: c
distribution: {distribution}
hosts: {{h1: {{address: 192.0.2.1, roles: [zookeeper, master, marathon, agent]}}}}
marathon: {{flags: {{mesos_authentication_principal: new}}}}
"""


@pytest.mark.parametrize(
    ("distribution", "principal", "running", "is_refused"),
    [
        ("preinstalled", "old", {"mesos-master"}, True),
        ("preinstalled", "new", {"mesos-master"}, False),
        ("preinstalled", "old", set(), False),
        ("bundled", "old", {"mesos-master"}, False),
    ],
)
def test_another_principal_needs_bootstrap_while_apaches_masters_run(distribution, principal, running, is_refused):
    cluster = read_bytes(INVENTORY.format(distribution=distribution).encode(), Path("inventory.yaml")).cluster
    marathon = ServiceConfiguration(flags={"mesos_authentication_principal": principal}, started=True)
    facts = replace(make_typical_facts("debian"), running=frozenset(running), mesos=MesosFacts(marathon=marathon))
    context = SimpleNamespace(cluster=cluster, facts={"h1": facts}, limit=SimpleNamespace(hosts=cluster.hosts))

    survey = SimpleNamespace(cluster=cluster, all_facts=context.facts, facts=context.facts, changes_members=False)

    refusals = beyond_the_roles.find_refusals(context, survey)

    assert [(refusal.id, "mesosctl bootstrap" in refusal.fix) for refusal in refusals] == [
        ("needs-bootstrap", True)
    ] * is_refused
