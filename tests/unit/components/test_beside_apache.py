"""The ingress, secrets and passwords in a cluster of Apache Mesos or Clusterd."""

import json
from dataclasses import replace
from pathlib import Path

from mesosctl.facts import make_typical_facts
from mesosctl.inspection.check.defaults import check_defaults
from mesosctl.inventory.load import read_bytes
from mesosctl.model import Role
from mesosctl.resources.types import File
from mesosctl.security import vault
from mesosctl.security.secured import apply_vault
from mesosctl.tasks.ingress import service as ingress
from mesosctl.tasks.marathon import configuration as marathon
from mesosctl.tasks.mesos import logins, security
from mesosctl.tasks.mesos.python import runs_bundled

DEBIAN = make_typical_facts("debian")
ASKED = "ingress: [a]\nmarathon: {secrets: true}\n"
OWN_MARATHON = replace(DEBIAN, mesos=replace(DEBIAN.mesos, preinstalled_runtimes={"marathon": "apache"}))


def cluster_with(lines):
    text = f"masters: m\nagents: a\ndistribution: clusterd\nsecure: false\n{lines}"
    return read_bytes(text.encode(), Path("inventory.yaml")).cluster


def written(resources):
    return "".join(resource.content for resource in resources if isinstance(resource, File))


def test_neither_comes_as_a_default():
    cluster = cluster_with("ingress: [a]\noptional_roles: [ingress]\n")
    assert not cluster.with_role(Role.INGRESS)
    assert not cluster.marathon.secrets


def test_both_run_from_the_bundled_release_if_asked_for():
    cluster = cluster_with(ASKED)
    assert runs_bundled(cluster, cluster.host("a"), DEBIAN)
    assert "ExecStart=/opt/mesos/marathon/" in written(ingress.resources(cluster, cluster.host("a"), DEBIAN))
    assert "--secret_keys" in written(marathon.resources(cluster, cluster.host("m"), DEBIAN))


def test_another_marathon_has_neither():
    cluster = cluster_with(ASKED)
    (refusal,) = ingress.find_refusals(cluster, cluster.host("m"), OWN_MARATHON)
    assert [result.severity for result in check_defaults(cluster, {"m": OWN_MARATHON})] == ["warning"]
    assert [result.severity for result in check_defaults(cluster, {"m": DEBIAN})] == ["ok"]
    assert refusal.id == "ingress-system"
    assert "--secret_keys" not in written(marathon.resources(cluster, cluster.host("m"), OWN_MARATHON))


def test_the_ingress_does_not_get_the_administrators_password():
    cluster = cluster_with(ASKED)
    cluster = apply_vault(cluster, vault.add_missing_secrets(None, cluster))
    assert [role for role in logins.FILES if logins.flags(cluster, role)] == [Role.MARATHON]
    assert cluster.vault.passwords["operator"] not in written(ingress.resources(cluster, cluster.host("a"), DEBIAN))


def test_a_rotation_gives_masters_only_the_passwords_in_use():
    cluster = cluster_with("")
    before = vault.add_missing_secrets(None, cluster)
    cluster = apply_vault(cluster, vault.add_new_generation(before, cluster))
    entries = json.loads(security.files(cluster, cluster.host("m"))["credentials"])["credentials"]
    assert {entry["principal"]: entry["secret"] for entry in entries} == before.passwords
