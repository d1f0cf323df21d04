"""Declares the keys of the inventory's section `monitoring`: Prometheus, the node exporter and Alertmanager."""

import re
from dataclasses import field
from typing import Any
from urllib.parse import urlsplit

from mesosctl.model.distribution import TARBALL, Tarball
from mesosctl.settings import formats as form
from mesosctl.settings import nodes
from mesosctl.settings.cautions import Caution, is_changed, is_lowered, is_removed
from mesosctl.settings.fields import inventory_key, setting
from mesosctl.settings.kinds import BOOLEAN, Integer, ListOf, Text, Wrong
from mesosctl.settings.reader import KeyPath, SettingsReader
from mesosctl.settings.references import COPIED_SECRET, LITERAL, CopiedSecretKind
from mesosctl.settings.section import Section
from mesosctl.settings.values import Secret
from mesosctl.support.frozen import frozen

_URL = re.compile(r"https?://[!-~]+")
_BROKEN_ESCAPE = re.compile("%(?![0-9A-Fa-f]{2})")
_TOKEN = re.compile(r"[@?]|/[\w-]{20,}(/|$)")
"""Matches a URL that seems to contain a secret: credentials, a query, or a long path segment."""
_MAIL_ADDRESS = Text("a mail address such as ops@example.com", r"[A-Za-z0-9._%+='-]+@[A-Za-z0-9.-]+")


class WebhookKind(CopiedSecretKind):
    """Reads a webhook's URL as a secret. The inventory has either the URL, or a reference (`env:NAME`, `file:PATH`).

    Error messages never repeat the URL, because it may contain a token.
    """

    expected = "an http or https URL, env:NAME or file:PATH"
    note = expected

    def read(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        """Return the webhook in a YAML node as a `Secret`.

        The base class warns about every secret that is written in plain text. A URL gets that warning only if it seems
        to contain a token.
        """
        if isinstance(node, nodes.Scalar) and _URL.fullmatch(node.text) and not _TOKEN.search(node.text):
            # Error messages quote lines of the inventory. Hide this line from those messages, although it seems to have
            # no secret. `_TOKEN` does not recognise short tokens.
            reader.hide_rest_of_line(node.mark)
            webhook = Secret(LITERAL, node.text)
        else:
            webhook = super().read(node, path, reader)

        if isinstance(webhook, Secret) and webhook.value and not _is_url(webhook.value):
            # Say where the wrong URL came from, without repeating the URL. `LITERAL` means that the URL stands in the
            # inventory itself, so the message names the key. Otherwise it names the reference.
            source = f"`{path[-1]}`" if webhook.reference == LITERAL else f"the value of {webhook.reference}"
            return reader.error(node.mark, f"{source} is not an http or https URL", expected=self.expected)
        return webhook


def _is_url(text: str) -> bool:
    try:
        url = urlsplit(text)
        form.parse_address(url.hostname or "")
        return bool(_URL.fullmatch(text)) and url.port != 0 and not _BROKEN_ESCAPE.search(text)
    except ValueError, Wrong:
        return False


def _parse_server(text: str) -> str:
    """Parse the mail server's `HOST:PORT`. The port is required."""
    server = form.parse_web_host(text)
    if not re.search(r":[0-9]+$", server):
        raise Wrong("the mail server has no port", f"{server}:587")
    return server


def _check_mail(values: dict[str, Any], path: KeyPath, reader: SettingsReader) -> None:
    """Report invalid combinations of keys in the section `mail`.

    A user name and a password must be given together. A password or a CA requires TLS.
    """
    for present, needed in (("username", "password"), ("password", "username")):
        if present in values and needed not in values:
            reader.report_at_path((*path, present), f"`{present}` needs `{needed}`", involved=((*path, needed),))
    for key in ("password", "ca"):
        if key in values and not values.get("tls", True):
            reader.report_at_path((*path, key), f"`{key}` needs TLS", expected=f"no `tls: false`, or no `{key}`")


def _check_alerts(values: dict[str, Any], path: KeyPath, reader: SettingsReader) -> None:
    if values.get("heartbeat") and not (values.get("webhooks") or values.get("mail")):
        reader.report_at_path((*path, "heartbeat"), "`heartbeat` needs `webhooks` or `mail`")


@frozen(kw_only=True)
class Mail:
    """The section `monitoring.alerts.mail`."""

    to: tuple[str, ...] = field(
        metadata=inventory_key(
            ListOf(_MAIL_ADDRESS, minimum=1, example="ops@example.com"),
            "The recipients.",
            example="[ops@example.com]",
            cautions=[Caution(is_removed, "The removed recipient will get no alerts.")],
        )
    )
    sender: str = field(metadata=inventory_key(_MAIL_ADDRESS, "The sender.", name="from", example="alerts@example.com"))
    server: str = field(
        metadata=inventory_key(
            Text("HOST:PORT", parse=_parse_server), "The SMTP server.", example="smtp.example.com:587"
        )
    )
    username: str | None = setting(None, Text("a user name"), "The user name at the SMTP server.", example="alerts")
    password: Secret | None = setting(
        None, COPIED_SECRET, "The password at the SMTP server.", example="env:SMTP_PASSWORD"
    )
    tls: bool = setting(True, BOOLEAN, "Require TLS: STARTTLS, or on port 465 from the start.")
    ca: str | None = setting(
        None,
        form.AUTHORITIES,
        "The file with the SMTP server's CA certificate, if the hosts do not trust it already.",
        example="mail-ca.pem",
    )
    """The inventory gives the path of a file, but this field holds that file's certificates as PEM."""


@frozen(kw_only=True)
class Alerts:
    """The section `monitoring.alerts`."""

    webhooks: tuple[Secret, ...] = setting(
        (),
        ListOf(WebhookKind(), example="env:ALERT_WEBHOOK"),
        "URLs that receive each alert as a POST with Alertmanager's JSON.",
        example="[env:ALERT_WEBHOOK]",
        cautions=[Caution(is_removed, "The removed webhook will get no alerts.")],
    )
    mail: Mail | None = setting(None, Section(Mail, finish=_check_mail), "Send alerts by mail.")
    heartbeat: Secret | None = setting(
        None,
        WebhookKind(),
        "A URL that receives a POST every minute, so that an outside service notices when monitoring is down.",
        example="env:HEARTBEAT_URL",
        cautions=[Caution(is_removed, "No outside service will notice when monitoring is down.")],
    )
    repeat: int = setting(4, Integer(1, 96), "Hours after which an alert that still fires is sent again.")
    port: int = setting(9093, form.PORT, "Port of Alertmanager.")
    gossip_port: int = setting(9094, form.PORT, "Port at which several Alertmanagers agree on who sends an alert.")

    @property
    def has_receivers(self) -> bool:
        return bool(self.webhooks or self.mail)


@frozen(kw_only=True)
class Monitoring:
    """The section `monitoring`."""

    port: int = setting(
        9090,
        form.PORT,
        "Port of Prometheus.",
        cautions=[Caution(is_changed, "Clients that connect to the old port will get no answer.")],
    )
    node_port: int = setting(9100, form.PORT, "Port of the node exporter on every host.")
    data_dir: str = setting(
        "/var/lib/mesos-prometheus",
        form.UNIT_DIRECTORY,
        "Directory of the metrics.",
        cautions=[Caution(is_changed, "Prometheus will not find the metrics in the old directory.")],
    )
    retention: int = setting(
        15, Integer(1, 3650), "Days to keep metrics.", cautions=[Caution(is_lowered, "Older metrics will be deleted.")]
    )
    alertmanagers: tuple[str, ...] = setting(
        (),
        ListOf(form.WEB_HOST, example="alerts.example.com:9093"),
        "Your own Alertmanagers, which receive the alerts.",
        example="[alerts.example.com:9093]",
        cautions=[Caution(is_removed, "The removed Alertmanager will get no alerts.")],
    )
    alerts: Alerts = setting(
        Alerts(),
        Section(Alerts, finish=_check_alerts),
        "Where alerts are sent. If you set `webhooks` or `mail`, the monitoring hosts also run Alertmanager.",
    )
    prometheus: Tarball | None = setting(
        None, TARBALL, "Install from this release of Prometheus. Default: the OS package."
    )
    node_exporter: Tarball | None = setting(
        None, TARBALL, "Install from this release of the node exporter. Default: the OS package."
    )
    alertmanager: Tarball | None = setting(
        None, TARBALL, "Install from this release of Alertmanager. Default: the OS package."
    )

    @property
    def secrets(self) -> tuple[Secret, ...]:
        """The secrets in this section: the webhooks, the heartbeat and the mail password."""
        mail = self.alerts.mail
        return (*self.alerts.webhooks, *filter(None, (self.alerts.heartbeat, mail.password if mail else None)))
