"""Receivers of alerts: their keys in the inventory, Alertmanager's files, and reports of failed notifications."""

import json
import re
import subprocess
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from mesosctl.cli import main
from mesosctl.errors import ExitCode
from mesosctl.facts import make_typical_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection import alert_delivery
from mesosctl.model import Cluster, Role
from mesosctl.resources.types import FileReverted, ServiceRemoved
from mesosctl.settings.references import list_secret_texts
from mesosctl.tasks import ports
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.monitoring import alertmanager, component, configuration, programs
from mesosctl.tasks.monitoring import service as monitoring_service
from mesosctl.tasks.proxy import ca
from mesosctl.tasks.status import HostStatus
from tests.unit.components.alerting import DEBIAN, LOGIN, MAIL, PROXY, files, inventory, load

WEBHOOK = {"webhooks": ["http://10.0.0.9/alerts"]}


def receiver(cluster: Cluster) -> dict[str, Any]:
    return yaml.safe_load(files(cluster)[alertmanager.CONFIGURATION].content)["receivers"][0]


def cli(folder: Path, document: dict[str, Any], capsys, command: str = "validate") -> tuple[int, str]:
    (folder / "inventory.yaml").write_text(yaml.safe_dump(document, default_flow_style=None, width=1000))
    with pytest.raises(SystemExit) as ended:
        main([*command.split(), "-i", str(folder / "inventory.yaml")])
    return ended.value.code, " ".join("".join(capsys.readouterr()).split())


def test_alertmanager_runs_only_with_receivers_and_is_removed_without_them(tmp_path: Path) -> None:
    cluster = load(tmp_path, None)
    host = cluster.host("m1")
    assert not [path for path, file in files(cluster).items() if "alertmanager" in path + file.content]
    assert [port.number for port in ports.list_role_ports(cluster, Role.MONITORING)] == [9090]
    resources = monitoring_service.resources(cluster, host, replace(DEBIAN, enabled=frozenset({alertmanager.SERVICE})))
    assert ServiceRemoved(name=alertmanager.SERVICE, manager="systemd") in resources
    written = files(load(tmp_path, WEBHOOK)).keys() - files(cluster).keys()
    assert written <= {item.path for item in resources if isinstance(item, FileReverted)}


def test_urls_and_passwords_are_masked_and_only_in_private_files(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setenv("HOOK", "https://hooks.example.com/hook-s3cret")
    cluster = load(tmp_path, {"webhooks": ["env:HOOK"], "mail": MAIL}, proxy=PROXY)
    (file,) = (file for file in files(cluster).values() if "s3cret" in file.content)
    assert (file.path, file.mode, file.secret) == (alertmanager.CONFIGURATION, "0640", True)
    assert {"https://hooks.example.com/hook-s3cret", LOGIN["password"]} <= set(list_secret_texts(cluster))


def test_heartbeat_exists_only_with_its_url_and_reaches_no_other_receiver(tmp_path: Path) -> None:
    assert alertmanager.HEARTBEAT_ALERT not in files(load(tmp_path, WEBHOOK))[configuration.RULES].content
    cluster = load(tmp_path, WEBHOOK | {"heartbeat": "http://10.0.0.9/alive"})
    assert f"alert: {alertmanager.HEARTBEAT_ALERT}\n" in files(cluster)[configuration.RULES].content
    route = yaml.safe_load(files(cluster)[alertmanager.CONFIGURATION].content)["route"]["routes"][0]
    assert (route["matchers"], route["receiver"], route.get("continue")) == (["alertname=Heartbeat"], "heartbeat", None)
    assert "http://10.0.0.9/alive" in list_secret_texts(cluster)


def test_webhooks_use_the_proxy_of_their_scheme_unless_no_proxy_covers_them(tmp_path: Path) -> None:
    urls = ["https://a.example.com/", "http://a.example.com/", "https://A.corp.example/", "http://192.168.1.1:81/"]
    webhooks = receiver(load(tmp_path, {"webhooks": urls}, proxy=PROXY))["webhook_configs"]
    assert [each.get("http_config", {}).get("proxy_url") for each in webhooks] == [
        "http://anna:proxy-s3cret@tls.example.com:3128/",
        "http://anna:proxy-s3cret@plain.example.com:3128/",
        None,
        None,
    ]


def test_alertmanager_restarts_when_the_authority_of_the_proxy_changes(tmp_path: Path) -> None:
    cluster = load(tmp_path, WEBHOOK)
    (removal,) = ca.resources(cluster, cluster.host("m1"), replace(DEBIAN, has_proxy_ca=True))
    assert alertmanager.SERVICE in removal.notify


@pytest.mark.parametrize(("port", "starts_tls"), [(587, True), (465, False)])
def test_mail_needs_starttls_unless_the_port_has_tls(tmp_path: Path, port: int, starts_tls: bool) -> None:
    (mail,) = receiver(load(tmp_path, {"mail": MAIL | {"server": f"smtp.example.com:{port}"}}))["email_configs"]
    assert (mail["require_tls"], mail["auth_password"]) == (starts_tls, LOGIN["password"])


def test_protected_alertmanagers_share_an_identity_and_get_all_alerts(tmp_path: Path) -> None:
    cluster = load(tmp_path, WEBHOOK)
    first, second = files(cluster), files(cluster, "p1")
    assert first[alertmanager.GOSSIP_IDENTITY] == second[alertmanager.GOSSIP_IDENTITY]
    assert "--cluster.peer=10.0.0.2:9094" in first[alertmanager.START_SCRIPT].content
    assert first[configuration.ALERTS_PASSWORD].content != first[configuration.METRICS_PASSWORD].content
    (own,) = yaml.safe_load(first[configuration.CONFIGURATION].content)["alerting"]["alertmanagers"]
    assert own["static_configs"] == [{"targets": ["10.0.0.1:9093"]}, {"targets": ["10.0.0.2:9093"]}]
    rules = [(port.number, port.callers, port.for_users) for port in ports.list_role_ports(cluster, Role.MONITORING)]
    assert rules == [(number, {Role.MONITORING}, False) for number in (9090, 9093, 9094)]


def test_unprotected_alertmanager_listens_on_loopback_and_still_needs_a_login(tmp_path: Path) -> None:
    written = files(load(tmp_path, WEBHOOK, secure=False, alertmanagers=["mine:9093"]))
    assert {"--web.listen-address=127.0.0.1:9093", "--cluster.listen-address="} <= set(
        written[alertmanager.START_SCRIPT].content.split()
    )
    assert list(json.loads(written[alertmanager.WEB].content)) == ["basic_auth_users"]
    targets = yaml.safe_load(written[configuration.CONFIGURATION].content)["alerting"]["alertmanagers"]
    assert [each["static_configs"][0]["targets"] for each in targets] == [["mine:9093"], ["127.0.0.1:9093"]]


@pytest.mark.parametrize(
    ("alerts", "message"),
    [
        ({"webhooks": ["hooks.example.com/s3cret"]}, "`webhooks[0]` is not an http or https URL"),
        ({"webhooks": ["https://a.example.com:99999/s3cret"]}, "`webhooks[0]` is not an http or https URL"),
        ({"webhooks": ["https://a.example.com/s3cret%"]}, "`webhooks[0]` is not an http or https URL"),
        ({"webhooks": ["env:HOOK"]}, "the value of env:HOOK is not an http or https URL"),
        ({"webhooks": {"url": "https://a.example.com/s3cret"}}, "`webhooks` is a mapping"),
        ({"webhook": ["https://a.example.com/s3cret"]}, "unknown key `webhook`"),
        ({"mail": MAIL | {"server": "smtp.example.com"}}, "the mail server has no port"),
        ({"mail": MAIL | {"to": ["{{ .x }}@example.com"]}}, "is not a mail address"),
        ({"mail": MAIL | {"password": None}}, "`username` needs `password`"),
        ({"mail": MAIL | {"tls": False}}, "`password` needs TLS"),
        ({"heartbeat": "https://a.example.com/s3cret"}, "`heartbeat` needs `webhooks` or `mail`"),
        (WEBHOOK | {"port": 9090}, "9090"),
    ],
)
def test_wrong_receiver_is_refused_without_showing_secrets(tmp_path, capsys, monkeypatch, alerts, message) -> None:
    monkeypatch.setenv("HOOK", "s3cret")
    code, output = cli(tmp_path, inventory(alerts), capsys)
    assert (code, message in output, "s3cret" in output) == (ExitCode.INVALID_INVENTORY, True, False), output


def test_receivers_need_a_host_with_the_role_and_tls_for_several(tmp_path: Path, capsys) -> None:
    document = inventory(WEBHOOK, secure=False)
    assert "each alert will arrive 2 times" in cli(tmp_path, document, capsys)[1]
    for host in document["hosts"].values():
        host["roles"].remove("monitoring")
    assert "no alert would be sent" in cli(tmp_path, document, capsys)[1]


def test_alertmanager_that_is_missing_or_too_old_is_refused(tmp_path: Path) -> None:
    cluster = load(tmp_path, WEBHOOK)
    for facts in (make_typical_facts("redhat"), replace(DEBIAN, os_id="ubuntu", os_version="22.04")):
        assert any(
            "monitoring.alertmanager" in each.fix for each in programs.find_refusals(cluster, cluster.hosts[0], facts)
        )
    assert not list(programs.find_refusals(cluster, cluster.hosts[0], replace(DEBIAN, os_version="12")))


def test_node_exporter_reports_the_service_of_every_component(tmp_path: Path) -> None:
    unit = files(load(tmp_path, None))["/etc/systemd/system/mesos-node-exporter.service"].content
    pattern = re.findall(r"unit-include=(\S+)", unit)[0]
    assert all(re.fullmatch(pattern, f"{component.service}.service") for component in COMPONENTS)


@pytest.mark.parametrize(
    ("error", "reason"),
    [
        (
            "unexpected status code 404: https://u:s3cret@hooks.example.com:8/a/s3cret?t=s3cret: no /a/s3cret",
            "unexpected status code 404: https://hooks.example.com:8",
        ),
        (
            r"Post \"http://[::1]:8?s3cret\": dial tcp [::1]:8: connect: connection refused",
            "Post http://[::1]:8: dial tcp [::1]:8: connect: connection refused",
        ),
    ],
)
def test_log_keeps_the_reason_of_a_failure_but_not_the_token(tmp_path: Path, error: str, reason: str) -> None:
    functions = files(load(tmp_path, WEBHOOK))[alertmanager.START_SCRIPT].content.partition("\nexec /")[0]
    for line in (
        f'msg="Notify for alerts failed" err="mesosctl/webhook[0]: notify retry canceled after 2 attempts: {error}"',
        f'level=warn receiver=mesosctl integration=webhook[1] msg="Notify attempt failed" attempts=1 err="{error}"',
    ):
        logged = subprocess.check_output(["bash", "-c", f"{functions}\nredact"], input=line, text=True)
        assert "s3cret" not in logged
        assert (
            alertmanager.find_failure_reason("webhook", [logged]),
            alertmanager.find_failure_reason("email", [logged]),
        ) == (reason, "")


@pytest.mark.parametrize(
    ("status_line", "failing_host", "problem"),
    [
        ("HTTP/1.0 200 OK", "p1", None),
        ("HTTP/1.0 200 OK", "m1", "alerts cannot be sent by mail: 535 wrong password"),
        ("", "p1", "mesos-alertmanager does not answer"),
    ],
)
def test_monitoring_is_unhealthy_while_alerts_cannot_be_sent(tmp_path, status_line, failing_host, problem) -> None:
    answer = PrintedValues("n")
    failures = {"data": {"result": [{"metric": {"host": failing_host, "integration": "email"}}]}}
    for line in (
        'prometheus_alerts {"data": {"alerts": []}}',
        f"alertmanager m1 {status_line}",
        f"alertmanager_failures {json.dumps(failures)}",
        'alertmanager_error integration=email[0] msg="Notify attempt failed" err="535 wrong password"',
    ):
        answer.add_line(f"n {line}")
    state = component.parse_status(answer)
    statuses = [HostStatus(host=name, standings={Role.MONITORING: state}) for name in ("m1", "p1")]
    assert [each.text for each in component.find_delivery_problems(state)] == ([problem] if problem else [])
    assert component.judge_monitoring(load(tmp_path, WEBHOOK), statuses).healthy is not bool(problem)


@pytest.mark.parametrize(
    ("targets", "down", "expected"),
    [
        (0, 0, "Prometheus at http://p1:9090 has not read any metrics yet"),
        (5, 5, "0 of 5 targets answer Prometheus at http://p1:9090"),
        (5, 1, "4 of 5 targets answer Prometheus at http://p1:9090"),
    ],
)
def test_status_counts_targets_only_after_the_first_scrape(targets, down, expected) -> None:
    health = component.MonitoringHealth(missing=(), address="http://p1:9090", targets=targets, down=down)

    assert health.describe(frozenset()).details[0] == expected


@pytest.mark.parametrize(
    ("begun", "requests", "failed_requests", "failed", "delivered"),
    [(0, 0, 0, 0, None), (2, 4, 3, 0, None), (4, 2, 0, 0, None), (2, 5, 3, 0, True), (2, 2, 1, 1, False)],
)
def test_test_alert_is_delivered_once_both_webhooks_have_accepted_it(
    begun, requests, failed_requests, failed, delivered
):
    change = alert_delivery.read_counters(
        [
            f'alertmanager_notifications_total{{integration="webhook"}} {begun}',
            f'alertmanager_notification_requests_total{{integration="webhook"}} {requests}',
            f'alertmanager_notification_requests_failed_total{{integration="webhook"}} {failed_requests}',
            f'alertmanager_notifications_failed_total{{integration="webhook",reason="other"}} {failed}',
            'alertmanager_notifications_failed_total{integration="email"} 1e+06',
        ]
    )
    assert alert_delivery.judge_delivery(change, "webhook", 2) is delivered


def test_alert_test_without_receivers_says_what_to_set(tmp_path: Path, capsys) -> None:
    code, error = cli(tmp_path, inventory(None, secure=False), capsys, "alert test")
    assert (code, "monitoring.alerts.webhooks" in error) == (ExitCode.USAGE, True)


def test_every_alert_waits_long_enough_for_prometheus_to_keep_it_across_a_restart(tmp_path: Path) -> None:
    text = "".join(file.content for file in files(load(tmp_path, {"webhooks": ["http://127.0.0.1:1/"]})).values())
    (grace,) = re.findall(r"for-grace-period=(\d+)s", text)
    waits = [int(number) * (60 if unit == "m" else 1) for number, unit in re.findall(r" for: (\d+)([ms])", text)]
    assert min(filter(None, waits)) > int(grace)
