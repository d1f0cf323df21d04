"""When the kernel's counts of unanswered packets mean that a backend is gone."""

from unittest.mock import Mock

import pytest

from mesosctl.runtime.names.dead_connections import DeadConnections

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
