"""Reads the kernel's tables of TCP sockets, /proc/net/tcp and tcp6 (proc_net(5)), and finds who has a socket open.

The tables show each 32 bits of an address as a hexadecimal number in the host's byte order. An IPv4 address may also be
in tcp6, as ::ffff:a.b.c.d, because Java uses IPv6 sockets for it. The table tcp6 is missing on a host without IPv6.
"""

from __future__ import annotations

import ipaddress
import os
import socket
import struct
from collections.abc import Collection, Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

Endpoint = tuple[str, int]
_TABLES = ("tcp", "tcp6")
_LOCAL_ADDRESS, _STATE, _UID, _INODE = 1, 3, 7, 9
"""The columns of a table."""
_LISTENING = "0A"
_READ_ATTEMPTS = 3
"""How often the tables are read, because the kernel may skip a line if a table changes while it is read."""


class Listener(NamedTuple):
    """A listening socket. `uid` is its owner, and `inode` identifies it among the open sockets of a process."""

    address: str
    port: int
    uid: int
    inode: int


class LocalPeer(NamedTuple):
    """The owner and the inode of the client's socket."""

    uid: int
    inode: int


def read_tables(folder: str) -> str:
    """Return the text of both tables in a folder such as /proc/net."""
    tables = (Path(folder, name) for name in _TABLES)
    return "".join(table.read_text(encoding="ascii") for table in tables if table.exists())


def read_listeners(folder: str = "/proc/net") -> Iterator[Listener]:
    """Yield the listening sockets of a network namespace. /proc/PID/net is the folder of another process' namespace."""
    for table in _TABLES:
        with suppress(OSError), Path(folder, table).open(encoding="ascii") as lines:
            next(lines, None)  # the titles of the columns
            for columns in map(str.split, lines):
                # Linux lists the listening sockets first, and a busy host has a long list of connections after them.
                if columns[_STATE] != _LISTENING:
                    break
                address, _, port = columns[_LOCAL_ADDRESS].partition(":")
                yield Listener(_decode_address(address), int(port, 16), int(columns[_UID]), int(columns[_INODE]))


def list_open_sockets(pid: int) -> set[int]:
    """Return the inodes of a process' sockets. There are none if it has exited, or if we may not examine it."""
    inodes = set()
    with suppress(OSError):
        for descriptor in os.listdir(f"/proc/{pid}/fd"):
            with suppress(OSError):  # the descriptor was closed meanwhile
                if (link := os.readlink(f"/proc/{pid}/fd/{descriptor}")).startswith("socket:["):
                    inodes.add(int(link.removeprefix("socket:[").removesuffix("]")))
    return inodes


def find_program(inodes: Collection[int]) -> tuple[str, int] | None:
    """Return the printable name and the pid of a process that has one of these sockets open.

    This is slow, because it reads the file descriptors of all processes.
    """
    for pid in map(int, filter(str.isdecimal, os.listdir("/proc"))):
        if not list_open_sockets(pid).isdisjoint(inodes):
            with suppress(OSError):  # the process has exited meanwhile
                name = Path(f"/proc/{pid}/comm").read_text(errors="replace")
                return "".join(filter(str.isprintable, name)), pid
    return None


def find_local_peer(peer: Endpoint, own: Endpoint) -> LocalPeer | None:
    """Return the client's socket of a connection, or None if no process on this host owns that socket.

    `peer` is the client's address and port, and `own` is the server's.
    """
    # The tables to search, each with the prefix that it puts before the addresses.
    is_ipv6 = ":" in peer[0]
    tables = {"tcp6": ""} if is_ipv6 else {"tcp": "", "tcp6": "::ffff:"}

    for table, prefix in [*tables.items()] * _READ_ATTEMPTS:
        with suppress(OSError):  # no IPv6, or no file descriptor left
            text = Path("/proc/net", table).read_text(encoding="ascii")
            position = text.find(f" {_format_for_proc(prefix, peer)} {_format_for_proc(prefix, own)} ")
            if position >= 0:
                line_start = text.rfind("\n", 0, position) + 1
                columns = text[line_start:].split(maxsplit=_INODE + 1)
                # Once a process has closed its socket, the kernel lists the socket with inode 0 and uid 0. That client
                # must not be mistaken for root.
                if columns[_INODE] == "0":
                    return None
                return LocalPeer(int(columns[_UID]), int(columns[_INODE]))
    return None


def _format_for_proc(prefix: str, endpoint: Endpoint) -> str:
    """Format an address and port as /proc/net/tcp lists them. `prefix` maps an IPv4 address into IPv6, if needed."""
    host, port = endpoint
    address = prefix + host.partition("%")[0]  # without an IPv6 zone such as %eth0
    packed = socket.inet_pton(socket.AF_INET6 if ":" in address else socket.AF_INET, address)
    return "".join(f"{word:08X}" for (word,) in struct.iter_unpack("=I", packed)) + f":{port:04X}"


def _decode_address(hexadecimal: str) -> str:
    """Return the usual form of a table's address. That of ::ffff:127.0.0.1 is 127.0.0.1."""
    words = (int(hexadecimal[start : start + 8], 16) for start in range(0, len(hexadecimal), 8))
    address = ipaddress.ip_address(b"".join(struct.pack("=I", word) for word in words))
    return str(getattr(address, "ipv4_mapped", None) or address)
