"""The checks that `mesosctl verify` runs for the Docker engine on every agent, and for its package repository."""

import configparser
from collections.abc import Callable, Mapping

import pytest
from testinfra.host import Host

from mesosctl.inspection.probes import published_ports
from mesosctl.model import Cluster, Role
from mesosctl.model import Host as Node
from mesosctl.resources.program import STATE_DIR
from mesosctl.transport import TransportError
from mesosctl.verify.checks import check
from mesosctl.verify.services import assert_running, assert_starts_at_boot

TITLE = "Docker"


def has_docker_engine(cluster: Cluster) -> bool:
    """Whether the agents should have a Docker engine.

    The setting `docker.source` says where the engine's packages come from. "docker" means Docker's own repository.
    "auto" means the distribution's packages on Debian and Ubuntu, and Docker's repository on other systems.
    """
    return cluster.docker.source != "none"


@check(Role.AGENT, when=has_docker_engine)
def test_engine_starts_with_the_host(host: Host) -> None:
    """The Docker engine starts with the host"""
    assert_starts_at_boot(host, "docker")


@check(Role.AGENT, when=has_docker_engine)
def test_engine_answers(host: Host) -> None:
    """The Docker engine runs and responds"""
    assert_running(host, "docker")
    answer = host.run("docker version --format '{{.Server.Version}}'")
    assert answer.rc == 0, answer.stderr.strip() or "docker is not responding"


@check(Role.AGENT, when=has_docker_engine)
def test_container_starts(host: Host, node: Node, cluster: Cluster, on: Callable[[Node], Host]) -> None:
    """The engine starts a container, whose published port another host reaches"""
    if "docker" not in cluster.agent(node).containerizers:
        pytest.skip("the agent runs no Docker containers")
    # A request would start a stopped engine, which the previous check reports.
    if host.run("grep -qs ^dockerd /proc/[0-9]*/comm").rc:
        pytest.skip("Docker is not running")

    def run_scripts(scripts: Mapping[str, str]) -> dict[str, str]:
        try:
            return {name: on(cluster.host(name)).run("sh -c %s", script).stdout for name, script in scripts.items()}
        except TransportError:
            return {}  # that host's own checks report it

    result = published_ports.probe_containers(cluster, {node.name: "docker"}, cluster.hosts, run_scripts)[node.name]
    if result.unchecked:
        pytest.skip(f"not checked, because {result.unchecked}")
    if result.port_unchecked:
        pytest.skip(f"the container started, but its port was not checked, because {result.port_unchecked}")
    assert not result.failure, result.failure
    assert not result.blocked, result.blocked


@check(Role.AGENT, when=lambda cluster: has_docker_engine(cluster) and bool(cluster.docker.mirrors))
def test_registry_mirrors(host: Host, cluster: Cluster) -> None:
    """The running engine uses the declared registry mirrors"""
    active_mirrors = host.check_output("docker info --format '{{range .RegistryConfig.Mirrors}}{{.}} {{end}}'").split()
    # Docker reports each mirror with a trailing slash.
    missing = [mirror for mirror in cluster.docker.mirrors if f"{mirror}/" not in active_mirrors]
    assert not missing, f"it does not use {', '.join(missing)}"


@check(Role.AGENT, when=lambda cluster: cluster.docker.source in ("auto", "docker"))
def test_docker_repository(host: Host, cluster: Cluster) -> None:
    """The engine's packages come from Docker's repository, and their signatures are verified"""
    address = f"{cluster.docker.repository.rstrip('/')}/linux/"
    # The manifest lists what mesosctl has installed on the host.
    manifest = host.file(f"{STATE_DIR}/manifest")
    if manifest.exists and "package docker-ce" not in manifest.content_string.splitlines():
        pytest.skip("mesosctl did not install the engine from there")
    # A bundle is an archive of packages for hosts without internet access. Such hosts use no repository.
    if host.file(f"{STATE_DIR}/offline").exists:
        pytest.skip("the host is installed from a bundle")

    if not host.file("/etc/debian_version").exists:
        assert_dnf_repository_verified(host, address)
    # On Debian and Ubuntu, the source "auto" means the OS's own packages.
    elif cluster.docker.source == "auto":
        pytest.skip("the engine is the distribution's own")
    else:
        # List each of apt's package indexes as its URL, followed by "yes" if apt trusts the index.
        index_targets = host.check_output("apt-get indextargets --format '$(SITE) $(TRUSTED)' 'Created-By: Packages'")
        sources = [line for line in index_targets.splitlines() if line.startswith(address) and line.endswith(" yes")]
        assert sources, f"apt has no list of packages from {address} with a good signature"


def assert_dnf_repository_verified(host: Host, address: str) -> None:
    """Fail unless dnf has an enabled repository whose URL starts with `address`.

    Every such repository must also have signature checks switched on (`gpgcheck` in dnf.conf(5)).
    """
    settings = configparser.ConfigParser(strict=False, interpolation=None)
    settings.read_string(host.check_output("cat /etc/yum.repos.d/*.repo"))
    repositories = [section for section in settings.values() if section.get("baseurl", "").startswith(address)]
    assert repositories, f"no repository of dnf is {address}"

    true_values = ("1", "yes", "true", "on")
    enabled = [section for section in repositories if section.get("enabled", "1").lower() in true_values]
    assert enabled, f"{', '.join(section.name for section in repositories)} is not enabled"

    unchecked = [section.name for section in enabled if section.get("gpgcheck", "0").lower() not in true_values]
    assert not unchecked, f"the signatures of {', '.join(unchecked)} are not checked"
