"""The address at which the other hosts reach a host, for hosts that the inventory lists by something else.

The inventory lists a host by whatever the operator would type after `ssh`: a name, an alias, `localhost`, or a public
address. That text is the host's *entry*. mesosctl connects to the entry, and identifies the host by it. The cluster's
services, however, need an address that the other hosts can reach. `mesosctl.tasks.network.addresses` works that address
out from what the hosts report about their networks.

Fields that hold a `ClusterAddress` are called `place` or `places`.
"""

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
    """An earlier release of mesosctl has configured the services with the entry itself, which is a host name.

    The cluster works with that name, so the services keep using it instead of the IP address.
    """


@frozen(kw_only=True)
class ClusterAddress:
    """The address at which the other hosts reach the host with this entry."""

    entry: str
    ip: str
    kind: AddressKind
    further_ips: tuple[str, ...] = ()
    """For the kind `NAME`, the other IP addresses that the entry resolves to.

    Programs that resolve the entry themselves may use any of these addresses.
    """
    agent_listens_on_all: bool = False
    """Whether the host's Mesos agent was started without `--ip`, and so listens on all of the host's addresses.

    Its running executors may be connected to any of those addresses, so the agent must keep listening on all of them.
    """

    @property
    def address(self) -> str:
        """The address or name that the other hosts connect to."""
        return self.entry if self.kind is AddressKind.NAME else self.ip
