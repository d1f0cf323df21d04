"""The inventory's `packages`. What apt and dnf do with them is tested on hosts."""

from dataclasses import replace

import pytest

from mesosctl.distribution.offline.requirements import add_required_packages, parse_system
from mesosctl.facts import PackageFacts, make_typical_facts
from mesosctl.inventory.load import read_bytes
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.tasks.packages import extra
from mesosctl.tasks.safety_checks.packages import find_refusals

HOSTS = "secure: false\nmasters: [m=10.0.0.1]\nagents: [a=10.0.0.2]\n"
PACKAGES = """
packages: [git]
host_settings:
  all: {hosts: [m, a], packages: [unzip, git]}
  builders: {hosts: [a], packages: [g++]}
  a: {packages: [make]}
"""


@pytest.fixture
def cluster(tmp_path):
    return resolve_cluster(read_bytes((HOSTS + PACKAGES).encode(), tmp_path / "inventory.yaml").cluster)


def test_the_lists_of_the_cluster_the_sets_and_the_host_add_up(cluster):
    assert cluster.list_packages(cluster.host("m")) == ("git", "unzip")
    assert cluster.list_packages(cluster.host("a")) == ("git", "unzip", "g++", "make")


def test_a_bundle_has_the_packages_of_all_hosts(cluster):
    system = add_required_packages(cluster, parse_system("debian:12", "x86_64"))
    assert set(system.components[extra.TITLE]) == {"git", "unzip", "g++", "make"}


@pytest.mark.parametrize("name", ["git-", "-y", "git*", "git=1", "./git.deb", "$(id)"])
def test_only_plain_names_are_valid(tmp_path, name):
    [error] = read_bytes(f"{HOSTS}packages: ['{name}']".encode(), tmp_path / "inventory.yaml").errors
    assert error.line == 4


@pytest.mark.parametrize(("name", "may_be_accepted"), [("make", False), ("docker.io", True)])
def test_no_removal_can_be_accepted_for_a_listed_package(cluster, name, may_be_accepted):
    facts = replace(make_typical_facts("debian"), packages=PackageFacts(removed=("other",), removed_for=(name,)))
    [refusal] = find_refusals(cluster, {"a": facts})
    assert refusal.may_be_accepted is may_be_accepted


def test_packages_that_add_repositories_are_installed_first_and_one_by_one(cluster):
    listed = replace(cluster, packages=("htop", "epel-release", "libreport", "lsb-release", "pgdg-redhat-repo"))
    resources = extra.resources(listed, listed.host("m"), make_typical_facts("redhat"))
    others = ("htop", "libreport", "lsb-release", "unzip", "git")
    assert [item.names for item in resources] == [("epel-release",), ("pgdg-redhat-repo",), others]
