"""What on a host is mesosctl's by record, and what else is in the places that a run would take.

`facts/ownership.sh` collects the records. The occupants take a second program (`mesosctl.engine.claim_conflicts`).
"""

from __future__ import annotations

from mesosctl.facts.answer import PrintedValues
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class ForeignFile:
    """A unit or configuration file that the run would replace."""

    service: str
    path: str


@frozen(kw_only=True)
class ForeignDirectory:
    """A directory for a service's data or logs that is not empty."""

    service: str
    path: str
    key: str
    """The key of the inventory that sets it."""
    data: tuple[str, ...] = ()
    """Entries of the kind that the service writes: it would take them for its own."""
    others: tuple[str, ...] = ()
    """The first few of all other entries."""
    is_writable: bool = True
    """Whether the service can write there with the present mode and owner."""


@frozen(kw_only=True)
class ForeignListener:
    """A process that listens on a service's port."""

    service: str
    port: int
    key: str
    """The key of the inventory that sets the port."""
    holder: str
    """The name of the process, and its unit if it has one."""
    is_replaceable: bool = False
    """It runs the same program as the service, which can start in its place."""


Occupant = ForeignFile | ForeignDirectory | ForeignListener


@frozen(kw_only=True)
class OwnershipFacts:
    """What on a host is mesosctl's."""

    paths: frozenset[str] = frozenset()
    """The files and directories in the host's manifest."""
    own_ports: frozenset[int] = frozenset()
    """The declared ports on which services of mesosctl listen."""
    busy_ports: frozenset[int] = frozenset()
    """The other declared ports that are in use."""


def read(answer: PrintedValues) -> OwnershipFacts:
    """The facts in a host's answer."""
    return OwnershipFacts(
        paths=frozenset(answer.all("recorded")),
        own_ports=frozenset(map(int, answer.all("own_port"))),
        busy_ports=frozenset(map(int, answer.all("busy_port"))),
    )
