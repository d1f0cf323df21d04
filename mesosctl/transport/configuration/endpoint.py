"""Works out where and how to connect to a host by SSH. Every SSH connection of every command starts here.

The result is an `SshEndpoint`: an address, a user, keys, and any bastions (jump hosts) on the way. It combines the
inventory's SSH settings with the OpenSSH client configuration, ssh_config(5): the operator's own file and the system's
files. That configuration applies only where the inventory leaves a setting at its default.

The system's files are managed by somebody else, so they must not silently redirect commands that run as root. If they
would change the machine, user or route of a host whose key was trusted without them, they are ignored for that host,
with a warning. `mesosctl hosts trust --replace HOST` adopts them.
"""

import os
import threading
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from mesosctl.errors import MesosctlError
from mesosctl.model import DeclaredCluster, Host, Secret, Ssh
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.known_hosts import SYSTEM_ROUTE_COMMENT, KnownHosts
from mesosctl.model.ssh import SshClient
from mesosctl.model.state import ClusterState
from mesosctl.support.frozen import frozen
from mesosctl.transport.configuration import config_warnings, ssh_config
from mesosctl.transport.configuration.ssh_config import Settings, SshConfiguration

DEFAULT_KEYS = ("id_ed25519", "id_ecdsa", "id_rsa")
"""The files in ~/.ssh that are tried if neither the inventory nor ssh_config names a key."""
_MAX_HOSTS_WITH_OWN_ADVICE = 10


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
    client: SshClient = SshClient.AUTO
    known_hosts_command: tuple[str, ...] = ()
    """A program, with its arguments, that prints the server's keys in the format of known_hosts."""
    destination: str = ""
    """The name to pass to `ssh`, so that the right blocks of ssh_config apply. `address` is its HostName."""
    config_file: Path | None = None
    """The file to pass to `ssh -F`. None means that `ssh` reads the right files by itself."""
    control_path: Path | None = None
    """The socket of the operator's own control connection to this server (ControlPath). It may not exist."""
    pkcs11_provider: str | None = None
    """The library of a smart card. Only OpenSSH can use it."""
    proxy_passes_descriptor: bool = False
    """Whether `proxy_command` returns a connected socket (ProxyUseFdpass)."""
    may_use_keychain: bool = False
    """Whether `ssh` may find the passphrase of a key in the keychain of macOS (UseKeychain)."""
    may_use_system_config: bool = False
    """Whether the system's ssh_config has lines that may apply to this server."""
    is_routed_by_system_config: bool = False
    """Whether the system's ssh_config has changed the machine, the user or the route of this host."""
    is_in_large_cluster: bool = False
    """Whether the cluster has so many hosts that advice should not be repeated for each of them."""

    def iter_hops(self) -> Iterator[SshEndpoint]:
        """Yield this server, then its bastion, then that bastion's bastion, and so on."""
        hop: SshEndpoint | None = self
        while hop:
            yield hop
            hop = hop.jump

    def describe_route(self) -> str:
        """Return the user, machine and port of each hop, such as `root@10.0.0.1:22 via ops@bastion:22`."""
        steps = []
        for hop in self.iter_hops():
            steps.append(f"{hop.user}@{hop.address}:{hop.port}")
            if hop.proxy_command:
                steps.append(f"`{hop.proxy_command}`")
        return " via ".join(steps)


class Endpoints:
    """Resolves hosts to endpoints, and reads each OpenSSH configuration file only once. All threads may share it."""

    def __init__(self, cluster: DeclaredCluster) -> None:
        self._cluster = cluster
        self._with_system_files = _Resolver(cluster, includes_system_files=True)
        self._without_system_files = _Resolver(cluster, includes_system_files=False)

    def resolve(self, host: Host) -> SshEndpoint:
        """Return the endpoint of a host, with its bastions. Raises MesosctlError if ssh_config cannot be read."""
        endpoint = self._with_system_files.resolve(host)
        if not any(hop.may_use_system_config for hop in endpoint.iter_hops()):
            return endpoint

        own_endpoint = self._without_system_files.resolve(host)
        if own_endpoint.describe_route().lower() == endpoint.describe_route().lower():
            return endpoint
        if host.adopts_system_ssh_config or not self._was_trusted_without_system_files(host):
            return replace(endpoint, is_routed_by_system_config=True)

        config_warnings.record(
            f"mesosctl ignores {ssh_config.SYSTEM_CONFIG} for {{hosts}}, because that file would change the user, "
            "address or bastion that was in use when the host key was trusted. {example} To follow the file, run "
            "`mesosctl hosts trust --replace {hosts}`. To keep ignoring it without this warning, set ssh.config in "
            f"the inventory to {own_endpoint.config_file}",
            host.name,
            example=f"For example, mesosctl logs in to {host.name} as {own_endpoint.describe_route()}, but the file "
            f"would lead to {endpoint.describe_route()}.",
        )
        return own_endpoint

    def is_routed_by_system_config(self, host: Host) -> bool:
        """Return whether mesosctl reaches this host by a user or route that the system's ssh_config has set."""
        try:
            return self.resolve(host).is_routed_by_system_config
        except MesosctlError:
            return False  # The next login to this host reports the unreadable ssh_config.

    def _was_trusted_without_system_files(self, host: Host) -> bool:
        """Return whether the cluster has a key for this host that was not fetched over the system's route."""
        try:
            known_hosts = KnownHosts(ClusterState(self._cluster.state_dir).known_hosts)
        except OSError:
            return bool(host.host_keys)

        entries = [entry for name in (host.entry, host.name) for entry in known_hosts.entries(name, host.ssh.port)]
        if any(entry.comment == SYSTEM_ROUTE_COMMENT for entry in entries):
            return False
        return host.has_pinned_keys or bool(entries)


class _Resolver:
    """Resolves hosts to endpoints, either with or without the system's ssh_config."""

    def __init__(self, cluster: DeclaredCluster, *, includes_system_files: bool) -> None:
        self._cluster = cluster
        self._includes_system_files = includes_system_files
        self._configurations: dict[Path | None, SshConfiguration] = {}
        self._lock = threading.Lock()

    def resolve(self, host: Host) -> SshEndpoint:
        destination, ssh = get_ssh_destination(host)
        configured = self._look_up_settings(destination, ssh, _get_stated_user(host), host.name)
        return self._build_endpoint(
            host.name,
            ssh,
            configured,
            name=host.name,
            destination=destination,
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

        A bastion that is itself in the inventory uses its own settings. Any other bastion uses its settings in
        ssh_config. It also gets the key of `host`, and the user of `host` if nothing names another user, but never the
        password of `host`. `previous` is the preceding bastion on the route, if any.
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
            user = user or _get_stated_user(inventory_host) or ""
        else:
            base_ssh = replace(host.ssh, port=22, jump=None, password=None)
        ssh = replace(base_ssh, port=port or base_ssh.port)

        configured = self._look_up_settings(address, ssh, user or None, host.name)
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
            destination=address,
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
        destination: str,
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
        if bastion:
            # The inventory's key is meant for the hosts, so a bastion's own key must be offered too.
            keys = tuple(dict.fromkeys((*keys, *configured.identity_files)))
        proxy_command = None if jump or inventory_sets_jump else configured.proxy_command
        configuration = self._load_configuration(ssh.config)

        return SshEndpoint(
            host=host_name,
            name=name,
            address=configured.hostname,
            port=(configured.port or ssh.port) if ssh.port == default.port else ssh.port,
            user=configured.user or ssh.user,
            identities=tuple(SshIdentity(path, ssh.passphrase) for path in keys),
            password=ssh.password,
            passphrase=ssh.passphrase,
            host_keys=host_keys,
            timeout=ssh.connect_timeout,
            client=ssh.client,
            jump=jump,
            bastion=bastion,
            proxy_command=proxy_command,
            certificates=configured.certificate_files,
            agent=configured.identity_agent,
            host_key_alias=configured.host_key_alias,
            known_hosts=configured.known_hosts_files,
            known_hosts_command=configured.known_hosts_command,
            destination=destination,
            config_file=self._choose_config_file(ssh.config),
            control_path=configured.control_path,
            pkcs11_provider=configured.pkcs11_provider,
            proxy_passes_descriptor=bool(proxy_command) and configured.proxy_passes_descriptor,
            may_use_keychain=configuration.uses_keychain,
            may_use_system_config=configuration.may_apply_system_files(destination),
            is_in_large_cluster=len(self._cluster.hosts) > _MAX_HOSTS_WITH_OWN_ADVICE,
        )

    def _look_up_settings(self, destination: str, ssh: Ssh, stated_user: str | None, host_name: str) -> Settings:
        """Return what the OpenSSH configuration says about a server. Raises MesosctlError.

        The result's user is `stated_user`, or else the user in the configuration, or else `ssh.user`.
        """
        port = None if ssh.port == Ssh().port else ssh.port
        configuration = self._load_configuration(ssh.config)
        return configuration.find_settings(
            destination, user=stated_user, default_user=ssh.user, port=port, host=host_name
        )

    def _load_configuration(self, path: Path | None) -> SshConfiguration:
        """Return the OpenSSH configuration at `path`, from the cache if it has been read before.

        A `path` of None means the usual files. Any other path replaces the system's files too, as with `ssh -F`.
        """
        with self._lock:
            if path not in self._configurations:
                file = path.expanduser() if path else ssh_config.find_own_file()
                includes_system_files = self._includes_system_files and path is None
                self._configurations[path] = SshConfiguration(file, includes_system_files=includes_system_files)
            return self._configurations[path]

    def _choose_config_file(self, path: Path | None) -> Path | None:
        """Return the file to pass to `ssh -F`, or None if the option is not needed. `path` is the inventory's file."""
        if path is None and self._includes_system_files and ssh_config.reads_usual_files():
            return None
        if own_file := self._load_configuration(path).file:
            return own_file.absolute()
        uses_system_file = self._includes_system_files and ssh_config.SYSTEM_CONFIG.is_file()
        return ssh_config.SYSTEM_CONFIG if uses_system_file else Path(os.devnull)


def _get_stated_user(host: Host) -> str | None:
    """Return the host's user if it overrides ssh_config, and otherwise None.

    `user: root` for all hosts only repeats the default, and many inventories have that line although ssh_config names
    another user. So root overrides ssh_config only if it is written for this very host, as in `root@node1`.
    """
    return host.ssh.user if host.has_own_ssh_user or host.ssh.user != Ssh().user else None


def get_ssh_destination(host: Host) -> tuple[str, Ssh]:
    """Return the name or address that a user would pass to `ssh` for this host, and the host's SSH settings."""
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
    return address, int(port) if port.isdecimal() else None
