"""Installs, configures and starts the Docker engine on agents.

An engine that is already installed is never replaced.

The packages come either from the distribution (`os`) or from Docker's own repository (`docker`). The engine's "source"
is where the inventory wants the packages to come from. The engine's "origin" is where the installed packages really
came from. On a host without an engine, the origin is taken to be the source.
"""

import re

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.file_command import FileCommand
from mesosctl.resources.types import Resource, Service
from mesosctl.tasks.common.notes import make_note
from mesosctl.tasks.common.packages import make_packages
from mesosctl.tasks.docker import apparmor, daemon_change, daemon_json, daemon_writer, live_restore, mtu, registries
from mesosctl.tasks.docker.daemon_keys import LIVE_RESTORE
from mesosctl.tasks.docker.first_start import build_protection
from mesosctl.tasks.docker.repository import choose_engine_source, find_engine_origin, get_distribution_package
from mesosctl.templates.filters import sh


def resources(
    cluster: Cluster, host: Host, facts: Facts, proxy_edit: daemon_writer.ProxyEdit | None = None
) -> list[Resource]:
    """Return the resources for a host's Docker engine.

    A host that is not an agent gets no engine. Its resources only remove any setup of Docker's `live-restore` that
    mesosctl made earlier.
    """
    desired: list[Resource] = []
    first_start: list[Resource] = []
    for_reset: list[Resource] = []
    awaits_settings = False
    if not (daemon_json.is_unmanaged(cluster) or daemon_change.find_file_error(cluster, facts.docker_engine)):
        change = daemon_change.plan_change(cluster, host, facts)
        desired = daemon_writer.build_change_resources(facts, change, proxy_edit)
        first_start = daemon_writer.build_first_start(facts, change, proxy_edit)
        for_reset = daemon_writer.build_reset_resources(cluster, facts)
        awaits_settings = any(key != LIVE_RESTORE for key in change.needs)
    elif host.has(Role.AGENT) and cluster.merge_docker_settings(host):
        # A safety check refuses to change an invalid file, but `verify` must still report it.
        desired = [FileCommand(name=f"settings in {facts.docker_engine.config}", check="false", apply="false")]

    prerequisites = [*build_protection(cluster, host, facts), *apparmor.resources(cluster, host, facts)]
    if host.has(Role.AGENT):
        must_wait = awaits_settings or bool(prerequisites)
        desired += _build_agent_resources(cluster, host, facts, first_start, must_wait=must_wait)
    return [*prerequisites, *desired, *live_restore.resources(cluster, host, facts), *for_reset]


def _build_agent_resources(
    cluster: Cluster, host: Host, facts: Facts, first_start: list[Resource], *, must_wait: bool
) -> list[Resource]:
    """Return the engine's certificates, packages and service for an agent.

    With `docker.source: none` in the inventory, mesosctl does not manage the engine. The result then has only the
    certificates of registries. `must_wait` means that earlier resources must be in place before the engine starts.
    """
    desired = registries.build_ca_resources(cluster, facts)
    if choose_engine_source(cluster, facts) == "none":
        return desired

    desired += mtu.build_notes(cluster, host, facts)
    if note := describe_existing_engine(cluster, facts):
        desired.append(make_note("existing Docker engine", note))

    package_names = list_engine_packages(find_engine_origin(cluster, facts), facts)
    if package_names and facts.package_manager:
        # To save time, mesosctl installs all packages with `may_go_early` in one batch, before any other resource. But
        # installing Docker's package also starts the engine. So the package may go early only if it comes from the
        # distribution, and the engine needs nothing first. For live-restore alone, `goes_first` is enough.
        may_go_early = find_engine_origin(cluster, facts) == "os" and not (desired or must_wait)
        desired.append(make_packages(cluster, facts, *package_names, may_go_early=may_go_early))

    # The service is never restarted here. `daemon_writer` and `tasks/proxy` do that for their own changes.
    # `ready` is a command that tests whether the engine responds. That test is not needed if the engine has just
    # reported its version in the facts.
    engine = facts.docker_engine
    has_just_answered = bool(engine.version)
    ready = "" if has_just_answered else f"{sh(engine.client or 'docker')} version >/dev/null"
    return [*desired, *first_start, Service(name=engine.service, manager=facts.init, ready=ready, restart=False)]


def describe_existing_engine(cluster: Cluster, facts: Facts) -> str:
    """Return a note about an installed engine that mesosctl would not have chosen, or "" if there is no such engine."""
    desired_source, engine = choose_engine_source(cluster, facts), facts.docker_engine
    if find_engine_origin(cluster, facts) == desired_source:
        return ""

    text = f"uses the existing Docker engine: {engine.description}"
    is_from_desired_source = desired_source == "docker" and engine.package == "docker-ce"
    if cluster.docker.source == "auto" or is_from_desired_source:
        return text
    return f"{text}. To use the one of docker.source ({desired_source}), remove it first"


def list_engine_packages(origin: str, facts: Facts) -> tuple[str, ...]:
    """Return the packages of the engine and its client for the host's OS release.

    `origin` is `os` for the distribution's packages, or `docker` for Docker's own. With any other value, nothing is
    installed.
    """
    if origin == "os":
        client = ("docker-cli",) if _client_is_separate(facts) else ()
        return (get_distribution_package(facts), *client, "ca-certificates")
    if origin == "docker":
        return ("docker-ce", "docker-ce-cli", "containerd.io", *_list_kernel_packages(facts))
    return ()


def list_needed_kernel_packages(cluster: Cluster, facts: Facts) -> tuple[str, ...]:
    """Return the kernel package that is installed together with an agent's engine, or () if none is needed."""
    return _list_kernel_packages(facts) if find_engine_origin(cluster, facts) == "docker" else ()


def _client_is_separate(facts: Facts) -> bool:
    """Return whether the distribution ships the `docker` command in a package of its own, docker-cli."""
    release = facts.os_version.partition(".")[0]  # "" in Debian testing and unstable
    return facts.docker_engine.separate_client or (facts.os_id == "debian" and (not release or int(release) >= 13))


def _list_kernel_packages(facts: Facts) -> tuple[str, ...]:
    """Return the package with extra modules for the running kernel, or () if dockerd does not need it.

    dockerd needs the iptables module addrtype. From RHEL 10 on, that module is in a separate package, and the package's
    name includes the kernel's version.
    """
    if facts.docker_engine.has_addrtype_module:
        return ()

    # For example, `6.12.0-55.el10.aarch64+64k` is the kernel `6.12.0-55.el10` in the variant `64k`. A build for a
    # certain level of processors has an architecture such as `x86_64_v2`.
    kernel, architecture, suffix = facts.kernel.partition(f".{facts.architecture}")
    variant = re.sub(r"^_v\d+", "", suffix).lstrip("+.")  # such as 64k, rt or debug
    match = re.search(r"\.el(\d+)(uek)?", kernel)
    # Kernels from other makers do not follow the distribution's package names.
    if not match or not architecture or ".elrepo" in kernel:
        return ()
    rhel_release, is_oracle_kernel = int(match[1]), bool(match[2])
    if rhel_release < 10:
        return ()

    # The result is, for example, `kernel-64k-modules-extra-6.12.0-55.el10`.
    flavour = f"uek{variant}" if is_oracle_kernel else variant
    return ("-".join(filter(None, ("kernel", flavour, "modules-extra", kernel))),)
