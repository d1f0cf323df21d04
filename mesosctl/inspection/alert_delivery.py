"""Implements `mesosctl alert test`: sends a test alert through each Alertmanager, and reports whether it arrived.

Alertmanager does not report what became of a single alert. So this module reads Alertmanager's notification counters
before and after the test. There are separate counters for each *integration*, which is Alertmanager's word for a kind
of receiver such as webhook or email.
"""

import json
import re
import secrets
import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from mesosctl.engine.probe import ask_one
from mesosctl.engine.run import Run
from mesosctl.errors import UsageError
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.report import Report
from mesosctl.tasks.monitoring import alertmanager, configuration

DELIVERY_TIMEOUT = 120
"""Seconds to wait for a delivery.

The limit is long because clustered Alertmanagers send in a fixed order, to avoid duplicates. An Alertmanager first
waits 15 seconds for each peer that precedes it in that order. It then tries a receiver for up to 30 seconds.
"""
_SAMPLE = re.compile(r'alertmanager_(notification\w+)_total\{.*?integration="(\w+)".*\} (\S+)')
"""Matches a line of `/metrics`. Its groups are the counter's name, the integration and the value."""

Counters = Counter[tuple[str, str]]
"""Alertmanager's notification counters, by integration and counter name."""


@dataclass(frozen=True, slots=True)
class AlertDelivery:
    """Whether one host's Alertmanager delivered the test alert to one kind of receiver."""

    host: str
    receiver: str
    """`webhook` or `mail`."""
    delivered: bool
    """Whether all receivers of this kind have accepted the alert."""
    message: str = ""
    """The reason, if the alert was not delivered."""


@dataclass(frozen=True, slots=True)
class AlertTest:
    """The result of the whole test. `report` lists the hosts that could not be reached."""

    deliveries: Sequence[AlertDelivery]
    report: Report

    @property
    def has_passed(self) -> bool:
        return not self.report.failures and all(delivery.delivered for delivery in self.deliveries)


def select_senders(cluster: Cluster, selected: tuple[Host, ...]) -> list[Host]:
    """Return the selected hosts that run Alertmanager. Raises UsageError if there are none."""
    if not cluster.with_role(Role.MONITORING) or not alertmanager.count_receivers(cluster):
        raise UsageError(
            "the cluster sends no alerts",
            fix="give a host the role monitoring, set monitoring.alerts.webhooks or .mail, and run mesosctl bootstrap",
        )
    if not (hosts := [host for host in selected if host.has(Role.MONITORING)]):
        raise UsageError("no selected host has the role monitoring", fix="widen --limit")
    return hosts


def send_test(run: Run, hosts: list[Host]) -> list[AlertDelivery]:
    """Send a test alert from each host, and return the result for each host and kind of receiver.

    `run` provides the SSH connections. A host that cannot be reached has no result, and its failure is in `run.report`.
    """
    results: dict[str, list[AlertDelivery]] = {}

    def send_from_host(host: Host) -> None:
        results[host.name] = [
            AlertDelivery(
                host.name, alertmanager.INTEGRATIONS[integration], delivered=not error, message=run.mask(error)
            )
            for integration, error in _test_delivery(run, host).items()
        ]

    run.on_hosts("alert test", hosts, send_from_host)
    return [delivery for host in hosts for delivery in results.get(host.name, ())]


def _test_delivery(run: Run, host: Host) -> dict[str, str]:
    """Post a test alert to one host's Alertmanager, and wait for its counters to show the result.

    Returns an error message for each integration, which is "" if the alert was delivered.
    """
    cluster = run.cluster
    # The number of receivers of each integration.
    receiver_counts = alertmanager.count_receivers(cluster)
    started = time.monotonic()

    def run_command(command: str) -> list[str]:
        # `ask_one` runs a script on the host, and collects only the lines of the form `MARKER KEY VALUE`. The shell
        # variable `$n` holds the marker. So sed adds the marker and the key `line` to each line of the output.
        script = f'{command} | sed "s/^/$n line /"\n'
        return list(ask_one(run, host, script, PrintedValues, timeout=run.options.host_timeout).all("line"))

    def fetch_counters() -> Counters:
        return read_counters(
            run_command(f"{alertmanager.build_request(cluster, '/metrics')} | grep '^alertmanager_notif.*_total'")
        )

    # The test alert bypasses Prometheus, but real alerts come from Prometheus. So first check that Prometheus is
    # running and set up to send alerts. Prometheus needs Alertmanager's password for that, so search its configuration
    # for `ALERTS_PASSWORD`, the path of the password file.
    ask_prometheus = configuration.build_prometheus_request(cluster, "/api/v1/status/config")
    if not run_command(f"{ask_prometheus} | grep -oF {configuration.ALERTS_PASSWORD}"):
        fix = "run mesosctl bootstrap and mesosctl start-cluster"
        return dict.fromkeys(receiver_counts, f"{configuration.SERVICE} is not running, or lacks the receivers; {fix}")

    before = fetch_counters()
    response: list[str] = []
    if before:  # no counters means that Alertmanager has not answered
        response = run_command(alertmanager.build_request(cluster, "/api/v2/alerts", _build_test_alert(cluster, host)))
    if not response or " 200 " not in response[0]:
        return dict.fromkeys(receiver_counts, f"{alertmanager.SERVICE} does not answer; mesosctl bootstrap starts it")

    # For each integration: True if delivered, False if failed, and None while that is not known.
    outcomes: dict[str, bool | None] = dict.fromkeys(receiver_counts)
    while None in outcomes.values() and time.monotonic() - started < DELIVERY_TIMEOUT and not run.report.interrupted:
        time.sleep(1)
        change = fetch_counters() - before
        outcomes |= {
            name: judge_delivery(change, name, receiver_counts[name])
            for name in receiver_counts
            if outcomes[name] is None
        }

    # Read the errors that were logged since the test began, with a margin of five seconds.
    log = run_command(alertmanager.build_error_query(round(time.monotonic() - started) + 5))
    return {name: _explain_result(name, delivered, log) for name, delivered in outcomes.items()}


def _explain_result(integration: str, delivered: bool | None, log: list[str]) -> str:
    """Return why an alert was not delivered, or "" if it was. `delivered` is None if the wait has timed out."""
    if delivered:
        return ""
    if reason := alertmanager.find_failure_reason(integration, log):
        return reason
    if delivered is None:
        return f"not sent within {DELIVERY_TIMEOUT} s; is it silenced, or does `mesosctl plan` show changes?"
    return "no answer"


def read_counters(lines: list[str]) -> Counters:
    """Parse lines of Alertmanager's `/metrics`, and add up the notification counters of each integration."""
    counters: Counters = Counter()
    for match in filter(None, map(_SAMPLE.fullmatch, lines)):
        counter_name, integration, value = match.groups()
        counters[integration, counter_name] += round(float(value))
    return counters


def judge_delivery(change: Counters, integration: str, receiver_count: int) -> bool | None:
    """Return whether all receivers of an integration have accepted the alert, or None if that is not known yet.

    `change` is how much the counters have grown since the alert was posted. Alertmanager counts a "notification" when
    it begins to send an alert to a receiver, and a "request" for each attempt to send.

    The counters include other alerts, whose delivery could be mistaken for the test alert's. So there must be an
    accepted request for every receiver, and also for every notification that has begun.
    """
    if change[integration, "notifications_failed"]:
        return False
    accepted = change[integration, "notification_requests"] - change[integration, "notification_requests_failed"]
    return True if accepted >= max(receiver_count, change[integration, "notifications"]) else None


def _build_test_alert(cluster: Cluster, host: Host) -> str:
    """Return the test alert as JSON. Its random label `test` keeps Alertmanager from dropping it as a repetition."""
    labels = {"alertname": alertmanager.TEST_ALERT, "cluster": cluster.name, "host": host.name, "severity": "none"}
    summary = f"This is a test from {host.name}, sent by mesosctl alert test. Nothing is wrong."
    return json.dumps([{"labels": labels | {"test": secrets.token_hex(4)}, "annotations": {"summary": summary}}])
