"""Installs and configures Alertmanager, which sends Prometheus' alerts to webhooks and by mail.

Alertmanager runs on the hosts with the role `monitoring`, but only if the inventory lists receivers for alerts.

Several protected Alertmanagers "gossip": they talk to each other, so that only one of them sends each alert.

For the file formats, see "Configuration" and "HTTPS and authentication" in Alertmanager's documentation.
"""

import re
from collections.abc import Sequence
from typing import Any, NamedTuple
from urllib.parse import urlsplit

lazy import yaml

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.types import Command, Directory, File, FileReverted, Resource
from mesosctl.support.addresses import is_address
from mesosctl.support.text import printable
from mesosctl.tasks.common import endpoint, no_proxy
from mesosctl.tasks.common.local_http import make_basic_auth_command, make_request_command
from mesosctl.tasks.common.proxy_url import with_login
from mesosctl.tasks.monitoring import access, configuration, programs
from mesosctl.tasks.sections.monitoring import Mail, Monitoring
from mesosctl.templates import render

SERVICE = configuration.ALERTMANAGER
FOLDER = f"/etc/{SERVICE}"
CONFIGURATION, WEB, MAIL_CA, GOSSIP, GOSSIP_IDENTITY = (
    f"{FOLDER}/{name}" for name in ("alertmanager.yml", "web.yml", "mail-ca.pem", "gossip.yml", "gossip.pem")
)
START_SCRIPT = f"/usr/local/sbin/{SERVICE}"
_PRIVATE_FILES = (CONFIGURATION, WEB, MAIL_CA, GOSSIP, GOSSIP_IDENTITY)
FILES = (*_PRIVATE_FILES, START_SCRIPT)

INTEGRATIONS = {"webhook": "webhook", "email": "mail"}
"""Maps Alertmanager's name for each kind of receiver (an "integration") to mesosctl's name for it."""
TEST_ALERT = "TestAlert"
HEARTBEAT_ALERT = "Heartbeat"
"""This alert always fires, and goes only to `monitoring.alerts.heartbeat`."""
_MAIL_SUBJECT = (
    "[{{ .Status | toUpper }}] {{ .CommonLabels.cluster }}: {{ if eq (len .Alerts) 1 }}"
    "{{ .CommonAnnotations.summary }}{{ else }}{{ .CommonLabels.alertname }} ({{ len .Alerts }} alerts){{ end }}"
)
_MAIL_TEXT = (
    "{{ range .Alerts }}{{ .Status | toUpper }}: {{ .Labels.alertname }}, "
    'began {{ .StartsAt.UTC.Format "2006-01-02 15:04 MST" }}\n{{ .Annotations.summary }}\n\n{{ end }}'
)


class AlertmanagerUnit(NamedTuple):
    """The values that are filled into the templates of Alertmanager's systemd unit and start script."""

    cluster: str
    program: str
    """The path of Alertmanager's executable."""
    folder: str
    """The data directory, `monitoring.data_dir`."""
    flags: tuple[str, ...]


def runs_on(cluster: Cluster, host: Host) -> bool:
    return host.has(Role.MONITORING) and cluster.settings(Monitoring).alerts.has_receivers


def count_receivers(cluster: Cluster) -> dict[str, int]:
    """Return the number of receivers of each kind, such as {"webhook": 2, "email": 1}. Unused kinds are left out."""
    alerts = cluster.settings(Monitoring).alerts
    counts = {"webhook": len(alerts.webhooks) + bool(alerts.heartbeat), "email": int(bool(alerts.mail))}
    return {integration: count for integration, count in counts.items() if count}


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that install Alertmanager, write and validate its configuration, and start it."""
    settings = cluster.settings(Monitoring)
    program = programs.ALERTMANAGER.program(settings.alertmanager)
    amtool = f"{program.rpartition('/')[0]}/amtool"
    check = f"{amtool} check-config {CONFIGURATION}"
    unit = AlertmanagerUnit(cluster.name, program, settings.data_dir, _build_flags(cluster, host))

    return [
        *programs.install_software(programs.ALERTMANAGER, settings.alertmanager, SERVICE, cluster, facts),
        Directory(path=FOLDER, mode="0750", group=access.USER),
        *_build_private_files(cluster),
        # This command changes nothing. It validates the configuration, if amtool is installed. mesosctl runs `apply`
        # only if `check` fails. `apply` then fails in the same way, which stops the run and shows amtool's message.
        Command(name="valid configuration of Alertmanager", check=f"[ ! -x {amtool} ] || {check}", apply=check),
        File(path=START_SCRIPT, content=render(START_SCRIPT, unit), mode="0755", notify=(SERVICE,)),
        programs.unit_file(SERVICE, unit),
        programs.build_service(SERVICE, build_request(cluster, "/-/ready"), status=200, facts=facts),
    ]


def build_request(cluster: Cluster, path: str, body: str = "") -> str:
    """Return a shell command that sends a request to the host's Alertmanager and prints the response.

    With a body, the request is a POST.
    """
    # Bash reads the password from a file on the host, with `$(<FILE)`.
    credential = make_basic_auth_command(f'"{access.ALERTS_USER}:$(<{configuration.ALERTS_PASSWORD})"')
    port = str(cluster.settings(Monitoring).alerts.port)
    return make_request_command(
        "127.0.0.1", port, path, tls=access.is_protected(cluster), credential=credential, body=body
    )


def build_error_query(seconds: int) -> str:
    """Return a shell command that prints Alertmanager's notification errors of the last `seconds` from the journal.

    `find_failure_reason` parses these lines.
    """
    journal = f"journalctl --quiet --no-pager --output=cat --unit={SERVICE}.service --since=-{seconds}s 2>/dev/null"
    return f"{journal} | grep -a 'msg=.Notify.* err=' | tail -n 20"


def find_failure_reason(integration: str, errors: Sequence[str]) -> str:
    """Return why the last notification of a kind (`webhook` or `email`) failed, or "" if the log lines do not say."""
    for line in reversed(errors):
        # A line names the receiver, as in `webhook[0]`. The reason follows either after `notify retry canceled…: `, or
        # as the value of `err="…"`.
        if match := re.search(rf"{integration}\[\d+\](?:: notify retry canceled[^:]*: |.*? err=\")([^;]*)", line):
            return printable(match[1].removesuffix('"').replace('\\"', ""))
    return ""


def _build_flags(cluster: Cluster, host: Host) -> tuple[str, ...]:
    """Return Alertmanager's command-line flags.

    If monitoring is not protected, Alertmanager listens only on loopback. Without gossip, an empty
    `--cluster.listen-address` turns off its clustering.
    """
    settings = cluster.settings(Monitoring)
    port, gossip_port = settings.alerts.port, settings.alerts.gossip_port
    flags = [
        f"--config.file={CONFIGURATION}",
        f"--storage.path={settings.data_dir}/{programs.ALERTMANAGER_DATA}",
        f"--web.config.file={WEB}",
        f"--web.listen-address={'' if access.is_protected(cluster) else '127.0.0.1'}:{port}",
    ]
    if access.is_protected(cluster):
        flags.append(f"--web.external-url=https://{endpoint(host.address, port)}")

    if not access.uses_gossip(cluster):
        return (*flags, "--cluster.listen-address=")

    # `--cluster.advertise-address` accepts only an IP address. If the host's address is a DNS name, Alertmanager must
    # find its IP address itself, from the default route. The flag `--cluster.allow-insecure-…` lets Alertmanager use
    # that address even if it is public.
    if is_address(host.address):
        advertise_flag = f"--cluster.advertise-address={endpoint(host.address, gossip_port)}"
    else:
        advertise_flag = "--cluster.allow-insecure-public-advertise-address-discovery"

    peers = (other for other in cluster.with_role(Role.MONITORING) if other.name != host.name)
    return (
        *flags,
        f"--cluster.tls-config={GOSSIP}",
        f"--cluster.listen-address=0.0.0.0:{gossip_port}",
        # Be slow to declare a peer dead. Mistaking a busy peer for a dead one causes duplicate notifications, while
        # waiting for a dead peer delays an alert by only 15 seconds.
        "--cluster.probe-timeout=3s",
        "--cluster.probe-interval=5s",
        advertise_flag,
        *(f"--cluster.peer={endpoint(peer.address, gossip_port)}" for peer in peers),
    )


def _build_private_files(cluster: Cluster) -> list[Resource]:
    """Return the resources that write the configuration files, and remove the files that are not needed.

    Only root and Alertmanager's group may read the files.
    """
    mail = cluster.settings(Monitoring).alerts.mail
    contents = {
        CONFIGURATION: _dump_yaml(_build_configuration(cluster)),
        WEB: access.format_alertmanager_web_config(cluster),
    }
    if mail and mail.ca:
        contents[MAIL_CA] = mail.ca

    if access.uses_gossip(cluster):
        # One file has the key and the self-signed certificate that all Alertmanagers share. The same file serves as the
        # CA, so no other certificate is trusted.
        identity = {"cert_file": GOSSIP_IDENTITY, "key_file": GOSSIP_IDENTITY}
        server = {**identity, "client_ca_file": GOSSIP_IDENTITY, "client_auth_type": "RequireAndVerifyClientCert"}
        client = {**identity, "ca_file": GOSSIP_IDENTITY, "server_name": access.GOSSIP_NAME}
        contents[GOSSIP] = _dump_yaml({"tls_server_config": server, "tls_client_config": client})
        contents[GOSSIP_IDENTITY] = access.make_gossip_identity(cluster)

    return [
        File(path=path, content=contents[path], mode="0640", group=access.USER, secret=True, notify=(SERVICE,))
        if path in contents
        else FileReverted(path=path)
        for path in _PRIVATE_FILES
    ]


def _build_configuration(cluster: Cluster) -> dict[str, Any]:
    """Return the content of alertmanager.yml, which sends every alert to all receivers."""
    alerts = cluster.settings(Monitoring).alerts
    receiver = {
        "name": "mesosctl",
        "webhook_configs": [_build_webhook_config(cluster, url.reveal()) for url in alerts.webhooks],
        "email_configs": [_build_email_config(alerts.mail)] if alerts.mail else [],
    }

    # The alert of `mesosctl alert test` is sent at once. The label "..." turns grouping off.
    test_route = {"matchers": [f"alertname={TEST_ALERT}"], "group_by": ["..."], "group_wait": "1s"}
    route = {
        "receiver": receiver["name"],
        "group_by": ["cluster", "alertname"],
        "group_wait": "10s",
        "group_interval": "30s",
        "repeat_interval": f"{alerts.repeat}h",
        "routes": [test_route],
    }

    receivers = [receiver]
    if alerts.heartbeat:
        webhook = _build_webhook_config(cluster, alerts.heartbeat.reveal()) | {"send_resolved": False}
        receivers.append({"name": "heartbeat", "webhook_configs": [webhook]})
        # The heartbeat is repeated at every second `group_interval`. Its URL gets the test alert too.
        regular = {"matchers": [f"alertname={HEARTBEAT_ALERT}"], "receiver": "heartbeat", "repeat_interval": "45s"}
        route["routes"] = [regular, test_route | {"receiver": "heartbeat", "continue": True}, test_route]

    # Only the test alert depends on this timeout. For all other alerts, Prometheus says when they end.
    return {"global": {"resolve_timeout": "1m"}, "route": route, "receivers": receivers}


def _build_webhook_config(cluster: Cluster, url: str) -> dict[str, Any]:
    """Return the `webhook_config` for a URL. It includes the cluster's HTTP proxy, unless the URL is exempt.

    mesosctl has to check the URL against `no_proxy` here, because Alertmanager before 0.26 has no such setting.
    """
    target = urlsplit(url)
    proxy = cluster.proxy.https if target.scheme == "https" else cluster.proxy.http
    webhook: dict[str, Any] = {"url": url, "send_resolved": True}
    if proxy and not no_proxy.covers(cluster, target.hostname or ""):
        webhook["http_config"] = {"proxy_url": with_login(cluster.proxy, proxy)}
    return webhook


def _build_email_config(mail: Mail) -> dict[str, Any]:
    return {
        "to": ", ".join(mail.to),
        "from": mail.sender,
        "smarthost": mail.server,
        # `require_tls` means STARTTLS, which port 465 does not use: it has TLS from the start.
        "require_tls": mail.tls and not mail.server.endswith(":465"),
        **({"auth_username": mail.username, "auth_password": mail.password.reveal()} if mail.password else {}),
        **({"tls_config": {"ca_file": MAIL_CA}} if mail.ca else {}),
        "send_resolved": True,
        "headers": {"Subject": _MAIL_SUBJECT},
        "text": _MAIL_TEXT,
        "html": "",
    }


def _dump_yaml(document: dict[str, Any]) -> str:
    # JSON would not do here: Alertmanager rejects JSON's escapes for characters beyond U+FFFF.
    return yaml.safe_dump(document, sort_keys=False)
