"""Unit tests reach nothing but this machine, whatever addresses their inventories have."""

import errno
import socket
from ipaddress import ip_address

import pytest


def is_elsewhere(connection, address):
    if connection.family not in (socket.AF_INET, socket.AF_INET6) or connection.type != socket.SOCK_STREAM:
        return False
    try:
        peer = ip_address(address[0])
    except ValueError:
        return address[0] not in ("", "localhost")
    return not (peer.is_loopback or peer.is_unspecified)


@pytest.fixture(autouse=True, scope="package")
def only_loopback():
    connect = socket.socket.connect

    def guarded(connection, address):
        if is_elsewhere(connection, address):
            raise OSError(errno.ENETUNREACH, "Network is unreachable")
        connect(connection, address)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(socket.socket, "connect", guarded)
        yield
