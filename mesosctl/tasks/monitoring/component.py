"""Describes monitoring to the rest of mesosctl: how to get its status, and what `mesosctl reset` removes.

Most of the module serves `mesosctl status` and `doctor`, in three steps. `build_status_script` returns the shell
commands that query Prometheus and Alertmanager on one host. `parse_status` parses their output into a
`PrometheusState`. `judge_monitoring` combines the states of all monitoring hosts into a `MonitoringHealth`.
"""

import json
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from mesosctl.facts import Facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem
from mesosctl.resources.types import Archive, Directory, Resource
from mesosctl.support.frozen import frozen
from mesosctl.support.text import plural
from mesosctl.tasks.common import endpoint
from mesosctl.tasks.component import Component, Entries, Folders
from mesosctl.tasks.monitoring import access, alertmanager, configuration, last_backup, programs
from mesosctl.tasks.sections.monitoring import Monitoring
from mesosctl.tasks.status import Description, HostStatus, Probe, RoleState, select_role_statuses

UNDELIVERED = "alerts-undelivered"
"""The id under which `status` and `doctor` report that a host cannot send alerts."""
QUERY_PATHS = {
    "prometheus_targets": "query?query=count(up)",
    "prometheus_down": "query?query=count(up==0)",
    "prometheus_alerts": "alerts",
}
"""The requests to Prometheus, as paths below /api/v1/. The host prints each response under the request's key."""


@frozen(kw_only=True)
class PrometheusState:
    """What the Prometheus and the Alertmanager on one host report about themselves."""

    ready: bool
    targets: int = 0
    """The number of targets that Prometheus scrapes."""
    down: int = 0
    """The number of targets that do not answer."""
    alerts: tuple[str, ...] = ()
    """Names of the firing alerts."""
    alertmanager: bool | None = None
    """Whether the host's Alertmanager is ready. None if there is no Alertmanager, because alerts have no receivers."""
    undelivered: tuple[str, ...] = ()
    """A text "KIND: REASON" for each kind of receiver that Alertmanager has failed to reach in the last two minutes."""

    @property
    def state(self) -> RoleState:
        return RoleState.READY if self.ready else RoleState.NONE


@frozen(kw_only=True)
class MonitoringHealth:
    """The health of monitoring on all hosts together.

    Monitoring stays healthy even if alerts are firing or targets are down, because those are problems of the monitored
    cluster. `targets`, `down` and `alerts` are as in `PrometheusState`.
    """

    missing: tuple[str, ...]
    """Hosts whose Prometheus does not answer."""
    address: str
    """The URL of the first Prometheus that responds, or "" if none does."""
    targets: int = 0
    down: int = 0
    alerts: tuple[str, ...] = ()
    receivers: int = 0
    """The number of webhooks and mail configurations to which alerts are sent."""
    undelivering: tuple[str, ...] = ()
    """Hosts whose Alertmanager does not answer, or fails to send alerts."""

    @property
    def healthy(self) -> bool:
        return not self.missing and not self.undelivering

    def describe(self, unasked: frozenset[str]) -> Description:
        """Return the summary that `mesosctl status` prints."""
        if not self.address:
            return Description("not ready", level="bad", missing=self.missing)

        scraping = f"{self.targets - self.down} of {self.targets} targets answer Prometheus at {self.address}"
        if not self.targets:
            # Prometheus is ready some seconds before its first scrape.
            scraping = f"Prometheus at {self.address} has not read any metrics yet"
        delivery = [f"alerts go to {plural(self.receivers, 'receiver')}"] if self.receivers else []
        if self.undelivering:
            delivery = [f"{', '.join(self.undelivering)} cannot send alerts"]
        return Description.from_health(
            self.healthy,
            scraping,
            f"alerts: {', '.join(self.alerts)}" if self.alerts else "no alerts",
            *delivery,
            missing=self.missing,
        )


def build_status_script(cluster: Cluster, host: Host) -> str:
    """Return the shell commands that query a host's Prometheus and Alertmanager, and print the responses.

    The commands become part of a larger script. That script defines `tell KEY VALUE`, which prints one line for
    `parse_status`. The line consists of the prefix `$n`, the key and the value.

    Each request prints an HTTP response. `head -n 1` selects the status line, and `tail -n 1` selects the body.
    """
    requests = (
        (key, configuration.build_prometheus_request(cluster, f"/api/v1/{path}")) for key, path in QUERY_PATHS.items()
    )
    script = "".join(f'tell {key} "$({request} | tail -n 1)"\n' for key, request in requests)
    if not alertmanager.runs_on(cluster, host):
        return script

    # A recording rule in Prometheus' rules.yml counts the failed notifications of all Alertmanagers. The host's name is
    # printed too, so that `parse_status` can pick out the failures of this host.
    failures_request = configuration.build_prometheus_request(
        cluster, "/api/v1/query?query=mesosctl:failed_notifications!=0"
    )
    # The last command prints Alertmanager's recent errors. `sed` gives each error the form of a line from `tell`.
    return script + (
        f'tell alertmanager "{host.name} $({alertmanager.build_request(cluster, "/-/ready")} | head -n 1)"\n'
        f'tell alertmanager_failures "$({failures_request} | tail -n 1)"\n'
        f'{alertmanager.build_error_query(seconds=300)} | sed "s/^/$n alertmanager_error /"\n'
    )


def parse_status(answer: PrintedValues) -> PrometheusState:
    """Parse the output of the commands from `build_status_script`."""
    targets, down, alerts = (_parse_response_data(answer.first(key)) for key in QUERY_PATHS)
    firing = [alert["labels"]["alertname"] for alert in alerts.get("alerts", ()) if alert["state"] == "firing"]
    host, _, status_line = answer.first("alertmanager").partition(" ")  # all empty if the host has no Alertmanager
    return PrometheusState(
        ready=bool(alerts),  # a Prometheus that is ready answers with {"alerts": […]}, even if the list is empty
        targets=_read_count(targets),
        down=_read_count(down),
        alerts=tuple(sorted(set(firing) - {alertmanager.HEARTBEAT_ALERT})),
        alertmanager=" 200 " in status_line if host else None,
        undelivered=tuple(_describe_failed_deliveries(answer, host)),
    )


def _describe_failed_deliveries(answer: PrintedValues, host: str) -> Iterator[str]:
    """Yield "KIND: REASON" for each kind of receiver that this host's Alertmanager fails to reach."""
    samples = _parse_response_data(answer.first("alertmanager_failures")).get("result", ())
    failing = {(sample["metric"]["host"], sample["metric"]["integration"]) for sample in samples}
    for integration, kind in alertmanager.INTEGRATIONS.items():
        if (host, integration) in failing:
            reason = alertmanager.find_failure_reason(integration, answer.all("alertmanager_error"))
            yield f"{kind}: {reason or 'no answer'}"


def find_delivery_problems(state: PrometheusState) -> Iterator[Problem]:
    """Yield the problems that keep a host from sending alerts. The caller fills in the host's name."""
    if state.alertmanager is False and state.ready:
        yield Problem(
            UNDELIVERED,
            (),
            f"{alertmanager.SERVICE} does not answer",
            f"mesosctl bootstrap starts it; `journalctl -u {alertmanager.SERVICE}` on the host shows its log",
            title="alerts do not arrive",
        )
    for text in state.undelivered:
        fix = "repair the receiver, or correct monitoring.alerts and run mesosctl bootstrap; then: mesosctl alert test"
        yield Problem(UNDELIVERED, (), f"alerts cannot be sent by {text}", fix, title="alerts do not arrive")


def _parse_response_data(text: str) -> dict[str, Any]:
    """Return the field `data` of a response from Prometheus' API, or an empty dictionary if it is not JSON."""
    try:
        document = json.loads(text)
    except ValueError:
        return {}
    return dict(document.get("data", {}))


def _read_count(data: dict[str, Any]) -> int:
    """Return the result of a `count(...)` query, or 0 if nothing was counted."""
    # The `value` of a sample is the pair [timestamp, number as text].
    return int(data["result"][0]["value"][1]) if data.get("result") else 0


def judge_monitoring(cluster: Cluster, hosts: Sequence[HostStatus]) -> MonitoringHealth | None:
    """Combine the states of all monitoring hosts.

    Return None if the cluster has no monitoring hosts, or if not all of them were queried. The numbers of targets and
    the alerts are taken from the first Prometheus that is ready.
    """
    statuses = select_role_statuses(cluster, Role.MONITORING, hosts)
    if not statuses:
        return None

    states = {name: status.standings.get(Role.MONITORING) for name, status in statuses.items()}
    ready = {name: state for name, state in states.items() if isinstance(state, PrometheusState) and state.ready}
    missing = tuple(name for name in statuses if name not in ready)
    if not ready:
        return MonitoringHealth(missing=missing, address="")

    name, first_ready = next(iter(ready.items()))
    return MonitoringHealth(
        missing=missing,
        address=prometheus_url(cluster, cluster.host(name)),
        targets=first_ready.targets,
        down=first_ready.down,
        alerts=first_ready.alerts,
        receivers=sum(alertmanager.count_receivers(cluster).values()),
        undelivering=tuple(name for name, state in ready.items() if any(find_delivery_problems(state))),
    )


def prometheus_url(cluster: Cluster, host: Host) -> str:
    return f"{access.scheme(cluster)}://{endpoint(host.address, cluster.settings(Monitoring).port)}"


def _list_leftovers(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the unpacked releases and the directories that `mesosctl reset` removes after the services.

    Removing an `Archive` needs only its `path`, so `source` and `sha256` are left empty.
    """
    return [
        *(
            Archive(source=Path(), sha256="", path=software.home)
            for software in (programs.SERVER, programs.EXPORTER, programs.ALERTMANAGER)
        ),
        *(Directory(path=path) for path in (configuration.FOLDER, alertmanager.FOLDER, programs.TEXTFILES)),
        last_backup.REMOVAL,
    ]


COMPONENT = Component(
    role=Role.MONITORING,
    service=configuration.SERVICE,
    may_restart_unattended=True,
    title="Monitoring",
    stage="monitoring",
    group="monitoring",
    # Ansible applies its monitoring role to every host anyway.
    removal_modules=(),
    folders=lambda cluster, host: Folders(data=(cluster.settings(Monitoring).data_dir,)),
    entries=Entries(data=programs.DATA_ENTRIES),
    # There is no log file: everything goes to the journal.
    log=lambda cluster: "/dev/null",
    leftovers=_list_leftovers,
    probe=Probe(
        title="Monitoring",
        key="prometheus",
        summary_key="monitoring",
        ask=build_status_script,
        read=parse_status,
        judge=judge_monitoring,
        problems=find_delivery_problems,
    ),
    refusals=programs.find_refusals,
)
