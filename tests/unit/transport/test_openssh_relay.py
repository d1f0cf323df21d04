"""Which failures of a handshake the relay reports itself, and which it leaves for `ssh` to explain."""

import errno
from unittest import mock

import pytest

from mesosctl.transport.openssh.relay import Relay
from mesosctl.transport.sockets import BufferedSocket, SilentPeer

GREETING = b"SSH-2.0-OpenSSH_9.2\r\n"


def relay_until_closed(*reads):
    """Return what `ssh` receives from a server whose reads give these bytes or exceptions, and the relay's error."""
    stream = mock.Mock(**{"recv.side_effect": reads})
    relay = Relay(BufferedSocket(stream, patience=10), on_host_key=mock.Mock())
    with relay.ssh_end, relay.ssh_end.makefile("rb") as received:
        return received.read(), relay.error


@pytest.mark.parametrize("error", [ConnectionResetError(), OSError(errno.EBADF, "closed because ssh has exited")])
def test_ssh_explains_why_a_handshake_has_ended(error):
    assert relay_until_closed(GREETING, error) == (GREETING, None)


def test_the_relay_reports_a_reset_before_the_greeting():
    reset = ConnectionResetError()
    assert relay_until_closed(reset) == (b"", reset)


def test_the_relay_reports_a_server_that_falls_silent():
    _, error = relay_until_closed(GREETING, TimeoutError())
    assert isinstance(error, SilentPeer)
