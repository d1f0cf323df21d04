"""Reads the kernel's IPv4 routes. Nothing here sends a packet."""

from __future__ import annotations

import socket
import sys
from ipaddress import IPv4Network
from pathlib import Path
from typing import NamedTuple

_RTF_GATEWAY, _RTF_REJECT = 0x0002, 0x0200


class KernelRoute(NamedTuple):
    device: str
    network: IPv4Network
    flags: int

    @property
    def rejects(self) -> bool:
        return bool(self.flags & _RTF_REJECT)

    @property
    def is_direct(self) -> bool:
        """Whether the network is directly attached to the device, without a gateway."""
        return self.network.prefixlen > 0 and not self.flags & (_RTF_GATEWAY | _RTF_REJECT)


def read_table() -> list[KernelRoute]:
    """Return the routes in the kernel's main table."""
    routes = []
    for line in Path("/proc/net/route").read_text(errors="replace").splitlines()[1:]:  # skip the header
        device, destination, _gateway, flags, _references, _use, _metric, mask, *_ = line.split()
        network = IPv4Network(f"{_parse_hex_address(destination)}/{int(mask, 16).bit_count()}", strict=False)
        routes.append(KernelRoute(device, network, int(flags, 16)))
    return routes


def find_source_address(destination: str) -> str:
    """Return the source address that this thread would use to reach `destination`, or "" if there is no route.

    The kernel decides this, so all routing rules and tables are taken into account.
    """
    with socket.socket(type=socket.SOCK_DGRAM) as connection:
        try:
            # Connecting a UDP socket only looks up the route, so any port will do.
            connection.connect((destination, 1))
        except OSError:
            return ""
        return str(connection.getsockname()[0])


def _parse_hex_address(hexadecimal: str) -> str:
    return socket.inet_ntoa(int(hexadecimal, 16).to_bytes(4, sys.byteorder))
