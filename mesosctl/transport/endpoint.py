"""Works out where and how to connect to a host by SSH. Every SSH connection of every command starts here.

The result is an `SshEndpoint`: an address, a user, keys, and any bastions (jump hosts) on the way. It combines the
inventory's SSH settings with the operator's OpenSSH client configuration, ssh_config(5). That configuration applies
only where the inventory leaves a setting at its default. It can supply HostName, User, Port, IdentityFile,
CertificateFile, IdentityAgent, ProxyJump, ProxyCommand, HostKeyAlias and the known_hosts files.
"""

from __future__ import annotations

import threading
from dataclasses import replace
from pathlib import Path

from mesosctl.model import DeclaredCluster, Host, Secret, Ssh
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.support.frozen import frozen
from mesosctl.transport.ssh_config import Settings, SshConfiguration

DEFAULT_KEYS = ("id_ed25519", "id_ecdsa", "id_rsa")
"""The files in ~/.ssh that are tried if neither the inventory nor ssh_config names a key."""


@frozen()
class SshIdentity:
    """A private key file with its passphrase."""

    path: Path
    passphrase: Secret | None = None


@frozen()
class SshEndpoint:
    """An SSH server, and how to log in to it."""

    host: str
    """The name of the cluster host that is the final destination, for error messages.

    If this server is a bastion, this is the host behind the bastion.
    """
    name: str
    """The name of this server. For a bastion, it is the text from the inventory, such as `user@gateway:2201`."""
    address: str
    port: int
    user: str
    identities: tuple[SshIdentity, ...]
    password: Secret | None
    host_keys: tuple[str, ...]
    """The server's public keys as `type base64`, from the inventory or from `mesosctl hosts trust`. May be empty."""
    timeout: float
    """The time limit in seconds for the TCP connection, and for each silence during the login."""
    jump: SshEndpoint | None = None
    """The bastion that forwards the connection to this server. It may have a `jump` of its own."""
    bastion: bool = False
    """Whether this server is itself a bastion."""
    proxy_command: str | None = None
    """A program that carries the connection on its standard input and output, if there is no `jump`."""
    certificates: tuple[Path, ...] = ()
    """The user's SSH certificates. Each is used with whichever key it matches."""
    agent: Path | None = None
    """The SSH agent's socket. None means the socket in SSH_AUTH_SOCK."""
    host_key_alias: str | None = None
    """The server's name in the user's known_hosts files and in its certificate, if that is not `address`."""
    known_hosts: tuple[Path, ...] = ()
    """The known_hosts files that the OpenSSH configuration lists."""
    passphrase: Secret | None = None
    """The passphrase for the `DEFAULT_KEYS`."""


class Endpoints:
    """Resolves hosts to endpoints, and reads each OpenSSH configuration file only once. All threads may share it."""

    def __init__(self, cluster: DeclaredCluster) -> None:
        self._cluster = cluster
        self._configurations: dict[Path | None, SshConfiguration | None] = {}
        self._lock = threading.Lock()

    def resolve(self, host: Host) -> SshEndpoint:
        """Return the endpoint of a host, with its bastions. Raises MesosctlError if ssh_config cannot be read."""
        address, ssh = get_ssh_destination(host)
        configured = self._look_up_settings(address, ssh, host.name)
        return self._build_endpoint(
            host.name,
            ssh,
            configured,
            name=host.name,
            host_keys=host.host_keys,
            jump=self._resolve_bastion_chain(host, host.ssh.jump or configured.proxy_jump),
            inventory_sets_jump=host.ssh.jump is not None,
        )

    def _resolve_bastion_chain(
        self, host: Host, jump: str | None, visited: frozenset[str] = frozenset()
    ) -> SshEndpoint | None:
        """Resolve a comma-separated list of bastions, and return the last bastion, or None if the list is empty.

        Each bastion's `jump` is the bastion before it in the list. `visited` has the addresses of the bastions that are
        already on the route to the host, so that no bastion is used twice.
        """
        names = [name for part in (jump or "").split(",") if (name := part.strip()) and name.lower() != "none"]
        visited |= {_parse_bastion_address(name) for name in names}
        bastion: SshEndpoint | None = None
        for name in names:
            bastion = self._resolve_bastion(host, name, bastion, visited)
        return bastion

    def _resolve_bastion(
        self, host: Host, name: str, previous: SshEndpoint | None, visited: frozenset[str]
    ) -> SshEndpoint:
        """Return the endpoint of the bastion `name`, written as `[user@]host[:port]`, on the way to `host`.

        A bastion that is itself in the inventory uses its own settings. Any other bastion uses the user and key of
        `host`, but never the password of `host`. `previous` is the preceding bastion on the route, if any.
        """
        user, _, location = name.removeprefix("ssh://").rpartition("@")
        address, port = _split_port(location)

        hosts_by_location = _index_hosts_by_location(self._cluster)
        inventory_host = hosts_by_location.get(address) or hosts_by_location.get((address, port or 22))
        if inventory_host:
            # The bastion's `ssh.address` may include a forwarded port, as in `gateway:2201`, while its `ssh.port` is
            # 22. If `name` is `bastion:22`, it merely repeats `ssh.port`. Ignore that port, so that it does not
            # override 2201.
            if inventory_host.ssh.address and port == inventory_host.ssh.port:
                port = None
            address, base_ssh = get_ssh_destination(inventory_host)
        else:
            base_ssh = replace(host.ssh, port=22, jump=None, password=None)
        ssh = replace(base_ssh, user=user or base_ssh.user, port=port or base_ssh.port)

        configured = self._look_up_settings(address, ssh, host.name)
        if previous is None and base_ssh.jump is None and configured.proxy_jump:
            # ssh_config may put further bastions before the first bastion of a chain. Skip any that are already on the
            # route: a ProxyJump under `Host *` also applies to the bastions themselves, and would make a loop.
            unvisited_hops = [
                hop for hop in configured.proxy_jump.split(",") if _parse_bastion_address(hop.strip()) not in visited
            ]
            previous = self._resolve_bastion_chain(host, ",".join(unvisited_hops), visited)

        return self._build_endpoint(
            host.name,
            ssh,
            configured,
            name=name,
            host_keys=inventory_host.host_keys if inventory_host else (),
            jump=previous,
            inventory_sets_jump=base_ssh.jump is not None,
            bastion=True,
        )

    def _build_endpoint(
        self,
        host_name: str,
        ssh: Ssh,
        configured: Settings,
        *,
        name: str,
        host_keys: tuple[str, ...],
        jump: SshEndpoint | None,
        inventory_sets_jump: bool,
        bastion: bool = False,
    ) -> SshEndpoint:
        """Combine the inventory's settings `ssh` with the OpenSSH settings `configured` into an endpoint.

        The inventory wins wherever it differs from its default. A ProxyCommand is ignored if there is a bastion
        (`jump`), or if the inventory sets `ssh.jump` at all, even to "none".
        """
        default = Ssh()
        keys = (ssh.key.expanduser(),) if ssh.key else configured.identity_files

        return SshEndpoint(
            host=host_name,
            name=name,
            address=configured.hostname,
            port=(configured.port or ssh.port) if ssh.port == default.port else ssh.port,
            user=(configured.user or ssh.user) if ssh.user == default.user else ssh.user,
            identities=tuple(SshIdentity(path, ssh.passphrase) for path in keys),
            password=ssh.password,
            passphrase=ssh.passphrase,
            host_keys=host_keys,
            timeout=ssh.connect_timeout,
            jump=jump,
            bastion=bastion,
            proxy_command=None if jump or inventory_sets_jump else configured.proxy_command,
            certificates=configured.certificate_files,
            agent=configured.identity_agent,
            host_key_alias=configured.host_key_alias,
            known_hosts=configured.known_hosts_files,
        )

    def _look_up_settings(self, address: str, ssh: Ssh, host_name: str) -> Settings:
        """Return what the OpenSSH configuration says about the server at `address`. Raises MesosctlError."""
        default = Ssh()
        configuration = self._load_configuration(ssh.config)
        if configuration is None:
            return Settings(hostname=address)

        port = None if ssh.port == default.port else ssh.port
        # If the inventory sets no user, let ssh_config choose the user. If ssh_config sets no user either, mesosctl's
        # default user applies. If ssh_config has `Match user` blocks (`depends_on_user`), it must then be evaluated
        # again with that default user.
        if ssh.user == default.user:
            configured = configuration.find_settings(address, port=port, host=host_name)
            if configured.user or not configuration.depends_on_user:
                return configured
        return configuration.find_settings(address, user=ssh.user, port=port, host=host_name)

    def _load_configuration(self, path: Path | None) -> SshConfiguration | None:
        """Return the parsed OpenSSH configuration at `path`, from the cache if it has been read before.

        A `path` of None means ~/.ssh/config. If ~/.ssh/config does not exist, the result is None.
        """
        file = (path or Path("~/.ssh/config")).expanduser()
        with self._lock:
            if path not in self._configurations:
                missing = path is None and not file.is_file()
                self._configurations[path] = None if missing else SshConfiguration(file)
            return self._configurations[path]


def get_ssh_destination(host: Host) -> tuple[str, Ssh]:
    """Return the name or address that a user would pass to `ssh` for this host, and the host's SSH settings."""
    # `host.entry` is the name or address that the inventory lists for the host.
    address, port = _split_port(host.ssh.address or host.entry)
    return address, replace(host.ssh, port=port) if port else host.ssh


def find_cluster_host(cluster: DeclaredCluster, host: str) -> Host | None:
    """Return the cluster's host with this name or address, or None. Case is ignored, because URLs use lower case."""
    return _index_hosts_by_name(cluster).get(host.lower())


@once_per_cluster
def _index_hosts_by_name(cluster: DeclaredCluster) -> dict[str, Host]:
    """Return the hosts by their lower-case names and aliases. A name wins over another host's alias."""
    by_alias = {alias.lower(): host for host in reversed(cluster.hosts) for alias in host.aliases}
    return by_alias | {host.name.lower(): host for host in cluster.hosts}


@once_per_cluster
def _index_hosts_by_location(cluster: DeclaredCluster) -> dict[str | tuple[str, int], Host]:
    """Return the hosts by name, and also by (address, SSH port).

    If several hosts have the same address and port, the first host wins.
    """
    hosts_by_location: dict[str | tuple[str, int], Host] = {}
    for host in cluster.hosts:
        hosts_by_location.setdefault(host.name, host)
        hosts_by_location.setdefault((host.entry, host.ssh.port), host)
        address, ssh = get_ssh_destination(host)
        hosts_by_location.setdefault((address, ssh.port), host)
    return hosts_by_location


def _parse_bastion_address(bastion: str) -> str:
    """Return the host part of `[user@]host[:port]`."""
    _user, _, location = bastion.removeprefix("ssh://").rpartition("@")
    address, _port = _split_port(location)
    return address


def _split_port(location: str) -> tuple[str, int | None]:
    """Split `host`, `host:port`, `[v6]:port` or a bare IPv6 address into the address and the port, if any."""
    if location.startswith("["):
        address, _, rest = location[1:].partition("]")
        port = rest.removeprefix(":")
    elif location.count(":") == 1:
        address, _, port = location.partition(":")
    else:
        address, port = location, ""
    return address, int(port) if port.isdigit() else None
