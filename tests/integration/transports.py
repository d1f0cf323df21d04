"""Transports to a real sshd on this machine."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from mesosctl.model import Host
from mesosctl.transport import TransportError
from mesosctl.transport.ssh import SshTransport
from tests.integration.sshd import Sshd, make_cluster, make_key

Open = Callable[..., SshTransport]


@pytest.fixture(scope="module")
def key(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The operator's key."""
    return make_key(tmp_path_factory.mktemp("key") / "operator")


@pytest.fixture
def make_sshd(tmp_path: Path, key: Path) -> Iterator[Callable[..., Sshd]]:
    """More servers, for tests that break them."""
    made: list[Sshd] = []

    def make(name: str, **how: str) -> Sshd:
        made.append(Sshd(tmp_path / name, key, **how))
        return made[-1]

    yield make
    for server in made:
        server.stop()


@pytest.fixture
def transport(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Open]:
    """Makes transports that know nothing of the user who runs the tests."""
    (tmp_path / "home/.ssh").mkdir(parents=True)
    (tmp_path / "state").mkdir()
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    made: list[SshTransport] = []

    def make(*hosts: Host) -> SshTransport:
        made.append(SshTransport(make_cluster(tmp_path / "state", *hosts)))
        return made[-1]

    yield make
    for one in made:
        one.close()


def output(transport: SshTransport, host: Host, program: str = "id -un", timeout: float = 30) -> list[str]:
    """The lines that a program prints on a host."""
    lines: list[str] = []
    connection = transport.connect(host)
    done = connection.run(program, lines.append, timeout=timeout)
    connection.close()
    assert done.exit_status == 0, done
    return lines


def failure(transport: SshTransport, host: Host) -> TransportError:
    with pytest.raises(TransportError) as caught:
        transport.connect(host)
    assert caught.value.host == host.name
    return caught.value


def refusal(transport: Open, host: Host, program: str = "true") -> TransportError:
    """Why a host runs no program, though it may let the user in."""
    with pytest.raises(TransportError) as caught:
        output(transport(host), host, program)
    assert caught.value.host == host.name
    return caught.value
