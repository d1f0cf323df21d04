"""Facts about what a start of Docker could do to a host: drop forwarded traffic, reload firewalld, wake containers."""

import base64
from collections.abc import Iterator
from typing import NamedTuple

from mesosctl.facts import firewalld_state
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.docker import TASK_CONTAINER
from mesosctl.facts.firewalld_state import FirewalldState
from mesosctl.support.frozen import frozen


class DormantContainer(NamedTuple):
    """A container of the site that would start with a stopped or removed engine."""

    name: str
    ports: tuple[str, ...]
    """The host's ports that it publishes. "" stands for one that Docker chooses."""
    has_host_network: bool
    file: str
    """The file that has its restart policy."""


@frozen(kw_only=True)
class DockerStartFacts:
    """Most are collected only before the first start. Those about forwarding are also needed for `docker.settings`."""

    is_first: bool = False
    """Whether the host is a new agent whose Docker engine does not run."""
    drop_in: str | None = None
    """The content of the drop-in with which mesosctl protects the host's bridges, or None if there is none."""
    bridges: tuple[str, ...] = ()
    busy_bridges: tuple[str, ...] = ()
    """The bridges with at least two ports."""
    filters_bridges: bool = False
    """Whether bridged packets pass through the packet filter, as they do once the module br_netfilter is loaded."""
    routes: bool = False
    """Whether forwarding is on for some interface, and the host has routed IPv4 packets since it booted."""
    always_forwards: bool = False
    """Whether forwarding is on now, and a sysctl file switches it on at every boot."""
    forward_rules: tuple[str, ...] = ()
    """The output of `iptables -S FORWARD`, which ends with `unreadable` if the command has failed."""
    has_firewalld: bool = False
    firewalld: FirewalldState = FirewalldState()
    """Empty if Docker causes no reload."""
    dormant: tuple[DormantContainer, ...] = ()


def read(answer: PrintedValues) -> DockerStartFacts:
    """Parse the output of `facts/docker_start.sh`."""
    drop_ins = [base64.b64decode(text).decode(errors="replace") for text in answer.all("bridges_drop_in")]

    return DockerStartFacts(
        is_first=bool(answer.first("docker_first_start")),
        drop_in=drop_ins[0] if drop_ins else None,
        bridges=tuple(name for name, _ in answer.pairs("bridge")),
        busy_bridges=tuple(name for name, ports in answer.pairs("bridge") if int(ports) > 1),
        filters_bridges=bool(answer.first("filters_bridges")),
        routes=bool(answer.first("routes")),
        always_forwards=answer.all("forwarding_at_boot")[-1:] == ["1"],
        forward_rules=tuple(answer.all("forward_rule")),
        has_firewalld=bool(answer.first("firewalld_runs")),
        firewalld=firewalld_state.read(answer),
        dormant=tuple(sorted(_parse_dormant_containers(answer.all("stored_container")))),
    )


def _parse_dormant_containers(lines: list[str]) -> Iterator[DormantContainer]:
    """Yield the containers that would start. A line has words `FIELD:VALUE`, and ends with `File:PATH`."""
    for line in lines:
        words, _, file = line.partition("File:")
        pairs = [word.split(":", 1) for word in words.split() if ":" in word]
        # Health checks have exit codes too, which follow the container's own.
        fields = dict(reversed(pairs))
        name = dict(pairs).get("Name", "").removeprefix("/")

        if _starts_with_engine(fields) and not TASK_CONTAINER.match(name):
            ports = tuple(dict.fromkeys(value for key, value in pairs if key == "HostPort"))
            yield DormantContainer(name, ports, has_host_network=fields.get("NetworkMode") == "host", file=file)


def _starts_with_engine(fields: dict[str, str]) -> bool:
    """Return whether Docker starts a container that has a restart policy. One that was left running has failed."""
    if fields.get("HasBeenStartedBefore") != "true":
        return False
    if fields.get("RestartPolicy") == "on-failure":
        retries = int(fields.get("MaximumRetryCount", 0))
        has_failed = fields.get("Running") == "true" or fields.get("ExitCode") != "0"
        return has_failed and not 0 < retries <= int(fields.get("RestartCount", 0))
    return fields.get("RestartPolicy") == "always" or fields.get("HasBeenManuallyStopped") != "true"
