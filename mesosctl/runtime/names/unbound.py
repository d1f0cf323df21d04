"""Configures unbound as the DNS server for the cluster's own names, and keeps its records up to date.

unbound answers from local data, and listens on a loopback address. Its only client is the DNS forwarder of mesos-names.
Small updates are sent over unbound's control socket. For a large update, the configuration file is rewritten and
reloaded.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import logging
import signal
from collections.abc import Iterable, Iterator
from pathlib import Path

from mesosctl.runtime.atomic_files import write_atomically
from mesosctl.runtime.balancing.haproxy import START_SECONDS
from mesosctl.runtime.balancing.programs import ProgramSpec, Supervisor
from mesosctl.runtime.names.name_servers import NameServer
from mesosctl.runtime.names.records import TTL, ZONES, Records
from mesosctl.runtime.names.settings import NamesSettings

log = logging.getLogger(__name__)

ADDRESS = "127.0.53.53"
CONFIGURATION = "unbound.conf"
_LOCAL_PORT_RANGE = Path("/proc/sys/net/ipv4/ip_local_port_range")
_OUTGOING_PORTS = 1000
_LINES_PER_BATCH = 500
_MAX_INCREMENTAL_CHANGES = 5000
"""If more names than this are added or removed, a reload is quicker than individual commands."""
_END_OF_LIST = "\x04"
_POLL_SECONDS = 0.02
_PROBES_UNTIL_HUNG = 4
"""After this many unanswered probes of one second, unbound is replaced, unless it is busy."""
_PROBES_UNTIL_STUCK = 30
"""After this many, even a busy unbound is replaced."""


class UnboundError(Exception):
    pass


def _render_base_configuration(settings: NamesSettings) -> str:
    """Return unbound's configuration without the records.

    `refuse_non_local` makes unbound answer only from its own data, and never ask other servers. The view `changing` is
    explained at `Unbound._update_incrementally`. `so-sndbuf: 0` keeps the system's send buffer. Without it, newer
    versions of unbound force a large one, which loopback does not need, and which Debian's AppArmor profile denies.
    """
    zones = "".join(
        f'  local-zone: "{zone}." static\n  local-data: "{zone}. {TTL} SOA mesos. root.mesos. 1 60 60 60 {TTL}"\n'
        for zone in ZONES
    )

    # unbound spends most of its start shuffling outgoing ports, which it never uses here. It still needs a few, and
    # some builds accept only those in the kernel's range.
    last_local_port = int(_LOCAL_PORT_RANGE.read_text().split()[1])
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
  rrset-roundrobin: yes
  so-reuseport: no
  so-sndbuf: 0
  incoming-num-tcp: 100
  outgoing-port-avoid: 0-{last_local_port - _OUTGOING_PORTS}
  interface: {ADDRESS}
  port: {settings.port}
  access-control: 127.0.0.0/8 refuse_non_local
  access-control-view: 127.0.0.0/8 changing
{zones}"""


def _format_records(records: Records) -> Iterator[str]:
    return (f"{name}. {TTL} {data}" for name, values in records.items() for data in values)


def _render_local_data(records: Records) -> str:
    return "".join(f'  local-data: "{line}"\n' for line in _format_records(records))


def _is_busy(pid: int | None) -> bool:
    """Return whether a process is running, or waits for a processor or a disk."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].startswith(("R", "D"))
    except OSError:
        return False


def _count_added_and_removed_names(old: Records, new: Records) -> int:
    return len(new.keys() ^ old.keys())


class Unbound:
    """The unbound process, and the records that it was last given."""

    def __init__(self, settings: NamesSettings, supervisor: Supervisor) -> None:
        self._settings = settings
        self._folder = Path(settings.run_dir)
        self._file = self._folder / CONFIGURATION
        # unbound has no state to save, and it might hang on a gentler signal.
        command = (settings.unbound, "-d", "-c", str(self._file))
        self._program = supervisor.add(ProgramSpec("unbound", command, stop_signal=signal.SIGKILL))
        self._outdated_names = 0
        """How many names have lost records that are still in the configuration file."""
        self._records: Records = {}
        self._is_in_sync = False
        """Whether unbound is known to have exactly `_records`. False before the start and after a failed update."""

    @property
    def pid(self) -> int | None:
        return self._program.pid

    @property
    def has_exited(self) -> bool:
        return self._program.has_exited

    async def serve(self, records: Records) -> None:
        """Make unbound serve exactly these records, starting it if necessary. Raises UnboundError and OSError."""
        is_small_update = (
            self._is_in_sync
            and not self.has_exited
            and _count_added_and_removed_names(self._records, records) <= _MAX_INCREMENTAL_CHANGES
        )
        self._is_in_sync = False
        if is_small_update:
            await self._update_incrementally(records)
        else:
            await self._load(records)
        self._records, self._is_in_sync = records, True

    async def stop(self) -> None:
        await self._program.stop()

    async def kill_when_hung(self) -> None:
        """Probe unbound forever, and kill it if it hangs, so that it is restarted."""
        server, unanswered = NameServer(ADDRESS, self._settings.port), 0
        while True:
            if not self._program.is_running or await server.answers_probe():
                unanswered = 0
                await asyncio.sleep(1)
                continue

            unanswered += 1
            if unanswered >= (_PROBES_UNTIL_STUCK if _is_busy(self._program.pid) else _PROBES_UNTIL_HUNG):
                log.warning("unbound has not answered for %d seconds, and will be restarted", unanswered)
                await self._program.kill()
                unanswered = 0

    def _write_configuration(self, records: Records) -> None:
        text = _render_base_configuration(self._settings) + _render_local_data(records)
        write_atomically(self._file, text.encode(), sync=False)
        self._outdated_names = 0

    def _update_configuration(self, records: Records, added: Records, outdated_names: int) -> None:
        """Keep every name in the configuration file, so that an unbound that systemd has restarted denies none.

        Rewriting the file for each change would be slow in a large cluster. So some removed records stay in it for a
        while. After a restart, they are served only until the controller reloads unbound.
        """
        self._outdated_names += outdated_names
        if self._outdated_names > len(records) // 10:
            self._write_configuration(records)
        elif text := _render_local_data(added):
            with self._file.open("a") as file:
                file.write(text)

    async def _load(self, records: Records) -> None:
        """Write the configuration with all records, start or reload unbound, and wait until it answers."""
        self._write_configuration(records)
        if await self._program.attach():
            await self._wait_until_ready()
            await self._send_command("reload")
        else:
            if not self.has_exited:
                await self._program.kill_orphans()
            await self._program.start()
        await self._wait_until_ready()

    async def _wait_until_ready(self) -> None:
        for _ in range(round(START_SECONDS / _POLL_SECONDS)):
            with contextlib.suppress(FileNotFoundError, ConnectionError):
                return await self._send_command("status")
            if self.has_exited:
                break
            await asyncio.sleep(_POLL_SECONDS)
        raise UnboundError("unbound did not start; its messages are in the log")

    async def _update_incrementally(self, records: Records) -> None:
        """Send unbound only the differences between its current records and `records`.

        unbound cannot remove a single record of a name, only the whole name. So a name that loses a record is removed
        and added again. Between these two steps, unbound would tell clients that the name does not exist. To prevent
        that, the name's new records are first put into the view `changing`. A view is an overlay that unbound consults
        before its main data. The view is emptied again at the end.
        """
        old = self._records
        # The records of an unchanged app are usually the same objects as before, so `is` skips most names cheaply.
        changed = {name: data for name, data in records.items() if data is not old.get(name)}
        # The names that lose a record, each with all of its new records.
        shrunk = {name: data for name, data in changed.items() if name in old and not old[name].issubset(data)}
        added = {name: data - old.get(name, frozenset()) for name, data in changed.items()}

        if shrunk:
            # In a `transparent` zone of the view, names that the view lacks are looked up in the main data.
            for zone in ZONES:
                await self._send_command(f"view_local_zone changing {zone} transparent")
            await self._send_in_batches("view_local_datas changing", _format_records(shrunk))

        deleted_names = old.keys() - records.keys()
        await self._send_in_batches("local_datas_remove", [*shrunk, *deleted_names])
        await self._send_in_batches("local_datas", _format_records(added | shrunk))

        if shrunk:
            for zone in ZONES:
                await self._send_command(f"view_local_zone_remove changing {zone}")
        self._update_configuration(records, added, outdated_names=len(shrunk) + len(deleted_names))

    async def _send_in_batches(self, command: str, lines: Iterable[str]) -> None:
        """Send a command's lines in batches, because unbound answers no queries while it executes a command."""
        remaining = iter(lines)
        while batch := list(itertools.islice(remaining, _LINES_PER_BATCH)):
            await self._send_command(command, batch)

    async def _send_command(self, command: str, lines: Iterable[str] | None = None) -> None:
        """Send a command to unbound's control socket, as unbound-control(8) does. Raises UnboundError and OSError.

        `lines` are the input of a command that takes a list. The character EOT ends the list.
        """
        request = [f"UBCT1 {command}"]
        if lines is not None:
            request += [*lines, _END_OF_LIST]
        text = "\n".join(request) + "\n"

        try:
            async with asyncio.timeout(30):
                reader, writer = await asyncio.open_unix_connection(self._folder / "unbound.sock")
                with contextlib.closing(writer):
                    writer.write(text.encode())
                    reply = (await reader.read()).decode(errors="replace")
        except TimeoutError:
            raise UnboundError("unbound does not answer") from None

        if not reply or reply.startswith("error"):
            reason = reply.partition("\n")[0] or "no answer"
            raise UnboundError(f"unbound refuses {command}: {reason}")
