"""The section `monitoring` of an inventory."""

from __future__ import annotations

import re
from typing import Any
from urllib.parse import urlsplit

from mesosctl.model import Secret
from mesosctl.model.distribution import Tarball
from mesosctl.settings import formats as form
from mesosctl.settings import nodes
from mesosctl.settings.kinds import Boolean, Integer, ListOf, Text, Wrong
from mesosctl.settings.reader import KeyPath, SettingsReader
from mesosctl.settings.references import COPIED_SECRET, LITERAL, CopiedSecretKind
from mesosctl.settings.section import REQUIRED, Key, Section
from mesosctl.settings.tarball import TARBALL
from mesosctl.support.frozen import frozen

_URL = re.compile(r"https?://[!-~]+")
_BROKEN_ESCAPE = re.compile("%(?![0-9A-Fa-f]{2})")
_TOKEN = re.compile(r"[@?]|/[\w-]{20,}(/|$)")


@frozen(kw_only=True)
class Mail:
    to: tuple[str, ...]
    sender: str
    server: str
    """As `host:port`."""
    username: str | None = None
    password: Secret | None = None
    tls: bool = True
    ca: str | None = None
    """The certificates by which the server is verified, as PEM; None: those of the host."""


@frozen(kw_only=True)
class Alerts:
    webhooks: tuple[Secret, ...] = ()
    mail: Mail | None = None
    repeat: int = 4
    """Hours."""
    port: int = 9093
    gossip_port: int = 9094

    @property
    def has_receivers(self) -> bool:
        return bool(self.webhooks or self.mail)


@frozen(kw_only=True)
class Monitoring:
    port: int = 9090
    node_port: int = 9100
    data_dir: str = "/var/lib/mesos-prometheus"
    retention: int = 15
    """Days."""
    alertmanagers: tuple[str, ...] = ()
    """As `host:port`."""
    alerts: Alerts = Alerts()
    prometheus: Tarball | None = None
    """A release to install from; None: the OS package. Likewise the next two."""
    node_exporter: Tarball | None = None
    alertmanager: Tarball | None = None

    @property
    def secrets(self) -> tuple[Secret, ...]:
        mail = self.alerts.mail
        return (*self.alerts.webhooks, *([mail.password] if mail and mail.password else []))


class WebhookKind(CopiedSecretKind):
    """A URL, or a reference to one. Messages never repeat it, because it may contain a token."""

    expected = "an http or https URL, env:NAME or file:PATH"
    note = expected

    def read(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        if isinstance(node, nodes.Scalar) and _URL.fullmatch(node.text) and not _TOKEN.search(node.text):
            reader.hide(node.mark)  # no warning, but a short token may have gone unnoticed
            webhook = Secret(LITERAL, node.text)
        else:
            webhook = super().read(node, path, reader)
        if isinstance(webhook, Secret) and webhook.value and not _is_url(webhook.value):
            source = f"`{path[-1]}`" if webhook.reference == LITERAL else f"the value of {webhook.reference}"
            return reader.error(node.mark, f"{source} is not an http or https URL", expected=self.expected)
        return webhook


def _is_url(text: str) -> bool:
    try:
        url = urlsplit(text)
        form.address(url.hostname or "")
        return bool(_URL.fullmatch(text)) and url.port != 0 and not _BROKEN_ESCAPE.search(text)
    except (ValueError, Wrong):
        return False


def _server(text: str) -> str:
    server = form.web_host(text)
    if not re.search(r":[0-9]+$", server):
        raise Wrong("the mail server has no port", f"{server}:587")
    return server


def _mail(values: dict[str, Any], path: KeyPath, reader: SettingsReader) -> Mail:
    for given, needed in (("username", "password"), ("password", "username")):
        if given in values and needed not in values:
            reader.complain((*path, given), f"`{given}` needs `{needed}`", involved=((*path, needed),))
    for key in ("password", "ca"):
        if key in values and not values.get("tls", True):
            reader.complain((*path, key), f"`{key}` needs TLS", expected=f"no `tls: false`, or no `{key}`")
    return Mail(sender=values.pop("from"), **values)


_ADDRESS = Text("a mail address such as ops@example.com", r"[A-Za-z0-9._%+='-]+@[A-Za-z0-9.-]+")

_MAIL = Section(
    Mail,
    "Sends alerts by mail.",
    Key("to", ListOf(_ADDRESS, minimum=1, example="ops@example.com"), "The recipients.", example="[ops@example.com]"),
    Key("from", _ADDRESS, "The sender.", default=REQUIRED, example="alerts@example.com"),
    Key("server", Text("HOST:PORT", parse=_server), "The SMTP server.", example="smtp.example.com:587"),
    Key("username", Text("a user name"), "The login at the server.", example="alerts"),
    Key("password", COPIED_SECRET, "Its password.", example="env:SMTP_PASSWORD"),
    Key("tls", Boolean(), "Require TLS: STARTTLS, or on port 465 from the start."),
    Key("ca", form.AUTHORITIES, "File with the server's authority, if hosts do not trust it.", example="mail-ca.pem"),
    finish=_mail,
)

_ALERTS = Section(
    Alerts,
    "Where alerts are sent.",
    Key(
        "webhooks",
        ListOf(WebhookKind(), example="env:ALERT_WEBHOOK"),
        "URLs that receive each alert as a POST with Alertmanager's JSON.",
        example="[env:ALERT_WEBHOOK]",
    ),
    Key("mail", _MAIL, "Send alerts by mail."),
    Key("repeat", Integer(1, 96), "Hours after which an alert that still fires is sent again."),
    Key("port", form.PORT, "Port of Alertmanager."),
    Key("gossip_port", form.PORT, "Port at which several Alertmanagers agree on who sends an alert."),
)

SETTINGS = Section(
    Monitoring,
    "Prometheus on the hosts with the role monitoring, and what it reads on all hosts.",
    Key("port", form.PORT, "Port of Prometheus."),
    Key("node_port", form.PORT, "Port of the node exporter on every host."),
    Key("data_dir", form.DIRECTORY, "Directory of the metrics."),
    Key("retention", Integer(1, 3650), "Days to keep metrics."),
    Key(
        "alertmanagers",
        ListOf(form.WEB_HOST, example="alerts.example.com:9093"),
        "Your own Alertmanagers, which receive the alerts.",
        example="[alerts.example.com:9093]",
    ),
    Key("alerts", _ALERTS, "Where alerts are sent. With a receiver, the hosts with the role run Alertmanager."),
    Key("prometheus", TARBALL, "Install from this release of Prometheus. Default: the OS package."),
    Key("node_exporter", TARBALL, "Install from this release of the node exporter. Default: the OS package."),
    Key("alertmanager", TARBALL, "Install from this release of Alertmanager. Default: the OS package."),
)
