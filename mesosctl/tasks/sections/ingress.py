"""The section `ingress` of an inventory."""

from __future__ import annotations

from mesosctl.model import Cluster, Secret
from mesosctl.settings import formats as form
from mesosctl.settings.kinds import BOOLEAN, Integer, ListOf, Text, Wrong
from mesosctl.settings.references import PemSecretKind
from mesosctl.settings.section import Key, Section
from mesosctl.support.frozen import frozen

PRIVATE_NETWORKS = ("127.0.0.0/8", "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "::1/128", "fc00::/7")
LETS_ENCRYPT = "https://acme-v02.api.letsencrypt.org/directory"


@frozen(kw_only=True)
class Acme:
    accept_terms: bool
    email: str | None = None
    directory: str = LETS_ENCRYPT
    ca: str | None = None
    domains: tuple[str, ...] = ()


@frozen(kw_only=True)
class Ingress:
    http_port: int = 80
    https_port: int = 443
    service_ports: tuple[str, ...] = ("10000-19999",)
    """Ports and ranges. The default is the range from which Marathon assigns them."""
    groups: tuple[str, ...] = ("external",)
    internal_networks: tuple[str, ...] = PRIVATE_NETWORKS
    certificates: tuple[Secret, ...] = ()
    domains: tuple[str, ...] = ()
    acme: Acme | None = None
    data_dir: str = "/var/lib/mesos-ingress"
    timeout: int = 30
    """Seconds."""
    trusted_proxies: tuple[str, ...] = ()
    private_ports: bool = False
    strict_headers: bool = False
    strict_paths: bool = False
    cookie_per_app: bool = False

    @property
    def ranges(self) -> list[tuple[int, int]]:
        return [_range(text) for text in self.service_ports]

    def has_https(self, cluster: Cluster) -> bool:
        return bool(cluster.secure or self.certificates or self.acme)


def _range(text: str) -> tuple[int, int]:
    first, _, last = text.partition("-")
    return int(first), int(last or first)


def _ports(text: str) -> str:
    first, last = _range(text)
    if not 1 <= first <= last <= 65535:
        raise Wrong
    return text


_PORTS = Text("a port, or a range such as 10000-19999", r"[0-9]{1,5}(-[0-9]{1,5})?", _ports)
_DOMAIN = Text("a host name in lower case, which may begin with `*.`", r"(\*\.)?[a-z0-9-]{1,63}(\.[a-z0-9-]{1,63})*")
_EMAIL = Text("a mail address", r"[A-Za-z0-9._+-]+@[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)+")
_DIRECTORY = Text("an https address", r"https://[A-Za-z0-9.:\[\]-]+(/[A-Za-z0-9._~/%-]*)?")

_ACME = Section(
    Acme,
    "Certificates for the host names of apps from Let's Encrypt or another ACME server, renewed by the ingress hosts.",
    Key("accept_terms", BOOLEAN, "You agree to the server's terms of service. Must be true.", example="true"),
    Key("email", _EMAIL, "The contact address of the accounts.", example="ops@example.com"),
    Key("directory", _DIRECTORY, "The server's directory."),
    Key("ca", form.AUTHORITIES, "The authority that verifies a private server's HTTPS.", example="acme-ca.pem"),
    Key(
        "domains",
        ListOf(_DOMAIN, example="shop.example.com"),
        "The only names to order certificates for; `*.` stands for every name below a domain. Default: all.",
        example='["*.example.com"]',
    ),
)

SETTINGS = Section(
    Ingress,
    "HAProxy on the hosts with the role ingress, which serves apps at their service ports and host names.",
    Key("http_port", form.PORT, "Port of HTTP."),
    Key("https_port", form.PORT, "Port of HTTPS."),
    Key("service_ports", ListOf(_PORTS, example="10000-19999, 5432"), "The ports at which apps may be served."),
    Key("groups", ListOf(form.WORD, example="external"), "Values of HAPROXY_GROUP whose apps everybody may reach."),
    Key(
        "internal_networks",
        ListOf(form.NETWORK, example="10.0.0.0/8"),
        "The clients that may reach apps without HAPROXY_GROUP, and those of the group internal.",
    ),
    Key(
        "certificates",
        ListOf(PemSecretKind(), example="file:shop.pem"),
        "Your certificates for HTTPS: each is PEM with the chain and its key.",
        example="[file:shop.pem]",
    ),
    Key(
        "domains",
        ListOf(_DOMAIN, example="shop.example.com"),
        "Host names for which a secured cluster's own authority issues a certificate.",
        example='["*.apps.example.com"]',
    ),
    Key("acme", _ACME, _ACME.doc),
    Key("data_dir", form.DIRECTORY, "Directory of the last routes, and of the certificates from ACME."),
    Key("timeout", Integer(1, 86400), "Seconds that a client or a task may be silent during an HTTP request."),
    Key(
        "trusted_proxies",
        ListOf(form.NETWORK, example="192.0.2.0/28"),
        "Load balancers in front of the ingress, whose X-Forwarded- headers are believed. Implies `strict_headers`.",
        example="[192.0.2.0/28]",
    ),
    Key("private_ports", BOOLEAN, "A service port is public only if that port's own labels ask for it."),
    Key("strict_headers", BOOLEAN, "Remove Forwarded, X-Real-IP and all X-Forwarded- headers that clients send."),
    Key("strict_paths", BOOLEAN, "A path prefix ends at a slash, and `..` cannot lead out of it."),
    Key("cookie_per_app", BOOLEAN, "Each sticky app has a cookie of its own."),
)
