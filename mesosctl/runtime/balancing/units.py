"""Runs a controller's programs as systemd units, so that they keep serving while the controller restarts.

The controller writes the units below /run, so they always fit the release that runs. They have no dependency on the
controller's unit, because systemd would pass a restart on as well as a stop. `after_controller.sh` removes them.
"""

from __future__ import annotations

import asyncio
import os
import resource
import shlex
from pathlib import Path

from mesosctl.runtime.atomic_files import write_atomically
from mesosctl.runtime.balancing.programs import ProgramSpec, Supervisor, TrafficProgram

_UNITS = Path("/run/systemd/system")
_HOOK = "after_controller.sh"
_CPU_WEIGHT = 500
"""The weight of the programs' slice. Its siblings, which hold the tasks, have 100."""


def choose_supervisor(run_dir: str) -> Supervisor:
    """Return the supervisor for this controller. Only the units that mesosctl installs set MESOS_CONTROLLER_UNIT."""
    service = os.environ.get("MESOS_CONTROLLER_UNIT")
    return SystemdSupervisor(service, run_dir) if service else Supervisor()


class UnitProgram(TrafficProgram):
    def __init__(self, spec: ProgramSpec, unit: str, run_dir: str) -> None:
        super().__init__(spec)
        self.service, self.socket = f"{unit}.service", f"{unit}.socket"
        self.arguments_file = Path(run_dir, f"{spec.name}.arguments")

    async def attach(self) -> bool:
        if not self.is_running:
            self.pid = await self._query_main_pid() or self.pid
        return self.is_running

    async def start(self, *arguments: str) -> None:
        self.arguments_file.write_text(f"ARGUMENTS={' '.join(arguments)}\n")
        try:
            # Unlike `start`, this replaces a running process, and never waits for a pending automatic restart.
            await _run_systemctl("restart", self.service)
        finally:
            self.arguments_file.unlink()
        self.pid = await self._query_main_pid()

    async def stop(self) -> None:
        await _run_systemctl("stop", self.service, *([self.socket] if self.spec.listen_at else []))

    async def _query_main_pid(self) -> int:
        """Return the unit's main process, or 0 if it has none."""
        return int(await _run_systemctl("show", "--property=MainPID", "--value", self.service))


class SystemdSupervisor(Supervisor):
    def __init__(self, service: str, run_dir: str) -> None:
        self._service, self._run_dir = service, run_dir
        # With a dash in its name, the slice would be a child of the tasks' mesos.slice.
        self._slice = f"{service.replace('-', '_')}.slice"
        self._programs: list[UnitProgram] = []

    def add(self, spec: ProgramSpec) -> TrafficProgram:
        program = UnitProgram(spec, f"{self._service}-{spec.name}", self._run_dir)
        self._programs.append(program)
        return program

    async def install(self) -> None:
        """Write the units, and have systemd load them if they have changed. No running program is restarted."""
        # The mark survives a controller that is killed between writing and loading.
        needs_reload = Path(self._run_dir, "units-changed")
        for path, text in self._render_files().items():
            if not path.exists() or path.read_text() != text:
                needs_reload.touch()
                path.parent.mkdir(exist_ok=True)
                path.parent.chmod(0o755)
                write_atomically(path, text.encode(), mode=0o644, sync=False)

        if needs_reload.exists():
            await _run_systemctl("daemon-reload")
            needs_reload.unlink()

    async def is_final_stop(self) -> bool:
        """Return whether systemd has a job `stop` for the controller. A restart has another job, and a crash none."""
        try:
            return "stop" in (await _run_systemctl("list-jobs", "--no-legend", f"{self._service}.service")).split()
        except OSError:
            return False

    def _render_files(self) -> dict[Path, str]:
        drop_ins = _UNITS / f"{self._service}.service.d"
        hook = shlex.join(("/bin/sh", str(drop_ins / _HOOK), self._service, self._run_dir, self._slice))
        files = {
            drop_ins / _HOOK: Path(__file__).with_name(_HOOK).read_text(),
            drop_ins / "traffic.conf": f"[Service]\nExecStopPost=-{hook}\nRestartSec=0\n",
            _UNITS / self._slice: f"{self._render_head('Programs')}\n[Slice]\nCPUWeight={_CPU_WEIGHT}\n",
        }
        for program in self._programs:
            files[_UNITS / program.service] = self._render_service(program)
            if program.spec.listen_at:
                files[_UNITS / program.socket] = self._render_socket(*program.spec.listen_at)
        return files

    def _render_head(self, title: str) -> str:
        return f"""\
# Written by {self._service} when it starts.
[Unit]
Description={title} of {self._service}
# During a shutdown, this unit serves until {self._service} stops, which is after the tasks.
DefaultDependencies=no
IgnoreOnIsolate=yes
StartLimitIntervalSec=0
"""

    def _render_socket(self, address: str, port: int) -> str:
        return f"""\
{self._render_head("Sockets")}
[Socket]
ListenDatagram={address}:{port}
ListenStream={address}:{port}
FreeBind=yes
# Queries wait here while the program restarts.
ReceiveBuffer=4M
TriggerLimitIntervalSec=0
"""

    def _render_service(self, program: UnitProgram) -> str:
        spec = program.spec
        # HAProxy's `maxconn` is derived from the controller's limit.
        _, open_files = resource.getrlimit(resource.RLIMIT_NOFILE)
        dependencies = f"Requires={program.socket}\n" if spec.listen_at else ""
        descriptors = " 3 4" if spec.listen_at else ""

        if spec.watchdog_seconds:
            supervision = f"Type=notify\nWatchdogSec={spec.watchdog_seconds}\nWatchdogSignal=SIGKILL"
        else:
            supervision = "Type=exec"
        if spec.stop_seconds is None:
            stopping = "KillMode=process\nSendSIGKILL=no\nTimeoutStopSec=500ms"
        else:
            stopping = f"KillMode=mixed\nTimeoutStopSec={spec.stop_seconds}"

        return f"""\
{self._render_head(spec.name)}CollectMode=inactive-or-failed
{dependencies}
[Service]
{supervision}
EnvironmentFile=-{program.arguments_file}
# Started directly, the program would get its package's SELinux domain, which may not use our files and ports.
ExecStart=/usr/bin/env {shlex.join(spec.command)} $ARGUMENTS{descriptors}
SyslogIdentifier={self._service}
Slice={self._slice}
KillSignal={spec.stop_signal.name}
SuccessExitStatus={spec.stop_signal.name}
{stopping}
Restart=always
RestartSec=500ms
LimitNOFILE={open_files}
NoNewPrivileges=yes
"""


async def _run_systemctl(*arguments: str) -> str:
    """Run systemctl and return its output. Raises OSError."""
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec("systemctl", *arguments, stdout=pipe, stderr=pipe)
    output, errors = await process.communicate()
    if process.returncode != 0:
        reason = " ".join(errors.decode(errors="replace").split())
        raise ChildProcessError(f"`systemctl {' '.join(arguments)}` has failed: {reason}")
    return output.decode(errors="replace")
