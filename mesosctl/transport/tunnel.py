"""TCP connections that begin on a host of the cluster, and reach the control machine through SSH."""

from __future__ import annotations

import socket
import threading
from contextlib import suppress

from paramiko import Channel, ChannelException, SSHException
from paramiko.common import OPEN_FAILED_CONNECT_FAILED

from mesosctl.errors import MesosctlError
from mesosctl.model import DeclaredCluster, Host, Role
from mesosctl.support.addresses import is_loopback
from mesosctl.transport import NoTunnel, TransportError
from mesosctl.transport.endpoint import Endpoints, member
from mesosctl.transport.prompts import current_prompts
from mesosctl.transport.session import ConnectionLost
from mesosctl.transport.ssh import BastionError, SshConnection, SshTransport

FORWARDED = 65536
"""Bytes that are transferred at once between a channel and its socket."""
SUBSTITUTES = 3
"""How many other hosts are tried if a target cannot carry its own connection."""
HOST_IS_DOWN = ("unresolvable", "unreachable", "refused", "timeout", "proxy-command")
"""The causes after which a login to another host is worth trying."""


class Forwarder:
    """Opens each connection from the target itself, which no firewall is in the way of, or else from a server.

    Shared by all threads.
    """

    def __init__(self, cluster: DeclaredCluster, *, may_ask: bool = True) -> None:
        """`may_ask`: whether a login may ask for a password or a passphrase."""
        self._cluster = cluster
        self._endpoints = Endpoints(cluster)
        self._transport = SshTransport(cluster)
        if not may_ask:
            self._transport.prompts = current_prompts().without_questions()
        self._connections: dict[str, SshConnection] = {}
        self._logging_in = {host.name: threading.Lock() for host in cluster.hosts}
        self._failures: dict[str, NoTunnel] = {}
        """Why hosts could not carry a connection when they were last tried."""

    def dial(self, host: str, port: int) -> socket.socket:
        """A connection to a port of a host, given by name or address.

        Raises NoTunnel if SSH is the obstacle, and another TransportError if the target is.
        """
        target = member(self._cluster, host)
        address = target.address if target else host

        failures: list[NoTunnel] = []
        for carrier in self._carriers(target, address):
            if not self._is_worth_trying(carrier, failures):
                continue
            try:
                return self.dial_from(carrier, address, port)
            except NoTunnel as failure:
                failures.append(failure)
            except TransportError as refusal:
                if not target or carrier is target:
                    raise
                return self._after_substitute(target, port, refusal, failures)
        raise failures[0]

    def dial_from(self, carrier: Host, address: str, port: int) -> socket.socket:
        """A connection that begins on this host. Raises as `dial` does."""
        self._failures.pop(carrier.name, None)
        try:
            return _socket(self._channel(carrier, address, port))
        except ChannelException as error:
            what = f"cannot connect to {address} port {port} ({error.text})"
            if error.code == OPEN_FAILED_CONNECT_FAILED:
                raise TransportError("refused", what, host=carrier.name, fix="is it running on that host?") from None
            fix = f"allow forwarding (AllowTcpForwarding) on {carrier.name}"
            failure = NoTunnel("unreachable", what, host=carrier.name, fix=fix)
        except ConnectionLost as error:
            failure = NoTunnel("unreachable", f"the connection was lost ({error})", host=carrier.name)
        except TransportError as error:
            # Clients take a lost connection for a request that may have arrived, but nothing has been sent yet.
            cause = "unreachable" if error.cause == "connection-lost" else error.cause
            failure = NoTunnel(cause, error.what, host=carrier.name, fix=error.fix)
            failure.is_bastions = isinstance(error, BastionError)
        except MesosctlError as error:
            failure = NoTunnel("ssh-config", error.what, host=carrier.name, fix=error.fix)

        self._failures[carrier.name] = failure
        raise failure

    def connection(self, host: Host) -> SshConnection:
        """Raises TransportError."""
        with self._logging_in[host.name]:
            if host.name not in self._connections:
                self._connections[host.name] = self._transport.connect(host)
            return self._connections[host.name]

    def close(self) -> None:
        self._transport.close()

    def _carriers(self, target: Host | None, address: str) -> list[Host]:
        """The hosts that may carry a connection, the most promising first."""
        # Firewalls admit Marathon's hosts and the masters to the most ports.
        servers = (*self._cluster.with_role(Role.MARATHON), *self._cluster.with_role(Role.MASTER))
        servers = servers or self._cluster.hosts
        if is_loopback(address):  # on any other host, it means another machine
            return [target or servers[0]]

        others = {host.name: host for host in servers if host is not target}.values()
        substitutes = sorted(others, key=lambda host: (host.name in self._failures, host.name not in self._connections))
        hosts = [*([target] if target else []), *substitutes[:SUBSTITUTES]]
        return sorted(hosts, key=lambda host: host.name in self._failures)

    def _after_substitute(
        self, target: Host, port: int, refusal: TransportError, failures: list[NoTunnel]
    ) -> socket.socket:
        """A substitute could not connect. That proves little, because a firewall may keep it out."""
        own_failure = next((failure for failure in failures if failure.host == target.name), None)
        if own_failure is None:  # it has failed earlier, and may be back
            try:
                return self.dial_from(target, target.address, port)
            except NoTunnel as failure:
                own_failure = failure

        is_down = own_failure.cause in HOST_IS_DOWN and target.name not in self._connections
        raise refusal if is_down else own_failure

    def _is_worth_trying(self, carrier: Host, failures: list[NoTunnel]) -> bool:
        """After these failures of other hosts. Each useless login takes time, or counts towards a ban."""
        if carrier.name in self._connections:
            return True
        if any(failure.cause not in HOST_IS_DOWN for failure in failures):
            return False
        lost_bastions = [self._bastion_of(self._cluster.host(lost.host)) for lost in failures if lost.is_bastions]
        return not lost_bastions or self._bastion_of(carrier) not in lost_bastions

    def _bastion_of(self, host: Host) -> tuple[str, int] | None:
        bastion = self._endpoints.of(host).jump
        return (bastion.address, bastion.port) if bastion else None

    def _channel(self, carrier: Host, address: str, port: int) -> Channel:
        """Replaces a connection that has ended since its last use, as after a reboot."""
        if kept := self._connections.get(carrier.name):
            try:
                return kept.channel(address, port)
            except ConnectionLost:
                self._forget(carrier, kept)
        return self.connection(carrier).channel(address, port)

    def _forget(self, host: Host, lost: SshConnection) -> None:
        with self._logging_in[host.name]:
            if self._connections.get(host.name) is lost:  # another thread may have replaced it
                del self._connections[host.name]
        lost.close()


def _socket(channel: Channel) -> socket.socket:
    """A socket connected to the channel. Closing it closes the channel."""
    ours, theirs = socket.socketpair()

    def outwards() -> None:
        with suppress(OSError, SSHException, EOFError):
            while data := theirs.recv(FORWARDED):
                channel.sendall(data)
            channel.shutdown_write()

    def inwards() -> None:
        with suppress(OSError, SSHException, EOFError):
            while data := channel.recv(FORWARDED):
                theirs.sendall(data)
        with suppress(OSError):
            theirs.shutdown(socket.SHUT_RDWR)  # wakes the other thread
        with suppress(OSError, SSHException, EOFError):  # the connection may have ended first
            channel.close()

    for carry in (outwards, inwards):
        threading.Thread(target=carry, daemon=True).start()
    return ours
