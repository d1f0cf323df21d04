"""Builds Prometheus' configuration files: its scrape jobs, its alert rules, and the passwords that the jobs need.

For the formats of prometheus.yml and rules.yml, see "Configuration" and "Alerting rules" in Prometheus' documentation.

The bundled programs serve metrics in Prometheus' format, but Apache Mesos does not.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from mesosctl.model import Cluster, Host, Role
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.distribution import Capability
from mesosctl.model.vault import METRICS
from mesosctl.resources.types import File, FileReverted, Resource
from mesosctl.support.expiry import INGRESS_WARNING_PERIOD, WARNING_PERIOD
from mesosctl.tasks.common import endpoint
from mesosctl.tasks.common.local_http import make_basic_auth_command, make_request_command
from mesosctl.tasks.marathon import configuration as marathon
from mesosctl.tasks.marathon import service as marathon_service
from mesosctl.tasks.mesos import logins, security
from mesosctl.tasks.mesos import service as mesos
from mesosctl.tasks.mesos.flags import agent_flags, master_flags
from mesosctl.tasks.monitoring import access
from mesosctl.tasks.monitoring.access import USER
from mesosctl.tasks.monitoring.workload_alerts import WORKLOAD_ALERTS
from mesosctl.tasks.sections.monitoring import Monitoring
from mesosctl.tasks.status import majority
from mesosctl.templates import render

FOLDER = "/etc/mesos-prometheus"
CONFIGURATION, RULES = f"{FOLDER}/prometheus.yml", f"{FOLDER}/rules.yml"
# The paths of the files with the scrape jobs' passwords and CA. `WEB` configures TLS and passwords for Prometheus' own
# port.
MESOS_PASSWORD, MARATHON_PASSWORD, CA = (
    f"{FOLDER}/{name}" for name in ("mesos-password", "marathon-password", "ca.pem")
)
METRICS_PASSWORD, WEB = f"{FOLDER}/metrics-password", f"{FOLDER}/web.yml"
ALERTS_PASSWORD = f"{FOLDER}/alerts-password"
SECRET_FILES = (MESOS_PASSWORD, MARATHON_PASSWORD, CA, METRICS_PASSWORD, ALERTS_PASSWORD, WEB)
FILES = (CONFIGURATION, RULES, *SECRET_FILES)

SERVICE, ALERTMANAGER = "mesos-prometheus", "mesos-alertmanager"
SCRAPE_SECONDS = 15
"""The time between two attempts of Prometheus to read a target."""
LEAST_FREE_MB = 500
"""The free disk space below which an alert fires. With less than this, logs and snapshots soon no longer fit."""


class ScrapeTarget(NamedTuple):
    host: str
    endpoint: str


class Job(NamedTuple):
    """A scrape job: a group of targets that Prometheus reads with the same settings."""

    name: str
    targets: tuple[ScrapeTarget, ...]
    path: str = "/metrics"
    tls: bool = False
    ca: str = ""
    """The path of the CA certificates for verifying the targets, or "" if the targets are not verified."""
    username: str = ""
    password: str = ""
    """The path of the file with the password."""


def files(cluster: Cluster, host: Host) -> list[Resource]:
    """Return all files that a host's Prometheus reads. Secret files that it no longer needs are removed."""
    settings, notify = cluster.settings(Monitoring), (SERVICE,)
    alertmanager_job = _make_alertmanager_job(cluster, host) if settings.alerts.has_receivers else None
    jobs = (*_make_common_jobs(cluster), *([alertmanager_job] if alertmanager_job else []))
    secrets = _build_secret_files(cluster, jobs)
    rules = _render_rules(cluster)
    configuration = render(
        CONFIGURATION,
        cluster=cluster.name,
        alertmanagers=settings.alertmanagers,
        jobs=jobs,
        own_alertmanagers=alertmanager_job,
        scrape_seconds=SCRAPE_SECONDS,
    )

    return [
        *(
            File(path=path, content=secrets[path], mode="0640", group=USER, secret=True, reread_by=(SERVICE,))
            if path in secrets
            else FileReverted(path=path)
            for path in SECRET_FILES
        ),
        File(path=RULES, content=rules, notify=notify),
        File(path=CONFIGURATION, content=configuration, notify=notify),
    ]


@once_per_cluster
def _make_common_jobs(cluster: Cluster) -> tuple[Job, ...]:
    """Return the jobs that are the same for every Prometheus: node exporters, Prometheus itself, Mesos and Marathon."""
    settings = cluster.settings(Monitoring)
    servers = cluster.with_role(Role.MONITORING)
    security_fields = (
        {"ca": CA, "username": METRICS, "password": METRICS_PASSWORD} if access.is_protected(cluster) else {}
    )
    return (
        _make_job("node", cluster.hosts, f"{access.scheme(cluster)}://:{settings.node_port}", **security_fields),
        _make_job(SERVICE, servers, f"{access.scheme(cluster)}://:{settings.port}", **security_fields),
        *_make_mesos_jobs(cluster),
        *_make_marathon_jobs(cluster),
    )


def _make_job(name: str, hosts: Sequence[Host], url: str, path: str = "/metrics", **security_fields: str) -> Job:
    """Return a job that scrapes `hosts`.

    Only the scheme and the port of `url` are used, so the URL may lack a host, as in `https://:9100`. `security_fields`
    sets the fields `ca`, `username` and `password` of the job.
    """
    scheme, port = url.partition(":")[0], int(url.rpartition(":")[2])
    targets = tuple(ScrapeTarget(host.name, endpoint(host.address, port)) for host in hosts)
    return Job(name, targets, path, tls=scheme == "https", **security_fields)


def _make_alertmanager_job(cluster: Cluster, host: Host) -> Job:
    """Return the job for the Alertmanagers that receive the alerts of a host's Prometheus.

    With protected monitoring, Prometheus sends to all Alertmanagers. Otherwise the Alertmanagers listen only on
    loopback, so Prometheus can reach only the Alertmanager on its own host.
    """
    port = cluster.settings(Monitoring).alerts.port
    login = {"username": access.ALERTS_USER, "password": ALERTS_PASSWORD}
    if access.is_protected(cluster):
        return _make_job(ALERTMANAGER, cluster.with_role(Role.MONITORING), f"https://:{port}", ca=CA, **login)
    target = ScrapeTarget(host.name, f"127.0.0.1:{port}")
    return Job(ALERTMANAGER, (target,), username=access.ALERTS_USER, password=ALERTS_PASSWORD)


def _make_mesos_jobs(cluster: Cluster) -> Iterator[Job]:
    """Yield a job for the masters and a job for the agents, or nothing for Apache Mesos."""
    if not cluster.can(Capability.PROMETHEUS_METRICS):
        return  # Apache's programs have no metrics for Prometheus

    for name, role, get_flags, get_url in (
        (mesos.MASTER, Role.MASTER, master_flags, mesos.master_address),
        (mesos.AGENT, Role.AGENT, agent_flags, mesos.agent_address),
    ):
        if not (hosts := cluster.with_role(role)):
            continue

        security_fields = {"ca": CA} if cluster.mesos.tls and cluster.mesos.tls.ca else {}
        requires_login = get_flags(cluster, hosts[0]).get("authenticate_http_readonly") == "true"
        if requires_login and (credential := _mesos_credential(cluster)):
            security_fields |= {"username": credential[0], "password": MESOS_PASSWORD}
        yield _make_job(name, hosts, get_url(cluster, hosts[0]), "/metrics/prometheus", **security_fields)


def _make_marathon_jobs(cluster: Cluster) -> Iterator[Job]:
    """Yield the job for Marathon, or nothing if the cluster has no Marathon."""
    if hosts := cluster.with_role(Role.MARATHON):
        credential = _marathon_credential(cluster)
        security_fields = {"username": credential[0], "password": MARATHON_PASSWORD} if credential else {}
        if cluster.vault and cluster.marathon.https_only:
            security_fields["ca"] = CA
        url = marathon_service.build_url(cluster, hosts[0])
        yield _make_job(marathon.NAME, hosts, url, "/metrics/prometheus", **security_fields)


def _mesos_credential(cluster: Cluster) -> tuple[str, str] | None:
    """Return Prometheus' user name and password for Mesos' metrics, or None if there is no account.

    A secured cluster has a special account that can only read metrics. In other clusters, Prometheus uses an operator's
    credential.
    """
    operator = security.find_operator_credential(cluster)
    if metrics_credential := logins.metrics_credential(cluster):
        return metrics_credential
    if not operator:
        return None
    principal, secret = operator
    return principal, secret.reveal()


def _marathon_credential(cluster: Cluster) -> tuple[str, str] | None:
    """Return Prometheus' user name and password for Marathon's metrics, or None if Marathon requires no password."""
    username, colon, password = cluster.marathon.flags.get("http_credentials", "").partition(":")
    if not colon:
        return None
    return logins.metrics_credential(cluster) or (username, password)


def _build_secret_files(cluster: Cluster, jobs: Sequence[Job]) -> dict[str, str]:
    """Return the content of Prometheus' secret files, by path.

    These are the password and CA files that `jobs` refer to, plus the web configuration if monitoring is protected.
    """
    mesos_credential = _mesos_credential(cluster)
    marathon_credential = _marathon_credential(cluster)
    tls = cluster.mesos.tls
    contents = {
        MESOS_PASSWORD: mesos_credential[1] if mesos_credential else "",
        MARATHON_PASSWORD: marathon_credential[1] if marathon_credential else "",
        CA: tls.ca if tls and tls.ca else "",
        METRICS_PASSWORD: access.metrics_password(cluster),
        ALERTS_PASSWORD: access.alerts_password(cluster),
    }

    used_paths = {path for job in jobs for path in (job.password, job.ca)}
    web = {WEB: access.format_prometheus_web_config(cluster)} if access.is_protected(cluster) else {}
    return {path: content for path, content in contents.items() if path in used_paths} | web


def _render_rules(cluster: Cluster) -> str:
    """Return rules.yml. Most of its values are the expected numbers that the alerts compare against."""
    zookeeper_count = len(cluster.with_role(Role.ZOOKEEPER))
    has_workload_metrics = cluster.can(Capability.PROMETHEUS_METRICS) and cluster.with_role(Role.MARATHON)
    return render(
        RULES,
        zookeepers=zookeeper_count,
        majority=majority(zookeeper_count),
        masters=len(cluster.with_role(Role.MASTER)),
        agents=len(cluster.with_role(Role.AGENT)),
        marathon=marathon_service.get_framework_name(cluster) if cluster.with_role(Role.MARATHON) else "",
        bundled=int(cluster.can(Capability.PROMETHEUS_METRICS)),
        least_free_bytes=LEAST_FREE_MB * 10**6,
        notice_days=WARNING_PERIOD.days,
        backup_overdue_seconds=cluster.backups.overdue_seconds,
        sends_alerts=cluster.settings(Monitoring).alerts.has_receivers,
        sends_heartbeat=cluster.settings(Monitoring).alerts.heartbeat is not None,
        has_ingress=bool(cluster.with_role(Role.INGRESS)),
        ingress_notice_days=INGRESS_WARNING_PERIOD.days,
        workload_alerts=WORKLOAD_ALERTS if has_workload_metrics else (),
    )


def build_prometheus_request(cluster: Cluster, path: str) -> str:
    """Return a shell command that requests `path` from the host's Prometheus and prints the response."""
    credential = make_basic_auth_command(f'"{METRICS}:$(<{METRICS_PASSWORD})"') if access.is_protected(cluster) else ""
    return make_request_command(
        "127.0.0.1", str(cluster.settings(Monitoring).port), path, tls=bool(credential), credential=credential
    )
