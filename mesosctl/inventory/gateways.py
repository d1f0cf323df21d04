"""Several hosts behind one address, each at a forwarded SSH port."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace

from mesosctl.model import Host, Ssh
from mesosctl.support.addresses import is_address
from mesosctl.support.text import bracketed


def told_apart(hosts: Sequence[Host]) -> tuple[Host, ...]:
    """The record knows a host by its entry, so each of these gets one of its own. The gateway is only for SSH."""
    direct = [host for host in hosts if not host.ssh.address]
    ways_in = Counter((host.entry.lower(), host.ssh.port) for host in direct)
    ports = Counter(address for address, _ in ways_in)
    # Two hosts at the same port are a mistake, which the checks report with the address as it was written.
    behind = {
        host.name
        for host in direct
        if ports[host.entry.lower()] > 1 and ways_in[host.entry.lower(), host.ssh.port] == 1
    }

    # The only one that remains is still named after its port.
    behind |= {host.name for host in direct if host.name == forwarded_name(host.entry, host.ssh.port)}

    def with_own_entry(host: Host) -> Host:
        ssh = replace(host.ssh, address=f"{bracketed(host.entry)}:{host.ssh.port}", port=Ssh().port)
        return replace(host, address=forwarded_name(host.entry, host.ssh.port), ssh=ssh)

    return tuple(with_own_entry(host) if host.name in behind else host for host in hosts)


def forwarded_name(gateway: str, port: int | None) -> str:
    """127.0.0.1:2201 becomes ip-127-0-0-1-2201."""
    words = re.sub(r"[.:]", "-", gateway)
    return f"ip-{words}-{port}" if is_address(gateway) else f"{words}-{port}"
