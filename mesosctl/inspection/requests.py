"""The changes and refusals that masters, agents and Marathon have logged, collected from their hosts."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Any

from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.model import Host, Role
from mesosctl.support.text import printable_line
from mesosctl.tasks.components import COMPONENTS
from mesosctl.templates.filters import sh

ROLES = frozenset({Role.MASTER, Role.AGENT, Role.MARATHON})
FIELDS = ("time", "service", "login", "address", "action", "object", "result")
_OLDER_LOGS = 9
_LINE = r"^[0-9-]* [0-9:,]* I access: audit {"
"""From the start of the line, because other messages quote what clients and tasks wrote."""


def collect(run: Run, *, count: int, login: str | None) -> list[dict[str, Any]]:
    """The last requests of each service, the oldest first. Hosts that cannot be reached are in the run's report."""
    of_login = f" | grep -aF {sh(json.dumps({'login': login})[1:-1])}" if login else ""
    pick = f"grep -a {sh(_LINE)}{of_login} | tail -n {count}"

    def program(host: Host) -> str:
        lines = []
        for component in COMPONENTS:
            if component.role in ROLES and host.has(component.role):
                file = sh(component.log(run.cluster))
                oldest_first = " ".join((*(f"{file}.{number}" for number in range(_OLDER_LOGS, 0, -1)), file))
                lines += [
                    f'cat {oldest_first} 2>/dev/null | {pick} | sed "s/^[^{{]*/$n file /"',
                    f"journalctl --quiet --no-pager --output=cat --unit={component.service}.service 2>/dev/null"
                    f' | {pick} | sed "s/^[^{{]*/$n journal /"',
                ]
        return "\n".join(lines) + "\n"

    requests: list[dict[str, Any]] = []
    for name, answer in ask(run, "audit", program, hosts=[host for host in run.alive if host.roles & ROLES]).items():
        lines = Counter(answer.all("file")) | Counter(answer.all("journal"))  # a line may be in both
        requests += _parse(name, lines.elements())
    return sorted(requests, key=lambda request: request["time"])


def _parse(host: str, lines: Iterable[str]) -> Iterator[dict[str, Any]]:
    for line in lines:
        try:
            logged = json.loads(line)
        except ValueError:
            continue  # cut off by a full disk
        if logged.get("time"):
            yield {"host": host, **{name: printable_line(str(logged.get(name) or "")) for name in FIELDS}}
