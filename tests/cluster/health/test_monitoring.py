"""Monitoring on real hosts: Prometheus reads everything, alerts arrive once, and `reset` leaves no trace."""

import json
import ssl
from pathlib import Path
from urllib.request import Request, urlopen

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from mesosctl.model.state import ClusterState, state_home
from mesosctl.transport.http.client import Login
from tests.cluster.conftest import Cluster
from tests.cluster.labs import cluster_of, initialize
from tests.conftest import LabFactory
from tests.helpers.sites.alert_receivers import TOKEN, MailServer, Webhook, serving
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.slow

SERVICES = "mesos-prometheus mesos-node-exporter mesos-metrics mesos-alertmanager"
PATIENCE = 300


def alerts(cluster: Cluster) -> set[str]:
    """Names of the alerts that are about to fire, or do. The disk's trend depends on other users of this machine."""
    state = ClusterState(state_home() / cluster.lab.name)
    request = Request(f"https://{cluster.lab.host('h1').address}:9090/api/v1/alerts")
    request.add_header("Authorization", Login("operator", state.password.read_text().strip()).header)
    with urlopen(request, timeout=60, context=ssl.create_default_context(cafile=state.authorities)) as response:
        answer = response.read()
    return {alert["labels"]["alertname"] for alert in json.loads(answer)["data"]["alerts"]} - {"DiskFillingUp"}


def targets(cluster: Cluster) -> tuple[int, int]:
    """How many Prometheus has asked, and how many of them did not answer."""
    found = cluster.status()["monitoring"]
    return found["targets"], found["down"]


def fail_job(cluster: Cluster, id: str) -> None:
    definition = cluster.inventory.with_name("job.json")
    definition.write_text(json.dumps({"id": id, "run": {"cmd": "exit 3", "cpus": 0.1, "mem": 32}}))
    cluster.mesosctl("job", "apply", str(definition))
    cluster.mesosctl("job", "run", id, expect=3)


def failed_jobs(webhook: Webhook, status: str = "firing") -> list[str]:
    return [alert["labels"]["id"] for alert in webhook.alerts("JobFailed", status)]


def add_receivers(cluster: Cluster, webhook: Webhook, mail: MailServer) -> None:
    url = cluster.inventory.with_name("webhook")
    url.touch(0o600)
    url.write_text(webhook.url)
    receivers = {"webhooks": [f"file:{url}"], "mail": mail.settings}
    cluster.edit(lambda document: document.update(monitoring={"alerts": receivers}))
    assert TOKEN not in cluster.mesosctl("plan", expect=ExitCode.CHANGES_PENDING).stdout
    cluster.mesosctl("bootstrap", "--yes")
    eventually(lambda: not cluster.broken("-k", "monitoring"), PATIENCE)
    cluster.mesosctl("plan")


def check_delivery(cluster: Cluster, webhook: Webhook, mail: MailServer) -> None:
    assert [each["delivered"] for each in cluster.report("alert", "test")["deliveries"]] == [True] * 4
    assert {alert["labels"]["host"] for alert in webhook.alerts("TestAlert")} == {"h1", "h2"}

    fail_job(cluster, "shop.dump")
    summary = "The job shop.dump has failed: exit status 3. Next: mesosctl job logs shop.dump"
    eventually(lambda: f"[FIRING] {cluster.lab.name}: {summary}" in mail.subjects(), PATIENCE)
    eventually(lambda: bool(failed_jobs(webhook)), PATIENCE)
    assert webhook.alerts("JobFailed")[0]["annotations"] == {"summary": summary}
    cluster.mesosctl("job", "destroy", "shop.dump", "--yes")
    eventually(lambda: "shop.dump" in failed_jobs(webhook, "resolved"), PATIENCE)
    assert failed_jobs(webhook) == ["shop.dump"]


def check_broken_webhook(cluster: Cluster, webhook: Webhook, mail: MailServer) -> None:
    webhook.status = 404
    fail_job(cluster, "shop.report")  # its notification keeps failing, however long the checks take
    deliveries = cluster.report("alert", "test", "--limit", "h1", expect=ExitCode.FAILED)["deliveries"]
    assert [(each["receiver"], each["delivered"]) for each in deliveries] == [("webhook", False), ("mail", True)]
    eventually(
        lambda: "alerts cannot be sent by webhook: unexpected status code 404" in cluster.status_text(), PATIENCE
    )
    eventually(lambda: any("could not be sent by webhook" in subject for subject in mail.subjects()), PATIENCE)
    causes = cluster.report("doctor", "--no-probe", expect=ExitCode.FAILED)["causes"]
    assert "alerts-undelivered" in [cause["id"] for cause in causes]
    assert TOKEN not in cluster.sh("h1", "journalctl --no-pager")
    webhook.status = 200


def test_monitoring(make_lab: LabFactory, tmp_path: Path) -> None:
    roles = {"h1": "zookeeper master marathon agent monitoring", "h2": "monitoring"}
    with cluster_of(make_lab, "monitoring", roles, ImageKind.BAKED, tmp_path) as cluster:
        cluster.inventory.unlink()
        initialize(cluster, roles).mesosctl("bootstrap", "--yes")
        cluster.mesosctl("start-cluster")
        eventually(lambda: not cluster.broken("-k", "monitoring"), PATIENCE)
        eventually(lambda: not alerts(cluster), PATIENCE)
        eventually(lambda: targets(cluster) == (7, 0), PATIENCE)
        cluster.mesosctl("plan")

        gateway = cluster.lab.host("h1").address.rpartition(".")[0] + ".1"
        with serving(Webhook(gateway)) as webhook, serving(MailServer(gateway, tmp_path)) as mail:
            add_receivers(cluster, webhook, mail)
            check_delivery(cluster, webhook, mail)
            check_broken_webhook(cluster, webhook, mail)

            cluster.sh("h1", "systemctl stop mesos-prometheus mesos-alertmanager mesos-agent")
            assert "mesos-prometheus is not running" in cluster.mesosctl("alert", "test", "-l", "h1", expect=1).stdout
            eventually(lambda: bool(webhook.alerts("AgentsMissing") and webhook.alerts("ServiceDown")), PATIENCE)

        cluster.mesosctl("reset", "--data", "--yes-really", cluster.lab.name)
        for host in roles:
            assert cluster.sh(host, f"systemctl list-units --all --plain --no-legend {SERVICES}") == ""
            assert cluster.sh(host, "ls -d /etc/mesos-* /var/lib/mesos-* 2>/dev/null || true") == ""
            assert cluster.sh(host, "getent passwd mesos-task || true") == ""
            states = cluster.sh(host, "dpkg-query -W -f '${db:Status-Status} ' 'prometheus*' || true")
            assert "installed" not in states.split()
