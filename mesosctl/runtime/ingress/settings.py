"""The file of settings, which the toolkit writes. It is read again when it changes."""

from __future__ import annotations

import socket
from pathlib import Path

import msgspec

from mesosctl.runtime.ingress import listeners
from mesosctl.shared.marathon_model.acme_names import may_order
from mesosctl.shared.marathon_model.ingress import IngressFacts


class AcmeSettings(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    directory: str
    email: str = ""
    authorities: str = ""
    """That verify the server, as PEM; otherwise those of the system."""
    domains: tuple[str, ...] = ()
    own_certificates: tuple[str, ...] = ()
    """Paths of certificates whose names are not ordered."""
    peers: tuple[str, ...] = ()
    """URLs of the other ingress hosts."""
    environment: dict[str, str] = {}
    """The client's proxy variables."""
    program: str = "/usr/bin/dehydrated"

    def allows(self, name: str) -> bool:
        return may_order(name, self.domains)


class IngressPolicy(msgspec.Struct, frozen=True, kw_only=True):
    """`policy.json`, next to the settings. It is a file of its own because earlier releases refuse new settings."""

    trusted_proxies: tuple[str, ...] = ()
    """The networks whose `X-Forwarded-` headers are believed."""
    private_ports: bool = False
    """Whether a service port is public only if the port's own labels ask for that."""
    strict_headers: bool = False
    """Whether all forwarding headers of other clients are removed."""
    strict_paths: bool = False
    """Whether a path prefix ends at a slash, and `..` is refused below it."""
    cookie_per_app: bool = False


class IngressSettings(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    marathons: tuple[str, ...]
    """URLs."""
    login: str = ""
    """`name:password`."""
    authorities: str = ""
    """That verify Marathon, as PEM."""
    work_dir: str
    """Keeps the last routes for the next start."""
    run_dir: str
    """For HAProxy's configuration and sockets, and `status.json`."""
    haproxy: str = "/usr/sbin/haproxy"
    user: str = "haproxy"
    """The account of the processes that handle requests."""
    addresses: tuple[str, ...] = ("0.0.0.0", "::")
    http_port: int = 80
    https_port: int = 443
    certificates: tuple[str, ...] = ()
    """Paths of files with a chain and its key. The first one is for clients that name no known host."""
    acme: AcmeSettings | None = None
    service_ports: tuple[tuple[int, int], ...] = ()
    """The ranges in which apps may listen."""
    reserved_ports: tuple[tuple[int, int], ...] = ()
    groups: tuple[str, ...] = ("external",)
    """Those that everybody may reach."""
    internal_networks: tuple[str, ...] = ()
    timeout: int = 30
    """Seconds that a client or a task may be silent during an HTTP request."""
    policy: IngressPolicy = IngressPolicy()
    own_address: str = ""
    """At which the other hosts reach this one. `read_settings` takes it from the identity."""

    @property
    def facts(self) -> IngressFacts:
        """Answers who reaches a route, as it does for Marathon."""
        return IngressFacts(public_groups=frozenset(self.groups), private_ports=self.policy.private_ports)

    @property
    def acme_dir(self) -> Path:
        """Keeps the account and the certificates."""
        return Path(self.work_dir, "acme")

    @property
    def has_https(self) -> bool:
        return bool(self.certificates or self.acme)

    def allows(self, port: int) -> bool:
        own = ((self.http_port, self.http_port), (self.https_port, self.https_port))
        return _within(port, self.service_ports) and not _within(port, (*self.reserved_ports, *own))


class IngressIdentity(msgspec.Struct, frozen=True, kw_only=True):
    """`identity.json`, next to the settings. It is a file of its own because earlier releases refuse new settings."""

    name: str
    address: str
    """At which clients reach this host."""
    hosts: tuple[str, ...] = ()
    """The names of all ingress hosts."""
    ip: str = ""
    """The IP address behind `address`, if that is a name."""


def read_settings(file: Path) -> IngressSettings:
    """With the policy, and with the addresses that this host has. Raises OSError and MsgspecError."""
    settings = msgspec.json.decode(file.read_bytes(), type=IngressSettings)
    try:
        policy = msgspec.json.decode(file.with_name("policy.json").read_bytes(), type=IngressPolicy)
    except FileNotFoundError:
        policy = settings.policy
    addresses = tuple(filter(listeners.is_available, settings.addresses))
    identity = read_identity(file, settings)
    own_address = identity.ip or identity.address
    return msgspec.structs.replace(settings, addresses=addresses, policy=policy, own_address=own_address)


def read_identity(settings_file: Path, settings: IngressSettings) -> IngressIdentity:
    """Raises OSError and MsgspecError."""
    try:
        return msgspec.json.decode(settings_file.with_name("identity.json").read_bytes(), type=IngressIdentity)
    except FileNotFoundError:
        login_name = settings.login.partition(":")[0]
        name = login_name.partition("@")[2] or socket.gethostname()
        specific = (address for address in settings.addresses if address not in ("0.0.0.0", "::"))
        return IngressIdentity(name=name, address=next(specific, name))


def _within(port: int, ranges: tuple[tuple[int, int], ...]) -> bool:
    return any(first <= port <= last for first, last in ranges)
