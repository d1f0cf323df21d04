"""The last check of a scenario on hosts: none of mesosctl's systemd units has failed or keeps restarting.

The fixtures that make hosts run it before they remove them. A scenario that leaves a host broken on purpose calls
`exempt_hosts`. The check shares no code with `verify` and `doctor`, so that it also finds what they overlook.
"""

from __future__ import annotations

import subprocess
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Protocol

from tests.helpers.waiting import TIMEOUT

SCRIPT = Path(__file__).with_suffix(".sh").read_text()
STABLE_SECONDS = 15
"""A unit that systemd has restarted has recovered once it has run for this long."""
LOOP_RESTARTS = 3
"""This many restarts during the check are a loop. Earlier ones do not count, because tests kill services on purpose."""

_exempt_hosts: set[tuple[str, str]] = set()
"""The names of a lab and of a host."""


class Hosts(Protocol):
    """A lab, or machines with their own kernels."""

    name: str
    hosts: Sequence[Any]

    def exec(self, host: str, command: Sequence[str], /) -> subprocess.CompletedProcess[bytes]: ...


@dataclass(frozen=True)
class Unit:
    name: str
    state: str
    """systemd's SubState."""
    has_job: bool
    restarts: int
    seconds_since_start: float

    @property
    def is_recovering(self) -> bool:
        """Whether the unit has exited by itself, and has not run for long since."""
        if self.state.startswith("auto-restart"):
            return True
        if not self.restarts or self.state in ("exited", "failed"):
            return False
        if self.state == "dead":
            return self.has_job  # without one, somebody has stopped the unit
        return self.state != "running" or self.seconds_since_start < STABLE_SECONDS


def exempt_hosts(lab: Hosts, *hosts: str, reason: str) -> None:
    """Leave hosts out of the lab's next check, because the scenario breaks them and does not repair them."""
    print(f"The units of {', '.join(hosts)} will not be checked: {reason}")
    _exempt_hosts.update((lab.name, host) for host in hosts)


def assert_healthy(lab: Hosts) -> None:
    """Fail with the journal of each unit that has failed or keeps restarting. Hosts that are off are left out."""
    hosts = [host.name for host in lab.hosts if (lab.name, host.name) not in _exempt_hosts]
    # A later lab may have the same name.
    _exempt_hosts.difference_update((lab.name, host.name) for host in lab.hosts)

    with ThreadPoolExecutor() as pool:
        faults_by_host = dict(zip(hosts, pool.map(partial(_find_faults, lab), hosts), strict=True))

    reports = []
    for host, faults in faults_by_host.items():
        for unit, fault in faults.items():
            journal = lab.exec(host, ["journalctl", "--no-pager", "--lines=30", f"--unit={unit}"]).stdout
            reports.append(f"{host}: {unit} {fault}\n{journal.decode(errors='replace')}")
    assert not reports, "\n".join([f"the lab {lab.name} ends with broken units", *reports])


def _find_faults(lab: Hosts, host: str) -> dict[str, str]:
    """Return what is wrong with each broken unit. Waits until every restarted unit is either stable or in a loop."""
    deadline = time.monotonic() + TIMEOUT
    units = _read_units(lab, host)
    earlier_restarts = {unit.name: unit.restarts for unit in units}

    def is_undecided(unit: Unit) -> bool:
        return unit.is_recovering and unit.restarts - earlier_restarts.get(unit.name, 0) < LOOP_RESTARTS

    while any(map(is_undecided, units)) and time.monotonic() < deadline:
        time.sleep(1)
        units = _read_units(lab, host)

    failed = {unit.name: "has failed" for unit in units if unit.state == "failed"}
    return failed | {unit.name: "keeps restarting" for unit in units if unit.is_recovering}


def _read_units(lab: Hosts, host: str) -> list[Unit]:
    done = lab.exec(host, ["sh", "-c", SCRIPT])
    if not done.stdout.startswith(b"Uptime="):  # the host is switched off or deleted
        return []
    assert done.returncode == 0, f"{host}: cannot list the units: {done.stderr.decode()}"

    head, *paragraphs = done.stdout.decode().strip().split("\n\n")
    uptime = float(head.removeprefix("Uptime="))
    return [_parse_unit(paragraph, uptime) for paragraph in paragraphs]


def _parse_unit(paragraph: str, uptime: float) -> Unit:
    properties = dict(line.split("=", 1) for line in paragraph.splitlines())
    return Unit(
        name=properties["Id"],
        state=properties["SubState"],
        has_job=bool(properties.get("Job")),
        restarts=int(properties.get("NRestarts", 0)),  # only services have it
        seconds_since_start=uptime - int(properties["ActiveEnterTimestampMonotonic"]) / 1e6,
    )
