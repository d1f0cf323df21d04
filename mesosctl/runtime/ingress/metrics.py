"""Adds up HAProxy's counters for each app, and passes them on in two files.

The node exporter serves one file to Prometheus, so these metrics need no port or login of their own. The other file has
the requests of the last minutes, for `mesosctl doctor`.
"""

from __future__ import annotations

import asyncio
import socket
import time
from collections import Counter, deque
from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

import msgspec

from mesosctl.runtime.atomic_files import write_atomically
from mesosctl.runtime.balancing.haproxy import Haproxy
from mesosctl.runtime.ingress.acme.renewal import CertificateRenewal
from mesosctl.runtime.ingress.exporter import (
    SLOW,
    SLOW_SECONDS,
    STATUS_CLASSES,
    WorkerReading,
    connect_to_exporter,
    read_exporter,
)
from mesosctl.runtime.ingress.plan import ProxyPlan
from mesosctl.runtime.ingress.planner import read_certificates
from mesosctl.runtime.prometheus import Exposition
from mesosctl.shared.marathon_model.answers.serving import describe_failing_requests

REQUESTS_FILE = "requests.json"
_PERIOD_SECONDS = (300, 60)
"""The periods in `REQUESTS_FILE`. The short one shows an outage that has only just begun."""
_READ_SECONDS = 5


class RequestCounts:
    """The responses of each app since the controller started. HAProxy's own counters are reset by each reload."""

    def __init__(self, now: float) -> None:
        self.totals: dict[str, Counter[str]] = {}
        """By app, and then by the kind of response."""
        self.latest = WorkerReading(pid=0, counts=Counter(), response_seconds={})
        self._started_at = now
        self._recent: deque[tuple[float, Counter[str], Counter[str]]] = deque()
        """The time of each recent reading, with its new requests and its new failures by app."""

    def add(self, reading: WorkerReading, app_by_backend: Mapping[str, str], now: float) -> None:
        """Count what is new in a reading, and forget the apps that no longer have a backend."""
        new = reading.counts - self.latest.counts if reading.pid == self.latest.pid else +reading.counts
        self.latest = reading
        self.totals = {app: self.totals.get(app, Counter()) for app in app_by_backend.values()}

        requests, failures = Counter[str](), Counter[str]()
        for (backend, kind), count in new.items():
            if app := app_by_backend.get(backend):
                self.totals[app][kind] += count
                if kind in STATUS_CLASSES:
                    requests[app] += count
                if kind == "5xx":
                    failures[app] += count

        self._recent.append((now, requests, failures))
        while self._recent[0][0] <= now - max(_PERIOD_SECONDS):
            self._recent.popleft()

    def summarize(self, seconds: int, now: float) -> dict[str, Any]:
        """Return each app's requests and failures in the last `seconds`, and how much of that time was observed."""
        requests, failures = Counter[str](), Counter[str]()
        for read_at, new_requests, new_failures in self._recent:
            if read_at > now - seconds:
                requests.update(new_requests)
                failures.update(new_failures)
        return {
            "seconds": min(seconds, round(now - self._started_at)),
            "requests": requests,
            "failures": {app: count for app, count in failures.items() if app in self.totals},
        }


class IngressMetrics:
    """Reads HAProxy's counters regularly, and keeps the two files up to date."""

    def __init__(
        self, run_dir: str, haproxy: Haproxy, renewal: CertificateRenewal, get_plan: Callable[[], ProxyPlan | None]
    ) -> None:
        self._run_dir = run_dir
        self._haproxy = haproxy
        self._renewal = renewal
        self._get_plan = get_plan
        self._counts = RequestCounts(time.monotonic())
        self._reading = asyncio.Lock()
        self._written: dict[Path, bytes] = {}

    def describe_failing_apps(self) -> dict[str, str]:
        """Return a message for each app whose requests have mostly failed in the shortest period."""
        period = self._counts.summarize(min(_PERIOD_SECONDS), time.monotonic())
        messages = {}
        for app, failures in period["failures"].items():
            if message := describe_failing_requests(failures, period["requests"][app], period["seconds"]):
                messages[app] = message
        return messages

    async def watch(self) -> None:
        try:
            while True:
                async with self._reading:
                    with connect_to_exporter(self._run_dir) as connection:
                        await self._add_counts(connection, self._haproxy.current_worker_pid)
                if plan := self._get_plan():
                    self._replace_files(self._render_files(plan))
                await asyncio.sleep(_READ_SECONDS)
        finally:
            # After a stop or a rollback, the old figures would be shown forever.
            self._replace_files({})

    @asynccontextmanager
    async def count_across_reload(self) -> AsyncIterator[None]:
        """Save the counts of the worker that the block replaces.

        An open connection keeps that worker alive for a last reading. It is also read beforehand, because a stopping
        worker empties its stick tables, and in HAProxy 2.4 exports no backends.
        """
        async with self._reading:
            worker = self._haproxy.current_worker_pid
            with connect_to_exporter(self._run_dir) as first, connect_to_exporter(self._run_dir) as last:
                await self._add_counts(first, worker)
                yield
                await self._add_counts(last, worker)

    async def _add_counts(self, connection: socket.socket, worker: int | None) -> None:
        plan = self._get_plan()
        if plan and worker and (reading := await read_exporter(connection, self._haproxy, worker)):
            apps = {backend.name: backend.route.app for backend in plan.backends if backend.route.mode == "http"}
            self._counts.add(reading, apps, time.monotonic())

    def _render_files(self, plan: ProxyPlan) -> dict[Path, bytes]:
        periods = [self._counts.summarize(seconds, time.monotonic()) for seconds in _PERIOD_SECONDS]
        files = {Path(self._run_dir, REQUESTS_FILE): msgspec.json.encode(periods) + b"\n"}
        if metrics_file := plan.settings.policy.metrics_file:
            metrics = Exposition()
            _add_requests(metrics, self._counts, plan)
            add_expiries(metrics, plan.settings.certificates, self._renewal)
            files[Path(metrics_file)] = metrics.text().encode()
        return files

    def _replace_files(self, files: Mapping[Path, bytes]) -> None:
        """Write the files that have changed, and delete the others that were written before."""
        for path in {*self._written, *files}:
            with suppress(OSError):  # the disk may be full, or the node exporter not installed yet
                if path not in files:
                    del self._written[path]
                    path.unlink()
                elif files[path] != self._written.get(path) or not path.exists():
                    write_atomically(path, files[path], mode=0o644, sync=False)
                    self._written[path] = files[path]


def _add_requests(metrics: Exposition, counts: RequestCounts, plan: ProxyPlan) -> None:
    """Add the responses and the response times of each app."""
    for app, totals in counts.totals.items():
        for code in STATUS_CLASSES:
            labels = {"id": app, "code": code}
            metrics.add("mesos_ingress_responses_total", totals[code], "counter", "HTTP responses", labels)
        about = f"Responses that began after {SLOW_SECONDS} seconds or more"
        metrics.add("mesos_ingress_slow_responses_total", totals[SLOW], "counter", about, {"id": app})

    about = "HAProxy's moving average of the time until a response begins"
    for backend in plan.backends:
        if backend.route.mode == "http":
            seconds = counts.latest.response_seconds.get(backend.name, 0)
            labels = {"id": backend.route.app, "port_index": str(backend.route.index)}
            metrics.add("mesos_ingress_response_time_average_seconds", seconds, "gauge", about, labels)


def add_expiries(metrics: Exposition, paths: Iterable[str], renewal: CertificateRenewal) -> None:
    """Add the expiry of each certificate file, and of each ACME certificate whose renewal is overdue."""
    metric, about = "mesos_ingress_certificate_expiry_timestamp_seconds", "When a certificate of the ingress expires"
    # The plan's own certificates would not do, because they lack an expired one that has a substitute.
    for certificate in read_certificates(paths, troubles=[]):
        file = Path(certificate.source).name
        labels = {"source": "file", "file": file, "name": next(iter(certificate.names), file)}
        metrics.add(metric, certificate.ends, "gauge", about, labels)
    for name, until in renewal.list_overdue().items():
        metrics.add(metric, until, "gauge", about, {"source": "acme", "file": "", "name": name})
