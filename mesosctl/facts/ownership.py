"""Facts about which files and ports on a host belong to mesosctl, and which belong to other programs.

Safety checks use these facts, so that mesosctl never overwrites another program's files or takes its ports. Each host
keeps a "manifest", which lists the changes that mesosctl has made on the host. `facts/ownership.sh` prints the paths in
that manifest, and the ports that are in use.

An "occupant" is another program's file, directory or listening process that obstructs an installation. This module only
defines the occupants' classes. `mesosctl.engine.claim_conflicts` finds the occupants.
"""

from mesosctl.facts.answer import PrintedValues
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class ForeignFile:
    """A unit or configuration file that mesosctl has not written, and would overwrite."""

    service: str
    path: str


@frozen(kw_only=True)
class ForeignDirectory:
    """A directory that a service would use for its data or logs, and that is not empty."""

    service: str
    path: str
    key: str
    """The inventory key that sets the directory."""
    data: tuple[str, ...] = ()
    """The names of the files in the directory that look like the service's data.

    If the service were started, it would treat these files as its own data.
    """
    others: tuple[str, ...] = ()
    """The names of the first few other files in the directory."""
    is_writable: bool = True
    """Whether the service can write there with the present mode and owner."""


@frozen(kw_only=True)
class ForeignListener:
    """Another program's process that listens on a service's port."""

    service: str
    port: int
    key: str
    """The key of the inventory that sets the port."""
    holder: str
    """The name of the process, with its systemd unit if that is known."""
    is_replaceable: bool = False
    """Whether the process runs the same program as the service, so that the service can start in its place."""


Occupant = ForeignFile | ForeignDirectory | ForeignListener


@frozen(kw_only=True)
class OwnershipFacts:
    """The files and ports on a host that belong to mesosctl."""

    paths: frozenset[str] = frozenset()
    """The files and directories in the host's manifest."""
    own_ports: frozenset[int] = frozenset()
    """The ports that the inventory assigns to services, and on which mesosctl's services already listen."""
    busy_ports: frozenset[int] = frozenset()
    """The ports that the inventory assigns to services, and on which other programs listen."""


def read(answer: PrintedValues) -> OwnershipFacts:
    """Parse the output of `facts/ownership.sh`."""
    return OwnershipFacts(
        paths=frozenset(answer.all("recorded")),
        own_ports=frozenset(map(int, answer.all("own_port"))),
        busy_ports=frozenset(map(int, answer.all("busy_port"))),
    )
