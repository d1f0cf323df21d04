"""What a login with OpenSSH costs this machine, besides `ssh` itself."""

import socket
import subprocess
from contextlib import closing
from unittest import mock

from mesosctl.transport.openssh.login import choose_poll_interval
from mesosctl.transport.openssh.process import ASKPASS_SCRIPT, OpenSshProcess


def test_one_shell_writes_the_askpass_program_and_runs_the_command() -> None:
    ours, theirs = socket.socketpair()
    with ours, closing(OpenSshProcess()) as process, mock.patch("subprocess.Popen", wraps=subprocess.Popen) as popen:
        process.start(["sh", "-c", 'test -x "$SSH_ASKPASS" && cat "$SSH_ASKPASS"'], theirs)
        assert ours.recv(4096).decode() == ASKPASS_SCRIPT
    assert len(popen.call_args_list) == 1


def test_a_slow_login_is_polled_rarely() -> None:
    waited = 0.0
    for _ in range(55):
        waited += choose_poll_interval(waited)
    assert waited > 3
