"""What a host has already of Docker: engines, clients and package sources, and what is used, added or refused."""

from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.facts import Facts, make_typical_facts
from mesosctl.facts.docker import AptSource, DockerFacts
from mesosctl.model import Cluster, DockerSettings, Host, Role
from mesosctl.resources.types import Command, File, FileReverted, Packages, Resource, Service
from mesosctl.tasks import safety_checks
from mesosctl.tasks.docker import engine as docker
from mesosctl.tasks.docker import repository as docker_repository

AGENT = Host(name="a1", address="10.0.0.1", roles=frozenset({Role.AGENT}))
CLUSTER = Cluster(name="c", path=Path("i"), state_dir=Path("s"), hosts=(AGENT,))
DEBIAN, REDHAT = make_typical_facts("debian"), make_typical_facts("redhat")
CE = DockerFacts(path="/usr/bin/dockerd", package="docker-ce", package_version="5:24.0.7-1")
IO = DockerFacts(path="/usr/sbin/dockerd", package="docker.io", package_version="20.10.24")
STATIC = DockerFacts(path="/usr/local/bin/dockerd", version="28.0.1")
IO_PACKAGES = ["docker.io", "ca-certificates"]
CE_PACKAGES = ["docker-ce", "docker-ce-cli", "containerd.io"]
SOURCE = AptSource("/etc/apt/sources.list.d/d.list", "https://download.docker.com/linux/debian", "bookworm", "stable")


def with_source(source: str) -> Cluster:
    return replace(CLUSTER, docker=DockerSettings(source=source))


def installed(found: list[Resource]) -> list[str]:
    return [name for item in found if isinstance(item, Packages) for name in item.names]


@pytest.mark.parametrize(
    ("family", "source", "engine", "packages", "told"),
    [
        (DEBIAN, "auto", CE, [], "uses the existing Docker engine: docker-ce 5:24.0.7-1'"),
        (DEBIAN, "os", CE, [], "docker.source (os), remove it first"),
        (DEBIAN, "docker", CE, [], "uses the existing Docker engine: docker-ce 5:24.0.7-1'"),
        (DEBIAN, "auto", STATIC, [], "uses the existing Docker engine: /usr/local/bin/dockerd 28.0.1'"),
        (REDHAT, "auto", CE, [], "uses the existing Docker engine: docker-ce 5:24.0.7-1'"),
        (DEBIAN, "auto", IO, IO_PACKAGES, ""),
        (DEBIAN, "docker", IO, IO_PACKAGES, "docker.source (docker), remove it first"),
        (REDHAT, "auto", replace(CE, ours=True), CE_PACKAGES, ""),
        (DEBIAN, "os", replace(CE, ours=True), CE_PACKAGES, "docker.source (os), remove it first"),
    ],
)
def test_an_engine_that_is_there_is_used(
    family: Facts, source: str, engine: DockerFacts, packages: list[str], told: str
) -> None:
    facts = replace(family, docker_engine=engine)
    found = docker.resources(with_source(source), AGENT, facts)
    assert installed(found) == packages
    notes = [item.check for item in found if isinstance(item, Command)]
    assert len(notes) == bool(told)
    assert all(told in note for note in notes)
    assert isinstance(found[-1], Service)
    repository = docker_repository.resources(with_source(source), AGENT, facts)
    assert any(isinstance(item, File) for item in repository) is (packages == CE_PACKAGES)
    assert safety_checks.find_refusals(with_source(source), {"a1": facts}) == []


@pytest.mark.parametrize(
    ("system", "version", "separate", "client"),
    [
        ("debian", "12", False, False),
        ("debian", "13", False, True),
        ("debian", "", False, True),
        ("ubuntu", "24.04", False, False),
        ("ubuntu", "24.04", True, True),
    ],
)
def test_the_client_comes_along(system: str, version: str, separate: bool, client: bool) -> None:
    for engine in (DockerFacts(separate_client=separate), replace(IO, separate_client=separate)):
        facts = replace(DEBIAN, os_id=system, os_version=version, docker_engine=engine)
        assert ("docker-cli" in installed(docker.resources(CLUSTER, AGENT, facts))) is client


@pytest.mark.parametrize(
    ("kernel", "package"),
    [
        ("6.12.0-124.8.1.el10_1.x86_64", ["kernel-modules-extra-6.12.0-124.8.1.el10_1"]),
        ("6.12.0-124.8.1.el10_1.x86_64+rt", ["kernel-rt-modules-extra-6.12.0-124.8.1.el10_1"]),
        ("6.12.0-100.28.2.el10uek.x86_64", ["kernel-uek-modules-extra-6.12.0-100.28.2.el10uek"]),
        ("6.12.0-55.9.1.el10_0.x86_64_v2", ["kernel-modules-extra-6.12.0-55.9.1.el10_0"]),
        ("6.12.0-55.9.1.el10_0.x86_64_v2+rt", ["kernel-rt-modules-extra-6.12.0-55.9.1.el10_0"]),
        ("6.15.1-1.el10.elrepo.x86_64", []),
        ("6.12.25-20250428.v8.1.el10", []),
        ("5.14.0-611.5.1.el9_7.x86_64", []),
        ("6.17.1-300.fc43.x86_64", []),
    ],
)
def test_dockerd_gets_the_modules_of_the_running_kernel(kernel: str, package: list[str]) -> None:
    found = installed(docker.resources(CLUSTER, AGENT, replace(REDHAT, kernel=kernel)))
    assert found == [*CE_PACKAGES, *package]


def test_a_kernel_that_has_the_module_needs_no_package() -> None:
    facts = replace(REDHAT, kernel="6.12.0-55.el10.x86_64", docker_engine=DockerFacts(has_addrtype_module=True))
    assert installed(docker.resources(CLUSTER, AGENT, facts)) == [*CE_PACKAGES]


@pytest.mark.parametrize(
    ("source", "used"),
    [
        (SOURCE, True),
        (SOURCE._replace(address="http://download.docker.com/linux/debian"), True),
        (SOURCE._replace(release="bullseye"), False),
        (SOURCE._replace(address="https://download.docker.com/linux/ubuntu"), False),
    ],
)
def test_a_source_of_apt_that_is_there_is_used(source: AptSource, used: bool) -> None:
    facts = replace(DEBIAN, docker_engine=DockerFacts(sources=(source,)))
    found = docker_repository.resources(with_source("docker"), AGENT, facts)
    assert any(isinstance(item, File) for item in found) is not used
    assert any(isinstance(item, FileReverted) for item in found) is used
    assert safety_checks.find_refusals(with_source("docker"), {"a1": facts}) == []


@pytest.mark.parametrize(
    ("engine", "refusal", "reason"),
    [
        (DockerFacts(podman=True), "docker-engine", "podman"),
        (DockerFacts(path="/snap/docker/current/bin/dockerd", package="snap"), "docker-engine", "snap"),
        (DockerFacts(sources=(SOURCE._replace(component="test"),)), "docker-channel", SOURCE.file),
    ],
)
def test_engines_that_agents_cannot_use_are_refused(engine: DockerFacts, refusal: str, reason: str) -> None:
    facts = {"a1": replace(DEBIAN, docker_engine=engine)}
    (found,) = safety_checks.find_refusals(with_source("docker"), facts)
    assert (found.id, found.where) == (refusal, "a1")
    assert reason in found.text
    assert safety_checks.find_refusals(with_source("none"), facts) == []


FROM_CENTOS_8 = replace(CE, ours=True, uses_centos_8_folder=True)


@pytest.mark.parametrize(
    ("settings", "engine", "folder", "is_refused"),
    [
        pytest.param({}, DockerFacts(), "rhel", False, id="new host"),
        pytest.param({}, replace(CE, ours=True), "rhel", False, id="its second run"),
        pytest.param({}, DockerFacts(uses_centos_8_folder=True), "rhel", False, id="interrupted before the engine"),
        pytest.param({}, FROM_CENTOS_8, "rhel", True, id="existing host"),
        pytest.param({"rpm_folder": "rhel"}, FROM_CENTOS_8, "rhel", False, id="moved on request"),
        pytest.param({"rpm_folder": "centos"}, FROM_CENTOS_8, "centos", False, id="kept on request"),
        pytest.param({"repository": "https://mirror.example"}, DockerFacts(), "rhel", False, id="mirror"),
    ],
)
def test_release_8_gets_the_maintained_folder_after_consent(settings, engine, folder, is_refused):
    cluster = replace(CLUSTER, docker=DockerSettings(**settings))
    facts = replace(REDHAT, os_id="rocky", os_version="8.10", docker_engine=engine)

    [repository] = docker_repository.resources(cluster, AGENT, facts)

    assert f"/linux/{folder}/8/$basearch/stable\n" in repository.content
    assert not repository.notify, "a new folder restarts nothing"
    refusals = [each for each in safety_checks.find_refusals(cluster, {"a1": facts}) if each.id == "old-defaults"]
    assert [each.may_be_accepted and "  rpm_folder: centos" in each.fix for each in refusals] == [True] * is_refused
