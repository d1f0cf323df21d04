"""The settings of the ingress controller, and the functions that read them.

`mesosctl bootstrap` writes three JSON files: the settings, `policy.json` and `identity.json`. The controller reads them
again while it runs, so a change needs no restart.

Clients reach an app by host name at the HTTP and HTTPS ports, or at the app's own "service port".
"""

from __future__ import annotations

import re
import socket
from pathlib import Path

import msgspec

from mesosctl.runtime import routing
from mesosctl.runtime.ingress import listeners
from mesosctl.shared.marathon_model.acme_names import may_order
from mesosctl.shared.marathon_model.ingress import IngressFacts

_DOCKER_BRIDGE = re.compile(r"docker.*|br-[0-9a-f]{12}")


class AcmeSettings(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """How certificates are ordered. `directory` is the URL of the ACME server's directory."""

    directory: str
    email: str = ""
    authorities: str = ""
    """The CA certificates that verify the ACME server, as PEM. If empty, the system's CAs are used."""
    domains: tuple[str, ...] = ()
    """The host names or wildcards for which certificates may be ordered. If empty, there is no restriction."""
    own_certificates: tuple[str, ...] = ()
    """The paths of the user's own certificates. No certificate is ordered for their names."""
    peers: tuple[str, ...] = ()
    """The URLs of the other ingress hosts."""
    environment: dict[str, str] = {}
    """The environment variables that tell the ACME client which HTTP proxy to use."""
    program: str = "/usr/bin/dehydrated"
    """The path of the ACME client."""

    def allows(self, name: str) -> bool:
        """Check whether a certificate may be ordered for a host name."""
        return may_order(name, self.domains)


class IngressPolicy(msgspec.Struct, frozen=True, kw_only=True):
    """The content of `policy.json`, which lies next to the settings file."""

    trusted_proxies: tuple[str, ...] = ()
    """The networks whose `X-Forwarded-` headers are trusted."""
    unlabelled_networks: tuple[str, ...] | None = None
    """The networks whose clients may reach the apps without labels. None stands for the internal networks."""
    private_ports: bool = False
    """If set, a service port is open to outside clients only if the app's labels explicitly ask for that."""
    strict_headers: bool = False
    """Whether all forwarding headers are removed from requests that do not come from a trusted proxy."""
    strict_paths: bool = False
    """Whether path prefixes are matched strictly.

    With strict matching, `/api` does not match `/apix`, and an app with a path prefix gets no requests that contain
    `/../`.
    """
    cookie_per_app: bool = False
    """Whether each app has its own cookie for sticky sessions."""
    metrics_file: str = ""
    """Where to write metrics for the node exporter, or "" in a cluster without monitoring."""


class IngressSettings(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The content of the settings file, which `read_settings` completes with the policy and the host's address."""

    marathons: tuple[str, ...]
    """The URLs of the Marathon servers."""
    login: str = ""
    """The credentials for Marathon, as `name:password`."""
    authorities: str = ""
    """The CA certificates that verify Marathon, as PEM."""
    work_dir: str
    """The directory that keeps the latest routes for the next start."""
    run_dir: str
    """The directory for HAProxy's configuration and sockets, and for `status.json`."""
    haproxy: str = "/usr/sbin/haproxy"
    user: str = "haproxy"
    """The account of the processes that handle requests."""
    addresses: tuple[str, ...] = ("0.0.0.0", "::")
    http_port: int = 80
    https_port: int = 443
    certificates: tuple[str, ...] = ()
    """The paths of files with a certificate chain and its key.

    The first certificate is also served to clients that ask for no known host name.
    """
    acme: AcmeSettings | None = None
    service_ports: tuple[tuple[int, int], ...] = ()
    """The first and last port of each range in which apps may have service ports."""
    reserved_ports: tuple[tuple[int, int], ...] = ()
    """The ranges of ports that apps may not use, even within `service_ports`."""
    groups: tuple[str, ...] = ("external",)
    """An app is public if its label `HAPROXY_GROUP` has one of these values."""
    internal_networks: tuple[str, ...] = ()
    """The networks whose clients may also reach the apps that are not public."""
    timeout: int = 30
    """Seconds that a client or a task may be silent during an HTTP request."""
    policy: IngressPolicy = IngressPolicy()
    own_address: str = ""
    """The address at which the other hosts reach this host. `read_settings` takes it from `identity.json`."""

    @property
    def facts(self) -> IngressFacts:
        """The rules for who may reach an app's ports, in the form that Marathon also uses."""
        return IngressFacts(public_groups=frozenset(self.groups), private_ports=self.policy.private_ports)

    @property
    def acme_dir(self) -> Path:
        """The directory that keeps the ACME account and the certificates."""
        return Path(self.work_dir, "acme")

    @property
    def has_https(self) -> bool:
        return bool(self.certificates or self.acme)

    def allows(self, port: int) -> bool:
        """Check whether an app may use `port` as its service port."""
        web_ports = ((self.http_port, self.http_port), (self.https_port, self.https_port))
        return _is_in_ranges(port, self.service_ports) and not _is_in_ranges(port, (*self.reserved_ports, *web_ports))


class IngressIdentity(msgspec.Struct, frozen=True, kw_only=True):
    """The content of `identity.json`, which lies next to the settings file and describes this ingress host."""

    name: str
    address: str
    """The address at which clients reach this host."""
    hosts: tuple[str, ...] = ()
    """The names of all ingress hosts."""
    ip: str = ""
    """The IP address that `address` resolves to, if `address` is a host name."""


def read_settings(file: Path) -> IngressSettings:
    """Read the settings file, and add the policy and this host's own address from the files next to it.

    Listening addresses that this host cannot use are removed. Raises OSError or MsgspecError.
    """
    settings = msgspec.json.decode(file.read_bytes(), type=IngressSettings)
    try:
        policy = msgspec.json.decode(file.with_name("policy.json").read_bytes(), type=IngressPolicy)
    except FileNotFoundError:
        policy = settings.policy

    if policy.unlabelled_networks is not None:
        networks = (*policy.unlabelled_networks, *_list_own_networks())
        policy = msgspec.structs.replace(policy, unlabelled_networks=networks)

    addresses = tuple(filter(listeners.can_listen_at, settings.addresses))
    identity = read_identity(file, settings)
    own_address = identity.ip or identity.address
    return msgspec.structs.replace(settings, addresses=addresses, policy=policy, own_address=own_address)


def _list_own_networks() -> list[str]:
    """Return this host's own addresses, and the networks of its Docker bridges.

    The inventory may know the host by another address. Containers on other hosts come from those hosts' addresses.
    """
    networks = set()
    for route in routing.read_table():
        if route.is_direct and _DOCKER_BRIDGE.fullmatch(route.device):
            networks.add(str(route.network))
        elif route.is_direct:
            networks.add(routing.find_source_address(str(next(iter(route.network.hosts())))))
    return sorted(filter(None, networks))


def read_identity(settings_file: Path, settings: IngressSettings) -> IngressIdentity:
    """Read `identity.json`, or derive the identity from the settings if that file is missing.

    Raises OSError or MsgspecError.
    """
    try:
        return msgspec.json.decode(settings_file.with_name("identity.json").read_bytes(), type=IngressIdentity)
    except FileNotFoundError:
        # The ingress's user name for Marathon has the form NAME@HOST, so it tells the name of this host.
        login_name = settings.login.partition(":")[0]
        name = login_name.partition("@")[2] or socket.gethostname()
        specific_addresses = (address for address in settings.addresses if address not in ("0.0.0.0", "::"))
        return IngressIdentity(name=name, address=next(specific_addresses, name))


def _is_in_ranges(port: int, ranges: tuple[tuple[int, int], ...]) -> bool:
    return any(first <= port <= last for first, last in ranges)
