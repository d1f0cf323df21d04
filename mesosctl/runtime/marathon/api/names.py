"""`/v2/names`: the DNS names and VIPs of apps and pods, which the hosts of all agents follow.

`?after=DIGEST` waits a few seconds for a change, and answers with the apps that have changed since. However many hosts
wait, the table is computed and the answer encoded once for each change. `?id=` selects one app.
"""

from __future__ import annotations

import asyncio
import contextlib
import secrets
import time
from collections.abc import Iterator

import msgspec
from aiohttp import web

from mesosctl.runtime.background import keep_running
from mesosctl.runtime.marathon.api.context import Context, answer
from mesosctl.runtime.marathon.api.rights import limited_login
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.core.structs import Instance
from mesosctl.shared.marathon_model import App, Group, RunSpec, absolute
from mesosctl.shared.marathon_model.ingress import Upstream
from mesosctl.shared.marathon_model.names import (
    DOMAIN,
    VIP_DOMAIN,
    NamedApp,
    NamedTask,
    NamesAnswer,
    TaskPort,
    VipRoute,
    label,
    lost_names,
    names_of,
    ports_of,
    task_name,
    vip_labels,
)

WAIT_SECONDS = 5.0
"""Less than a follower waits for the leader's answer."""
_RECHECK_SECONDS = 1.0
"""Readiness has no event."""
_PAUSE_SECONDS = 0.05
_MOST_REMOVED = 10_000
_EVENTS = frozenset(
    {"instance_changed_event", "instance_health_changed_event", "health_status_changed_event", "deployment_info"}
    | {"scheduler_registered_event", "scheduler_reregistered_event"}
)
_encode = msgspec.json.encode


class NameTable:
    """The apps, each with the serial number of its last change. A digest is `EPOCH.SERIAL`."""

    def __init__(self) -> None:
        self._epoch, self._serial = secrets.token_hex(8), 0
        self._apps: dict[str, tuple[int, NamedApp | None]] = {}
        self._head = NamesAnswer("", {}, complete=True, blank=True, master=None, marathon=None)
        self._answers: dict[int, bytes] = {}

    @property
    def digest(self) -> str:
        return f"{self._epoch}.{self._serial}"

    def update(self, apps: dict[str, NamedApp], head: NamesAnswer) -> bool:
        """Returns whether anything has changed."""
        if len(self._apps) > len(apps) + _MOST_REMOVED:
            self._epoch, self._apps = secrets.token_hex(8), {}
            self._head = msgspec.structs.replace(head, digest="differs")
        known = self._apps
        changed = [id for id in known.keys() | apps.keys() if id not in known or known[id][1] != apps.get(id)]
        if not changed and head == self._head:
            return False
        self._serial, self._head, self._answers = self._serial + 1, head, {}
        known |= {id: (self._serial, apps.get(id)) for id in changed}
        return True

    def since(self, digest: str) -> bytes:
        epoch, _, number = digest.partition(".")
        is_known = epoch == self._epoch and number.isascii() and number.isdigit() and len(number) < 19
        serial = int(number) if is_known and int(number) <= self._serial else -1
        if serial not in self._answers:
            if len(self._answers) > 16:
                self._answers.clear()
            apps = {
                id: msgspec.Raw(_encode(app))
                for id, (changed, app) in self._apps.items()
                if changed > serial and (app is not None or serial >= 0)
            }
            document = msgspec.structs.replace(self._head, digest=self.digest, apps=apps, complete=serial < 0)
            self._answers[serial] = _encode(document)
        return self._answers[serial]


class NameRoutes:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._table = NameTable()
        self._changed = asyncio.Event()
        self._watching: asyncio.Task[None] | None = None
        self._lost: tuple[Group | None, dict[str, dict[str, str]]] = (None, {})

    def routes(self) -> list[web.RouteDef]:
        return [web.get("/v2/names", self.list)]

    async def list(self, request: web.Request) -> web.Response:
        marathon, login, after = self._context.marathon, limited_login(request), request.query.get("after")
        if after is None or (login and login.kind != "names"):
            only = absolute(request.query["id"]) if "id" in request.query else None
            return answer(request, {"apps": self.apps(only), "attached": marathon.has_names})
        marathon.note_names()
        if self._watching is None or self._watching.done():
            self._refresh()
            self._watching = keep_running(self._watch)
        if after == self._table.digest:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(WAIT_SECONDS):
                    await self._changed.wait()
        return web.Response(body=self._table.since(after), content_type="application/json")

    async def _watch(self) -> None:
        context = self._context
        while context.core and context.core.has_names:
            subscription = context.bus.subscribe(_EVENTS, light=True)
            try:
                began = time.monotonic()
                self._refresh()
                took = time.monotonic() - began  # a large cluster has many events, and takes long
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(_RECHECK_SECONDS if context.core.deployments else WAIT_SECONDS):
                        await subscription.next()
            finally:
                context.bus.leave(subscription)
            await asyncio.sleep(max(_PAUSE_SECONDS, 4 * took))

    def _refresh(self) -> None:
        context = self._context
        url, (host, _, port) = context.master and context.master.url, context.leadership.own.rpartition(":")
        head = NamesAnswer(
            "",
            {},
            complete=True,
            blank=context.marathon.root == Group(),
            master=(url.host, url.port) if url and url.host and url.port else None,
            marathon=(host.strip("[]"), int(port)) if int(port) else None,
        )
        if self._table.update(self.apps(), head):
            self._changed.set()
            self._changed = asyncio.Event()

    def apps(self, only: str | None = None) -> dict[str, NamedApp]:
        marathon = self._context.marathon
        if self._lost[0] is not marathon.root:
            self._lost = (marathon.root, lost_names(marathon.specs.values()))
        specs = (spec for spec in marathon.specs.values() if only in (None, spec.id))
        return {spec.id: _named(marathon, spec, self._lost[1].get(spec.id, {})) for spec in specs}


def _named(marathon: Marathon, spec: RunSpec, lost: dict[str, str]) -> NamedApp:
    staying = [
        instance for instance in marathon.instances(spec.id) if instance.task and not marathon.is_leaving(instance)
    ]
    labels, problems = vip_labels(spec)
    vips = {
        (vip.name, vip.port): VipRoute(
            vip.name,
            vip.port,
            _is_checked(spec, vip.port_index),
            spec.instances,
            tuple(_upstreams(marathon, staying, vip.name, vip.port)),
        )
        for vip in labels
        if f"{vip.name}.{VIP_DOMAIN}" not in lost
    }
    return NamedApp(
        tuple(name for name in names_of(spec) if f"{name}.{DOMAIN}" not in lost),
        tuple(map(_task, marathon.instances_in_dns(spec.id))),
        tuple(vips.values()),
        (*problems, *(f"{name} is not served: it belongs to {holder}" for name, holder in lost.items())),
    )


def _is_checked(spec: RunSpec, index: int) -> bool:
    checks = spec.healthChecks if isinstance(spec, App) else ()
    return any(
        check.protocol != "COMMAND" and check.port is None and (check.portIndex or 0) == index for check in checks
    )


def _host(instance: Instance) -> str:
    assert instance.agent
    return instance.agent.address or instance.agent.host


def _host_ports(instance: Instance) -> list[int | None]:
    return [port for task in instance.tasks for port in task.ports]


def _task(instance: Instance) -> NamedTask:
    assert instance.agent
    ports = tuple(
        TaskPort(number, protocol, label(port.name or "") or None)
        for port, number in zip(ports_of(instance.app), _host_ports(instance), strict=False)
        for protocol in ("tcp", "udp")
        if number and protocol in port.protocol
    )
    return NamedTask(task_name(instance.app_id, instance.task_id, instance.agent.id), _host(instance), ports)


def _upstreams(marathon: Marathon, instances: list[Instance], name: str, port: int) -> Iterator[Upstream]:
    """Each instance by its own labels: during an upgrade, the VIP may move to another of the app's ports."""
    for instance in instances:
        for vip in vip_labels(instance.app)[0]:
            if (vip.name, vip.port) != (name, port) or not (address := _address(instance, vip.port_index)):
                continue
            if state := marathon.upstream_state(instance):
                yield Upstream(instance.task_id, *address, state)


def _address(instance: Instance, index: int) -> tuple[str, int] | None:
    """The agent and the host port, or the container's own address if the port has no host port."""
    if number := next(iter(_host_ports(instance)[index:]), None):
        return _host(instance), number
    inside = getattr(ports_of(instance.app)[index], "containerPort", None)
    return (instance.task.addresses[0], inside) if instance.task and instance.task.addresses and inside else None
