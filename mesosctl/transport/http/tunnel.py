"""Opens TCP connections from this machine to a cluster's services through SSH tunnels.

`route.py` uses a `Forwarder` for services that cannot be reached directly. The service runs on the "target" host.
mesosctl logs in to a "carrier" host, and the carrier makes the TCP connection to the service. Normally the target is
its own carrier. If that fails, a master or Marathon host can be the carrier instead, and is then called a "substitute".
"""

import socket
import threading
from contextlib import suppress

from paramiko import ChannelException, SSHException
from paramiko.common import OPEN_FAILED_CONNECT_FAILED

from mesosctl.errors import MesosctlError
from mesosctl.model import DeclaredCluster, Host, Role
from mesosctl.support.addresses import is_loopback
from mesosctl.transport import NoTunnel, TransportError
from mesosctl.transport.bastions import BastionError
from mesosctl.transport.configuration.endpoint import Endpoints, find_cluster_host
from mesosctl.transport.pool import PooledConnection, open_transport
from mesosctl.transport.sessions.session import ConnectionLost
from mesosctl.transport.sockets import Tunnel

COPY_BYTES = 65536
"""The most bytes that are copied at once between a channel and its socket."""
MAX_SUBSTITUTES = 3
"""How many other hosts are tried if a target cannot carry its own connection."""
HOST_DOWN_CAUSES = ("unresolvable", "unreachable", "refused", "timeout", "proxy-command")
"""The values of `TransportError.cause` that mean that a host is down.

Here, "refused" means that nothing listens on the host's SSH port. A login to another host is worth trying only after
such a failure.
"""


class Forwarder:
    """Opens tunnels, and keeps the SSH connections that carry them. All threads share one instance.

    The target is preferred as the carrier, because no firewall stands between a host and itself.
    """

    def __init__(self, cluster: DeclaredCluster, *, may_ask: bool = True) -> None:
        """Prepare to open tunnels. `may_ask` allows logins to prompt for a password or a passphrase."""
        self._cluster = cluster
        self._endpoints = Endpoints(cluster)
        self._transport = open_transport(cluster, may_ask=may_ask)
        self._connections: dict[str, PooledConnection] = {}
        self._login_locks = {host.name: threading.Lock() for host in cluster.hosts}
        self._failures: dict[str, NoTunnel] = {}
        """The reason for each host's most recent failure as a carrier, by host name. A new attempt clears the entry."""

    def dial(self, host: str, port: int) -> socket.socket:
        """Return a socket that is connected to `port` on `host`. The host is given by its name or its address.

        Raise NoTunnel if no carrier works, and another TransportError if the target does not accept the connection.
        """
        target = find_cluster_host(self._cluster, host)
        address = target.address if target else host

        failures: list[NoTunnel] = []
        for carrier in self._list_carriers(target, address):
            if not self._is_worth_trying(carrier, failures):
                continue
            try:
                return self.dial_from(carrier, address, port)
            except NoTunnel as failure:
                failures.append(failure)
            except TransportError as refusal:
                if not target or carrier is target:
                    raise
                return self._fall_back_to_target(target, port, refusal, failures)
        raise failures[0]

    def dial_from(self, carrier: Host, address: str, port: int) -> socket.socket:
        """Return a socket for a connection that `carrier` makes to an address and port.

        If the carrier fails, remember the failure and raise NoTunnel. Raise another TransportError if the target
        refuses.
        """
        self._failures.pop(carrier.name, None)
        try:
            return _wrap_in_socket(self._open_channel(carrier, address, port))
        except ChannelException as error:
            what = f"cannot connect to {address} port {port} ({error.text})"
            if error.code == OPEN_FAILED_CONNECT_FAILED:
                raise TransportError("refused", what, host=carrier.name, fix="is it running on that host?") from None
            fix = f"allow forwarding (AllowTcpForwarding) on {carrier.name}"
            failure = NoTunnel("unreachable", what, host=carrier.name, fix=fix)
        except ConnectionLost as error:
            failure = NoTunnel("unreachable", f"the connection was lost ({error})", host=carrier.name)
        except TransportError as error:
            # Callers take the cause `connection-lost` to mean that their request may have arrived. Here nothing has
            # been sent yet, so report the cause `unreachable` instead.
            cause = "unreachable" if error.cause == "connection-lost" else error.cause
            failure = NoTunnel(cause, error.what, host=carrier.name, fix=error.fix)
            failure.is_bastion_failure = isinstance(error, BastionError)  # whether it is the bastion's failure
        except MesosctlError as error:
            failure = NoTunnel("ssh-config", error.what, host=carrier.name, fix=error.fix)

        self._failures[carrier.name] = failure
        raise failure

    def get_connection(self, host: Host) -> PooledConnection:
        """Return the SSH connection to a host, logging in on first use. Raise TransportError if that fails."""
        with self._login_locks[host.name]:
            if host.name not in self._connections:
                self._connections[host.name] = self._transport.connect(host)
            return self._connections[host.name]

    def close(self) -> None:
        self._transport.close()

    def _list_carriers(self, target: Host | None, address: str) -> list[Host]:
        """Return the hosts that may carry a connection, the most promising first."""
        # Marathon hosts and masters make the best substitutes, because the cluster's firewalls let them reach the most
        # ports.
        servers = (*self._cluster.with_role(Role.MARATHON), *self._cluster.with_role(Role.MASTER))
        servers = servers or self._cluster.hosts
        # A loopback address means a different machine on each host, so no substitute can be used.
        if is_loopback(address):
            return [target or servers[0]]

        # Prefer substitutes that have not failed. Among those, prefer hosts that already have an open connection.
        others = {host.name: host for host in servers if host is not target}.values()
        substitutes = sorted(others, key=lambda host: (host.name in self._failures, host.name not in self._connections))

        # The target comes first, but hosts that have failed before come last.
        hosts = [target] if target else []
        hosts += substitutes[:MAX_SUBSTITUTES]
        return sorted(hosts, key=lambda host: host.name in self._failures)

    def _fall_back_to_target(
        self, target: Host, port: int, refusal: TransportError, failures: list[NoTunnel]
    ) -> socket.socket:
        """Try the target as its own carrier, after a substitute could not connect to the target's port.

        `refusal` is the substitute's error. It proves little, because a firewall may be blocking the substitute.

        The target is not tried again if it is already among the `failures` of this `dial`. If the target cannot be the
        carrier either, an error is raised. If the target seems to be down, `refusal` is raised, because the service is
        then down too. Otherwise the target's own failure is raised, because fixing it may make the service reachable.
        """
        own_failure = next((failure for failure in failures if failure.host == target.name), None)
        # If this `dial` has not tried the target, the target was put last because it had failed in an earlier call. It
        # may be back by now.
        if own_failure is None:
            try:
                return self.dial_from(target, target.address, port)
            except NoTunnel as failure:
                own_failure = failure

        is_down = own_failure.cause in HOST_DOWN_CAUSES and target.name not in self._connections
        raise refusal if is_down else own_failure

    def _is_worth_trying(self, carrier: Host, failures: list[NoTunnel]) -> bool:
        """Return whether to try another carrier after these failures.

        A useless login takes time, and may count towards a ban by a tool such as fail2ban. So a new login is made only
        if the other carriers were simply down, and `carrier` is not behind a bastion that has failed.
        """
        if carrier.name in self._connections:
            return True
        if any(failure.cause not in HOST_DOWN_CAUSES for failure in failures):
            return False

        bastion_failures = [failure for failure in failures if failure.is_bastion_failure]
        failed_bastions = [self._find_bastion(self._cluster.host(failure.host)) for failure in bastion_failures]
        return not failed_bastions or self._find_bastion(carrier) not in failed_bastions

    def _find_bastion(self, host: Host) -> tuple[str, int] | None:
        bastion = self._endpoints.resolve(host).jump
        return (bastion.address, bastion.port) if bastion else None

    def _open_channel(self, carrier: Host, address: str, port: int) -> Tunnel:
        """Open a forwarding channel on a carrier. Log in again if its connection has ended, as after a reboot."""
        if connection := self._connections.get(carrier.name):
            try:
                return connection.open_tcp_channel(address, port)
            except ConnectionLost:
                self._drop_connection(carrier, connection)
        return self.get_connection(carrier).open_tcp_channel(address, port)

    def _drop_connection(self, host: Host, lost: PooledConnection) -> None:
        with self._login_locks[host.name]:
            if self._connections.get(host.name) is lost:  # another thread may have replaced it
                del self._connections[host.name]
        lost.close()


def _wrap_in_socket(channel: Tunnel) -> socket.socket:
    """Return a socket that behaves like the channel. Closing the socket closes the channel.

    Two threads copy the data between the channel and the other end of a socket pair.
    """
    caller_end, thread_end = socket.socketpair()

    def copy_to_channel() -> None:
        with suppress(OSError, SSHException, EOFError):
            while data := thread_end.recv(COPY_BYTES):
                channel.sendall(data)
            channel.shutdown_write()

    def copy_from_channel() -> None:
        with suppress(OSError, SSHException, EOFError):
            while data := channel.recv(COPY_BYTES):
                thread_end.sendall(data)
        with suppress(OSError):
            thread_end.shutdown(socket.SHUT_RDWR)  # wakes the other thread
        with suppress(OSError, SSHException, EOFError):  # the connection may have ended first
            channel.close()

    for copy in (copy_to_channel, copy_from_channel):
        threading.Thread(target=copy, daemon=True).start()
    return caller_end
