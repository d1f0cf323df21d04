"""The address of an actor in libprocess, the protocol of libmesos' drivers. It is written `id@host:port`."""

from __future__ import annotations

from typing import NamedTuple

from mesosctl.runtime.addresses import format_host_and_port

_MAX_PORT = 65535


class Pid(NamedTuple):
    """A libprocess address, which libprocess calls a PID. It has nothing to do with Unix process ids."""

    id: str
    host: str
    """An IP address, or a name."""
    port: int

    def __str__(self) -> str:
        return f"{self.id}@{format_host_and_port(self.host, self.port)}"


def parse_pid(text: str) -> Pid:
    """Parse an address such as `scheduler(1)@10.0.0.5:40123`. Raises ValueError if it is malformed."""
    identifier, at, address = text.strip().partition("@")
    host, colon, port = address.rpartition(":")
    host = host.removeprefix("[").removesuffix("]")

    is_port = port.isascii() and port.isdigit() and 0 < int(port) <= _MAX_PORT
    is_complete = identifier and at and colon and host and is_port
    has_space_or_control = any(character <= " " for character in identifier + host)
    if not is_complete or has_space_or_control:
        raise ValueError(f"'{text[:200]}' is not an address like scheduler(1)@10.0.0.5:40123")
    return Pid(identifier, host, int(port))
