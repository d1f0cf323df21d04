"""Transports to a real sshd on this machine."""

import os
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.model import Host
from mesosctl.model.ssh import SshClient
from mesosctl.transport import TransportError
from mesosctl.transport.configuration.endpoint import Endpoints
from mesosctl.transport.logins.prompts import share_prompts
from mesosctl.transport.ssh import SshTransport
from tests.integration.sshd import Sshd, make_cluster, make_key

Open = Callable[..., SshTransport]


@pytest.fixture(scope="module")
def key(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The operator's key."""
    return make_key(tmp_path_factory.mktemp("key") / "operator")


@pytest.fixture(params=[SshClient.AUTO, pytest.param(SshClient.OPENSSH, marks=pytest.mark.slow)], ids=str)
def client(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> SshClient:
    """Run a test once with each client, as if `ssh.client` were set for all hosts. `auto` leads to Paramiko here."""
    resolve = Endpoints.resolve

    def resolve_with_client(endpoints: Endpoints, host: Host):
        return resolve(endpoints, replace(host, ssh=replace(host.ssh, client=request.param)))

    monkeypatch.setattr(Endpoints, "resolve", resolve_with_client)
    return request.param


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


@contextmanager
def ssh_agent(path: Path, *keys: Path, confirm_with: Path | None = None) -> Iterator[None]:
    """An SSH agent at a path of its own, with keys loaded. It runs `confirm_with` before each signature."""
    environment = {"SSH_ASKPASS": str(confirm_with), "SSH_ASKPASS_REQUIRE": "force"} if confirm_with else {}
    agent = subprocess.Popen(["ssh-agent", "-D", "-a", path], stdout=subprocess.PIPE, env=os.environ | environment)
    try:
        assert agent.stdout
        agent.stdout.readline()  # the socket exists before it listens
        subprocess.run(
            ["ssh-add", "-q", *(["-c"] if confirm_with else []), *keys],
            check=True,
            env=os.environ | {"SSH_AUTH_SOCK": str(path)},
        )
        yield
    finally:
        agent.kill()
        agent.communicate()


@contextmanager
def typing(*answers: str) -> Iterator[list[str]]:
    """An operator who gives exactly these answers. Yields the prompts."""
    asked: list[str] = []

    def terminal(prompt: str, is_interrupted: object) -> str:
        asked.append(prompt)
        return answers[len(asked) - 1]

    with share_prompts(terminal):
        yield asked
    assert len(asked) == len(answers)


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
