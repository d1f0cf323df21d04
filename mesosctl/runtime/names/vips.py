"""VIPs: each name has an address of its own, at which HAProxy listens.

The addresses are in a network namespace, so their ports are independent of the host's. HAProxy connects to tasks from
the host's network.
"""

from __future__ import annotations

import contextlib
import ipaddress
import signal
import zlib
from collections.abc import Collection, Iterable, Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

from mesosctl.runtime.balancing.backends import ProxyBackend, backend_name
from mesosctl.runtime.balancing.haproxy import Haproxy, connection_limit
from mesosctl.runtime.balancing.slots import assign_slots, failed_slots, slot_commands
from mesosctl.runtime.names.settings import NamesSettings
from mesosctl.shared.marathon_model.ingress import IngressRoute, Upstream


class VipListener(NamedTuple):
    address: str
    backend: ProxyBackend
    """The `index` of its route is the port."""

    @property
    def layout(self) -> VipLayout:
        backend = self.backend
        return VipLayout(self.address, backend.name, is_checked=backend.route.checked, slots=len(backend.slots))


class VipLayout(NamedTuple):
    """What only a reload can change about a VIP."""

    address: str
    name: str
    is_checked: bool
    slots: int


def probe_address(settings: NamesSettings) -> str:
    """Of a VIP that HAProxy answers itself, at the resolver's port. No name is assigned this address."""
    return str(ipaddress.IPv4Network(settings.vip_network).network_address)


def assign_addresses(names: Collection[str], present: Mapping[str, str], network: str) -> dict[str, str]:
    """Names keep their addresses, because clients remember them. A new one follows from the name if it is free, so a
    name that returns gets the same. If the network is full, the remaining names get none."""
    pool = ipaddress.IPv4Network(network)
    size = pool.num_addresses - 2
    addresses = {
        name: address for name, address in present.items() if name in names and ipaddress.ip_address(address) in pool
    }
    taken = set(addresses.values())
    for name in sorted(set(names) - addresses.keys())[: size - len(taken)]:
        start = zlib.crc32(name.encode())
        candidates = (str(pool[1 + (start + step) % size]) for step in range(size))
        addresses[name] = next(address for address in candidates if address not in taken)
        taken.add(addresses[name])
    return addresses


def render(settings: NamesSettings, listeners: Iterable[VipListener]) -> Iterator[str]:
    """Old workers have no time limit, and idle connections the longest that HAProxy allows: they may be a pool's."""
    yield f"""\
# Written by mesos-names from Marathon's apps. Changes are overwritten.
global
  user haproxy
  group haproxy
  chroot {settings.run_dir}/empty
  stats socket {settings.run_dir}/worker.sock mode 600 level admin expose-fd listeners
  log stdout format short daemon
{connection_limit()}
defaults
  mode tcp
  log global
  option tcplog
  option dontlog-normal
  option dontlognull
  option tcpka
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
        yield f"listen {backend.name}\n  balance leastconn\n  bind {address}:{backend.route.index}{namespace}\n"
        check = " check inter 10s downinter 1s rise 1" if backend.route.checked else ""
        for number, slot in enumerate(backend.slots):
            server = f"{slot[0]}:{slot[1]}" if slot else "127.0.0.1:1 disabled"
            yield f"  server s{number} {server}{check}\n"


class VipBalancer(Haproxy):
    """Starts with the first VIP."""

    def __init__(self, settings: NamesSettings) -> None:
        super().__init__(settings)
        self._settings = settings
        self._backends: dict[str, ProxyBackend] = {}
        self._layouts: list[VipLayout] = []
        self._needs_reload = False
        """After a failure, its state is unknown."""
        Path(settings.run_dir, "empty").mkdir(exist_ok=True)
        Path(settings.run_dir, "master.sock").unlink(missing_ok=True)  # a previous HAProxy may still have connections

    @property
    def has_vips(self) -> bool:
        return bool(self._backends)

    async def serve(self, routes: Iterable[tuple[str, IngressRoute]]) -> None:
        """`routes`: each with its address; the `index` is the port. Raises HaproxyError and OSError."""
        listeners, commands = [], []
        for address, route in routes:
            old = self._backends.get(backend_name(route))
            new = ProxyBackend(route, is_public=False, slots=assign_slots(route, old.slots if old else ()))
            listeners.append(VipListener(address, new))
            commands += slot_commands(old, new)
        layouts = [listener.layout for listener in listeners]
        needs_reload = self._needs_reload or layouts != self._layouts
        self._needs_reload = True
        if needs_reload:
            await self.load("".join(render(self._settings, listeners)))
        elif commands:
            await self.tell(commands)
        self._needs_reload, self._layouts = False, layouts
        self._backends = {listener.backend.name: listener.backend for listener in listeners}

    async def unreachable_tasks(self) -> set[Upstream]:
        """Those that Marathon calls healthy, and to which HAProxy cannot connect."""
        failed = await self.failed_servers() if self.has_vips else set()
        unreachable = set()
        for backend in self._backends.values():
            down = failed_slots(backend, failed)
            ready = (upstream for upstream in backend.route.upstreams if upstream.state == "ready")
            unreachable |= {upstream for upstream in ready if (upstream.host, upstream.port) in down}
        return unreachable

    def retire(self) -> None:
        """Stop listening. HAProxy exits when its last connection ends, so a restart of the service cuts none."""
        if self._process:
            with contextlib.suppress(ProcessLookupError):
                self._process.send_signal(signal.SIGUSR1)
