"""Works out, from a server's flags, the address that it listens on and the address and host name that it advertises."""

from __future__ import annotations

import socket
from dataclasses import dataclass


@dataclass(frozen=True)
class ServerAddress:
    """Where a server listens (`listen_ip`, `listen_port`), and what it tells others (`ip`, `port`, `hostname`)."""

    listen_ip: str
    listen_port: int
    ip: str
    port: int
    hostname: str


def resolve_server_address(
    ip: str | None,
    port: int,
    hostname: str | None,
    *,
    lookup: bool,
    advertise_ip: str | None = None,
    advertise_port: int | None = None,
) -> ServerAddress:
    """Return a server's addresses. The arguments are the flags of the same names, and `lookup` is `hostname_lookup`.

    Without `ip`, the server listens on all addresses. If `advertise_ip` is missing too, the server advertises the
    address that its host name resolves to. Raises OSError if the host name does not resolve.
    """
    advertised_ip = advertise_ip or ip or socket.gethostbyname(socket.gethostname())
    return ServerAddress(
        listen_ip=ip or choose_wildcard_address(advertised_ip),
        listen_port=port,
        ip=advertised_ip,
        port=advertise_port or port,
        hostname=hostname or (_look_up_hostname(advertised_ip) if lookup else advertised_ip),
    )


def choose_wildcard_address(advertised: str) -> str:
    """Return the address for listening on all interfaces: `::` if `advertised` is an IPv6 address, else `0.0.0.0`."""
    return "::" if ":" in advertised else "0.0.0.0"


def _look_up_hostname(ip: str) -> str:
    """Return the host name of an IP address by reverse lookup, or the address itself if it has no name."""
    return socket.getnameinfo((ip, 0), 0)[0]
