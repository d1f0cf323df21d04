"""The handler of `/v2/names` in Marathon's REST API, which lists the DNS names and VIPs of apps and pods.

Every agent host runs a DNS service that serves these names and VIPs. The service long-polls this endpoint with
`?after=DIGEST`, where the digest identifies the state that the service already has. The response contains the apps that
have changed since that state.

`NameTable` holds the names of all apps. After a change, the table is computed and encoded once, and all waiting hosts
get the same response.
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
from mesosctl.runtime.marathon.api.balancers import read_polling_host
from mesosctl.runtime.marathon.api.context import Context, Endpoint, make_json_response
from mesosctl.runtime.marathon.api.rights import get_non_admin_login
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.core.structs import Instance
from mesosctl.shared.marathon_model import App, Group, RunSpec, make_absolute
from mesosctl.shared.marathon_model.ingress import Upstream
from mesosctl.shared.marathon_model.names import (
    DOMAIN,
    VIP_DOMAIN,
    NamedApp,
    NamedTask,
    NamesAnswer,
    TaskPort,
    VipRoute,
    collect_name_claims,
    find_lost_names,
    list_valid_vips,
    make_dns_label,
    names_of,
    ports_of,
    task_name,
    vip_labels,
)

WAIT_SECONDS = 5.0
"""How long a polling request waits for the names to change.

The request may have been forwarded by a Marathon that is not the leader. This wait must be shorter than that Marathon's
timeout.
"""
_RECHECK_SECONDS = 1.0
"""How often the table is recomputed during a deployment, because a task that becomes ready causes no event."""
_MIN_PAUSE_SECONDS = 0.05
_MAX_REMOVED_APPS = 10_000
"""How many removed apps the table remembers before it starts afresh (with a new epoch, see `NameTable`)."""
_EVENTS = frozenset(
    {"instance_changed_event", "instance_health_changed_event", "health_status_changed_event", "deployment_info"}
    | {"scheduler_registered_event", "scheduler_reregistered_event"}
)
"""The events after which the names may have changed."""
_encode = msgspec.json.encode


class NameTable:
    """Remembers when each app's names last changed, so that a polling host can be sent only the differences.

    Every update that changes something gets the next serial number. A digest has the form `EPOCH.SERIAL`. The epoch is
    a random string that is chosen whenever the table starts empty, as after a change of leader. A client with a digest
    from another epoch gets the whole table.
    """

    def __init__(self) -> None:
        self._epoch, self._serial = secrets.token_hex(8), 0
        self._apps: dict[str, tuple[int, NamedApp | None]] = {}
        """For each app's id, the serial number of the app's last change, and its names. The names of a removed app are
        None.
        """
        self._response_template = NamesAnswer("", {}, complete=True, blank=True, master=None, marathon=None)
        """A response without apps. It supplies the other fields of every response, such as the leaders' addresses."""
        self._encoded_responses: dict[int, bytes] = {}
        """The encoded responses for the current state, by the serial number in the client's digest."""

    @property
    def digest(self) -> str:
        return f"{self._epoch}.{self._serial}"

    def update(self, apps: dict[str, NamedApp], template: NamesAnswer) -> bool:
        """Replace the table's content, and return whether anything has changed.

        `template` is a response without apps. It supplies the other fields, such as the leaders' addresses.
        """
        if len(self._apps) > len(apps) + _MAX_REMOVED_APPS:
            # The table has too many entries for removed apps. Empty it and begin a new epoch, so that it does not grow
            # forever. Storing a template with a dummy digest makes the comparison below find a difference, so that this
            # update counts as a change.
            self._epoch, self._apps = secrets.token_hex(8), {}
            self._response_template = msgspec.structs.replace(template, digest="differs")

        changed: list[str] = []
        for id in self._apps.keys() | apps.keys():
            if id in self._apps:
                _, known_names = self._apps[id]
                if known_names == apps.get(id):
                    continue
            changed.append(id)
        if not changed and template == self._response_template:
            return False

        self._serial += 1
        self._response_template = template
        self._encoded_responses = {}
        self._apps |= {id: (self._serial, apps.get(id)) for id in changed}
        return True

    def encode_changes_since(self, digest: str) -> bytes:
        """Return the JSON response with the apps that have changed since the state that `digest` identifies.

        Removed apps are sent as null. If this table has not issued the digest, the response has all existing apps and
        is marked `complete`.
        """
        epoch, _, number = digest.partition(".")
        # Limit the digits, so that a huge number cannot make `int` slow. An unknown digest gets the serial number -1,
        # which is before every change.
        is_known = epoch == self._epoch and number.isascii() and number.isdigit() and len(number) < 19
        serial = int(number) if is_known and int(number) <= self._serial else -1

        if serial not in self._encoded_responses:
            # Bound the cache. Usually all clients have the same few serial numbers.
            if len(self._encoded_responses) > 16:
                self._encoded_responses.clear()

            is_complete = serial < 0
            apps: dict[str, msgspec.Raw] = {}
            for id, (changed_serial, app) in self._apps.items():
                # A complete response need not mention the removed apps.
                if changed_serial > serial and not (is_complete and app is None):
                    apps[id] = msgspec.Raw(_encode(app))
            document = msgspec.structs.replace(
                self._response_template, digest=self.digest, apps=apps, complete=is_complete
            )
            self._encoded_responses[serial] = _encode(document)
        return self._encoded_responses[serial]


class NameRoutes(Endpoint):
    """Serves `/v2/names`, and keeps the `NameTable` up to date for as long as hosts poll it."""

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._table = NameTable()
        self._changed = asyncio.Event()
        self._watching: asyncio.Task[None] | None = None
        self._lost_names_cache: tuple[Group | None, dict[str, dict[str, str]]] = (None, {})
        """The root group for which `find_lost_names` was last called, and the result.

        If two apps ask for the same name, one app gets the name. For the other app, the name is "lost".
        """
        self._claimants: dict[str, set[str]] = {}
        """The ids of the apps that ask for each name in that root group."""

    def routes(self) -> list[web.RouteDef]:
        return [web.get("/v2/names", self.list)]

    async def list(self, request: web.Request) -> web.Response:
        """Respond with the names of all apps, or with `?id=` of one app.

        With `?after=DIGEST`, respond only with the changes since that digest. If there are none yet, wait up to
        `WAIT_SECONDS` for a change. For users other than admins and the hosts' DNS services, `after` is ignored.
        """
        marathon = self._context.marathon
        login = get_non_admin_login(request)  # None for an admin
        after = request.query.get("after")
        if after is None or (login and login.kind != "names"):
            only_id = make_absolute(request.query["id"]) if "id" in request.query else None
            return make_json_response(
                request, {"apps": self.compute_app_names(only_id), "attached": marathon.has_names}
            )

        marathon.note_names(read_polling_host(request))
        if self._watching is None or self._watching.done():
            self._refresh_table()
            self._watching = keep_running(self._keep_table_current)

        if after == self._table.digest:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(WAIT_SECONDS):
                    await self._changed.wait()
        return web.Response(body=self._table.encode_changes_since(after), content_type="application/json")

    async def _keep_table_current(self) -> None:
        """Refresh the table after each relevant event, and periodically, while this Marathon leads and hosts poll."""
        context = self._context
        while context.core and context.core.has_names:
            subscription = context.bus.subscribe(_EVENTS, light=True)
            try:
                began = time.monotonic()
                self._refresh_table()
                # In a large cluster, events never stop and a refresh is slow. The loop therefore pauses for four times
                # as long as the refresh took, and so uses at most a fifth of the CPU.
                refresh_seconds = time.monotonic() - began
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(_RECHECK_SECONDS if context.core.deployments else WAIT_SECONDS):
                        await subscription.next()
            finally:
                context.bus.unsubscribe(subscription)
            await asyncio.sleep(max(_MIN_PAUSE_SECONDS, 4 * refresh_seconds))

    def _refresh_table(self) -> None:
        """Recompute the table, and wake up the waiting requests if it has changed."""
        context = self._context
        master_url = context.master and context.master.url
        host, _, port = context.leadership.own.rpartition(":")  # this Marathon's own address
        template = NamesAnswer(
            digest="",
            apps={},
            complete=True,
            blank=context.marathon.root == Group(),  # whether Marathon has no state at all
            master=(master_url.host, master_url.port) if master_url and master_url.host and master_url.port else None,
            marathon=(host.strip("[]"), int(port)) if int(port) else None,
            notice=context.marathon.departures.notice,
        )

        if self._table.update(self.compute_app_names(), template):
            self._changed.set()
            self._changed = asyncio.Event()

    def compute_app_names(self, only_id: str | None = None) -> dict[str, NamedApp]:
        """Return the DNS names, tasks and VIPs of each app and pod, or only of `only_id`."""
        marathon = self._context.marathon
        cached_root, lost_names = self._lost_names_cache
        if cached_root is not marathon.root:
            lost_names = find_lost_names(marathon.specs.values())
            self._lost_names_cache = (marathon.root, lost_names)
            self._claimants = {}
            for spec in marathon.specs.values():
                for claim in collect_name_claims(spec):
                    self._claimants.setdefault(claim.name, set()).add(spec.id)

        specs = [spec for spec in marathon.specs.values() if only_id in (None, spec.id)]
        for spec in () if only_id else marathon.departing.values():
            if all(self._claimants.get(claim.name, set()) <= {spec.id} for claim in collect_name_claims(spec)):
                specs.append(spec)
        return {
            spec.id: _build_named_app(marathon, spec, lost_names.get(spec.id, {}), self._claimants) for spec in specs
        }


def _build_named_app(
    marathon: Marathon, spec: RunSpec, lost_to: dict[str, str], claimants: dict[str, set[str]]
) -> NamedApp:
    """Return the DNS names, tasks and VIPs of one app or pod, with a message for each name that cannot be served.

    `lost_to` has the names that this app asks for but does not get. It maps each such name to the id of the app that
    gets the name.

    A VIP that only old instances have is served until they stop, or until another app is among its `claimants`.
    """
    staying_instances = [
        instance for instance in marathon.instances(spec.id) if instance.task and not marathon.is_leaving(instance)
    ]

    versions = {instance.app.version: instance.app for instance in staying_instances} | {spec.version: spec}
    vips: dict[tuple[str, int], VipRoute] = {}
    for _, version in sorted(versions.items(), reverse=True):
        for vip in list_valid_vips(version):
            name = f"{vip.name}.{VIP_DOMAIN}"
            is_own = name not in lost_to and spec.id in claimants.setdefault(name, {spec.id})
            if is_own and (vip.name, vip.port) not in vips:
                vips[vip.name, vip.port] = VipRoute(
                    name=vip.name,
                    port=vip.port,
                    checked=_has_health_check(version, vip.port_index),
                    instances=spec.instances,
                    upstreams=tuple(_find_upstreams(marathon, staying_instances, vip.name, vip.port)),
                )

    _, problems = vip_labels(spec)
    return NamedApp(
        names=tuple(name for name in names_of(spec) if f"{name}.{DOMAIN}" not in lost_to),
        tasks=tuple(map(_build_named_task, marathon.instances_in_dns(spec.id))),
        vips=tuple(vips.values()),
        problems=(*problems, *(f"{name} is not served: it belongs to {holder}" for name, holder in lost_to.items())),
    )


def _has_health_check(spec: RunSpec, index: int) -> bool:
    """Return whether the app has a health check that connects to the port with this index."""
    checks = spec.healthChecks if isinstance(spec, App) else ()
    return any(
        check.protocol != "COMMAND" and check.port is None and (check.portIndex or 0) == index for check in checks
    )


def _get_agent_address(instance: Instance) -> str:
    assert instance.agent
    return instance.agent.address or instance.agent.host


def _list_host_ports(instance: Instance) -> list[int | None]:
    return [port for task in instance.tasks for port in task.ports]


def _build_named_task(instance: Instance) -> NamedTask:
    """Return the name, address and host ports with which an instance appears in DNS."""
    assert instance.agent
    ports: list[TaskPort] = []
    for port, host_port in zip(ports_of(instance.app), _list_host_ports(instance), strict=False):
        for protocol in ("tcp", "udp"):
            if host_port and protocol in port.protocol:
                ports.append(TaskPort(host_port, protocol, name=make_dns_label(port.name or "") or None))

    name = task_name(instance.app_id, instance.task_id, instance.agent.id)
    return NamedTask(name, _get_agent_address(instance), tuple(ports))


def _find_upstreams(marathon: Marathon, instances: list[Instance], name: str, port: int) -> Iterator[Upstream]:
    """Yield the tasks to which the VIP with this name and port sends connections.

    During an upgrade, the old and the new version of the app may put the VIP on different ports. So the VIP's labels
    are read from each instance's own version.
    """
    for instance in instances:
        for vip in list_valid_vips(instance.app):
            if (vip.name, vip.port) != (name, port):
                continue
            address = _find_port_address(instance, vip.port_index)
            if not address:
                continue
            if state := marathon.upstream_state(instance):
                yield Upstream(instance.task_id, *address, state)


def _find_port_address(instance: Instance, index: int) -> tuple[str, int] | None:
    """Return the address and port number at which one of the instance's ports can be reached, or None.

    `index` is the port's position in the app's definition. For a port that is mapped to the host, the result is the
    agent's address and the host port. Otherwise the result is the container's own address and port.
    """
    host_ports = _list_host_ports(instance)
    if index < len(host_ports) and (host_port := host_ports[index]):
        return _get_agent_address(instance), host_port

    container_port = getattr(ports_of(instance.app)[index], "containerPort", None)
    if instance.task and instance.task.addresses and container_port:
        return instance.task.addresses[0], container_port
    return None
