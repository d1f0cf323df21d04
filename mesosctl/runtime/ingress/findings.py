"""Tests what the ingress's HAProxy is serving, and turns the results into reports for Marathon and `mesosctl status`.

After each change of the plan, two kinds of tests run in the background:

- Each host name is requested from HAProxy, to check that it gets the right certificate and backend.
- This host connects to each task, to check that the task is reachable.

A failed test becomes a `RouteFault`. The plan has faults of its own, such as an occupied port.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterator, Mapping

import msgspec

from mesosctl.runtime.ingress.certificate_list import is_address
from mesosctl.runtime.ingress.plan import ProxyPlan
from mesosctl.runtime.ingress.proofs import ProbeFailure, ServedName, ServedNames, find_route_failure
from mesosctl.runtime.ingress.reachability import TaskAddress, TaskContact, find_contact_error
from mesosctl.runtime.ingress.settings import IngressIdentity
from mesosctl.runtime.ingress.trials import BackgroundTests
from mesosctl.shared.marathon_model.answers.serving import IngressReport, RouteFault, UrlReason, route_key
from mesosctl.shared.marathon_model.ingress import IngressRoute, Upstream

_MAX_MESSAGE_CHARACTERS = 400


class IngressFindings:
    """The tests of the served host names and tasks, and their current results."""

    def __init__(self, changed: asyncio.Event) -> None:
        self.failing_requests: dict[str, str] = {}
        """A message for each app whose clients mostly get errors."""
        self._served: ServedNames | None = None
        self._name_tests = BackgroundTests[ServedName, ProbeFailure](self._test_name, changed)
        self._task_tests = BackgroundTests[TaskContact, str](find_contact_error, changed)

    def watch(
        self,
        plan: ProxyPlan,
        served: ServedNames,
        *,
        hosts_to_retest: Collection[str],
        tasks_to_retest: Collection[TaskAddress],
    ) -> None:
        """Start testing the host names and tasks that are new in `plan`, which HAProxy has just applied.

        `served` lists the plan's host names, with the address at which to request them. A name or task that has already
        passed is tested again only if it is in `hosts_to_retest` or `tasks_to_retest`.
        """
        self._served = served
        self._name_tests.watch(
            set(served.names), to_retest=[name for name in served.names if name.host in hosts_to_retest]
        )
        contacts = {
            _make_task_contact(route, upstream) for route in _find_routes_to_test(plan) for upstream in route.upstreams
        }
        self._task_tests.watch(
            contacts, to_retest=[contact for contact in contacts if contact.address in tasks_to_retest]
        )

    def stop(self) -> None:
        """Cancel all tests."""
        self._name_tests.watch(set())
        self._task_tests.watch(set())

    def make_report(
        self, plan: ProxyPlan, identity: IngressIdentity, refusal: str, failed_orders: dict[str, str]
    ) -> IngressReport:
        """Return the report for Marathon: which revision of each route this host serves, and the faults of each route.

        A revision is Marathon's version stamp on a route. By sending the revision back, this host confirms that it has
        applied that version. `refusal` is the reason why HAProxy does not accept a newer plan, or "". `failed_orders`
        describes the ACME certificates that could not be obtained.
        """
        settings = plan.settings
        keys = {_make_route_key(route) for route in plan.from_marathon.routes}
        revisions = {key: revision for key, revision in (plan.from_marathon.revisions or {}).items() if key in keys}
        # A revision's field `tasks` is a digest of the route's tasks. While a route's tests are unfinished, report an
        # empty digest, so that Marathon keeps waiting for the results.
        untested_keys = {_make_route_key(route) for route in self._find_untested_routes(plan)}
        for key in revisions.keys() & untested_keys:
            revisions[key] = msgspec.structs.replace(revisions[key], tasks="")

        faults: dict[str, list[RouteFault]] = {}
        for route, fault in (*plan.route_faults(), *self._find_name_faults(plan), *self._find_task_faults(plan)):
            faults.setdefault(_make_route_key(route), []).append(fault)
        for key, upstreams in plan.from_marathon.unresolved.items():
            for upstream in upstreams:
                faults.setdefault(key, []).append(
                    _make_unreachable_fault(upstream.task, f"cannot resolve {upstream.host}")
                )

        return IngressReport(
            host=identity.name,
            address=identity.address,
            hosts=identity.hosts,
            http_port=settings.http_port,
            https_port=settings.https_port if settings.has_https else None,
            groups=settings.groups,
            service_ports=settings.service_ports,
            private_ports=settings.policy.private_ports,
            has_proxies=bool(settings.policy.trusted_proxies),
            revisions=revisions,
            faults={key: tuple(route_faults) for key, route_faults in faults.items()},
            loopback_only={
                key: tuple(task.task for task in tasks) for key, tasks in plan.from_marathon.loopback_only.items()
            },
            uncertified=frozenset(_find_uncertified_names(plan)),
            certified=tuple(plan.certificates.by_name) if settings.has_https and not settings.acme else None,
            failed_orders=failed_orders,
            failing_requests=self.failing_requests,
            refusal=refusal[:_MAX_MESSAGE_CHARACTERS],
        )

    def list_host_troubles(self, plan: ProxyPlan) -> list[str]:
        """Return messages about what is wrong with this ingress host itself, as opposed to single apps."""
        # A failure with `is_taken` means that requests for the host name go to another app. That is a conflict between
        # apps, not a problem of this host.
        failures = self._name_tests.failures.values()
        return [*plan.troubles, *sorted(failure.message for failure in failures if not failure.is_taken)]

    def list_app_problems(self, plan: ProxyPlan, host: str) -> list[str]:
        """Return messages about the problems of single apps, as seen from the ingress host named `host`.

        Problems that keep clients from reaching an app come first, because `mesosctl status` shows only a few.
        """
        unreachable: dict[IngressRoute, list[RouteFault]] = {}
        for route, fault in self._find_task_faults(plan):
            unreachable.setdefault(route, []).append(fault)

        outages = [
            f"{route.app}: {host} cannot reach {len(faults)} of its {len(route.upstreams)} tasks: {faults[0].message}"
            for route, faults in unreachable.items()
        ]
        outages += [f"{route.app}: {fault.message}" for route, fault in self._find_name_faults(plan)]
        # The plan's faults that have a host name all mean that the HTTP or HTTPS port is occupied. `list_host_troubles`
        # already reports an occupied port, so those faults are skipped here.
        outages += [f"{route.app}: {fault.message}" for route, fault in plan.route_faults() if not fault.host_name]
        outages += [f"{app}: on {host}, {message}" for app, message in self.failing_requests.items()]

        other_problems = [f"{app}: {note}" for app, notes in plan.from_marathon.problems.items() for note in notes]
        return [*sorted(outages), *sorted(other_problems)]

    async def _test_name(self, name: ServedName) -> ProbeFailure | None:
        assert self._served is not None
        return await find_route_failure(self._served, name)

    def _find_untested_routes(self, plan: ProxyPlan) -> Iterator[IngressRoute]:
        """Yield the routes with a host name or a task that has not been tested yet."""
        yield from (route for route, _ in _find_routes_for_names(plan, self._name_tests.untried))
        if not self._task_tests.untried:
            return
        for route in _find_routes_to_test(plan):
            if any(_make_task_contact(route, upstream) in self._task_tests.untried for upstream in route.upstreams):
                yield route

    def _find_name_faults(self, plan: ProxyPlan) -> Iterator[tuple[IngressRoute, RouteFault]]:
        """Yield a route and a fault for each host name that has failed its test."""
        for route, name in _find_routes_for_names(plan, self._name_tests.failures.keys()):
            failure = self._name_tests.failures[name]
            reason = UrlReason.TAKEN if failure.is_taken else UrlReason.MISROUTED
            yield (
                route,
                RouteFault(reason=reason, message=failure.message[:_MAX_MESSAGE_CHARACTERS], host_name=name.host),
            )

    def _find_task_faults(self, plan: ProxyPlan) -> Iterator[tuple[IngressRoute, RouteFault]]:
        """Yield a route and a fault for each task that this host cannot reach."""
        if not self._task_tests.failures:
            return
        for route in _find_routes_to_test(plan):
            for upstream in route.upstreams:
                if error := self._task_tests.failures.get(_make_task_contact(route, upstream)):
                    yield route, _make_unreachable_fault(upstream.task, f"{error} at {upstream.host}:{upstream.port}")


def list_busy_ports(plan: ProxyPlan, holders: Mapping[int, str]) -> list[dict[str, object]]:
    """Return the apps' ports that other programs occupy, each with its app and that program.

    `holders` has a description of the occupying program, by port.
    """
    busy_ports: list[dict[str, object]] = []
    for route, fault in plan.route_faults():
        if fault.reason == UrlReason.PORT_IN_USE and fault.port is not None and fault.port in holders:
            busy_ports.append({"app": route.app, "port": fault.port, "program": holders[fault.port]})
    return busy_ports


def _make_route_key(route: IngressRoute) -> str:
    return route_key(route.app, route.index)


def _find_routes_for_names(plan: ProxyPlan, names: Collection[ServedName]) -> Iterator[tuple[IngressRoute, ServedName]]:
    """Yield each served route that has one of `names`, together with that name.

    Several routes can have the same name, such as the blue and the green version of an app in a blue-green deployment.
    """
    by_url = {(name.host, name.path): name for name in names}
    if not by_url:
        return
    for route in plan.served:
        for url in ((host, path) for host in route.hosts for path in route.paths or ["/"]):
            if url in by_url:
                yield route, by_url[url]


def _find_routes_to_test(plan: ProxyPlan) -> Iterator[IngressRoute]:
    """Yield the served routes whose tasks must be tested. Marathon marks them by setting `probed` in their revision."""
    revisions = plan.from_marathon.revisions or {}
    for route in plan.served:
        if (revision := revisions.get(_make_route_key(route))) and revision.probed:
            yield route


def _make_task_contact(route: IngressRoute, upstream: Upstream) -> TaskContact:
    """Return how to test a task.

    If the route's protocol is known, the test sends a request in that protocol. Otherwise it only opens a connection.
    """
    address = (upstream.host, upstream.port)
    if route.hosts:
        return TaskContact(address, protocol=route.protocol, host_name=route.hosts[0])
    # For a route without host names, the protocol "http1" is only the default value, and the task may speak anything.
    return TaskContact(address, protocol="h2" if route.protocol == "h2" else "")


def _make_unreachable_fault(task: str, message: str) -> RouteFault:
    return RouteFault(reason=UrlReason.TASKS_UNREACHABLE, message=message[:_MAX_MESSAGE_CHARACTERS], task=task)


def _find_uncertified_names(plan: ProxyPlan) -> Iterator[str]:
    """Yield the served host names that have no certificate and will not get one through ACME."""
    settings = plan.settings
    if not settings.has_https:
        return
    for name in (host for backend in plan.backends for host in backend.route.hosts):
        is_ordered = settings.acme and settings.acme.allows(name)
        if not (is_ordered or is_address(name) or plan.certificates.find_matching(name)):
            yield name
