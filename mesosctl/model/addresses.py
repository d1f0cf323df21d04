"""Where the other hosts reach a host that the inventory lists by something other than its own IP address.

The inventory has whatever the operator would type after `ssh`: a name, an alias, `localhost`, a public address. That is
the host's *entry*. The control machine connects to it, and the record knows the host by it. Services need an address
that the other hosts reach, which `mesosctl.tasks.network.addresses` finds in the hosts' facts.

In the stored record and on `Host`, such an address is called a *place*.
"""

from __future__ import annotations

from enum import StrEnum

from mesosctl.support.frozen import frozen


class AddressKind(StrEnum):
    """How an address was found."""

    GIVEN = "given"
    """`host_settings` has the address."""
    RESOLVED = "resolved"
    """The other hosts resolve the entry to the address."""
    FOUND = "found"
    """The entry means nothing to the other hosts. The address is the only one that they can reach."""
    NAME = "name"
    """An earlier release has configured the services with the entry, and that works. They keep using it."""


@frozen(kw_only=True)
class ClusterAddress:
    """The address at which the other hosts reach the host with this entry."""

    entry: str
    ip: str
    kind: AddressKind
    further_ips: tuple[str, ...] = ()
    """The other addresses of a `NAME`. Programs that resolve it themselves may use any of them."""
    agent_listens_on_all: bool = False
    """Its agent has run without an address to listen on, so running executors may know it by any."""

    @property
    def address(self) -> str:
        """What the other hosts connect to."""
        return self.entry if self.kind is AddressKind.NAME else self.ip
