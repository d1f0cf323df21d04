"""Runs rows on their site, and measures what they cost."""

import os
import sys
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from string import Template

from tests.bench.commands.rows import Command, Completion, Route, Row
from tests.bench.commands.sites import OpenSite, Site
from tests.bench.measure import Sample, measure
from tests.bench.processes import megabytes, read_cpu_clock

REQUESTS = 5
"""A route's cost is the mean of this many requests."""
TIMEOUT_SECONDS = 600


class RowFailedError(Exception):
    pass


@dataclass(frozen=True)
class Cost:
    client: float
    """Seconds of CPU time."""
    servers: float
    megabytes: float
    """The peak memory of the command, or of the server that has the route."""
    size: int
    """The size of the site, in a unit of its own."""

    @property
    def total(self) -> float:
        return self.client + self.servers


def measure_site(
    open_site: OpenSite, rows: Sequence[Row], *, scale: int, rounds: int, checkout: Path
) -> dict[str, Cost]:
    """Return the cost of each row in its cheapest round by name. A row that fails is reported at once, and left out.

    The rows take turns, so that a busy minute does not hit all rounds of one row.
    """
    costs: dict[str, list[Cost]] = {}
    failed = set()
    with (
        tempfile.TemporaryDirectory(prefix="bench-", dir="/tmp") as name,
        open_site(Path(name), scale, checkout) as site,
    ):
        runner = _Runner(site, Path(name), checkout, site.size or scale)
        repeated = [row for row in rows if not isinstance(row, Command) or row.is_repeatable]
        for row in [*rows, *repeated * (rounds - 1)]:
            try:
                cost = runner.measure_row(row)
                costs.setdefault(row.name, []).append(cost)
            except (RowFailedError, OSError) as error:
                print(f"FAILED: {row.name}, at scale {scale}: {error}", file=sys.stderr)
                failed.add(row.name)
    return {name: min(samples, key=lambda cost: cost.total) for name, samples in costs.items() if name not in failed}


class _Runner:
    def __init__(self, site: Site, folder: Path, checkout: Path, size: int) -> None:
        self._site = site
        self._size = size
        self._folder = folder
        self._variables = {
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "PYTHONPATH": str(checkout),
            "HOME": str(folder),
            "LANG": "C.UTF-8",
            "MESOSCTL_STATE": str(folder / "state"),
            **site.variables,
        }

    def measure_row(self, row: Row) -> Cost:
        if isinstance(row, Route):
            return self._measure_route(row)

        if isinstance(row, Command) and row.before:
            self._run_shell(row.before)
        line = _format_completion(row) if isinstance(row, Completion) else f"mesosctl {row.line}"
        began = self._read_servers_cpu()
        sample = self._run_shell(line)
        seconds = self._read_servers_cpu() - began
        return Cost(client=sample.cpu, servers=seconds, megabytes=sample.memory / 2**20, size=self._size)

    def _measure_route(self, route: Route) -> Cost:
        server = self._site.servers[route.server]
        Path(f"/proc/{server.pid}/clear_refs").write_text("5")  # resets the peak memory
        began = self._read_servers_cpu()
        for _ in range(REQUESTS):
            server.request(Template(route.path).substitute(self._variables), route.body)
        seconds = (self._read_servers_cpu() - began) / REQUESTS
        return Cost(client=0, servers=seconds, megabytes=megabytes(server.pid, "VmHWM"), size=self._size)

    def _run_shell(self, line: str) -> Sample:
        """Run a line with only the site's variables, so that it cannot find the user's own cluster."""
        (log := self._folder / "output").write_text("")
        environment = ["env", "-i", "-C", str(self._folder), *map("=".join, self._variables.items())]
        sample = measure([*environment, *self._site.prefix, "sh", "-c", line], log, timeout=TIMEOUT_SECONDS)
        if sample.status not in (0, 2):
            raise RowFailedError(f"`{line}` exited with {sample.status}\n{log.read_text(errors='replace')[-500:]}")
        return sample

    def _read_servers_cpu(self) -> float:
        return self._site.read_hosts_cpu() + sum(read_cpu_clock(server.pid) for server in self._site.servers.values())


def _format_completion(row: Completion) -> str:
    position = row.words.count(" ") + 1
    return f"_MESOSCTL_COMPLETE=bash_complete COMP_WORDS='mesosctl {row.words}' COMP_CWORD={position} mesosctl"
