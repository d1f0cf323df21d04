"""Installs Prometheus and Alertmanager on the hosts with the role `monitoring`, and a node exporter on every host.

All services have names that begin with `mesos-`, so that an existing Prometheus is left alone.

mesosctl's own masters, agents and Marathon serve metrics in Prometheus' format. Apache's masters and agents cannot do
that, and Debian's ZooKeeper package lacks the Prometheus provider. So the small service `mesos-metrics` polls these
programs, and writes the results into a file that the node exporter serves (see "Textfile Collector" in the exporter's
documentation). Polling needs no change to ZooKeeper's configuration, so turning on monitoring restarts no ZooKeeper
server.
"""

import re
from dataclasses import replace
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Capability, Tarball
from mesosctl.resources.types import (
    Account,
    Command,
    Directory,
    File,
    FileReverted,
    Resource,
    Service,
    ServiceRemoved,
)
from mesosctl.tasks.common.local_http import make_request_command
from mesosctl.tasks.marathon.component import COMPONENT as MARATHON
from mesosctl.tasks.mesos import service as mesos
from mesosctl.tasks.monitoring import access, alertmanager, certificate_expiry, configuration
from mesosctl.tasks.monitoring.access import USER
from mesosctl.tasks.monitoring.configuration import SERVICE as PROMETHEUS
from mesosctl.tasks.monitoring.configuration import build_prometheus_request
from mesosctl.tasks.monitoring.programs import (
    DATA_ENTRIES,
    EXPORTER,
    SERVER,
    TEXTFILES,
    build_service,
    install_software,
    is_os_older_than,
    unit_file,
    unit_path,
)
from mesosctl.tasks.sections.monitoring import Monitoring
from mesosctl.tasks.zookeeper import service as zookeeper
from mesosctl.tasks.zookeeper.component import COMPONENT as ZOOKEEPER
from mesosctl.templates import render

TITLE = "Monitoring"

NODE_EXPORTER = "mesos-node-exporter"
POLLER = "mesos-metrics"
CERTIFICATES = f"{TEXTFILES}/certificates.prom"
"""The file of metrics with the expiry dates of the host's certificates."""
SCRIPT = f"/usr/local/sbin/{POLLER}"


class PrometheusUnit(NamedTuple):
    """The values for the systemd unit templates of Prometheus, the node exporter and `mesos-metrics`."""

    cluster: str
    program: str
    """The path of the executable."""
    port: int = 0
    folder: str = ""
    """The directory of metrics. Prometheus and `mesos-metrics` write there, and the node exporter reads there."""
    days: int = 0
    """How many days Prometheus keeps metrics."""
    mounts_flag: str = ""
    """The name of the node exporter's flag for excluding mount points, or "" to leave that flag out."""
    web: str = ""
    """The flag for the file that configures TLS and passwords, such as `--web.config.file=PATH`, or "" for no flag."""
    services: tuple[str, ...] = ()
    """The systemd services whose state the node exporter reports, in addition to `mesos-*`."""


class PollCommands(NamedTuple):
    """The shell commands with which `mesos-metrics` polls a host's services, and the folder for its results.

    `srvr` and `mntr` send ZooKeeper the four-letter commands of those names. `snapshots` fetch `/metrics/snapshot` from
    Apache's master and agent.
    """

    srvr: str
    mntr: str
    snapshots: tuple[str, ...]
    folder: str


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that install the monitoring services that a host needs, and remove the other services.

    A service is removed only if mesosctl has enabled it on the host.
    """
    monitored = bool(cluster.with_role(Role.MONITORING))
    desired: list[Resource] = []
    for service, should_run, build_resources, files in (
        (NODE_EXPORTER, monitored, _install_node_exporter, (CERTIFICATES, *access.FILES)),
        (POLLER, monitored and _build_poll_commands(cluster, host) is not None, _install_metrics_poller, (SCRIPT,)),
        (PROMETHEUS, host.has(Role.MONITORING), _install_prometheus, configuration.FILES),
        (alertmanager.SERVICE, alertmanager.runs_on(cluster, host), alertmanager.resources, alertmanager.FILES),
    ):
        if should_run:
            desired += build_resources(cluster, host, facts)
        elif service in facts.enabled:
            desired.append(ServiceRemoved(name=service, manager=facts.init))
            desired += [FileReverted(path=path) for path in (unit_path(service), *files)]
    return desired


def _install_node_exporter(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that install and start the node exporter."""
    settings = cluster.settings(Monitoring)
    unit = PrometheusUnit(cluster.name, EXPORTER.program(settings.node_exporter), settings.node_port, TEXTFILES)
    # The template adds all services whose names match `mesos-*`.
    unit = unit._replace(services=(ZOOKEEPER.service, MARATHON.service))
    if not settings.node_exporter:
        unit = unit._replace(mounts_flag=_choose_mounts_flag(facts))
    if access.is_protected(cluster):
        unit = unit._replace(web=f"{_choose_web_flag(settings.node_exporter, facts)}={access.EXPORTER_WEB}")

    # Only Prometheus has the password, so a protected exporter counts as ready when it answers 401.
    request = make_request_command("127.0.0.1", str(settings.node_port), "/", tls=bool(unit.web))
    return [
        *install_software(EXPORTER, settings.node_exporter, NODE_EXPORTER, cluster, facts),
        Account(name=USER, home="/var/lib/prometheus"),
        Directory(path=TEXTFILES),
        _build_certificate_metrics_file(cluster, host, facts),
        *access.exporter_files(cluster, host),
        unit_file(NODE_EXPORTER, unit),
        build_service(NODE_EXPORTER, request, status=401 if unit.web else 200, facts=facts),
    ]


def _choose_mounts_flag(facts: Facts) -> str:
    """Return the name of the node exporter's flag for excluding mount points. Version 1.2 renamed that flag.

    mesosctl sets the flag because Debian's build would otherwise leave out disks below /mnt and /media.
    """
    return "ignored-mount-points" if is_os_older_than(facts, debian=12, ubuntu=22) else "mount-points-exclude"


def _choose_web_flag(tarball: Tarball | None, facts: Facts) -> str:
    """Return the name of the node exporter's flag for its web configuration. Version 1.5 renamed it."""
    is_old = (
        re.search(r"exporter-1\.[0-4]\.", tarball.location)
        if tarball
        else is_os_older_than(facts, debian=12, ubuntu=23)
    )
    return "--web.config" if is_old else "--web.config.file"


def _build_certificate_metrics_file(cluster: Cluster, host: Host, facts: Facts) -> Resource:
    """Return the file of metrics that says when the host's certificate and its CA expire.

    The same run of mesosctl writes this file and installs the certificates. A host that is down during a renewal keeps
    both its old certificates and its old file, so the metrics stay correct.
    """
    expiries = certificate_expiry.list_declared_expiries(cluster, host, facts)
    if not expiries:
        return FileReverted(path=CERTIFICATES)
    name = "mesosctl_certificate_expiry_timestamp_seconds"
    lines = [f"# HELP {name} When the host's certificate, or its authority, expires.", f"# TYPE {name} gauge"]
    lines += [f'{name}{{kind="{expiry.kind}"}} {expiry.until}' for expiry in expiries]
    return File(path=CERTIFICATES, content="\n".join(lines) + "\n", reread_by=(NODE_EXPORTER,))


def _install_metrics_poller(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources of the service `mesos-metrics`: its script, its unit, and the running service."""
    commands = _build_poll_commands(cluster, host)
    assert commands
    return [
        File(path=SCRIPT, content=render(SCRIPT, commands), mode="0755", notify=(POLLER,)),
        unit_file(POLLER, PrometheusUnit(cluster.name, SCRIPT, folder=TEXTFILES)),
        Service(name=POLLER, manager=facts.init),
    ]


def _build_poll_commands(cluster: Cluster, host: Host) -> PollCommands | None:
    """Return the commands that `mesos-metrics` runs on a host, or None if no service there needs to be polled."""
    srvr = mntr = ""
    if host.has(Role.ZOOKEEPER):
        srvr, mntr = (zookeeper.build_four_letter_command(cluster, word) for word in ("srvr", "mntr"))

    # Only Apache's masters and agents are polled. mesosctl's own masters and agents have the capability
    # `PROMETHEUS_METRICS`, so Prometheus scrapes them directly.
    query_builders = {Role.MASTER: mesos.build_master_metrics_query, Role.AGENT: mesos.build_agent_metrics_query}
    snapshots = tuple(
        build_query(cluster, host)
        for role, build_query in query_builders.items()
        if host.has(role) and not cluster.can(Capability.PROMETHEUS_METRICS)
    )

    return PollCommands(srvr, mntr, snapshots, TEXTFILES) if srvr or snapshots else None


def _install_prometheus(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that install Prometheus, write and validate its configuration, and set up its service."""
    settings = cluster.settings(Monitoring)
    program = SERVER.program(settings.prometheus)
    promtool = f"{program.rpartition('/')[0]}/promtool"
    web = f"--web.config.file={configuration.WEB}" if access.is_protected(cluster) else ""
    check = f"{promtool} check config {configuration.CONFIGURATION}"
    service = build_service(PROMETHEUS, build_prometheus_request(cluster, "/-/ready"), status=200, facts=facts)

    return [
        *install_software(SERVER, settings.prometheus, PROMETHEUS, cluster, facts),
        Directory(
            path=settings.data_dir,
            mode="0750",
            owner=USER,
            group=USER,
            service=PROMETHEUS,
            key="monitoring.data_dir",
            entries=DATA_ENTRIES,
        ),
        Directory(path=configuration.FOLDER, mode="0750", group=USER),
        *configuration.files(cluster, host),
        # Validate the files before the restart. `apply` runs only if `check` fails, and then fails in the same way.
        # That stops the run, and Prometheus keeps running with its old configuration.
        Command(name="valid configuration of Prometheus", check=f"[ ! -x {promtool} ] || {check}", apply=check),
        unit_file(
            PROMETHEUS,
            PrometheusUnit(
                cluster=cluster.name,
                program=program,
                port=settings.port,
                folder=settings.data_dir,
                days=settings.retention,
                web=web,
            ),
        ),
        # Prometheus is not started here, because its targets are not running yet, and it would report them as down.
        # `mesosctl start-cluster` starts Prometheus after the other services.
        replace(service, start=False),
    ]
