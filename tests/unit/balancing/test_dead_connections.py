"""When the kernel's counts of unanswered packets mean that a backend is gone."""

import os
import select
import socket
from unittest.mock import Mock

import pytest

from mesosctl.runtime.names.dead_connections import DeadConnections, _reset_socket

ROW = "  3: 0100007F:A1B2 0100007F:7919 01 00000005:00000000 {:02}:00000014 {:08X}   104 {:8} 777 2 0 20 4 0 1 7\n"


@pytest.mark.parametrize(
    ("samples", "is_dead"),
    [
        pytest.param([(1, 3, 0), (1, 5, 0), (1, 6, 0), (1, 10, 0)], True, id="silent"),
        pytest.param([(1, 3, 0), (1, 5, 0), (1, 6, 0)], False, id="short outage"),
        pytest.param([(1, 3, 0), (1, 5, 0), (1, 2, 0), (1, 5, 0)], False, id="acknowledged in between"),
        pytest.param([(1, 1, 0)] * 9, False, id="lossy network"),
        pytest.param([(4, 0, 0)] * 9, False, id="slow reader"),
        pytest.param([(4, 0, 1)] * 9, False, id="slow reader and one lost probe"),
        pytest.param([(4, 0, 1), (4, 0, 2), (4, 0, 2), (4, 0, 3)], True, id="slow reader that has died"),
    ],
)
def test_a_socket_is_dead_only_after_unbroken_silence(samples, is_dead):
    connections = DeadConnections(Mock())
    found = [connections.find_dead_sockets(ROW.format(*sample), 9.0 * step) for step, sample in enumerate(samples)]
    assert found[-1] == ({"socket:[777]"} if is_dead else set())


def test_a_connection_is_reset_by_a_python_without_pidfd_open(monkeypatch):
    monkeypatch.delattr(os, "pidfd_open", raising=False)
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()) as client:
        with server.accept()[0] as peer:
            name = f"socket:[{os.fstat(client.fileno()).st_ino}]"
            # An old kernel or a container may refuse. The result must then say so, because HAProxy has to step in.
            is_allowed = _reset_socket(os.getpid(), client.fileno(), {name})
            is_closed = bool(select.select([peer], [], [], 10 if is_allowed else 0)[0])
        assert is_closed == is_allowed
