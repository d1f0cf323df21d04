"""Which ports a release must keep open."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from mesosctl.inspection.apps.required_ports import RequiredPorts
from mesosctl.shared.marathon_model.answers.ports import AppPort

OPEN, CLOSED = {"state": "open"}, {"state": "closed"}
CASES = {
    "wrong number": ([OPEN | {"container_port": 80}], [CLOSED | {"container_port": 8080}], [0]),
    "never open": ([CLOSED], [CLOSED], []),
    "removed": ([OPEN, CLOSED], [CLOSED], []),
    "reordered": ([OPEN | {"name": "a"}, CLOSED | {"name": "b"}], [CLOSED | {"name": "b"}, OPEN | {"name": "a"}], []),
    "another removed": ([OPEN, OPEN | {"container_port": 80}], [CLOSED | {"container_port": 80}], [0]),
    "new VIP": ([], [CLOSED, CLOSED | {"has_vip": True}], [1]),
    "not yet tried": ([OPEN], [{"state": "pending"}], [0]),
    "behind a firewall": ([OPEN], [{"state": "unknown", "has_vip": True}], []),
}


@pytest.mark.parametrize(("before", "after", "awaited"), CASES.values(), ids=CASES)
def test_a_release_waits_for_ports_that_were_open_or_have_a_vip(before, after, awaited):
    answers = ([AppPort(index=index, **port) for index, port in enumerate(ports)] for ports in (before, after))
    required = RequiredPorts(SimpleNamespace(ports=lambda id: next(answers)))
    required.record_open_ports(["/web"])
    app = SimpleNamespace(id="/web", ready=True, addresses=("a1:31000",))
    assert [port.index for port in required.list_awaited_ports(app)] == awaited


def test_a_first_release_waits_for_the_port_that_the_user_has_named():
    required = RequiredPorts(SimpleNamespace(ports=lambda id: [AppPort(index=0, container_port=3000, **CLOSED)]))
    app = SimpleNamespace(id="/web", ready=True, addresses=("a1:31000",))
    assert required.list_awaited_ports(app) == []

    required.require_port("/web", 3000)
    assert [port.container_port for port in required.list_awaited_ports(app)] == [3000]
