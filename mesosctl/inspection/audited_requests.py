"""Collects the audit lines that the masters, agents and Marathon have logged, from all their hosts.

These services log one line of JSON for each API request that changed something or was refused. The lines are read from
each service's log files and from its systemd journal, and merged by time.
"""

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
"""The fields of an audit line that are kept."""
_OLDER_LOGS = 9
"""How many rotated log files are read besides the current file."""
_LINE = r"^[0-9-]* [0-9:,]* I access: audit {"
"""The grep pattern of an audit line.

The pattern is anchored at the start of the line. Other log messages quote text from clients and tasks, and such text
could otherwise pass for an audit line.
"""


def collect_requests(run: Run, *, count: int, login: str | None) -> list[dict[str, Any]]:
    """Return the last `count` logged requests of each service on each host, the oldest first.

    If `login` is given, only the requests of that user count. `run` provides the SSH connections, and its report
    records the hosts that cannot be reached.
    """
    # The text `"login": "NAME"`, as it appears in a line.
    login_field = json.dumps({"login": login})[1:-1]
    login_filter = f" | grep -aF {sh(login_field)}" if login else ""
    # A shell pipeline that keeps the last `count` audit lines of its input, optionally only those of one user.
    select_lines = f"grep -a {sh(_LINE)}{login_filter} | tail -n {count}"

    def build_program(host: Host) -> str:
        lines = []
        for component in COMPONENTS:
            if component.role in ROLES and host.has(component.role):
                file = sh(component.log(run.cluster))
                oldest_first = " ".join((*(f"{file}.{number}" for number in range(_OLDER_LOGS, 0, -1)), file))
                # Run the pipeline once on the log files and once on the journal. `ask` only collects lines of the form
                # `MARKER KEY VALUE`, and the shell variable `$n` holds the marker. So sed replaces everything before
                # the JSON's first brace with the marker and a key, which is `file` or `journal`.
                lines += [
                    f'cat {oldest_first} 2>/dev/null | {select_lines} | sed "s/^[^{{]*/$n file /"',
                    f"journalctl --quiet --no-pager --output=cat --unit={component.service}.service 2>/dev/null"
                    f' | {select_lines} | sed "s/^[^{{]*/$n journal /"',
                ]
        return "\n".join(lines) + "\n"

    logging_hosts = [host for host in run.alive if host.roles & ROLES]
    answers = ask(run, "audit", build_program, hosts=logging_hosts)

    requests: list[dict[str, Any]] = []
    for name, answer in answers.items():
        # A line may be in both the file and the journal, and must then count once. The union of two counters does that,
        # because it takes the larger count of each line.
        lines = Counter(answer.all("file")) | Counter(answer.all("journal"))
        requests += _parse_lines(name, lines.elements())
    return sorted(requests, key=lambda request: request["time"])


def _parse_lines(host: str, lines: Iterable[str]) -> Iterator[dict[str, Any]]:
    """Yield a request for each valid audit line, with its host's name and with all values made printable."""
    for line in lines:
        try:
            logged = json.loads(line)
        except ValueError:
            # A full disk may have cut the line off.
            continue
        if logged.get("time"):
            yield {"host": host, **{name: printable_line(str(logged.get(name) or "")) for name in FIELDS}}
