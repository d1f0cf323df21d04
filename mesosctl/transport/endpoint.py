"""The target of a connection: the host's SSH settings, completed by the operator's OpenSSH client configuration.

ssh_config(5) applies to settings that the inventory leaves at their defaults: HostName, User, Port, IdentityFile,
CertificateFile, IdentityAgent, ProxyJump, ProxyCommand, HostKeyAlias and the known_hosts files. Every connection of
every command begins here.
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
    """The host of the cluster that the connection is for; messages name it."""
    name: str
    """The server itself: the host's name, or the bastion as the inventory writes it."""
    address: str
    port: int
    user: str
    identities: tuple[SshIdentity, ...]
    password: Secret | None
    host_keys: tuple[str, ...]
    timeout: float
    """Seconds for the TCP connection, and of silence during login."""
    jump: SshEndpoint | None = None
    """The bastion that forwards the connection; itself maybe behind another."""
    bastion: bool = False
    proxy_command: str | None = None
    """A program that carries the connection on its standard input and output, if there is no `jump`."""
    certificates: tuple[Path, ...] = ()
    """Certificates of the user, for any key that they match."""
    agent: Path | None = None
    """The SSH agent's socket; None: the one that SSH_AUTH_SOCK names."""
    host_key_alias: str | None = None
    """The server's name in the user's known_hosts files and in its certificate, if that is not `address`."""
    known_hosts: tuple[Path, ...] = ()
    """Files that the OpenSSH configuration names."""
    passphrase: Secret | None = None
    """For the user's default keys."""


class Endpoints:
    """Resolves hosts; reads each OpenSSH configuration once. Shared by all threads."""

    def __init__(self, cluster: DeclaredCluster) -> None:
        self._cluster = cluster
        self._configurations: dict[Path | None, SshConfiguration | None] = {}
        self._lock = threading.Lock()

    def of(self, host: Host) -> SshEndpoint:
        """The endpoint of a host, with its bastions. Raises MesosctlError for an unreadable OpenSSH configuration."""
        address, ssh = destination(host)
        configured = self._settings(address, ssh, host.name)
        return self._endpoint(
            host.name,
            ssh,
            configured,
            name=host.name,
            host_keys=host.host_keys,
            jump=self._chain(host, host.ssh.jump or configured.proxy_jump),
            direct=host.ssh.jump is not None,
        )

    def _chain(self, host: Host, jump: str | None, passed: frozenset[str] = frozenset()) -> SshEndpoint | None:
        """The last of a comma-separated chain of bastions, with the others before it.

        `passed`: addresses of bastions that come later on the way.
        """
        names = [name for part in (jump or "").split(",") if (name := part.strip()) and name.lower() != "none"]
        passed |= {_address(name) for name in names}
        bastion: SshEndpoint | None = None
        for name in names:
            bastion = self._bastion(host, name, bastion, passed)
        return bastion

    def _bastion(self, host: Host, name: str, behind: SshEndpoint | None, passed: frozenset[str]) -> SshEndpoint:
        """A bastion gets the host's key, but never its password, which is for the host alone."""
        user, _, location = name.removeprefix("ssh://").rpartition("@")
        address, port = _split_port(location)
        places = _places(self._cluster)
        listed = places.get(address) or places.get((address, port or 22))
        base = replace(host.ssh, port=22, jump=None, password=None)
        if listed:
            port = None if listed.ssh.address and port == listed.ssh.port else port
            address, base = destination(listed)
        ssh = replace(base, user=user or base.user, port=port or base.port)
        configured = self._settings(address, ssh, host.name)
        if behind is None and base.jump is None and configured.proxy_jump:
            # The first of a chain may have bastions of its own; ProxyJump below `Host *` names the chain itself again.
            others = [hop for hop in configured.proxy_jump.split(",") if _address(hop.strip()) not in passed]
            behind = self._chain(host, ",".join(others), passed)
        return self._endpoint(
            host.name,
            ssh,
            configured,
            name=name,
            host_keys=listed.host_keys if listed else (),
            jump=behind,
            direct=base.jump is not None,
            bastion=True,
        )

    def _endpoint(
        self,
        host: str,
        ssh: Ssh,
        configured: Settings,
        *,
        name: str,
        host_keys: tuple[str, ...],
        jump: SshEndpoint | None,
        direct: bool,
        bastion: bool = False,
    ) -> SshEndpoint:
        """The inventory's settings, completed by the configuration's. `direct`: its ProxyCommand does not count."""
        default = Ssh()
        keys = (ssh.key.expanduser(),) if ssh.key else configured.identity_files
        return SshEndpoint(
            host=host,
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
            proxy_command=None if jump or direct else configured.proxy_command,
            certificates=configured.certificate_files,
            agent=configured.identity_agent,
            host_key_alias=configured.host_key_alias,
            known_hosts=configured.known_hosts_files,
        )

    def _settings(self, address: str, ssh: Ssh, host: str) -> Settings:
        """The OpenSSH configuration for a server. Raises MesosctlError."""
        default = Ssh()
        configuration = self._configuration(ssh.config)
        if configuration is None:
            return Settings(hostname=address)
        port = None if ssh.port == default.port else ssh.port
        if ssh.user == default.user:
            configured = configuration.settings(address, port=port, host=host)
            if configured.user or not configuration.by_user:
                return configured
        return configuration.settings(address, user=ssh.user, port=port, host=host)

    def _configuration(self, path: Path | None) -> SshConfiguration | None:
        """The configuration at `path`; None stands for the user's own, which need not exist."""
        file = (path or Path("~/.ssh/config")).expanduser()
        with self._lock:
            if path not in self._configurations:
                missing = path is None and not file.is_file()
                self._configurations[path] = None if missing else SshConfiguration(file)
            return self._configurations[path]


def destination(host: Host) -> tuple[str, Ssh]:
    """The name by which the control machine calls a host, as it would be given to `ssh`, and the settings for it."""
    address, port = _split_port(host.ssh.address or host.entry)
    return address, replace(host.ssh, port=port) if port else host.ssh


def member(cluster: DeclaredCluster, host: str) -> Host | None:
    """The host with this name or address. URLs have both in lower case."""
    return _members(cluster).get(host.lower())


@once_per_cluster
def _members(cluster: DeclaredCluster) -> dict[str, Host]:
    by_alias = {alias.lower(): host for host in reversed(cluster.hosts) for alias in host.aliases}
    return by_alias | {host.name.lower(): host for host in cluster.hosts}


@once_per_cluster
def _places(cluster: DeclaredCluster) -> dict[str | tuple[str, int], Host]:
    """The hosts by name, and by address and SSH port; the first one if several share these."""
    places: dict[str | tuple[str, int], Host] = {}
    for host in cluster.hosts:
        places.setdefault(host.name, host)
        places.setdefault((host.entry, host.ssh.port), host)
        address, ssh = destination(host)
        places.setdefault((address, ssh.port), host)
    return places


def _address(bastion: str) -> str:
    """The host in `[user@]host[:port]`."""
    return _split_port(bastion.removeprefix("ssh://").rpartition("@")[2])[0]


def _split_port(location: str) -> tuple[str, int | None]:
    """`host`, `host:port`, `[v6]:port` or a bare IPv6 address."""
    if location.startswith("["):
        address, _, rest = location[1:].partition("]")
        port = rest.removeprefix(":")
    elif location.count(":") == 1:
        address, _, port = location.partition(":")
    else:
        address, port = location, ""
    return address, int(port) if port.isdigit() else None
