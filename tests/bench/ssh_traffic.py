"""Counts what mesosctl sends to each host over SSH.

`python -m tests.bench.ssh_traffic FILE ARGUMENT…` runs a mesosctl command, and writes its counts to FILE as JSON.
"""

import json
import sys
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from unittest import mock

from mesosctl import cli
from mesosctl.transport import Completed
from mesosctl.transport.pool import EMPTY_PROGRAM
from mesosctl.transport.sessions.session import CommandSession
from mesosctl.transport.ssh import SshConnection


@contextmanager
def count_traffic() -> Iterator[dict[str, Counter[str]]]:
    """Count this process's `sessions`, `round_trips` and `sent` bytes, by host name."""
    traffic: dict[str, Counter[str]] = defaultdict(Counter)
    host_by_session: dict[CommandSession, str] = {}
    begin, run, send = SshConnection._open_session, SshConnection.run, CommandSession.send

    def counted_begin(connection: SshConnection, *arguments: Any) -> CommandSession:
        session = begin(connection, *arguments)
        host_by_session[session] = connection._host.name
        traffic[connection._host.name]["sessions"] += 1
        return session

    def counted_run(connection: SshConnection, *arguments: Any, **options: Any) -> Completed:
        # Whether an idle login is tested depends on the machine's load.
        traffic[connection._host.name]["round_trips"] += arguments[0] != EMPTY_PROGRAM
        return run(connection, *arguments, **options)

    def counted_send(session: CommandSession, data: bytes) -> bool:
        traffic[host_by_session[session]]["sent"] += len(data)
        return send(session, data)

    with (
        mock.patch.object(SshConnection, "_open_session", counted_begin),
        mock.patch.object(SshConnection, "run", counted_run),
        mock.patch.object(CommandSession, "send", counted_send),
    ):
        yield traffic


def main(file: str, *arguments: str) -> None:
    with count_traffic() as traffic:
        try:
            cli.main(arguments)
        finally:
            Path(file).write_text(json.dumps(traffic))


if __name__ == "__main__":
    main(*sys.argv[1:])
