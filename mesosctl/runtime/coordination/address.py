"""Parses the address at which agents and frameworks find the Mesos master. It has one of these forms:

zk://[user:password@]host[:port],…/path     the leader is looked up in ZooKeeper
host[:port] or [IPv6 address][:port]        a single master
file:///path                                a file that contains one of the other forms
"""

from __future__ import annotations

from pathlib import Path

import msgspec

from mesosctl.runtime.addresses import format_host_and_port
from mesosctl.runtime.http.credentials import read_logins

ZOOKEEPER_SCHEME = "zk://"
FILE_SCHEME = "file://"
MASTER_PORT = 5050
ZOOKEEPER_PORT = 2181


class ZooKeeperUrl(msgspec.Struct, frozen=True):
    """A parsed `zk://` URL."""

    servers: str
    """The ZooKeeper servers as host:port, separated by commas."""
    path: str
    """The path of the masters' nodes. It begins with a slash, and does not end with a slash."""
    user: str | None = None
    password: str | None = None
    others: tuple[str, ...] = ()
    """Additional credentials, each as user:password.

    A ZooKeeper client can authenticate as several users at once. Any of these users may later change the nodes that the
    client creates.
    """

    @property
    def credentials(self) -> str | None:
        """The URL's user:password for ZooKeeper's authentication scheme "digest", or None if it has none."""
        return None if self.user is None else f"{self.user}:{self.password}"

    @property
    def logins(self) -> tuple[str, ...]:
        """All credentials with which the client authenticates."""
        return self.others if self.credentials is None else (self.credentials, *self.others)


class HostPort(msgspec.Struct, frozen=True):
    host: str
    port: int

    def __str__(self) -> str:
        return format_host_and_port(self.host, self.port)


MasterAddress = ZooKeeperUrl | HostPort


def parse_master(text: str) -> MasterAddress:
    """Parse a master's address in any form. Raises ValueError, and OSError if a file cannot be read."""
    text = text.strip()
    if text.startswith(FILE_SCHEME):
        text = Path(text.removeprefix(FILE_SCHEME)).read_text(encoding="utf-8").strip()
    return parse_zookeeper(text) if text.startswith(ZOOKEEPER_SCHEME) else parse_host(text)


def parse_zookeeper(text: str) -> ZooKeeperUrl:
    """Parse a `zk://` URL. Raises ValueError.

    The rules are the same as in Mesos. The path begins at the first slash. The credentials end at the last `@` before
    that slash. Percent escapes are not decoded.
    """
    if not text.startswith(ZOOKEEPER_SCHEME):
        raise ValueError("Expecting 'zk://' at the beginning of the URL")

    authority, slash, path = text.removeprefix(ZOOKEEPER_SCHEME).partition("/")
    credentials, at, servers = authority.rpartition("@")
    path = path.rstrip("/")
    if not slash or not path:
        raise ValueError("Expecting a (chroot) path for ZooKeeper ('/' is not supported)")

    hosts = servers.split(",")
    if not all(hosts):
        raise ValueError("Expecting ZooKeeper's servers as host:port,host:port")

    user, colon, password = credentials.partition(":")
    if at and not (user and colon):
        raise ValueError("Expecting credentials for ZooKeeper as user:password")

    return ZooKeeperUrl(
        servers=",".join(host if ":" in host else f"{host}:{ZOOKEEPER_PORT}" for host in hosts),
        path=f"/{path}",
        user=user if at else None,
        password=password if at else None,
    )


def with_logins(url: ZooKeeperUrl, file: str | None) -> ZooKeeperUrl:
    """Return the URL with the additional credentials that are listed in `file`. Raises ValueError.

    `file` is the value of the flag `--zk_logins`. If it is None, the URL is returned unchanged.
    """
    if file is None:
        return url
    if url.credentials is None:
        raise ValueError("--zk_logins also needs a user and password in the ZooKeeper URL")
    return msgspec.structs.replace(url, others=read_logins(file))


def parse_host(text: str) -> HostPort:
    """Parse `host[:port]`. An IPv6 address must be in brackets, and the port defaults to 5050. Raises ValueError."""
    if text.startswith("["):
        host, bracket, rest = text[1:].partition("]")
        colon, port = rest[:1], rest[1:]
        is_well_formed = bool(bracket) and (colon == ":" or not rest)
    else:
        host, colon, port = text.partition(":")
        is_well_formed = ":" not in port

    is_valid_host = bool(host) and not any(map(str.isspace, host))
    is_valid_port = not colon or port.isdecimal()
    if not (is_well_formed and is_valid_host and is_valid_port):
        # Show only what follows the last "@", so that the message contains no password.
        raise ValueError(
            f"Expecting a master as host:port, zk://host:port/path or file:///path, not '{text.rpartition('@')[2]}'"
        )

    number = int(port) if colon else MASTER_PORT
    if not 0 < number < 2**16:
        raise ValueError(f"Not a port: {number}")
    return HostPort(host, number)
