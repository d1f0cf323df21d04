"""Supports several hosts behind one address, a "gateway" that forwards a different SSH port to each of them.

mesosctl identifies a host by `host.entry`, the address under which the inventory lists the host. Hosts behind a gateway
would all have the same entry. So each of them gets a generated entry instead, such as `ip-127-0-0-1-2201` for
127.0.0.1:2201.
"""

import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace

from mesosctl.model import Host, Ssh
from mesosctl.support.addresses import is_address
from mesosctl.support.text import bracket_ipv6


def separate_forwarded_hosts(hosts: Sequence[Host]) -> tuple[Host, ...]:
    """Return the hosts, with a generated entry for each host that is behind a gateway.

    The gateway's address and the forwarded port move to the host's `ssh.address`, so that only SSH uses them. Hosts
    that already have an `ssh.address` stay unchanged.
    """
    without_ssh_address = [host for host in hosts if not host.ssh.address]
    hosts_per_port = Counter((host.entry.lower(), host.ssh.port) for host in without_ssh_address)
    ports_per_address = Counter(address for address, _ in hosts_per_port)

    names_behind_gateway: set[str] = set()
    for host in without_ssh_address:
        is_gateway = ports_per_address[host.entry.lower()] > 1
        # Two hosts at the same port are a mistake. Leave them unchanged, so that the later checks report the address as
        # the operator wrote it.
        if is_gateway and hosts_per_port[host.entry.lower(), host.ssh.port] == 1:
            names_behind_gateway.add(host.name)

    # A gateway with only one host left looks like an ordinary address. But that host still has its generated name, such
    # as `ip-127-0-0-1-2201`, so the name shows that it is behind a gateway.
    names_behind_gateway |= {
        host.name for host in without_ssh_address if host.name == forwarded_name(host.entry, host.ssh.port)
    }

    def with_own_entry(host: Host) -> Host:
        # The port is now part of `ssh.address`, so `ssh.port` goes back to its default.
        ssh = replace(host.ssh, address=f"{bracket_ipv6(host.entry)}:{host.ssh.port}", port=Ssh().port)
        # Setting `address` also changes `entry`, because the two are the same until the real addresses are looked up.
        return replace(host, address=forwarded_name(host.entry, host.ssh.port), ssh=ssh)

    return tuple(with_own_entry(host) if host.name in names_behind_gateway else host for host in hosts)


def forwarded_name(gateway: str, port: int | None) -> str:
    """Return the name for the host at a gateway's port. For example, 127.0.0.1:2201 becomes ip-127-0-0-1-2201."""
    words = re.sub(r"[.:]", "-", gateway)
    return f"ip-{words}-{port}" if is_address(gateway) else f"{words}-{port}"
