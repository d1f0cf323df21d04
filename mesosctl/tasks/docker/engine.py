"""The Docker engine on agents, from the distribution or from Docker's own repository.

An existing engine is used as it is.
"""

from __future__ import annotations

import re

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.types import Command, Packages, Resource, Service
from mesosctl.tasks.common.proxy_url import environment
from mesosctl.tasks.docker import bridge, live_restore, registries
from mesosctl.tasks.docker.repository import origin, own_package, source
from mesosctl.templates.filters import sh

TITLE = "Docker engine"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    of_engine = _of_agent(cluster, facts) if host.has(Role.AGENT) else []
    return [*of_engine, *live_restore.resources(cluster, host, facts)]


def _of_agent(cluster: Cluster, facts: Facts) -> list[Resource]:
    of_registries = [*registries.mirrors(cluster, facts), *registries.authorities(cluster, facts)]
    if source(cluster, facts) == "none":
        return of_registries
    desired: list[Resource] = [*bridge.resources(cluster, facts), *of_registries]
    if text := found_engine(cluster, facts):
        desired.append(Command(name="existing Docker engine", check=f"echo {sh(f'note: {text}')}", apply=":"))
    names = packages(origin(cluster, facts), facts)
    if names and facts.package_manager:
        # The package starts the engine, so its settings and its repository have to be in place.
        early = origin(cluster, facts) == "os" and not desired
        proxy = environment(cluster)
        desired.append(Packages(names=names, manager=facts.package_manager, proxy=proxy, may_go_early=early))
    # The component `proxy` restarts the engine for a new proxy.
    engine = facts.docker_engine
    has_just_answered = bool(engine.version)
    ready = "" if has_just_answered else f"{sh(engine.client or 'docker')} version >/dev/null"
    return [*desired, Service(name=engine.service, manager=facts.init, ready=ready, restart=False)]


def found_engine(cluster: Cluster, facts: Facts) -> str:
    """A note about an existing engine that mesosctl would not have installed, "" if there is none."""
    wanted, engine = source(cluster, facts), facts.docker_engine
    if origin(cluster, facts) == wanted:
        return ""
    text = f"uses the existing Docker engine: {engine.description}"
    if cluster.docker.source == "auto" or (wanted, engine.package) == ("docker", "docker-ce"):
        return text
    return f"{text}. To use the one of docker.source ({wanted}), remove it first"


def packages(origin: str, facts: Facts) -> tuple[str, ...]:
    """The packages of an engine with its client, for a host's release."""
    if origin == "os":
        client = ("docker-cli",) if _client_is_separate(facts) else ()
        return (own_package(facts), *client, "ca-certificates")
    if origin == "docker":
        return ("docker-ce", "docker-ce-cli", "containerd.io", *_kernel_modules(facts))
    return ()


def needed_kernel_modules(cluster: Cluster, facts: Facts) -> tuple[str, ...]:
    """The package of the running kernel that is installed with an agent's engine, if there is one."""
    return _kernel_modules(facts) if origin(cluster, facts) == "docker" else ()


def _client_is_separate(facts: Facts) -> bool:
    release = facts.os_version.partition(".")[0]  # "" in testing and unstable
    return facts.docker_engine.separate_client or (facts.os_id == "debian" and (not release or int(release) >= 13))


def _kernel_modules(facts: Facts) -> tuple[str, ...]:
    """From RHEL 10 on, the iptables module addrtype, which dockerd needs, is in a separate package for each kernel."""
    kernel, _, variant = facts.kernel.partition(f".{facts.architecture}")
    variant = variant.lstrip("+.")  # such as 64k, rt or debug
    release = re.search(r"\.el(\d+)(uek)?", kernel)
    if not release or int(release[1]) < 10:
        return ()
    flavour = f"uek{variant}" if release[2] else variant  # Oracle's own kernel
    return ("-".join(filter(None, ("kernel", flavour, "modules-extra", kernel))),)
