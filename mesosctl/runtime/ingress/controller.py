"""The main loop of the ingress, the HAProxy in front of Marathon's apps.

The controller keeps HAProxy's configuration up to date with Marathon's routes and with the settings file.

In each round, the controller makes a plan of what to serve. If only tasks have changed, the controller updates the
slots through HAProxy's runtime API. Otherwise it has HAProxy check and load a new configuration. Finally it tests the
host names and tasks, reports the result to Marathon, and writes `status.json` for `mesosctl status`.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import functools
import logging
import os
import secrets
import signal
import sys
import time
from collections.abc import Sequence
from enum import Enum, auto
from pathlib import Path

import msgspec

from mesosctl.runtime.background import keep_running
from mesosctl.runtime.balancing.backends import ProxyBackend, backend_name
from mesosctl.runtime.balancing.confirmer import BalancerIdentity, Confirmer
from mesosctl.runtime.balancing.haproxy import Haproxy, HaproxyError
from mesosctl.runtime.balancing.slots import assign_slots, build_slot_commands, find_down_addresses
from mesosctl.runtime.balancing.state_files import FRESH_ANSWER_SECONDS, STATUS_FILE, StatusWriter
from mesosctl.runtime.balancing.units import choose_supervisor
from mesosctl.runtime.ingress import certificate_list, listeners, proofs
from mesosctl.runtime.ingress.acme.challenges import ChallengeServer
from mesosctl.runtime.ingress.acme.dehydrated import Dehydrated
from mesosctl.runtime.ingress.acme.renewal import CertificateRenewal
from mesosctl.runtime.ingress.certificate_list import CertificateChoice
from mesosctl.runtime.ingress.configuration import KEEP_IDLE_TEST_CONFIGURATION, ProxyContext, render
from mesosctl.runtime.ingress.culprits import find_culprits
from mesosctl.runtime.ingress.exporter import render_exporter
from mesosctl.runtime.ingress.feed import RouteFeed
from mesosctl.runtime.ingress.findings import IngressFindings, list_busy_ports
from mesosctl.runtime.ingress.health import HealthUrl
from mesosctl.runtime.ingress.metrics import IngressMetrics
from mesosctl.runtime.ingress.plan import ProxyPlan
from mesosctl.runtime.ingress.planner import Planner
from mesosctl.runtime.ingress.reachability import TaskAddress
from mesosctl.runtime.ingress.reporter import IngressReporter
from mesosctl.runtime.ingress.settings import read_identity, read_settings
from mesosctl.shared.marathon_model.answers.balancers import BalancerKind
from mesosctl.shared.marathon_model.answers.serving import REPORT_SECONDS
from mesosctl.shared.marathon_model.deployment_groups import get_access_settings, resolve_members

log = logging.getLogger(__name__)

_FAILURES = (HaproxyError, OSError, msgspec.MsgspecError)


class _ProxyState(Enum):
    NOT_STARTED = auto()
    LOADED = auto()
    UNCERTAIN = auto()
    """A change has failed halfway, so the next round must reload."""


class IngressController:
    """Updates HAProxy after every change of the routes, the settings or the certificates."""

    def __init__(self, settings_file: Path) -> None:
        self._settings_file = settings_file
        self._settings = read_settings(settings_file)
        self._identity = read_identity(settings_file, self._settings)
        """The name and address under which this ingress host reports to Marathon."""
        Path(self._settings.work_dir).mkdir(parents=True, exist_ok=True)
        Path(self._settings.run_dir, "empty").mkdir(parents=True, exist_ok=True)

        self._changed = asyncio.Event()
        self._feed = RouteFeed(lambda: self._settings, self._changed)
        self._reporter = IngressReporter(self._feed)
        self._findings = IngressFindings(self._changed)

        self._supervisor = choose_supervisor(self._settings.run_dir)
        self._haproxy = Haproxy(self._settings.haproxy, self._settings.run_dir, self._supervisor)
        self._confirmer = Confirmer(BalancerKind.INGRESS, self._feed, self._haproxy, self._identify)
        self._acme_client = Dehydrated()
        self._renewal = CertificateRenewal(self._settings.acme_dir, self._acme_client.order, self._changed)
        self._planner = Planner(self._renewal.select_names)

        self._probe_token = secrets.token_hex(16)
        self._can_keep_idle = True
        """Whether this HAProxy knows the option that keeps idle connections open during a reload."""
        self._has_exporter = True
        self._state = _ProxyState.NOT_STARTED
        self._applied: ProxyPlan | None = None
        """The plan that HAProxy loaded last, with the slots as they are now."""
        self._health = HealthUrl(self._settings.run_dir, self._haproxy, self._feed, lambda: self._applied)
        self._metrics = IngressMetrics(self._settings.run_dir, self._haproxy, self._renewal, lambda: self._applied)

        self._hosts_to_retest: set[str] = set()
        """The host names that a reload may have affected, and that must be tested again."""
        self._down_servers_fetched_at = 0.0
        self._status_writer = StatusWriter()
        self._is_stopping = False

    async def run(self) -> None:
        """Run HAProxy and the server for ACME challenges until SIGTERM or SIGINT.

        SIGHUP makes the controller ask the ACME server again for certificates that it failed to get. Raises
        HaproxyError or OSError.
        """
        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(number, self._stop)
        asyncio.get_running_loop().add_signal_handler(signal.SIGHUP, self._renewal.retry_now)

        await self._supervisor.install()
        self._can_keep_idle = not await self._haproxy.check_configuration(KEEP_IDLE_TEST_CONFIGURATION)
        if error := await self._haproxy.check_configuration(render_exporter(self._settings.run_dir)):
            log.warning("requests are not counted, because this HAProxy has no Prometheus exporter: %s", error)
            self._has_exporter = False
        async with ChallengeServer(lambda: self._settings, self._acme_client.challenge_answer).listen():
            await self._serve()

    async def _serve(self) -> None:
        """Update HAProxy after each change and once a second, until the controller is stopped."""
        helpers = [
            keep_running(self._feed.follow),
            keep_running(self._reporter.run),
            keep_running(self._confirmer.run),
            keep_running(self._health.watch),
            keep_running(self._metrics.watch),
        ]
        try:
            await self._resume()
            while not self._is_stopping:
                await self._update_and_wait()

            if await self._supervisor.is_final_stop():
                # Tasks still come and go while an outer load balancer notices the stop.
                closes_at = time.monotonic() + await self._health.announce_stop()
                while time.monotonic() < closes_at:
                    await self._update_and_wait()
        finally:
            for helper in helpers:
                helper.cancel()
            self._findings.stop()
            await self._renewal.stop()
            if await self._supervisor.is_final_stop():
                await self._haproxy.stop()

    async def _update_and_wait(self) -> None:
        if self._haproxy.has_exited:
            log.warning("HAProxy has exited")
            self._state = _ProxyState.UNCERTAIN
        self._changed.clear()
        # A check of an edit waits until this file is newer than the settings. The kernel's file times lag slightly.
        began, marker = time.time() - 0.05, Path(self._settings.run_dir, "applied")
        await self._update_once()
        with contextlib.suppress(OSError), marker.open("a"):
            os.utime(marker, (began, began))

        # Changed files and freed ports cause no event, so poll for them.
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._changed.wait(), 1)

    async def _resume(self) -> None:
        """Prepare to continue the work of an earlier controller, if its HAProxy still serves."""
        if worker := await self._haproxy.find_worker():
            self._planner.inherit(listeners.list_ports_of(worker), await self._haproxy.read_slots())
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._changed.wait(), FRESH_ANSWER_SECONDS)

    def _stop(self) -> None:
        self._is_stopping = True
        self._changed.set()

    async def _update_once(self) -> None:
        """Read the settings, apply the current plan, and report the result.

        If the update fails after HAProxy has started, HAProxy keeps its old configuration. Tasks that have started or
        stopped are still added to or removed from the slots of that configuration.
        """
        failure = ""
        try:
            self._read_settings()
            await self._apply_plan()
        except _FAILURES as error:
            if self._state is _ProxyState.NOT_STARTED:
                raise
            self._state, failure = _ProxyState.UNCERTAIN, str(error)
            await self._refresh_running_slots()
        assert self._applied is not None
        await self._test_and_report(self._applied, failure)

    def _identify(self) -> BalancerIdentity:
        own = self._identity
        return BalancerIdentity(own.name, own.ip or own.address, self._settings.http_port, peers=own.hosts)

    def _read_settings(self) -> None:
        # Keep the old object if nothing has changed, because the feed reconnects whenever it sees a new settings
        # object.
        if (settings := read_settings(self._settings_file)) != self._settings:
            self._settings = settings
        self._identity = read_identity(self._settings_file, self._settings)

    async def _apply_plan(self) -> None:
        """Make a plan and apply it: through the runtime API if only tasks have changed, and by a reload otherwise."""
        plan, previous_plan = self._make_plan(), self._applied
        # A plan's `layout` holds everything that only a reload can change.
        if previous_plan and self._state is _ProxyState.LOADED and plan.layout == previous_plan.layout:
            await self._change_slots(previous_plan.backends, plan.backends)
        else:
            plan = await self._drop_refused_parts(plan)
            await self._reload(plan)
            self._hosts_to_retest |= _find_affected_hosts(previous_plan, plan)

        self._state, self._applied = _ProxyState.LOADED, plan
        self._confirmer.note_applied(plan.from_marathon.notice, plan.backends)
        self._renewal.start_orders(plan.settings)

    def _make_plan(self) -> ProxyPlan:
        return self._planner.make_plan(self._settings, self._feed.latest, self._applied)

    async def _change_slots(self, old: Sequence[ProxyBackend], new: Sequence[ProxyBackend]) -> None:
        """Change the tasks in the backends' server slots through HAProxy's runtime API."""
        old_by_name = {backend.name: backend for backend in old}
        commands: list[str] = []
        for backend in new:
            commands += build_slot_commands(old_by_name[backend.name], backend)
        if commands:
            await self._haproxy.run_commands(commands)

    async def _drop_refused_parts(self, plan: ProxyPlan) -> ProxyPlan:
        """Return a plan that HAProxy accepts, by leaving out the routes and certificates that HAProxy refuses.

        Raises HaproxyError if HAProxy still refuses the configuration when nothing more can be left out.
        """
        while haproxy_error := await self._check_configuration(plan, plan.certificates, plan.backends):
            culprits = await find_culprits(plan, functools.partial(self._check_configuration, plan))
            has_new_culprit = not culprits.keys() <= self._planner.refused.keys()
            if not has_new_culprit:
                raise HaproxyError(f"HAProxy refuses its configuration: {haproxy_error}")
            # The planner leaves out everything in `refused`.
            self._planner.refused |= culprits
            plan = self._make_plan()
        return plan

    async def _check_configuration(
        self, plan: ProxyPlan, certificates: CertificateChoice, backends: Sequence[ProxyBackend]
    ) -> str:
        """Have HAProxy check a configuration with these certificates and backends. Return its error, or "" if none."""
        certificate_list.write(plan.settings.run_dir, certificates)
        return await self._haproxy.check_configuration(render(self._make_context(plan), backends))

    def _make_context(self, plan: ProxyPlan) -> ProxyContext:
        return ProxyContext(plan.settings, plan.ports, self._probe_token, self._can_keep_idle, self._has_exporter)

    async def _reload(self, plan: ProxyPlan) -> None:
        """Load the configuration of `plan`. `_check_configuration` has already written its list of certificates."""
        await self._refresh_running_slots(is_reloading=True)
        async with self._metrics.count_across_reload():
            await self._haproxy.load(render(self._make_context(plan), plan.backends))
        log.info("HAProxy has loaded a configuration with %d routes", len(plan.backends))
        for trouble in plan.troubles:
            log.error("%s", trouble)

    async def _refresh_running_slots(self, *, is_reloading: bool = False) -> None:
        """Update the tasks in the configuration that HAProxy is running now.

        This is needed just before a reload, and while a new configuration cannot be loaded.

        If an app has changed its route, stopped tasks are removed from its backend, but new tasks are not added. The
        running configuration still has the old names, paths and restrictions, which must not apply to the new tasks.
        """
        if self._applied is None:
            return

        # Index Marathon's latest routes by backend. Several apps may share host names, as in a blue-green deployment.
        # `resolve_members` then gives the route of each such app the tasks of all of them.
        routes = {backend_name(member.route): member.route for member in resolve_members(self._feed.routes)}
        old_backends, new_backends = self._applied.backends, []
        for backend in old_backends:
            route = routes.get(backend.name, backend.route)
            # Without a reload, a backend cannot get more slots than it has.
            slots = assign_slots(route, backend.slots)[: len(backend.slots)]
            has_same_access = get_access_settings(route) == get_access_settings(backend.route)
            if not (has_same_access and backend.route.claims <= route.claims):
                slots = tuple(slot if slot in backend.slots else None for slot in slots)
            # Marathon switches a route together with all its tasks, and keeps the old ones for the old worker.
            if is_reloading and not any(slots):
                slots = backend.slots
            new_backends.append(backend._replace(slots=slots))

        self._applied = self._applied._replace(backends=new_backends)
        notice = self._feed.latest.notice
        with contextlib.suppress(HaproxyError):
            await self._change_slots(old_backends, new_backends)
            if self._state is _ProxyState.UNCERTAIN and new_backends != old_backends:
                self._confirmer.note_applied(notice, new_backends)

    async def _test_and_report(self, plan: ProxyPlan, failure: str) -> None:
        """Start testing the applied plan, and report its state to Marathon and to `mesosctl status`.

        `failure` is the reason why a newer plan could not be applied, or "".
        """
        served = proofs.list_served_names(plan, self._probe_token)
        hosts_to_retest, self._hosts_to_retest = self._hosts_to_retest, set()
        self._findings.watch(
            plan, served, hosts_to_retest=hosts_to_retest, tasks_to_retest=await self._fetch_failed_tasks(plan)
        )
        self._findings.failing_requests = self._metrics.describe_failing_apps()

        # A revision is Marathon's version stamp on a route, and a report tells Marathon which revisions are served.
        # There are no revisions if the routes were read from disk.
        if plan.from_marathon.revisions is None:
            self._reporter.set_report(None)
        else:
            self._reporter.set_report(
                self._findings.make_report(plan, self._identity, failure, self._renewal.list_failures())
            )

        self._status_writer.write(self._settings.run_dir, proofs.SERVED_FILE, served)
        self._status_writer.write(self._settings.run_dir, STATUS_FILE, self._make_status(plan, failure))

    async def _fetch_failed_tasks(self, plan: ProxyPlan) -> set[TaskAddress]:
        """Return the tasks that HAProxy's own checks have taken out of service.

        HAProxy is asked only every few seconds. In between, this returns an empty set.
        """
        if time.monotonic() - self._down_servers_fetched_at < REPORT_SECONDS:
            return set()
        self._down_servers_fetched_at = time.monotonic()
        failed = await self._haproxy.list_down_servers()
        return {slot for backend in plan.backends for slot in find_down_addresses(backend, failed)}

    def _make_status(self, plan: ProxyPlan, failure: str) -> dict[str, object]:
        """Return the content of `status.json`."""
        # `troubles` are problems of the ingress itself, and only the first is shown. The key "problems" is for single
        # apps.
        troubles = (failure, *self._findings.list_host_troubles(plan), self._feed.trouble)
        return {
            "apps": len({route.app for route in plan.served}),
            "tasks": len({(backend.route.owner, slot) for backend in plan.backends for slot in backend.slots if slot}),
            "trouble": next(filter(None, troubles), ""),
            "problems": self._findings.list_app_problems(plan, self._identity.name),
            "busy_ports": list_busy_ports(plan, self._planner.port_holders),
            "acme": self._renewal.make_status(),
        }


def _find_affected_hosts(old: ProxyPlan | None, new: ProxyPlan) -> set[str]:
    """Return the host names whose routing or certificate may differ after a reload from `old` to `new`."""
    if old is None:
        return set()

    old_routes = {backend.route for backend in old.backends}
    new_routes = {backend.route for backend in new.backends}
    affects_all = (old.settings, old.ports, old.certificates) != (new.settings, new.ports, new.certificates)
    affected_routes = new_routes if affects_all else old_routes.symmetric_difference(new_routes)
    return {host for route in affected_routes for host in route.hosts}


async def _probe_running_ingress(settings_file: Path) -> None:
    """Test each host name of the running ingress, and print the results as JSON."""
    file = Path(read_settings(settings_file).run_dir, proofs.SERVED_FILE)
    results = await proofs.probe_all(msgspec.json.decode(file.read_bytes(), type=proofs.ServedNames))
    sys.stdout.buffer.write(msgspec.json.encode({"names": results}) + b"\n")


def main() -> int:
    parser = argparse.ArgumentParser(prog="mesos-ingress", description="Run HAProxy for the apps of a Marathon.")
    parser.add_argument("settings", type=Path, help="the file of settings, as JSON")
    parser.add_argument("--probe", action="store_true", help="try each host name of the running ingress, and exit")
    arguments = parser.parse_args()

    logging.basicConfig(level=logging.INFO, format="%(levelname)s %(message)s")
    os.umask(0o077)

    try:
        asyncio.run(
            _probe_running_ingress(arguments.settings)
            if arguments.probe
            else IngressController(arguments.settings).run()
        )
    except _FAILURES as error:
        log.error("%s", error)
        return 1
    return 0
