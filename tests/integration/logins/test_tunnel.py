"""Connections to services through real sshds, each of which stands for a host at its own address of loopback.

To mesosctl those addresses look like any other, unless a test says that they are loopback.
"""

import socket
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from mesosctl.model import Host, Role
from mesosctl.transport import TransportError
from mesosctl.transport.http import route, tunnel
from mesosctl.transport.http.route import Routes
from mesosctl.transport.logins.prompts import share_prompts
from tests.helpers.ports import free_port
from tests.integration.sshd import Sshd, make_cluster, make_key
from tests.integration.transports import client, key, make_sshd

__all__ = ["client", "key", "make_sshd"]

VERBOSE = "LogLevel DEBUG1"
NO_FORWARDING = "AllowTcpForwarding no"


@dataclass
class Network:
    folder: Path
    key: Path
    make_sshd: Callable[..., Sshd]
    stack: ExitStack
    direct: list[str]
    """The addresses that were dialled without SSH."""

    def server(self, name: str, number: int, options: str = "", **ssh: object) -> tuple[Sshd, Host]:
        """A host whose sshd is reached by a ProxyCommand."""
        sshd = self.make_sshd(name, options=f"{VERBOSE}\n{options}")
        address = f"127.0.0.{number}"
        with (self.folder / ".ssh/config").open("a") as configuration:
            configuration.write(f"Host {address}\n  ProxyCommand socat - TCP:127.0.0.1:%p\n")
        host = sshd.host(name, **{"key": self.key, "connect_timeout": 3, **ssh})
        return sshd, replace(host, address=address, roles=frozenset({Role.MASTER, Role.MARATHON}))

    def service(self, host: Host) -> int:
        listener = self.stack.enter_context(socket.create_server((host.address, 0)))
        return int(listener.getsockname()[1])

    def routes(self, *hosts: Host, via_ssh: bool = False) -> Routes:
        return self.stack.enter_context(closing(Routes(make_cluster(self.folder, *hosts), via_ssh=via_ssh)))


@pytest.fixture
def network(tmp_path: Path, key: Path, make_sshd, client, monkeypatch: pytest.MonkeyPatch) -> Iterator[Network]:
    (tmp_path / ".ssh").mkdir()
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    for module in (route, tunnel):
        monkeypatch.setattr(module, "is_loopback", lambda address: address == "127.0.0.1")

    dialled: list[str] = []

    def direct(address: str, port: int) -> socket.socket:
        dialled.append(address)
        return socket.create_connection((address, port))

    monkeypatch.setattr(route, "dial_directly", direct)
    with ExitStack() as stack:
        yield Network(tmp_path, key, make_sshd, stack, dialled)


def forwarded(sshd: Sshd) -> int:
    return sshd.log.count("server_request_direct_tcpip: originator")


def logins_tried(sshd: Sshd) -> int:
    return sshd.log.count("SSH2_MSG_NEWKEYS received")


def test_a_service_is_dialled_from_its_own_host_over_one_login(network: Network) -> None:
    (first, m1), (second, m2) = network.server("m1", 11), network.server("m2", 12)
    routes, port = network.routes(m1, m2), network.service(m2)
    for spelling in ("m2", "M2", m2.address):
        routes.dial(spelling, port).close()
    assert (logins_tried(first), logins_tried(second), forwarded(second), network.direct) == (0, 1, 3, [])


@pytest.mark.parametrize("loss", ["killed", "frozen"])
def test_another_host_takes_over_from_a_lost_one(network: Network, loss: str) -> None:
    (first, m1), (second, m2) = network.server("m1", 11), network.server("m2", 12)
    routes = network.routes(m1, m2)
    unlisted = replace(m1, address="127.0.0.99")
    port = network.service(unlisted)
    routes.dial(unlisted.address, port).close()
    assert (forwarded(first), forwarded(second)) == (1, 0)

    if loss == "killed":
        first.stop()
    else:
        first.freeze()
    routes.dial(unlisted.address, port).close()
    routes.dial(m1.address, network.service(m1)).close()
    assert (forwarded(second), logins_tried(second), network.direct) == (2, 1, [])


def test_a_host_is_used_again_after_its_reboot(network: Network) -> None:
    sshd, m1 = network.server("m1", 11)
    routes, port = network.routes(m1, via_ssh=True), network.service(m1)
    routes.dial("m1", port).close()
    sshd.stop()
    with pytest.raises(TransportError) as failure:
        routes.dial("m1", port)
    assert failure.value.cause != "connection-lost", "nothing was sent, so a change can go to another Marathon"

    sshd.start()
    routes.dial("m1", port).close()
    sshd.stop()
    sshd.start()
    routes.dial("m1", port).close()
    assert forwarded(sshd) == 3


def test_a_stopped_service_is_no_reason_for_another_way(network: Network) -> None:
    (_, m1), (second, m2) = network.server("m1", 11), network.server("m2", 12)
    with pytest.raises(TransportError, match="is it running on that host"):
        network.routes(m1, m2).dial(m1.address, free_port(m1.address))
    assert (logins_tried(second), network.direct) == (0, [])


def test_a_host_that_is_down_is_not_dialled_directly(network: Network) -> None:
    """On this machine's network, its address may be another machine's."""
    (first, m1), (_, m2) = network.server("m1", 11), network.server("m2", 12)
    first.stop()
    with pytest.raises(TransportError, match="is it running on that host"):
        network.routes(m1, m2).dial(m1.address, free_port(m1.address))
    assert network.direct == []


def test_those_who_may_not_forward_connect_directly(network: Network) -> None:
    (_, m1), (_, m2) = network.server("m1", 11, NO_FORWARDING), network.server("m2", 12, NO_FORWARDING)
    routes = network.routes(m1, m2)
    for host in (m1, m2):
        routes.dial(host.address, network.service(host)).close()
    assert network.direct == [m1.address, m2.address]

    with pytest.raises(TransportError, match=r"(?s)cannot be reached either.*AllowTcpForwarding\) on m1"):
        network.routes(m1, m2).dial(m1.address, free_port(m1.address))


def test_those_without_a_login_connect_directly_and_are_asked_for_nothing(network: Network, tmp_path: Path) -> None:
    stranger = make_key(tmp_path / "stranger")
    (first, m1), (second, m2) = network.server("m1", 11, key=stranger), network.server("m2", 12, key=stranger)
    asked: list[str] = []

    def terminal(prompt: str, is_interrupted: object) -> str:
        asked.append(prompt)
        return ""

    with share_prompts(terminal):
        routes = network.routes(m1, m2)
        for host in (m1, m2):
            routes.dial(host.address, network.service(host)).close()
        assert (asked, logins_tried(first), logins_tried(second)) == ([], 1, 0)

        with pytest.raises(TransportError):
            network.routes(m1, m2).dial(m1.address, free_port(m1.address))
        assert len(asked) == 1, "without a direct way, a password is the last chance"


def test_a_lost_bastion_is_tried_once(network: Network) -> None:
    gate = network.make_sshd("gate", options=VERBOSE)
    hosts = [network.server(f"m{number}", number, jump=f"127.0.0.1:{gate.port}")[1] for number in (11, 12, 13)]
    gate.stop()
    with socket.create_server(("127.0.0.1", gate.port)) as silent:
        network.routes(*hosts).dial(hosts[0].address, network.service(hosts[0])).close()
        silent.setblocking(False)
        silent.accept()[0].close()
        with pytest.raises(BlockingIOError):
            silent.accept()
    assert network.direct == [hosts[0].address]


def test_a_silent_host_behind_a_bastion_is_given_up_after_the_connect_timeout(network: Network, tmp_path: Path) -> None:
    gate = network.make_sshd("gate")
    (tmp_path / ".ssh/known_hosts").write_text(f"[127.0.0.1]:{gate.port} {gate.public_key}\n")
    _, m1 = network.server("m1", 11, jump=f"127.0.0.1:{gate.port}")

    # With its queue full, a listener drops further attempts to connect.
    with socket.create_server((m1.address, 0), backlog=0) as full, socket.create_connection(full.getsockname()):
        silent = replace(m1, ssh=replace(m1.ssh, port=full.getsockname()[1]))
        with pytest.raises(TransportError, match="no answer within 3 s"):
            network.routes(silent, via_ssh=True).dial("m1", 8080)


@pytest.mark.parametrize("obstacle", ["no forwarding", "down"])
def test_loopback_of_a_forwarded_port_is_dialled_from_nowhere_else(network: Network, obstacle: str) -> None:
    own = network.make_sshd("m1", options=NO_FORWARDING)
    m1 = replace(own.host("m1", key=network.key), roles=frozenset({Role.MARATHON}))
    other, m2 = network.server("m2", 12)
    if obstacle == "down":
        own.stop()

    routes, port = network.routes(m1, m2), network.service(m1)
    with pytest.raises(TransportError):
        routes.dial("127.0.0.1", port)
    assert (logins_tried(other), network.direct) == (0, [])
