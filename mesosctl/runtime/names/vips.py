"""Serves virtual IPs (VIPs) with HAProxy, for `mesos-names`, the service discovery daemon on each host.

Each VIP name gets its own address on this host. HAProxy listens at that address, and balances the connections over the
app's tasks. The addresses are in a separate network namespace, so that their ports cannot conflict with the host's
ports. HAProxy connects to the tasks from the host's network. A route's field `index` is the VIP's port number.
"""

from __future__ import annotations

import ipaddress
import zlib
from collections.abc import Collection, Iterable, Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

from mesosctl.runtime.balancing.backends import ProxyBackend, ServerSlot, backend_name
from mesosctl.runtime.balancing.haproxy import Haproxy, render_connection_limit
from mesosctl.runtime.balancing.programs import Supervisor
from mesosctl.runtime.balancing.slots import assign_slots, build_slot_commands, find_down_addresses
from mesosctl.runtime.names.settings import NamesSettings
from mesosctl.shared.marathon_model.ingress import IngressRoute, Upstream


class VipListener(NamedTuple):
    """One port of a VIP: the address at which HAProxy listens, and the tasks behind it."""

    address: str
    backend: ProxyBackend
    """The route of this port, and the slots that hold its tasks."""

    @property
    def layout(self) -> VipLayout:
        backend = self.backend
        return VipLayout(self.address, backend.name, is_checked=backend.route.checked, slots=len(backend.slots))


class VipLayout(NamedTuple):
    """The properties of a VIP that can only be changed by reloading HAProxy."""

    address: str
    name: str
    is_checked: bool
    """Whether HAProxy makes health checks of the tasks."""
    slots: int
    """The number of slots."""


def probe_address(settings: NamesSettings) -> str:
    """Return the address of a special VIP that is used to test whether HAProxy works. No app ever gets this address.

    HAProxy itself answers HTTP requests at this address. The port is `settings.port`, the same number that mesos-names
    uses for DNS.
    """
    return str(ipaddress.IPv4Network(settings.vip_network).network_address)


def assign_addresses(names: Collection[str], previous: Mapping[str, str], network: str) -> dict[str, str]:
    """Return an address in `network` for each VIP name. `previous` has the addresses that were assigned so far.

    A name keeps its address, because clients cache the address. A new name gets an address that is derived from a hash
    of the name, or the next free address after that. So a name that is removed and added again usually gets the same
    address. If the network is full, the remaining names get no address.
    """
    pool = ipaddress.IPv4Network(network)
    size = pool.num_addresses - 2  # without the network and broadcast addresses
    addresses = {
        name: address for name, address in previous.items() if name in names and ipaddress.ip_address(address) in pool
    }

    taken = set(addresses.values())
    new_names = sorted(set(names) - addresses.keys())
    free_count = size - len(taken)
    for name in new_names[:free_count]:
        name_hash = zlib.crc32(name.encode())
        candidates = (str(pool[1 + (name_hash + step) % size]) for step in range(size))
        addresses[name] = next(address for address in candidates if address not in taken)
        taken.add(addresses[name])
    return addresses


def render_configuration(settings: NamesSettings, listeners: Iterable[VipListener]) -> Iterator[str]:
    """Yield the pieces of HAProxy's configuration: global settings, the probe VIP, and a section for each listener.

    Clients may keep connections open in a pool for a long time, and HAProxy must not cut those connections. Idle
    connections therefore get 24 days, the longest timeout that HAProxy allows. For the same reason, the configuration
    sets no deadline for the old worker processes that keep serving their connections after a reload.

    Keepalives end an idle connection 30 seconds after the last packet from its task. `dead_connections` ends busy ones.
    """
    yield f"""\
# Written by mesos-names from Marathon's apps. Changes are overwritten.
global
  user haproxy
  group haproxy
  chroot {settings.run_dir}/empty
  stats socket {settings.run_dir}/worker.sock mode 600 level admin expose-fd listeners
  log stdout format short daemon
{render_connection_limit()}
defaults
  mode tcp
  log global
  option tcplog
  option dontlog-normal
  option dontlognull
  option tcpka
  srvtcpka-idle 10s
  srvtcpka-intvl 5s
  srvtcpka-cnt 4
  option redispatch 1
  retries 3
  timeout connect 3s
  timeout client 24d
  timeout server 24d
"""

    namespace = f" namespace {settings.namespace}" if settings.namespace else ""
    yield f"""\
frontend _probe
  mode http
  timeout client 5s
  bind {probe_address(settings)}:{settings.port}{namespace}
  http-request return status 204
"""

    for address, backend in listeners:
        port = backend.route.index
        yield f"listen {backend.name}\n  balance leastconn\n  bind {address}:{port}{namespace}\n"
        check = " check inter 10s downinter 1s rise 1" if backend.route.checked else ""
        for number, slot in enumerate(backend.slots):
            # A filled slot is a pair (host, port). An empty slot becomes a disabled server with a dummy address.
            server = f"{slot[0]}:{slot[1]}" if slot else "127.0.0.1:1 disabled"
            yield f"  server s{number} {server}{check}\n"


class VipBalancer(Haproxy):
    """The HAProxy that serves the VIPs. It is started only when the first VIP appears."""

    def __init__(self, settings: NamesSettings, supervisor: Supervisor | None = None) -> None:
        # Tasks keep running after a stop of the service, so their open connections get no deadline.
        super().__init__(settings.haproxy, settings.run_dir, supervisor, stop_seconds=None)
        self._settings = settings
        self._backends: dict[str, ProxyBackend] = {}
        self._inherited_slots: dict[str, list[ServerSlot]] = {}
        self._layouts: list[VipLayout] = []
        self._needs_reload = False
        """Whether HAProxy's state is unknown, because the last update failed or was made by another controller."""
        Path(settings.run_dir, "empty").mkdir(exist_ok=True)  # HAProxy's chroot

    @property
    def backends(self) -> Collection[ProxyBackend]:
        return self._backends.values()

    @property
    def pid(self) -> int | None:
        return self._program.pid

    @property
    def has_vips(self) -> bool:
        return bool(self._backends)

    async def resume(self) -> None:
        """Prepare to continue the work of an earlier controller, if its HAProxy still serves."""
        if await self.find_worker():
            self._inherited_slots, self._needs_reload = await self.read_slots(), True

    async def serve(self, routes: Iterable[tuple[str, IngressRoute]]) -> None:
        """Make HAProxy serve these VIPs. Raises HaproxyError and OSError.

        `routes` has pairs of a VIP's address and its route. HAProxy is reloaded only if a `VipLayout` has changed.
        Otherwise the slots are updated with commands on HAProxy's control socket.
        """
        listeners, commands = [], []
        for address, route in routes:
            old = self._backends.get(backend_name(route))
            old_slots = old.slots if old else self._inherited_slots.pop(backend_name(route), ())
            new = ProxyBackend(route, is_public=False, slots=assign_slots(route, old_slots))
            listeners.append(VipListener(address, new))
            commands += build_slot_commands(old, new)

        layouts = [listener.layout for listener in listeners]
        needs_reload = self._needs_reload or self.has_exited or layouts != self._layouts
        # Set the flag before the update. If the update raises an error, the flag stays set, and the next call reloads
        # HAProxy.
        self._needs_reload = True
        if needs_reload:
            await self.load("".join(render_configuration(self._settings, listeners)))
        elif commands:
            await self.run_commands(commands)

        self._needs_reload, self._layouts = False, layouts
        self._backends = {listener.backend.name: listener.backend for listener in listeners}

    async def find_unreachable_tasks(self) -> set[Upstream]:
        """Return the tasks that Marathon considers ready, but that HAProxy cannot connect to."""
        failed = await self.list_down_servers() if self.has_vips else set()
        unreachable = set()
        for backend in self._backends.values():
            down = find_down_addresses(backend, failed)
            ready = (upstream for upstream in backend.route.upstreams if upstream.state == "ready")
            unreachable |= {upstream for upstream in ready if (upstream.host, upstream.port) in down}
        return unreachable
