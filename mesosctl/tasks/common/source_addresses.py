"""Lists the addresses from which a host connects to the others, for the rules that admit only the cluster."""

import ipaddress

from mesosctl.model import Cluster, Host
from mesosctl.support.addresses import is_address


def list_source_addresses(cluster: Cluster, caller: Host) -> list[str]:
    """Return the IP addresses that a caller may connect from, written as firewalls print them.

    Loopback addresses are left out. The addresses of hosts that the operator has declared lost, in the inventory's
    `lost_hosts`, are left out too.
    """
    # If the inventory lists the caller by a name that resolves to several addresses, the caller may use any of them.
    # `caller.place` has the result of that lookup.
    further_ips = caller.place.further_ips if caller.place else ()
    lost = {ipaddress.ip_address(text) for text in cluster.lost_hosts}
    # Firewalls list an IPv6 address without a suffix such as `%eth0`.
    parsed = (ipaddress.ip_address(text.partition("%")[0]) for text in (caller.ip, *further_ips) if is_address(text))
    return [str(address) for address in parsed if not address.is_loopback and address not in lost]
