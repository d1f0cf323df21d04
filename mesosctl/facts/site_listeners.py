"""Facts about the site's own services at the ports that an agent offers to tasks. `site_listeners.sh` collects them."""

import re
from collections.abc import Iterator
from typing import NamedTuple

from mesosctl.facts.answer import PrintedValues
from mesosctl.support.addresses import is_loopback

_PUBLISHED_PORTS = re.compile(r"(\S+):(\d+)(?:-(\d+))?->[\d-]+/(tcp|udp)")
"""Matches a mapping in the output of `docker ps`, such as `0.0.0.0:31500-31501->80-81/tcp`."""


class SiteListener(NamedTuple):
    """A program that is not a task, and a port at which it accepts connections from other machines."""

    port: int
    protocol: str
    address: str
    """The address that it is bound to, or "" for all."""
    program: str
    is_published: bool = False
    """Whether Docker forwards the port to a container, which bypasses firewalld and ufw."""

    def __str__(self) -> str:
        return f"{self.program} ({self.port}/{self.protocol})"


def read(answer: PrintedValues) -> tuple[SiteListener, ...]:
    """Parse the output of `facts/site_listeners.sh`. The result may include ports outside the tasks' range."""
    listeners = set(_parse_containers(answer, "container"))
    published = {(item.port, item.protocol) for item in (*listeners, *_parse_containers(answer, "task_container"))}
    first_client_port, last_client_port = map(int, (answer.first("client_ports") or "0 0").split())

    for line in answer.all("listener"):
        protocol, local, program = line.split(" ", 2)
        address, _, number = local.rpartition(":")
        port = int(number)
        # The socket of a UDP client looks like that of a server.
        is_client = protocol == "udp" and first_client_port <= port <= last_client_port
        if not (is_client or (port, protocol) in published):
            listeners.add(SiteListener(port, protocol, _parse_address(address), program or "an unknown program"))
    return tuple(sorted(listener for listener in listeners if not is_loopback(listener.address)))


def _parse_containers(answer: PrintedValues, key: str) -> Iterator[SiteListener]:
    for name, mappings in answer.pairs(key):
        for address, first, last, protocol in _PUBLISHED_PORTS.findall(mappings):
            for port in range(int(first), int(last or first) + 1):
                yield SiteListener(port, protocol, _parse_address(address), f"the container {name}", is_published=True)


def _parse_address(text: str) -> str:
    address = text.partition("%")[0].strip("[]").removeprefix("::ffff:")
    return "" if address in ("*", "0.0.0.0", "::") else address
