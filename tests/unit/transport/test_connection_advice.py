"""What an error says about systems that the tests cannot run."""

import errno

import pytest

from mesosctl.transport.openssh.log import LoginLog
from mesosctl.transport.sockets import _make_connect_error


@pytest.mark.parametrize(
    ("system", "number", "is_mentioned"),
    [("Darwin", errno.EHOSTUNREACH, True), ("Darwin", errno.ENETUNREACH, False), ("Linux", errno.EHOSTUNREACH, False)],
)
def test_macos_may_lack_the_permission_for_the_local_network(system, number, is_mentioned, monkeypatch):
    monkeypatch.setattr("platform.system", lambda: system)
    error = _make_connect_error("h", "127.0.0.1", 22, 10, OSError(number, "no route"))
    assert (error.cause, "Local Network" in error.fix) == ("unreachable", is_mentioned)


def test_the_post_quantum_warning_is_no_reason_for_a_failure():
    log = LoginLog()
    log.add_line("** Approve the login on your phone **")
    log.add_line("** WARNING: connection is not using a post-quantum key exchange algorithm.")
    log.add_line('** This session may be vulnerable to "store now, decrypt later" attacks.')
    log.add_line("** The server may need to be upgraded. See https://openssh.com/pq.html")
    assert log.take_messages() == log.last_line == "** Approve the login on your phone **"
