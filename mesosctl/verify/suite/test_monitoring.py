"""The checks that `mesosctl verify` runs for monitoring: Prometheus, the node exporter and Alertmanager.

Prometheus must scrape every host and service, have working alert rules, and reach Alertmanager. All three programs must
also require a password.
"""

import json
from typing import Any

from testinfra.host import Host

from mesosctl.model import Cluster, Role
from mesosctl.model import Host as Node
from mesosctl.model.vault import METRICS
from mesosctl.support.polling import retry, wait_until
from mesosctl.tasks.monitoring import access, alertmanager
from mesosctl.tasks.monitoring.configuration import SCRAPE_SECONDS
from mesosctl.tasks.sections.monitoring import Monitoring
from mesosctl.transport.http.client import HttpAnswer, Login
from mesosctl.verify.checks import check
from mesosctl.verify.http import fetch
from mesosctl.verify.services import assert_restarts_on_exit, assert_running, assert_starts_at_boot

TITLE = "Monitoring"

DISCOVERY_TIMEOUT = 10.0
"""How many seconds a check waits for Prometheus to list its targets or its Alertmanagers.

After a start or a reload, Prometheus reports that it is ready about five seconds before it updates these lists.
"""
SCRAPE_TIMEOUT = DISCOVERY_TIMEOUT + SCRAPE_SECONDS
"""How many seconds a check waits for Prometheus to read all targets.

`bootstrap` may tell Prometheus about a service before it starts that service, so the first attempt can fail.
"""


def has_monitoring(cluster: Cluster) -> bool:
    return bool(cluster.with_role(Role.MONITORING))


def fetch_local(host: Host, cluster: Cluster, port: int, path: str, *, anonymous: bool = False) -> HttpAnswer:
    """Send an HTTP GET from the host to one of its own ports, and return the response.

    The request carries the credentials of the metrics user, an account for reading metrics. No credentials are sent if
    `anonymous` is set, or if the cluster has no such user.
    """
    password = access.metrics_password(cluster)
    login = Login(METRICS, password) if password and not anonymous else None
    return fetch(host, f"{access.scheme(cluster)}://127.0.0.1:{port}", path, login)


def fetch_body(host: Host, cluster: Cluster, port: int, path: str) -> str:
    """Return the body of the response from a port of the host. Fails unless the status is 200."""
    response = fetch_local(host, cluster, port, path)
    assert response.status == 200, f"{path} answers with status {response.status}"
    return response.body.decode()


def query_prometheus(host: Host, cluster: Cluster, path: str) -> Any:
    """Request `/api/v1/PATH` from the host's Prometheus, and return the response's field `data`."""
    return json.loads(fetch_body(host, cluster, cluster.settings(Monitoring).port, f"/api/v1/{path}"))["data"]


def assert_reads_every_target(host: Host, cluster: Cluster) -> None:
    """Assert that the host's Prometheus knows every host of the cluster, and that none of its targets is down."""
    targets = query_prometheus(host, cluster, "targets?state=active")["activeTargets"]
    known_hosts = {target["labels"]["host"] for target in targets}
    missing = [other.name for other in cluster.hosts if other.name not in known_hosts]
    assert not missing, f"it does not know {', '.join(missing)}"

    down = [
        f"{target['labels']['job']} on {target['labels']['host']}" for target in targets if target["health"] == "down"
    ]
    assert not down, f"it cannot read {', '.join(down)}"


@check(when=has_monitoring)
def test_node_exporter(host: Host, cluster: Cluster) -> None:
    """The node exporter starts with the host, and shows the host's metrics"""
    assert_starts_at_boot(host, "mesos-node-exporter")
    assert_restarts_on_exit(host, "mesos-node-exporter")
    assert "\nnode_load1 " in fetch_body(host, cluster, cluster.settings(Monitoring).node_port, "/metrics"), (
        "it does not report the load"
    )


@check(Role.MONITORING)
def test_prometheus_starts_with_the_host(host: Host) -> None:
    """Prometheus starts with the host, and again when it ends"""
    assert_starts_at_boot(host, "mesos-prometheus")
    assert_restarts_on_exit(host, "mesos-prometheus")


@check(Role.MONITORING)
def test_prometheus_reads_every_target(host: Host, node: Node, cluster: Cluster) -> None:
    """Prometheus reads the metrics of every host and service"""
    assert_running(host, "mesos-prometheus")
    retry(lambda: assert_reads_every_target(host, cluster), on=(AssertionError,), timeout=SCRAPE_TIMEOUT, interval=1)


@check(Role.MONITORING)
def test_prometheus_has_alert_rules(host: Host, cluster: Cluster) -> None:
    """Prometheus has rules for alerts, and all of them work"""
    rules = [rule for group in query_prometheus(host, cluster, "rules?type=alert")["groups"] for rule in group["rules"]]
    assert rules, "it has none"
    broken = [rule["name"] for rule in rules if rule["health"] == "err"]
    assert not broken, f"these fail: {', '.join(broken)}"


@check(when=lambda cluster: has_monitoring(cluster) and bool(access.metrics_password(cluster)))
def test_monitoring_needs_a_login(host: Host, node: Node, cluster: Cluster) -> None:
    """Prometheus and the node exporter refuse requests without a password"""
    settings = cluster.settings(Monitoring)
    ports = [settings.node_port]  # the node exporter's
    if node.has(Role.MONITORING):
        ports.append(settings.port)  # Prometheus'

    for port in ports:
        for path in ("/metrics", "/debug/pprof/"):
            status = fetch_local(host, cluster, port, path, anonymous=True).status
            assert status == 401, f"{path} at port {port} answers with status {status}"


def sends_alerts(cluster: Cluster) -> bool:
    return cluster.settings(Monitoring).alerts.has_receivers


@check(Role.MONITORING, when=sends_alerts)
def test_alertmanager_starts_with_the_host(host: Host) -> None:
    """Alertmanager starts with the host, and again when it ends"""
    assert_starts_at_boot(host, alertmanager.SERVICE)
    assert_restarts_on_exit(host, alertmanager.SERVICE)


@check(Role.MONITORING, when=sends_alerts)
def test_alerts_reach_their_receivers(host: Host, cluster: Cluster) -> None:
    """Prometheus sends its alerts to Alertmanager, and no notification has failed lately"""
    assert_running(host, alertmanager.SERVICE)
    assert wait_until(
        lambda: query_prometheus(host, cluster, "alertmanagers")["activeAlertmanagers"],
        timeout=DISCOVERY_TIMEOUT,
        interval=1,
    ), "Prometheus knows no Alertmanager"

    # One of mesosctl's Prometheus rules records this metric. A sample's `integration` is the channel, such as email.
    samples = query_prometheus(host, cluster, "query?query=mesosctl:failed_notifications!=0")["result"]
    failing = [f"{sample['metric']['integration']} on {sample['metric']['host']}" for sample in samples]
    assert not failing, f"these fail: {', '.join(failing)}; mesosctl alert test shows why"


@check(Role.MONITORING, when=sends_alerts)
def test_alertmanager_needs_its_own_login(host: Host, cluster: Cluster) -> None:
    """Alertmanager refuses requests without a password, and the login for metrics"""
    # Alertmanager has its own password. It must therefore refuse both an anonymous request and the metrics user.
    for anonymous in (True, False):
        status = fetch_local(
            host, cluster, cluster.settings(Monitoring).alerts.port, "/api/v2/status", anonymous=anonymous
        ).status
        assert status == 401, f"it answers with status {status}"


@check(Role.MONITORING, when=lambda cluster: sends_alerts(cluster) and access.uses_gossip(cluster))
def test_alertmanagers_know_each_other(host: Host, cluster: Cluster) -> None:
    """The Alertmanagers know each other, so that an alert arrives once"""
    # `build_request` returns a shell command that logs in to Alertmanager, and prints the raw HTTP response.
    response = host.run(alertmanager.build_request(cluster, "/api/v2/status")).stdout
    assert " 200 " in response.partition("\n")[0], "it does not answer"
    peer_count = len(json.loads(response.partition("\n\n")[2])["cluster"]["peers"])
    expected = len(cluster.with_role(Role.MONITORING))
    assert peer_count >= expected, (
        f"it knows {peer_count} of {expected}; is monitoring.alerts.gossip_port open between them?"
    )
