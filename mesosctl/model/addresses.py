"""The address at which the other hosts reach a host that the inventory does not list by its own IP address.

The inventory has whatever the operator would type after `ssh`: a name, an alias, `localhost`, or a public address. That
is the host's *entry*. mesosctl connects to the entry, and the list of members that the servers keep (the cluster
record) identifies the host by its entry. Services, however, need an address that the other hosts can reach.
`mesosctl.tasks.network.addresses` finds that address in the facts that the hosts report.

In the stored record and on `Host`, such an address is called a *place*.
"""

from __future__ import annotations

from enum import StrEnum

from mesosctl.support.frozen import frozen


class AddressKind(StrEnum):
    """How an address was found."""

    GIVEN = "given"
    """The inventory gives the address in `host_settings`."""
    RESOLVED = "resolved"
    """The other hosts resolve the entry to the address."""
    FOUND = "found"
    """The entry means nothing to the other hosts. Of the host's own addresses, they can reach only this one."""
    NAME = "name"
    """An earlier release of mesosctl has configured the services with the entry itself, and that works.

    The services keep using the entry.
    """


@frozen(kw_only=True)
class ClusterAddress:
    """The address at which the other hosts reach the host with this entry."""

    entry: str
    ip: str
    kind: AddressKind
    further_ips: tuple[str, ...] = ()
    """For the kind `NAME`, the other addresses to which the entry resolves.

    Programs that resolve the entry themselves may use any of them.
    """
    agent_listens_on_all: bool = False
    """Whether the host's agent has run without a fixed address.

    Running executors may then know the agent by any of the host's addresses.
    """

    @property
    def address(self) -> str:
        """The address or name that the other hosts connect to."""
        return self.entry if self.kind is AddressKind.NAME else self.ip
