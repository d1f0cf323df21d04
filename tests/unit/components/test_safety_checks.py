"""What is refused before a host is touched, as a table: what the hosts have, what the inventory wants."""

from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.errors import RefusedError
from mesosctl.facts import PackageFacts, make_typical_facts
from mesosctl.model import (
    Cluster,
    DockerSettings,
    Host,
    Proxy,
    ProxyUrl,
    Role,
    Zookeeper,
)
from mesosctl.model.distribution import Tarball
from mesosctl.problems.accepted import Accepted
from mesosctl.problems.refusals import refuse
from mesosctl.tasks import safety_checks

ZOOKEEPER, AGENT = frozenset({Role.ZOOKEEPER}), frozenset({Role.AGENT})


def cluster(hosts: list[Host]) -> Cluster:
    return Cluster(name="c", path=Path("i"), state_dir=Path("s"), hosts=tuple(hosts))


def server(number: int, name: str = "") -> Host:
    return Host(name=name or f"z{number}", address=f"10.0.0.{number}", roles=ZOOKEEPER, zookeeper_id=number)


NEW = make_typical_facts("debian")


def test_what_cannot_be_installed() -> None:
    redhat = make_typical_facts("redhat")
    hosts = [server(1), Host(name="a", address="10.0.0.9", roles=AGENT)]
    wanted = replace(cluster(hosts), docker=DockerSettings(source="os"))
    ids = [refusal.id for refusal in safety_checks.find_refusals(wanted, {"z1": redhat, "a": redhat})]
    assert ids == ["docker-package"]
    fine = replace(cluster(hosts), zookeeper=Zookeeper(tarball=Tarball("x.tar.gz", "0" * 64)))
    assert safety_checks.find_refusals(fine, {"z1": redhat, "a": redhat}) == []


def test_maven_settings_that_cannot_be_merged() -> None:
    wanted = replace(cluster([server(1)]), proxy=Proxy(http=ProxyUrl("http", "p", 1)))
    facts = replace(NEW, files={"/root/.m2/settings.xml": "<settings>"})
    found = safety_checks.find_refusals(wanted, {"z1": facts})
    assert [(refusal.id, refusal.where) for refusal in found] == [("maven-settings", "z1")]


def test_packages_on_hold() -> None:
    hosts = [Host(name=name, address=f"10.0.0.{number}", roles=AGENT) for number, name in enumerate("abc", 1)]
    held = replace(NEW, packages=PackageFacts(held=("containerd", "docker.io")))
    (refusal,) = safety_checks.find_refusals(cluster(hosts), {"a": held, "b": NEW, "c": held})
    assert (refusal.id, refusal.where) == ("package-held", "a, c")
    assert "apt-mark unhold containerd docker.io" in refusal.fix


def test_packages_that_would_be_removed() -> None:
    hosts = [Host(name=name, address=f"10.0.0.{number}", roles=AGENT) for number, name in enumerate("abc", 1)]
    found = PackageFacts(removed=("containerd.io", "docker-ce"), removed_for=("docker.io",))
    facts = {"a": replace(NEW, packages=found), "b": NEW, "c": replace(NEW, packages=found)}
    (refusal,) = safety_checks.find_refusals(cluster(hosts), facts)
    assert (refusal.id, refusal.where) == ("package-removal:containerd.io,docker-ce", "a, c")
    assert refusal.text == "installing docker.io would remove containerd.io, docker-ce"
    refuse(safety_checks.find_refusals(cluster(hosts), facts), Accepted([refusal.id]))
    more = replace(found, removed=(*found.removed, "docker-compose-plugin"))
    with pytest.raises(RefusedError, match="docker-compose-plugin"):
        refuse(safety_checks.find_refusals(cluster(hosts), {"a": replace(NEW, packages=more)}), Accepted([refusal.id]))
