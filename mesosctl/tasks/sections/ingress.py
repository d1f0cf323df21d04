"""Declares the keys of the inventory's section `ingress`."""

from dataclasses import field

from mesosctl.model.cluster import DeclaredCluster
from mesosctl.settings import formats as form
from mesosctl.settings.cautions import Caution, is_added, is_changed, is_lowered, is_removed
from mesosctl.settings.fields import inventory_key, setting
from mesosctl.settings.kinds import BOOLEAN, Integer, ListOf, Text, Wrong
from mesosctl.settings.references import PemSecretKind
from mesosctl.settings.section import Section
from mesosctl.settings.values import Secret
from mesosctl.support.frozen import frozen

PRIVATE_NETWORKS = ("127.0.0.0/8", "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "::1/128", "fc00::/7")
LETS_ENCRYPT = "https://acme-v02.api.letsencrypt.org/directory"


def _parse_range(text: str) -> tuple[int, int]:
    """Return the first and last port of `FIRST-LAST`, or of a single port."""
    first, _, last = text.partition("-")
    return int(first), int(last or first)


def _check_ports(text: str) -> str:
    """Return the text of a port or range unchanged. For invalid text, raise `Wrong`, which is reported to the user."""
    first, last = _parse_range(text)
    if not 1 <= first <= last <= 65535:
        raise Wrong
    return text


_PORTS = Text("a port, or a range such as 10000-19999", r"[0-9]{1,5}(-[0-9]{1,5})?", _check_ports)
_DOMAIN = Text("a host name in lower case, which may begin with `*.`", r"(\*\.)?[a-z0-9-]{1,63}(\.[a-z0-9-]{1,63})*")
_EMAIL = Text("a mail address", r"[A-Za-z0-9._+-]+@[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)+")
_ACME_DIRECTORY_URL = Text("an https address", r"https://[A-Za-z0-9.:\[\]-]+(/[A-Za-z0-9._~/%-]*)?")


@frozen(kw_only=True)
class Acme:
    """The section `ingress.acme`: how to get certificates from an ACME server such as Let's Encrypt."""

    accept_terms: bool = field(
        metadata=inventory_key(
            BOOLEAN,
            "You agree to the server's terms of service. Must be true.",
            example="true",
            cautions=[Caution(is_removed, "Host names will lose their certificates from ACME.")],
        )
    )
    email: str | None = setting(
        None, _EMAIL, "The contact address that the ACME server gets for your accounts.", example="ops@example.com"
    )
    directory: str = setting(LETS_ENCRYPT, _ACME_DIRECTORY_URL, "The URL of the ACME server's directory.")
    ca: str | None = setting(
        None,
        form.AUTHORITIES,
        "The CA certificate with which a private ACME server's HTTPS is verified.",
        example="acme-ca.pem",
    )
    """The inventory gives the path of a file, but this field holds that file's certificates as PEM."""
    domains: tuple[str, ...] = setting(
        (),
        ListOf(_DOMAIN, example="shop.example.com"),
        "The only names to order certificates for; `*.` stands for every name below a domain. Default: all.",
        example='["*.example.com"]',
        cautions=[
            Caution(
                lambda old, new: bool(new) and (not old or is_removed(old, new)),
                "Names that are not listed will get no certificates from ACME.",
            )
        ],
    )


@frozen(kw_only=True)
class Ingress:
    """The section `ingress`."""

    http_port: int = setting(
        80,
        form.PORT,
        "Port of HTTP.",
        cautions=[Caution(is_changed, "Clients that connect to the old port will get no answer.")],
    )
    https_port: int = setting(
        443,
        form.PORT,
        "Port of HTTPS.",
        cautions=[Caution(is_changed, "Clients that connect to the old port will get no answer.")],
    )
    service_ports: tuple[str, ...] = setting(
        ("10000-19999",),
        ListOf(_PORTS, example="10000-19999, 5432"),
        "The range of service ports that the ingress serves. A service port is an app's fixed port on the ingress "
        "hosts.",
        cautions=[Caution(is_removed, "Service ports outside the new ranges will not be served.")],
    )
    """The default is the range that Marathon uses for assigning service ports."""
    groups: tuple[str, ...] = setting(
        ("external",),
        ListOf(form.WORD, example="external"),
        "An app is public if its label HAPROXY_GROUP has one of these values.",
        cautions=[
            Caution(is_added, "Apps of the added group will be public."),
            Caution(is_removed, "Apps of the removed group will no longer be public."),
        ],
    )
    internal_networks: tuple[str, ...] = setting(
        PRIVATE_NETWORKS,
        ListOf(form.NETWORK, example="10.0.0.0/8"),
        "The networks whose clients may reach internal apps. An app is internal if its label HAPROXY_GROUP is "
        "`internal` or missing. Apps without any HAPROXY_ label admit these networks only if you set this key.",
        cautions=[
            Caution(is_added, "Clients in the added network will reach internal apps."),
            Caution(is_removed, "Clients in the removed network may no longer reach internal apps."),
        ],
    )
    certificates: tuple[Secret, ...] = setting(
        (),
        ListOf(PemSecretKind(), example="file:shop.pem"),
        "Your certificates for HTTPS: each is PEM with the chain and its key.",
        example="[file:shop.pem]",
        cautions=[Caution(is_removed, "HTTPS clients may reject the names of the removed certificate.")],
    )
    domains: tuple[str, ...] = setting(
        (),
        ListOf(_DOMAIN, example="shop.example.com"),
        "Host names for which the cluster's own CA issues an HTTPS certificate. Only a secured cluster has a CA.",
        example='["*.apps.example.com"]',
        cautions=[Caution(is_removed, "HTTPS clients may reject the removed names.")],
    )
    acme: Acme | None = setting(
        None,
        Section(Acme),
        "Certificates for the host names of apps from Let's Encrypt or another ACME server, renewed by the "
        "ingress hosts.",
    )
    data_dir: str = setting(
        "/var/lib/mesos-ingress",
        form.DIRECTORY,
        "The directory in which the ingress keeps its latest routes, and the certificates from ACME.",
        cautions=[Caution(is_changed, "The ingress will not find the ACME certificates in the old directory.")],
    )
    timeout: int = setting(
        30,
        Integer(1, 86400),
        "Seconds that a client or a task may be silent during an HTTP request.",
        cautions=[Caution(is_lowered, "A request whose answer takes more seconds will get the status 504.")],
    )
    trusted_proxies: tuple[str, ...] = setting(
        (),
        ListOf(form.NETWORK, example="192.0.2.0/28"),
        "Load balancers in front of the ingress, whose X-Forwarded- headers are believed. Implies `strict_headers`.",
        example="[192.0.2.0/28]",
        cautions=[
            Caution(is_removed, "Clients behind the removed proxy may count as internal."),
            Caution(is_added, "The added proxy will be believed about its clients' addresses."),
        ],
    )
    private_ports: bool = setting(
        False,
        BOOLEAN,
        "Keep the service ports of a public app internal, unless a port's own labels, such as HAPROXY_0_PORT, "
        "publish it.",
        cautions=[Caution(is_removed, "The service ports of public apps will be public too.")],
    )
    strict_headers: bool = setting(
        False,
        BOOLEAN,
        "Remove Forwarded, X-Real-IP and all X-Forwarded- headers that clients send.",
        cautions=[Caution(is_removed, "Clients may be able to give apps a false address.")],
    )
    strict_paths: bool = setting(
        False,
        BOOLEAN,
        "Match HAPROXY_n_PATH by whole path segments: /api then matches /api/users, but neither /api.js nor "
        "/api/../admin.",
        cautions=[Caution(is_removed, "A path will also match longer names, and paths with `..`.")],
    )
    cookie_per_app: bool = setting(
        False,
        BOOLEAN,
        "Give each app with sticky sessions its own cookie, so that several such apps can share a host name.",
    )

    @property
    def ranges(self) -> list[tuple[int, int]]:
        """The first and last port of each range in `service_ports`."""
        return [_parse_range(text) for text in self.service_ports]

    def has_https(self, cluster: DeclaredCluster) -> bool:
        """Whether the ingress serves HTTPS.

        It needs a source of certificates for that: `certificates`, `acme`, or the CA of a cluster with `secure: true`.
        """
        return bool(cluster.secure or self.certificates or self.acme)
