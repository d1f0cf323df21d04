"""Decides whether this machine connects to a cluster's services directly or through an SSH tunnel.

Every client of a service, such as Marathon or the master, opens its connections with `Routes.dial`.

A host's services listen at `Host.address`, the address that the other hosts use. If SSH from this machine connects
straight to that address, a direct connection to the services should work too. If SSH needs another address or a
bastion, then `Host.address` is probably unreachable from here, or leads to a different machine. A tunnel is preferred
in that case.
"""

import socket
import threading
from enum import Enum, auto
from pathlib import Path

from mesosctl.errors import MesosctlError
from mesosctl.model import DeclaredCluster, Host, Role
from mesosctl.support.addresses import is_loopback
from mesosctl.transport import NoTunnel
from mesosctl.transport.configuration.endpoint import Endpoints, find_cluster_host, get_ssh_destination
from mesosctl.transport.http.client import dial_directly
from mesosctl.transport.logins.prompts import current_prompts
lazy from mesosctl.transport.http import tunnel
lazy from mesosctl.transport.http.tunnel import Forwarder

OWN_HOST_KEY_FOLDER = Path("/etc/ssh")
SSH_PORT = 22
_CAUSES_FIXED_BY_PROMPT = ("authentication", "passphrase")
"""The values of `TransportError.cause` that a typed password or passphrase may fix."""


class Way(Enum):
    """How a host's services are reached."""

    DIRECT = auto()
    TUNNEL_FIRST = auto()
    """Try an SSH tunnel, and fall back on a direct connection.

    The tunnel may fail because some users have no SSH login, or may not forward ports.
    """
    TUNNEL = auto()


class Routes:
    """Opens connections to the hosts of a cluster, and remembers how each host is reached.

    With `via_ssh`, all connections are tunnels. All threads share one instance.
    """

    def __init__(self, cluster: DeclaredCluster, *, via_ssh: bool = False) -> None:
        self._cluster = cluster
        self._endpoints = Endpoints(cluster)
        # Operators set `ssh.address` only if this machine cannot reach a host at `Host.address`. If any host has that
        # setting, tunnels are used for the whole cluster.
        self._always_tunnels = via_ssh or any(host.ssh.address for host in cluster.hosts)
        self._ways: dict[str, Way] = {}
        self._way_after_failed_tunnel: Way | None = None
        """The way to use instead of TUNNEL_FIRST once a tunnel has failed, so that a failing login is not repeated."""
        self._forwarders: dict[bool, Forwarder] = {}
        """The objects that open tunnels. The key says whether the forwarder may prompt for passwords."""
        self._lock = threading.Lock()

    def find_way(self, host: Host) -> Way:
        """Return how a host's services are reached."""
        if host.name not in self._ways:
            self._ways[host.name] = self._decide_way(host)
        return self._ways[host.name]

    def dial(self, address: str, port: int) -> socket.socket:
        """Connect to a port of a host, which is given by name or address.

        Raise OSError or TransportError on failure.
        """
        way = Way.TUNNEL if self.is_remote_loopback(address) else self.find_way(self._find_host(address))
        if way is Way.TUNNEL_FIRST:
            way = self._way_after_failed_tunnel or way

        match way:
            case Way.DIRECT:
                return dial_directly(address, port)
            case Way.TUNNEL:
                return self._get_forwarder(may_ask=True).dial(address, port)
            case Way.TUNNEL_FIRST:
                return self._dial_either_way(address, port)

    def is_remote_loopback(self, address: str) -> bool:
        """Return whether `address` is a loopback address, although the host that uses it is not this machine.

        An example is a remote single-host cluster that listens on 127.0.0.1. Only a tunnel can reach it.
        """
        return is_loopback(address) and not self._is_this_machine(self._find_host(address))

    def close(self) -> None:
        for forwarder in self._forwarders.values():
            forwarder.close()

    def _decide_way(self, host: Host) -> Way:
        if self._always_tunnels or self.is_remote_loopback(host.address):
            return Way.TUNNEL
        if self._is_this_machine(host):
            return Way.DIRECT

        server = self._find_ssh_server(host)
        if not server:
            return Way.TUNNEL_FIRST
        ssh_address, _ssh_port = server
        return Way.DIRECT if _is_same_address(ssh_address, host.address) else Way.TUNNEL_FIRST

    def _dial_either_way(self, address: str, port: int) -> socket.socket:
        """Connect through a tunnel if that works without a prompt, and otherwise directly.

        The operator is asked for an SSH password only after both ways have failed.
        """
        try:
            return self._get_forwarder(may_ask=False).dial(address, port)
        except NoTunnel as error:
            tunnel_error = error

        try:
            connection = dial_directly(address, port)
        except OSError as error:
            if tunnel_error.cause in _CAUSES_FIXED_BY_PROMPT and current_prompts().terminal:
                self._way_after_failed_tunnel = Way.TUNNEL
                return self._get_forwarder(may_ask=True).dial(address, port)
            message = (
                f"{tunnel_error.what}; without SSH, port {port} cannot be reached either ({error.strerror or error})"
            )
            raise NoTunnel(tunnel_error.cause, message, host=tunnel_error.host, fix=tunnel_error.fix) from None
        self._way_after_failed_tunnel = Way.DIRECT
        return connection

    def _get_forwarder(self, *, may_ask: bool) -> tunnel.Forwarder:
        """Return the shared `Forwarder`, which opens tunnels. It is created on first use.

        `may_ask` allows the forwarder to prompt for passwords.
        """
        with self._lock:
            if may_ask not in self._forwarders:
                self._forwarders[may_ask] = tunnel.Forwarder(self._cluster, may_ask=may_ask)
            return self._forwarders[may_ask]

    def _find_host(self, address: str) -> Host:
        """Return the inventory's host with this name or address, or else a substitute host.

        The cluster may report an address that the inventory does not know. Such an address is reached in the same way
        as the substitute. The substitute is the first Marathon host, or else the first master, or else the first host.
        """
        servers = self._cluster.with_role(Role.MARATHON) or self._cluster.with_role(Role.MASTER) or self._cluster.hosts
        return find_cluster_host(self._cluster, address) or servers[0]

    def _find_ssh_server(self, host: Host) -> tuple[str, int] | None:
        """Return the address and port that SSH connects to, or None if a bastion or a ProxyCommand is in between."""
        try:
            endpoint = self._endpoints.resolve(host)
        except MesosctlError:
            # ~/.ssh/config is faulty. Use only the inventory's settings, because the connection may not need SSH.
            address, ssh = get_ssh_destination(host)
            return None if ssh.jump else (address, ssh.port)
        return None if endpoint.jump or endpoint.proxy_command else (endpoint.address, endpoint.port)

    def _is_this_machine(self, host: Host) -> bool:
        """Return whether a host is the machine that runs mesosctl.

        SSH must reach the host at a loopback address. A local port other than 22 is usually forwarded to another
        machine. So with such a port, the host must also have one of this machine's host keys.
        """
        server = self._find_ssh_server(host)
        if not server:
            return False
        address, port = server
        if not any(map(is_loopback, _resolve_addresses(address))):
            return False
        return port == SSH_PORT or not _read_own_host_keys().isdisjoint(map(_without_comment, host.host_keys))


def _is_same_address(first: str, second: str) -> bool:
    """Return whether two names or addresses are equal, or resolve to a common address."""
    return first.lower() == second.lower() or not _resolve_addresses(first).isdisjoint(_resolve_addresses(second))


def _resolve_addresses(name: str) -> set[str]:
    try:
        results = socket.getaddrinfo(name, None, type=socket.SOCK_STREAM)
        return {str(socket_address[0]) for *_, socket_address in results}
    except OSError, UnicodeError:
        return set()


def _read_own_host_keys() -> set[str]:
    try:
        return {_without_comment(path.read_text()) for path in OWN_HOST_KEY_FOLDER.glob("ssh_host_*_key.pub")}
    except OSError:
        return set()


def _without_comment(public_key: str) -> str:
    return " ".join(public_key.split()[:2])
