"""Determines whether the URLs of an app are served by the ingress, and if not, why.

In the code, `host` is an ingress host, and `name` is the host name in a URL.

Each ingress host regularly sends a report. The report lists the *faults* that the host has found, such as a task that
it cannot connect to. It also has the *revision* of each route that the host has applied. A revision consists of two
hashes: one of the route's tasks, and one of the rest of the route, which is called the *layout*. `Serving` compares the
reports with the routes that Marathon wants (see `routes.py`).

No other module decides whether a URL is served. Reports are kept only in memory, because a newly elected Marathon
leader receives new reports within seconds.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

import msgspec

from mesosctl.runtime.addresses import format_url_host
from mesosctl.runtime.clock import Clock
from mesosctl.runtime.marathon.core.routes import AppRoutes, LiveRoute, RouteSource, RouteTable
from mesosctl.shared.marathon_model import App, RunSpec, config_version, parse_version
from mesosctl.shared.marathon_model.answers.serving import (
    REPORT_SECONDS,
    AppUrl,
    IngressReport,
    RouteFault,
    UrlReason,
    UrlState,
    route_key,
)
from mesosctl.shared.marathon_model.answers.status import AppWarning, WarningCode
from mesosctl.shared.marathon_model.ingress import IngressFacts, IngressRoute, has_labels

STALE_SECONDS = 3 * REPORT_SECONDS + 1
"""After this time without a new report, an ingress host counts as silent."""
_MAX_REMEMBERED_HOSTS = 256
_WORST_FIRST = (UrlState.NOT_SERVED, UrlState.PENDING, UrlState.UNKNOWN, UrlState.SERVED)
_replace = msgspec.structs.replace


class _ReceivedReport(NamedTuple):
    """The latest report of one ingress host, and when it arrived on the monotonic clock."""

    report: IngressReport
    at: float
    faults_since: dict[tuple[str, str, RouteFault], float]
    """When the host first reported each of these faults. The key is (route's key, hash of its layout, fault)."""


class _Finding(NamedTuple):
    """The result of judging one URL: its state, and the reason for that state.

    `hosts` are the ingress hosts where the URL has this state, and `seconds` is how long the state has lasted.
    """

    state: UrlState
    reason: str = ""
    message: str = ""
    hosts: tuple[str, ...] = ()
    seconds: float = 0.0


class _Port(NamedTuple):
    """One port of an app, with everything that is needed to judge the port's URLs."""

    app_routes: AppRoutes
    """All routes of the port's app, and the host names and service ports that the app has lost to other apps."""
    requested: IngressRoute
    """The port's route, as the app's labels ask for it."""
    live: LiveRoute
    """The same route as it is sent to the ingress, with its tasks and its revision."""
    ready: frozenset[str]
    """The ids of the tasks that run the app's current configuration and have passed their checks.

    An app's configuration is its definition without the number of instances.
    """
    age: float
    """The seconds since the app's configuration was last changed."""
    interim: Sequence[IngressRoute] | None
    """The old version's routes with their tasks, if the ingress still gets those instead."""
    moving: set[str]
    """The names of the route's claims that another app still serves, such as `host name a.example`."""

    @property
    def key(self) -> str:
        return route_key(self.requested.app, self.requested.index)


class Serving:
    """Keeps the reports of the ingress hosts, and derives the state of each app's URLs from them."""

    def __init__(
        self, clock: Clock, workloads: RouteSource, routes: RouteTable, is_late: Callable[[str], bool]
    ) -> None:
        """`is_late` tells whether Marathon has given up waiting for an ingress host to drop a task."""
        self._is_late = is_late
        self._clock = clock
        self._workloads = workloads
        self._routes = routes
        self._received: dict[str, _ReceivedReport] = {}
        """The latest report of each host, ordered from the least to the most recent."""
        self._first_report_at: float | None = None

    def receive(self, report: IngressReport) -> None:
        """Store a host's report. A fault that the host has reported before keeps its original start time."""
        now = self._clock.monotonic()
        previous = self._received.pop(report.host, None)
        known_since = previous.faults_since if previous else {}

        fault_keys = (
            (key, report.revisions[key].layout, fault)
            for key in report.faults.keys() & report.revisions.keys()
            for fault in report.faults[key]
        )
        faults_since = {fault_key: known_since.get(fault_key, now) for fault_key in fault_keys}
        self._received[report.host] = _ReceivedReport(report, now, faults_since)

        if len(self._received) > _MAX_REMEMBERED_HOSTS:
            least_recent_host = next(iter(self._received))
            del self._received[least_recent_host]
        if self._first_report_at is None:
            self._first_report_at = now

    def get_ingress_settings(self) -> IngressFacts | None:
        """Return the settings of the ingress from the latest report, or None if there is no ingress or no report."""
        if not self._received or not self._workloads.has_ingress:
            return None
        latest = next(reversed(self._received.values()))
        return _extract_settings(latest.report)

    def serves(self, route: IngressRoute) -> bool:
        """Return whether the cluster has an ingress, and the route's group selects it."""
        return self._workloads.has_ingress and (self.get_ingress_settings() or IngressFacts()).serves(route)

    def list_urls(self, app: RunSpec) -> tuple[AppUrl, ...]:
        """Return all URLs of the app, each with its state. The ingress does not serve pods, so a pod has no URLs."""
        if not isinstance(app, App) or not (self._workloads.has_ingress or has_labels(app)):
            return ()
        app_routes = self._routes.apps.get(app.id)
        if app_routes is None:
            return ()
        hosts = self._list_ingress_hosts()
        urls = [url for port in self._list_ports(app_routes) for url in self._judge_urls(port, hosts)]
        # Clients suggest the first URL, so those that work come first.
        return (*self._list_outgoing_urls(app.id, hosts, kept={url.url for url in urls}), *urls)

    def _list_outgoing_urls(self, app_id: str, hosts: Sequence[str], kept: set[str]) -> Iterator[AppUrl]:
        """Yield the URLs that a release gives up, but that its old instances still serve."""
        served = self._routes.served[app_id]
        if served.app is self._routes.apps[app_id].app:
            return
        for port in self._list_ports(served):
            for url in self._judge_urls(port, hosts):
                if url.state == UrlState.SERVED and url.url not in kept:
                    yield _replace(url, required=False, message="until the new version works")

    def find_warnings(self, app: RunSpec) -> Iterator[AppWarning]:
        """Yield warnings about problems that do not stop the app's URLs from being served.

        An order for a certificate has failed. Requests get server errors. A host name has no certificate. The ingress
        can reach only some of the tasks. Or tasks listen only on a loopback address.
        """
        for message in self.describe_failed_orders(app):
            yield AppWarning(code=WarningCode.ORDER_FAILED, message=message, fix="mesosctl doctor says what to do")

        app_routes = self._routes.apps.get(app.id)
        reports = [self._received[host].report for host in self._list_ingress_hosts() if self._is_fresh(host)]
        if not app_routes or not reports:
            return

        for report in reports:
            if failures := report.failing_requests.get(app.id):
                message = f"at the ingress on {report.host}, {failures}"
                yield AppWarning(code=WarningCode.REQUESTS_FAILING, message=message, fix=f"mesosctl app logs {app.id}")

        for port in self._list_ports(app_routes):
            for name in port.live.route.hosts:
                if any(name in report.uncertified for report in reports):
                    yield AppWarning(
                        code=WarningCode.NO_CERTIFICATE,
                        message=f"no certificate has the name {name}",
                        fix="add it to ingress.domains, and run bootstrap",
                    )

            for report in reports:
                unreachable = _list_unreachable_faults(port, report)
                if 0 < len(unreachable) < len(port.ready):
                    share = f"{len(unreachable)} of {len(port.ready)} tasks"
                    message = f"the ingress on {report.host} cannot reach {share}: {unreachable[0].message}"
                    yield AppWarning(code=WarningCode.TASKS_UNREACHABLE, message=message)
                if not port.ready.isdisjoint(report.loopback_only.get(port.key, ())):
                    yield _make_loopback_warning(report.host)

    def describe_failed_orders(self, app: RunSpec) -> Iterator[str]:
        """Yield a message for each of the app's host names whose last ACME certificate order has failed.

        This also uses the last report of an ingress host that has stopped reporting.
        """
        app_routes = self._routes.apps.get(app.id)
        if app_routes is None:
            return
        reports = [self._received[host].report for host in self._list_ingress_hosts() if host in self._received]
        for name in dict.fromkeys(name for route in app_routes.exposure.routes for name in route.hosts):
            if failing := [report for report in reports if name in report.failed_orders]:
                hosts = ", ".join(report.host for report in failing)
                yield f"the order for {name} has failed on {hosts}: {failing[0].failed_orders[name]}"

    def _list_ingress_hosts(self) -> list[str]:
        """Return the names of all ingress hosts, including the hosts that send no reports.

        Each report lists all ingress hosts of the cluster. The names come from the recent reports. If there is no
        recent report, they come from the last report that arrived.
        """
        if not self._workloads.has_ingress:
            return []
        reporting = [host for host in self._received if self._is_fresh(host)]
        if not reporting:
            reporting = list(self._received)[-1:]
        return sorted({known for host in reporting for known in (host, *self._received[host].report.hosts)})

    def _is_fresh(self, host: str) -> bool:
        return host in self._received and self._clock.monotonic() - self._received[host].at < STALE_SECONDS

    def _list_ports(self, app_routes: AppRoutes) -> Iterator[_Port]:
        """Yield each of the app's ports that has a route.

        This includes `exposure.refused`, the routes that are not served because of an invalid label.
        """
        version = config_version(app_routes.app)
        instances = self._workloads.instances(app_routes.app.id)
        current_task_ids = {instance.task_id for instance in instances if config_version(instance.app) == version}
        age = max(0.0, self._clock.now() - parse_version(version))

        served, interim = self._routes.served[app_routes.app.id], None
        moving = self._routes.list_moving_claims()
        if served.app is app_routes.app:
            app_routes = served
        else:
            interim = [self._routes.make_live_route(served, route, moving).route for route in served.exposure.routes]

        for route in sorted((*app_routes.exposure.routes, *app_routes.exposure.refused), key=lambda route: route.index):
            live = self._routes.make_live_route(app_routes, route, moving)
            ready = current_task_ids.intersection(task.task for task in live.route.upstreams if task.state == "ready")
            moving_names = {claim.name for claim in moving if claim in route.claims}
            yield _Port(app_routes, route, live, frozenset(ready), age, interim, moving_names)

    def _judge_urls(self, port: _Port, hosts: Sequence[str]) -> Iterator[AppUrl]:
        """Yield the URLs of one port with their states: first its host names, then its service port on each ingress
        host.

        An app counts as not served while any `required` URL is not served. A URL is required if three things hold. The
        app's labels ask for the URL. The app is not scaled to zero. And the route's `HAPROXY_GROUP` selects this
        ingress rather than another load balancer.
        """
        route, settings = port.requested, self.get_ingress_settings() or IngressFacts()
        is_asked_for = _is_requested_by_labels(port.app_routes, route)
        template = AppUrl(
            url="",
            port_index=route.index,
            state=UrlState.UNKNOWN,
            public=settings.is_public(route),
            required=is_asked_for and port.app_routes.app.instances > 0 and settings.serves(route),
        )

        for name in route.hosts:
            url = next(settings.urls(_replace(route, hosts=(name,))))
            finding = self._judge_on_hosts(port, hosts, name)
            yield _apply_finding(_replace(template, url=url, host_name=name), finding)

        template = _replace(template, public=settings.has_public_port(port.live.route))
        if route.unlabelled:
            template = _replace(template, message="without a HAPROXY_ label, by default only for the cluster's hosts")
        # If the port has a host name, its service port is optional, unless a label sets the service port explicitly.
        if route.hosts and f"HAPROXY_{route.index}_PORT" not in port.app_routes.app.labels:
            template = _replace(template, required=False)
            is_asked_for = False

        reporting_hosts = [host for host in hosts if host in self._received] if route.port else []
        if reporting_hosts and settings.serves(route) and route not in port.app_routes.exposure.refused:
            for host in reporting_hosts:
                url = f"{route.mode}://{format_url_host(self._received[host].report.address)}:{route.port}"
                yield _apply_finding(_replace(template, url=url), self._judge_on_hosts(port, [host], name=None))
        elif is_asked_for and not route.hosts:
            # The app asks for the port to be served, but there is no URL to show. An entry with an empty URL tells the
            # user why.
            yield _apply_finding(template, self._judge_on_hosts(port, hosts, name=None))

    def _judge_on_hosts(self, port: _Port, hosts: Sequence[str], name: str | None) -> _Finding:
        """Judge one URL on each of these ingress hosts, and return the worst finding.

        `name` is the URL's host name, or None for the service port.
        """
        if not self._workloads.has_ingress:
            return _Finding(UrlState.UNKNOWN, UrlReason.NO_INGRESS, "no ingress follows this Marathon")
        if problem := _find_definition_problem(port, name, self.get_ingress_settings()):
            return problem
        if not hosts:
            message = "the ingress does not report what it serves; it may be older than Marathon"
            return _Finding(UrlState.UNKNOWN, UrlReason.NO_REPORT, message)

        if port.interim is not None:
            return _judge_without_ready_tasks(port)

        findings = [self._judge_on_host(port, host, name) for host in hosts]
        worst = min(findings, key=lambda finding: _WORST_FIRST.index(finding.state))
        if (
            worst.state == UrlState.SERVED
            and (f"host name {name}" if name else f"port {port.requested.port}") in port.moving
        ):
            return _Finding(UrlState.PENDING, UrlReason.CATCHING_UP, "it is still moving from one app to another")
        affected_hosts = (host for finding in findings if finding.reason == worst.reason for host in finding.hosts)
        return worst._replace(hosts=tuple(affected_hosts))

    def _judge_on_host(self, port: _Port, host: str, name: str | None) -> _Finding:
        """Return the state of one URL on one ingress host. `name` is the URL's host name, or None for the service port.

        The URL is served if the host has applied the current route, reports no fault for the route, and can reach at
        least one ready task.
        """
        if not self._is_fresh(host):
            return self._judge_silent_host(host)

        report = self._received[host].report
        applied, desired = report.revisions.get(port.key), port.live.revision
        catching_up = _Finding(UrlState.PENDING, UrlReason.CATCHING_UP, f"waiting for the ingress on {host}", (host,))
        if self._is_late(host):
            # The app is not at fault, so its release must not time out and be rolled back.
            message = f"the ingress on {host} does not apply changes"
            catching_up = _Finding(UrlState.UNKNOWN, UrlReason.STALE_REPORT, message, (host,))
        if applied is None or applied.layout != desired.layout:
            if report.refusal:
                message = f"the ingress on {host} cannot change its routes: {report.refusal}"
                return _Finding(UrlState.NOT_SERVED, UrlReason.REFUSED, message, (host,), port.age)
            return catching_up

        for fault in report.faults.get(port.key, ()):
            if fault.concerns(name):
                return self._make_fault_finding(port, host, [fault], f"{fault.message} on {host}")
        if name and port.requested.redirects and _extract_settings(report).lacks_https:
            message = "it redirects to HTTPS, but the ingress has no certificate"
            return _Finding(UrlState.NOT_SERVED, UrlReason.NO_HTTPS, message, (host,), port.age)

        if not port.ready:
            return _judge_without_ready_tasks(port)
        unreachable = _list_unreachable_faults(port, report)
        if len(unreachable) == len(port.ready):
            message = f"the ingress on {host} cannot connect to its tasks: {unreachable[0].message}"
            return self._make_fault_finding(port, host, unreachable, message)
        return _Finding(UrlState.SERVED) if applied.tasks == desired.tasks else catching_up

    def _make_fault_finding(self, port: _Port, host: str, faults: Sequence[RouteFault], message: str) -> _Finding:
        """Return a NOT_SERVED finding. Its duration counts from when the host first reported any of these faults."""
        since = min(self._received[host].faults_since[port.key, port.live.revision.layout, fault] for fault in faults)
        lasted = self._clock.monotonic() - since
        return _Finding(UrlState.NOT_SERVED, faults[0].reason, message, (host,), lasted)

    def _judge_silent_host(self, host: str) -> _Finding:
        """Return the finding for a host without a recent report.

        After an election, the hosts' first reports reach the new leader at different times. So a host that has never
        reported counts as pending for `STALE_SECONDS`, starting from the first report of any host.
        """
        now = self._clock.monotonic()
        if host in self._received:
            message = f"the ingress on {host} has stopped reporting"
            return _Finding(UrlState.UNKNOWN, UrlReason.STALE_REPORT, message, (host,))
        if self._first_report_at is not None and now - self._first_report_at < STALE_SECONDS:
            return _Finding(UrlState.PENDING, UrlReason.CATCHING_UP, f"waiting for the ingress on {host}", (host,))
        return _Finding(UrlState.UNKNOWN, UrlReason.NO_REPORT, f"the ingress on {host} does not report", (host,))


def _find_definition_problem(port: _Port, name: str | None, settings: IngressFacts | None) -> _Finding | None:
    """Return why no ingress host can serve a URL, or None if the app's labels and the ingress's settings allow it.

    `name` is the URL's host name, or None for the service port.
    """
    app_routes, route = port.app_routes, port.requested

    if settings and not settings.serves(route):
        # The route's `HAPROXY_GROUP` selects another load balancer.
        reason = UrlReason.OTHER_GROUP
        message = f"its group {', '.join(route.groups)} is not one of the ingress: {', '.join(sorted(settings.groups))}"
    elif route in app_routes.exposure.refused:
        # The app has an invalid label for this port.
        problems = (problem for problem in app_routes.exposure.label_problems if problem.port_index == route.index)
        reason = UrlReason.BAD_LABEL
        message = next(problem.sentence for problem in problems if problem.blocks_port)
    elif holder := app_routes.find_holder(route, f"host name {name}" if name else f"port {route.port}"):
        reason, message = UrlReason.TAKEN, f"it belongs to {holder}"
    elif name is None and route.port is None:
        reason, message = UrlReason.BAD_LABEL, f"the port with the index {route.index} has no host name or service port"
    elif name is None and route.port and settings and not settings.allows_service_port(route.port):
        ranges = ", ".join(str(first) if first == last else f"{first}-{last}" for first, last in settings.service_ports)
        reason = UrlReason.PORT_NOT_ALLOWED
        message = f"port {route.port} is not in ingress.service_ports ({ranges or 'none'})"
    else:
        return None

    return _Finding(UrlState.NOT_SERVED, reason, message, seconds=port.age)


def _judge_without_ready_tasks(port: _Port) -> _Finding:
    """Return the finding for a port that has no ready task of the current configuration."""
    states = {upstream.state for route in port.interim or [port.live.route] for upstream in route.upstreams}
    if "ready" in states:
        return _Finding(UrlState.PENDING, UrlReason.OLD_TASKS, "only old instances are ready")
    if "unknown" in states:
        return _Finding(UrlState.PENDING, UrlReason.CATCHING_UP, "waiting for health checks")
    if "unreachable" in states:
        message = "no instance is ready, so requests go to tasks that the servers cannot reach"
        return _Finding(UrlState.UNKNOWN, UrlReason.NO_TASKS, message)
    return _Finding(UrlState.NOT_SERVED, UrlReason.NO_TASKS, "no instance is ready")


def _list_unreachable_faults(port: _Port, report: IngressReport) -> list[RouteFault]:
    """Return a fault for each ready task of this port that the reporting host cannot connect to."""
    return [fault for fault in report.faults.get(port.key, ()) if fault.task in port.ready]


def _make_loopback_warning(host: str) -> AppWarning:
    return AppWarning(
        code=WarningCode.LOOPBACK_ONLY,
        message=f"it listens only at a loopback address on {host}, so no other host can reach it there",
        fix="let it listen on 0.0.0.0 instead of $HOST, which resolves to a loopback address on the host itself",
    )


def _is_requested_by_labels(app_routes: AppRoutes, route: IngressRoute) -> bool:
    """Return whether the app's labels explicitly ask for this port to be served.

    A label such as `HAPROXY_1_VHOST` asks for the port with the index 1. An app may also have `HAPROXY_GROUP` and no
    label with an index. Such an app asks only for its first port, because its other ports may be unused.
    """
    labels = app_routes.app.labels
    if any(name.startswith(f"HAPROXY_{route.index}_") for name in labels):
        return True
    if "HAPROXY_GROUP" not in labels:
        return False

    # Both lists are sorted by port index, so the app's first port is at the head of one of the two.
    served, refused = app_routes.exposure.routes, app_routes.exposure.refused
    first_index = min(head.index for head in (*served[:1], *refused[:1]))
    if route.index != first_index:
        return False

    prefixes = tuple(f"HAPROXY_{other.index}_" for other in (*served, *refused))
    return not any(name.startswith(prefixes) for name in labels)


def _apply_finding(url: AppUrl, finding: _Finding) -> AppUrl:
    return _replace(
        url,
        state=finding.state,
        reason=finding.reason,
        message=finding.message or url.message,
        hosts=finding.hosts,
        seconds=round(finding.seconds, 1),
    )


def _extract_settings(report: IngressReport) -> IngressFacts:
    """Return the settings of the ingress, as one host's report shows them."""
    return IngressFacts(
        public_groups=frozenset(report.groups),
        has_https=report.https_port is not None,
        http_port=report.http_port,
        https_port=report.https_port or 443,
        service_ports=report.service_ports,
        private_ports=report.private_ports,
        has_proxies=report.has_proxies,
        certified=report.certified,
        is_reported=True,
    )
