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

from mesosctl.marathon_model.ingress import IngressRoute
from mesosctl.runtime.balancing.haproxy import Haproxy
from mesosctl.runtime.balancing.slots import assign_slots, slot_commands
from mesosctl.runtime.ingress.configuration import ProxyBackend, backend_name
from mesosctl.runtime.names.settings import NamesSettings


def assign_addresses(names: Collection[str], present: Mapping[str, str], network: str) -> dict[str, str]:
    """Names keep their addresses, because clients remember them. A new one follows from the name if it is free, so a
    name that returns gets the same. If the network is full, the remaining names get none."""
    pool = ipaddress.IPv4Network(network)
    size = pool.num_addresses - 2
    addresses = {name: each for name, each in present.items() if name in names and ipaddress.ip_address(each) in pool}
    taken = set(addresses.values())
    for name in sorted(set(names) - addresses.keys())[: size - len(taken)]:
        start = zlib.crc32(name.encode())
        candidates = (str(pool[1 + (start + step) % size]) for step in range(size))
        addresses[name] = next(address for address in candidates if address not in taken)
        taken.add(addresses[name])
    return addresses


def render(settings: NamesSettings, listeners: Iterable[tuple[str, ProxyBackend]]) -> Iterator[str]:
    """Old workers have no time limit, and idle connections the longest that HAProxy allows: they may be a pool's."""
    yield f"""\
# Written by mesos-names from Marathon's apps. Changes are overwritten.
global
  user haproxy
  group haproxy
  chroot {settings.run_dir}/empty
  stats socket {settings.run_dir}/worker.sock mode 600 level admin expose-fd listeners
  log stdout format short daemon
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
    for address, backend in listeners:
        yield f"listen {backend.name}\n  balance leastconn\n"
        yield f"  bind {address}:{backend.route.index}{f' namespace {settings.namespace}' * bool(settings.namespace)}\n"
        for number, slot in enumerate(backend.slots):
            server = f"{slot[0]}:{slot[1]}" if slot else "127.0.0.1:1 disabled"
            yield f"  server s{number} {server}{' check inter 10s downinter 1s rise 1' * backend.route.checked}\n"


class VipBalancer(Haproxy):
    """Starts with the first VIP."""

    def __init__(self, settings: NamesSettings) -> None:
        super().__init__(settings)
        self._settings = settings
        self._backends: dict[str, ProxyBackend] = {}
        self._layout: object = []
        """Everything about the running configuration that only a reload can change."""
        Path(settings.run_dir, "empty").mkdir(exist_ok=True)
        Path(settings.run_dir, "master.sock").unlink(missing_ok=True)  # a previous HAProxy may still have connections

    async def serve(self, routes: Iterable[tuple[str, IngressRoute]]) -> None:
        """`routes`: each with its address; the `index` is the port. Raises HaproxyError and OSError."""
        listeners, commands = [], []
        for address, route in routes:
            old = self._backends.get(backend_name(route))
            new = ProxyBackend(route, False, assign_slots(route, old.slots if old else ()))
            listeners.append((address, new))
            commands += slot_commands(old, new)
        layout = [(address, each.name, each.route.checked, len(each.slots)) for address, each in listeners]
        loaded, self._layout = self._layout, None  # after a failure its state is unknown
        if layout != loaded:
            await self.load("".join(render(self._settings, listeners)))
        elif commands:
            await self.tell(commands)
        self._layout, self._backends = layout, {each.name: each for _, each in listeners}

    def retire(self) -> None:
        """Stop listening. HAProxy exits when its last connection ends, so a restart of the service cuts none."""
        if self._process:
            with contextlib.suppress(ProcessLookupError):
                self._process.send_signal(signal.SIGUSR1)
