"""Brings HAProxy in line with the routes and the settings whenever either changes.

It reports the result to Marathon, and in `status.json` for `mesosctl status`.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import logging
import os
import signal
import time
from collections.abc import Sequence
from enum import Enum, auto
from pathlib import Path

import msgspec

from mesosctl.marathon_model.answers.serving import REPORT_SECONDS, RouteFault, UrlReason
from mesosctl.marathon_model.ingress import INTERNAL, IngressRoute
from mesosctl.runtime.balancing.haproxy import Haproxy, HaproxyError, write_atomically
from mesosctl.runtime.balancing.slots import assign_slots, slot_commands
from mesosctl.runtime.ingress import certificate_list, listeners
from mesosctl.runtime.ingress.acme.challenges import ChallengeServer
from mesosctl.runtime.ingress.acme.dehydrated import Dehydrated
from mesosctl.runtime.ingress.acme.renewal import CertificateRenewal
from mesosctl.runtime.ingress.configuration import ProxyBackend, backend_name, render
from mesosctl.runtime.ingress.feed import FedRoutes, RouteFeed
from mesosctl.runtime.ingress.plan import ProxyPlan, probed_addresses, report_of
from mesosctl.runtime.ingress.reachability import Reachability, TaskAddress
from mesosctl.runtime.ingress.reporter import IngressReporter
from mesosctl.runtime.ingress.settings import IngressSettings, read_identity

log = logging.getLogger(__name__)

_replace = msgspec.structs.replace


class _ProxyState(Enum):
    NOT_STARTED = auto()
    LOADED = auto()
    UNCERTAIN = auto()
    """A change has failed halfway, so the next attempt reloads."""


class IngressController:
    def __init__(self, settings_file: Path) -> None:
        self._settings_file = settings_file
        self._settings_text = b""
        self._settings = self._read_settings()
        self._identity = read_identity(settings_file, self._settings)
        Path(self._settings.work_dir).mkdir(parents=True, exist_ok=True)
        Path(self._settings.run_dir, "empty").mkdir(parents=True, exist_ok=True)
        self._changed = asyncio.Event()
        self._feed = RouteFeed(lambda: self._settings, self._changed)
        self._reporter = IngressReporter(self._feed)
        self._reachability = Reachability(self._changed)
        self._haproxy = Haproxy(self._settings)
        self._acme_client = Dehydrated()
        self._renewal = CertificateRenewal(self._settings.acme_dir, self._acme_client.order, self._changed)
        self._state = _ProxyState.NOT_STARTED
        self._layout: object = None
        """Everything about the running configuration that only a reload can change."""
        self._backends: dict[str, ProxyBackend] = {}
        self._applied: ProxyPlan | None = None
        self._own_ports: set[int] = set()
        self._listeners: dict[int, str] = {}
        """The other programs that have service ports."""
        self._refused: dict[IngressRoute, str] = {}
        self._servers_asked_at = 0.0
        self._status = b""
        self._is_stopping = False

    async def run(self) -> None:
        """Serve until SIGTERM. Raises HaproxyError and OSError."""
        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(number, self._stop)
        asyncio.get_running_loop().add_signal_handler(signal.SIGHUP, self._renewal.retry_now)
        async with ChallengeServer(lambda: self._settings, self._acme_client.challenge_answer).listening():
            await self._serve()

    async def _serve(self) -> None:
        helpers = [asyncio.create_task(self._feed.follow()), asyncio.create_task(self._reporter.run())]
        try:
            while not self._is_stopping:
                if self._haproxy.has_exited:
                    raise HaproxyError("HAProxy has exited")
                for helper in helpers:
                    if helper.done():
                        helper.result()
                self._changed.clear()
                await self._update()
                with contextlib.suppress(TimeoutError):  # files and busy ports have no events
                    await asyncio.wait_for(self._changed.wait(), 1)
        finally:
            for helper in helpers:
                helper.cancel()
            self._reachability.watch(())
            await self._renewal.stop()
            await self._haproxy.stop()

    def _stop(self) -> None:
        self._is_stopping = True
        self._changed.set()

    def _read_settings(self) -> IngressSettings:
        text = self._settings_file.read_bytes()
        if text == self._settings_text:
            return self._settings
        settings, self._settings_text = msgspec.json.decode(text, type=IngressSettings), text
        return _replace(settings, addresses=tuple(filter(listeners.is_available, settings.addresses)))

    async def _update(self) -> None:
        refusal = ""
        try:
            self._settings = self._read_settings()
            self._identity = read_identity(self._settings_file, self._settings)
            await self._apply(self._plan(self._feed.latest))
        except (HaproxyError, OSError, msgspec.MsgspecError) as error:
            if self._state is _ProxyState.NOT_STARTED:
                raise
            self._state, refusal = _ProxyState.UNCERTAIN, str(error)
            with contextlib.suppress(HaproxyError):
                await self._retire_tasks()
        await self._report(refusal)
        self._write_status(refusal or self._feed.trouble)

    def _plan(self, fed: FedRoutes) -> ProxyPlan:
        settings = self._settings
        plan = ProxyPlan(settings, fed, backends=[], faults={})
        listening = {backend.route.port for backend in self._backends.values()}
        for route in _merged(fed.routes):
            is_public = not set(route.groups).isdisjoint(settings.groups)
            if not is_public and route.groups and INTERNAL not in route.groups:
                continue  # it is meant for another load balancer
            layout, faults = _replace(route, instances=0, upstreams=()), []
            if route.port and (fault := self._port_fault(route.port, is_ours=route.port in listening)):
                layout = _replace(layout, port=None)
                faults.append(fault)
            if layout in self._refused:
                message = f"HAProxy refuses the port with the index {route.index} ({self._refused[layout][:300]})"
                faults.append(RouteFault(reason=UrlReason.REFUSED, message=message))
            elif layout.port or layout.hosts:
                present = self._backends.get(backend_name(route))
                slots = assign_slots(route, present.slots if present else ())
                plan.backends.append(ProxyBackend(layout, is_public, slots))
            if faults:
                plan.faults[route.owner] = faults
        return plan

    def _port_fault(self, port: int, *, is_ours: bool) -> RouteFault | None:
        if not self._settings.allows(port):
            message = f"port {port} is not a free one of ingress.service_ports"
            return RouteFault(reason=UrlReason.PORT_NOT_ALLOWED, message=message, port=port)
        if is_ours or not listeners.is_busy(self._settings.addresses, port):
            self._listeners.pop(port, None)
            return None
        if port not in self._listeners:
            self._listeners[port] = listeners.listener(port)
        message = f"port {port} is in use by {self._listeners[port]}"
        return RouteFault(reason=UrlReason.PORT_IN_USE, message=message, port=port)

    async def _apply(self, plan: ProxyPlan) -> None:
        settings, backends = plan.settings, plan.backends
        issued = self._renewal.select((host for backend in backends for host in backend.route.hosts), settings.acme)
        certificates = ([Path(path).read_bytes() for path in settings.certificates], issued)
        shapes = [(backend.route, backend.is_public, len(backend.slots)) for backend in backends]
        layout = (settings, certificates, shapes)
        if self._state is _ProxyState.LOADED and layout == self._layout:
            commands = [line for new in backends for line in slot_commands(self._backends.get(new.name), new)]
            if commands:
                await self._haproxy.tell(commands)
        elif not await self._reload(backends, issued):
            self._changed.set()
            return
        self._state, self._layout, self._applied = _ProxyState.LOADED, layout, plan
        self._backends = {backend.name: backend for backend in backends}
        self._renewal.start_orders(settings)

    async def _reload(self, backends: list[ProxyBackend], issued: dict[str, str]) -> bool:
        """Returns False if HAProxy has refused some routes, which the next plan leaves out."""
        settings = self._settings
        own_ports = {settings.http_port, settings.https_port} if settings.has_https else {settings.http_port}
        for port in sorted(own_ports - self._own_ports):
            if listeners.is_busy(settings.addresses, port):
                raise HaproxyError(f"another program listens at port {port}")
        certificate_list.write(settings, issued)
        if objection := await self._haproxy.objection(render(settings, backends)):
            await self._find_culprits(backends, objection)
            return False
        if self._state is not _ProxyState.NOT_STARTED:
            with contextlib.suppress(HaproxyError):
                await self._retire_tasks()
        await self._haproxy.load(render(settings, backends))
        self._own_ports = own_ports
        log.info("HAProxy has loaded a configuration with %d routes", len(backends))
        return True

    async def _report(self, refusal: str) -> None:
        if self._applied is None or self._applied.fed.revisions is None:
            self._reporter.offer(None)
            return
        self._reachability.watch(probed_addresses(self._applied), doubted=await self._failed_addresses())
        self._reporter.offer(report_of(self._applied, self._identity, self._reachability, refusal))

    async def _failed_addresses(self) -> set[TaskAddress]:
        """Those that HAProxy's checks have taken out. It is asked only every few seconds."""
        if time.monotonic() - self._servers_asked_at < REPORT_SECONDS:
            return set()
        self._servers_asked_at = time.monotonic()
        failed = await self._haproxy.failed_servers()
        return {
            slot
            for backend in self._backends.values()
            for number, slot in enumerate(backend.slots)
            if slot and (backend.name, f"s{number}") in failed
        }

    def _write_status(self, trouble: str) -> None:
        backends = self._backends.values()
        problems = [(app, note) for app, notes in self._feed.latest.problems.items() for note in notes]
        busy_ports = []
        for route, fault in self._applied.route_faults() if self._applied else ():
            problems.append((route.app, fault.message))
            if fault.reason == UrlReason.PORT_IN_USE and fault.port in self._listeners:
                busy_ports.append({"app": route.app, "port": fault.port, "program": self._listeners[fault.port]})
        document = {
            "apps": len({backend.route.app for backend in backends}),
            "tasks": sum(slot is not None for backend in backends for slot in backend.slots),
            "trouble": trouble,
            "problems": [f"{app}: {note}" for app, note in sorted(problems)],
            "busy_ports": busy_ports,
            "acme": self._renewal.report(),
        }
        if (status := msgspec.json.encode(document)) != self._status:
            with contextlib.suppress(OSError):  # a full disk must not end the service
                write_atomically(Path(self._settings.run_dir, "status.json"), status + b"\n")
                self._status = status

    async def _retire_tasks(self) -> None:
        """Update the slots of the running configuration, which is about to be replaced, or cannot be."""
        routes = {backend_name(route): route for route in _merged(self._feed.routes)}
        commands: list[str] = []
        for name, old in self._backends.items():
            slots = assign_slots(routes.get(name, old.route), old.slots)[: len(old.slots)]
            self._backends[name] = old._replace(slots=slots)
            commands += slot_commands(old, self._backends[name])
        if commands:
            await self._haproxy.tell(commands)

    async def _find_culprits(self, backends: Sequence[ProxyBackend], objection: str) -> None:
        """Note the routes that HAProxy refuses, so that the others work. Raises HaproxyError if it is none of them."""
        count = len(self._refused)
        if not await self._haproxy.objection(render(self._settings, ())):
            unchanged = {backend.route for backend in self._backends.values()}
            for backend in (backend for backend in backends if backend.route not in unchanged):
                if reason := await self._haproxy.objection(render(self._settings, [backend])):
                    self._refused[backend.route] = reason
        if len(self._refused) == count:
            raise HaproxyError(f"HAProxy refuses its configuration: {objection}")


def _merged(routes: Sequence[IngressRoute]) -> list[IngressRoute]:
    """The apps of a deployment group share the route of the first."""
    merged: dict[object, IngressRoute] = {}
    for route in routes:
        if (first := merged.setdefault(route.owner, route)) is not route:
            upstreams = first.upstreams + route.upstreams
            merged[route.owner] = _replace(first, upstreams=upstreams, instances=first.instances + route.instances)
    return list(merged.values())


def main() -> int:
    parser = argparse.ArgumentParser(prog="mesos-ingress", description="Run HAProxy for the apps of a Marathon.")
    parser.add_argument("settings", type=Path, help="the file of settings, as JSON")
    settings_file = parser.parse_args().settings
    logging.basicConfig(level=logging.INFO, format="%(levelname)s %(message)s")
    os.umask(0o077)
    try:
        asyncio.run(IngressController(settings_file).run())
    except (HaproxyError, OSError, msgspec.MsgspecError) as error:
        log.error("%s", error)
        return 1
    return 0
