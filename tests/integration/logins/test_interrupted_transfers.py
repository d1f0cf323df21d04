"""A login still works after Ctrl-C has hit a transfer at any point, so that the command can clean up."""

import itertools
import os
import signal
from contextlib import closing

import pytest

from mesosctl.cli.interrupts import treat_as_interrupt
from tests.integration.sshd import SSHD
from tests.integration.transports import key, make_sshd, transport

__all__ = ["key", "make_sshd", "transport"]  # fixtures

pytestmark = [
    pytest.mark.skipif(os.geteuid() != 0 or SSHD is None, reason="needs root and openssh-server"),
    pytest.mark.slow,
]


def interrupt_soon():
    """The timer counts processor time, so it ends at some point where work is done."""
    signal.setitimer(signal.ITIMER_VIRTUAL, 0.005)


def download(connection):
    with closing(connection.download("cat /dev/zero")) as chunks:
        next(chunks)
        interrupt_soon()
        for _ in chunks:
            pass


def upload(connection):
    def make_chunks():
        interrupt_soon()
        yield from itertools.repeat(bytes(2**16))

    connection.upload("cat >/dev/null", make_chunks())


@pytest.mark.parametrize(("transfer", "times"), [(download, 600), (upload, 100)])
def test_a_program_runs_after_each_interrupt(transfer, times, transport, make_sshd, key):
    host = make_sshd("h").host("h", key=key)
    connection, lines = transport(host).connect(host), []
    treat_as_interrupt("SIGVTALRM")

    for _ in range(times):
        with pytest.raises(KeyboardInterrupt):
            transfer(connection)
        connection.run("echo works", lines.append, timeout=60)
    assert lines == ["works"] * times
