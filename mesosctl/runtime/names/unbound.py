"""The unbound process. It answers our names from local data, and forwards all others to one server of the host."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import signal
import socket
from collections.abc import Iterable, Iterator
from pathlib import Path

from mesosctl.runtime.balancing.haproxy import START_SECONDS, write_atomically
from mesosctl.runtime.names.records import TTL, ZONES, Records
from mesosctl.runtime.names.resolv_conf import HostDns
from mesosctl.runtime.names.settings import NamesSettings

CONFIGURATION = "unbound.conf"
_BATCH = 500
_MOST_CHANGES = 5000
"""For more names, a reload is quicker."""
_BUILT_IN_ZONES = ("localhost", "127.in-addr.arpa", "home.arpa", "onion", "test", "invalid", "resolver.arpa")
"""unbound would answer them itself, unlike the host's servers."""


class UnboundError(Exception):
    pass


def answers(address: str, port: int, name: str, seconds: float) -> bool:
    """Whether a name server gives any answer in time. Raises OSError if it cannot be asked, or refuses the packet."""
    question = b"".join(bytes([len(label)]) + label.encode() for label in (*name.split("."), ""))
    family, kind, _, _, destination = socket.getaddrinfo(address, port, type=socket.SOCK_DGRAM)[0]
    with socket.socket(family, kind) as connection, contextlib.suppress(TimeoutError):
        connection.settimeout(seconds)
        connection.connect(destination)
        connection.send(b"mn\1\0\0\1\0\0\0\0\0\0" + question + b"\0\1\0\1")
        return connection.recv(512).startswith(b"mn")
    return False


def _server(settings: NamesSettings, dns: HostDns) -> str:
    bridges = "refuse_non_local" if dns.engine_has_servers else "allow"
    lines = [
        f"interface: {settings.address}",
        f"port: {settings.port}",
        f"access-control: {settings.address}/32 allow",
        f"access-control-view: {settings.address}/32 changing",
        *(f"access-control: {network} {bridges}" for network in dns.bridge_networks),
        *(f"access-control-view: {network} changing" for network in dns.bridge_networks),
        *(f'local-zone: "{zone}." nodefault' for zone in _BUILT_IN_ZONES),
        *(f'local-zone: "{zone}." static' for zone in ZONES),
        *(f'local-data: "{zone}. {TTL} SOA mesos. root.mesos. 1 60 60 60 {TTL}"' for zone in ZONES),
    ]
    if settings.address.startswith("127."):  # its clients have another address of loopback
        lines += ["access-control: 127.0.0.0/8 allow", "access-control-view: 127.0.0.0/8 changing"]
    return f"""\
# Written by mesos-names from Marathon's apps. Changes are overwritten.
remote-control:
  control-enable: yes
  control-interface: "{settings.run_dir}/unbound.sock"
view:
  name: changing
  view-first: yes
server:
  username: unbound
  chroot: ""
  directory: "/"
  pidfile: ""
  use-syslog: no
  verbosity: 0
  module-config: iterator
  do-not-query-localhost: no
  unblock-lan-zones: yes
  qname-minimisation: no
  rrset-roundrobin: yes
  so-reuseport: no
  incoming-num-tcp: 100
  infra-host-ttl: 5
""" + "".join(f"  {line}\n" for line in lines)


def _lines(records: Records) -> Iterator[str]:
    return (f"{name}. {TTL} {data}" for name, values in records.items() for data in values)


class Unbound:
    def __init__(self, settings: NamesSettings) -> None:
        self._settings = settings
        self._folder = Path(settings.run_dir)
        self._process: asyncio.subprocess.Process | None = None
        self._loaded: tuple[str, str] | None = None
        self._records: Records = {}

    @property
    def has_exited(self) -> bool:
        return self._process is not None and self._process.returncode is not None

    async def serve(self, dns: HostDns, upstream: str, records: Records) -> None:
        """Start unbound, or bring it up to date. Raises UnboundError and OSError."""
        needed = (_server(self._settings, dns), f"{upstream}@{self._settings.port}")
        loaded, self._loaded = self._loaded, None  # after a failure its state is unknown
        if loaded == needed and len(records.keys() ^ self._records.keys()) <= _MOST_CHANGES:
            await self._change(records)
        else:
            await self._load(*needed, records)
        self._loaded, self._records = needed, records

    def stop(self) -> None:
        if self._process:
            with contextlib.suppress(ProcessLookupError):
                self._process.send_signal(signal.SIGKILL)  # it has no state, and may hang

    async def _load(self, server: str, upstream: str, records: Records) -> None:
        """A forward zone for the root without `forward-first` keeps it away from the root servers."""
        data = "".join(f'  local-data: "{line}"\n' for line in _lines(records))
        forward = f'forward-zone:\n  name: "."\n  forward-no-cache: yes\n  forward-addr: {upstream}\n'
        write_atomically(self._folder / CONFIGURATION, (server + data + forward).encode())
        if self._process:
            await self._tell("reload")
        else:
            command = (self._settings.unbound, "-d", "-c", self._folder / CONFIGURATION)
            (self._folder / "unbound.sock").unlink(missing_ok=True)
            self._process = await asyncio.create_subprocess_exec(*command)
        for _ in range(START_SECONDS * 50):
            with contextlib.suppress(FileNotFoundError, ConnectionError):
                return await self._tell("status")
            if self.has_exited:
                break
            await asyncio.sleep(0.02)
        raise UnboundError("unbound did not start; its messages are in the log")

    async def _change(self, records: Records) -> None:
        """unbound can only remove all records of a name. Meanwhile a view has those that stay, so that no client is
        told that the name does not exist."""
        old = self._records
        changed = {name: data for name, data in records.items() if data is not old.get(name)}
        shrunk = {name: data for name, data in changed.items() if not old.get(name, data) <= data}
        added = {name: data - old.get(name, frozenset()) for name, data in changed.items()}
        if shrunk:
            for zone in ZONES:
                await self._tell(f"view_local_zone changing {zone} transparent")
            await self._tell_each("view_local_datas changing", _lines(shrunk))
        await self._tell_each("local_datas_remove", [*shrunk, *old.keys() - records.keys()])
        await self._tell_each("local_datas", _lines(added | shrunk))
        for zone in ZONES if shrunk else ():
            await self._tell(f"view_local_zone_remove changing {zone}")

    async def _tell_each(self, command: str, lines: Iterable[str]) -> None:
        """In batches, because unbound answers no query during a command."""
        remaining = iter(lines)
        while batch := list(itertools.islice(remaining, _BATCH)):
            await self._tell(command, batch)

    async def _tell(self, command: str, lines: Iterable[str] | None = None) -> None:
        """The protocol of unbound-control(8), which ends a list with the character EOT."""
        text = "\n".join((f"UBCT1 {command}", *(() if lines is None else (*lines, "\x04")), ""))
        try:
            async with asyncio.timeout(30):
                reader, writer = await asyncio.open_unix_connection(self._folder / "unbound.sock")
                with contextlib.closing(writer):
                    writer.write(text.encode())
                    reply = (await reader.read()).decode(errors="replace")
        except TimeoutError:
            raise UnboundError("unbound does not answer") from None
        if not reply or reply.startswith("error"):
            raise UnboundError(f"unbound refuses {command}: {reply.partition(chr(10))[0] or 'no answer'}")
