"""Downloads and uploads of any size, with a real sshd."""

import os
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from mesosctl.transport import TransportError
from mesosctl.transport.sessions.session import BULK_WINDOW
from mesosctl.transport.ssh import SshConnection, SshTransport
from tests.integration.sshd import SSHD, Sshd, make_cluster, make_key, secret, user
from tests.integration.transports import client

__all__ = ["client"]  # fixtures

pytestmark = [
    pytest.mark.skipif(os.geteuid() != 0 or SSHD is None, reason="needs root and openssh-server"),
    pytest.mark.usefixtures("client"),
]


@pytest.fixture
def sshd(tmp_path: Path) -> Iterator[Sshd]:
    server = Sshd(tmp_path / "sshd", make_key(tmp_path / "key"))
    yield server
    server.stop()


@pytest.fixture
def connection(sshd: Sshd, tmp_path: Path) -> Iterator[SshConnection]:
    host = sshd.host("h1", key=tmp_path / "key")
    with closing(SshTransport(make_cluster(tmp_path, host))) as transport:
        yield transport.connect(host)


def test_a_download_is_buffered_only_up_to_its_window(connection: SshConnection) -> None:
    sizes = [len(chunk) for chunk in connection.download(f"head -c {3 * BULK_WINDOW} /dev/zero")]
    assert sum(sizes) == 3 * BULK_WINDOW
    assert max(sizes) <= BULK_WINDOW


def test_a_download_that_is_cut_off_fails_although_its_program_has_succeeded(
    connection: SshConnection, sshd: Sshd
) -> None:
    """The output stays open after the shell's exit, as it does while sshd has data left to send."""
    chunks = connection.download("(while kill -0 $$; do sleep 0.05; done 2>/dev/null; echo; exec cat /dev/zero) &")
    next(chunks)
    sshd.stop()
    with pytest.raises(TransportError, match="the connection was lost"):
        list(chunks)


@pytest.mark.slow
def test_binary_data_pass_through_sudo_with_a_password(sshd: Sshd, tmp_path: Path) -> None:
    data, file = os.urandom(5 * 2**20), tmp_path / "file"
    with user("mesosctl-streams", "pw", "USER ALL=(ALL) ALL") as name:
        host = sshd.host("h1", key=tmp_path / "key", user=name, sudo=True, sudo_password=secret("pw"))
        with closing(SshTransport(make_cluster(tmp_path, host))) as transport:
            connection = transport.connect(host)
            assert connection.upload(f"cat >{file}", [data]).exit_status == 0
            assert b"".join(connection.download(f"cat {file}")) == data
