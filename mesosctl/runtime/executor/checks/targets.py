"""Targets of checks: a command, an HTTP request or a TCP connection, from CheckInfo and HealthCheck alike."""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum, auto
from http import HTTPStatus
from typing import Protocol

import msgspec

from mesosctl.runtime.protocol.containers import CommandInfo, NetworkInfo
from mesosctl.runtime.protocol.tasks import CheckInfo, HealthCheck


class CommandTarget(msgspec.Struct, frozen=True):
    """Its result is the exit code."""

    command: CommandInfo


class HttpTarget(msgspec.Struct, frozen=True):
    """Its result is the status code of the last answer, after redirects."""

    port: int
    path: str = ""
    scheme: str = "http"
    is_ipv6: bool = False
    host_name: str | None = None
    """Sent instead of the task's address."""


class TcpTarget(msgspec.Struct, frozen=True):
    """Its result is whether a connection is accepted."""

    port: int
    is_ipv6: bool = False


Target = CommandTarget | HttpTarget | TcpTarget
Result = int | bool | None
"""None: no result, because it took too long or could not be tried."""


class NotTried(Enum):
    """An attempt that says nothing about the task."""

    NO_AGENT = auto()
    """The agent runs the commands of a pod's checks. It was away or frozen, or its certificate had expired."""
    NO_ENGINE = auto()
    """Docker's engine runs the commands in its containers. It was away, starting or frozen."""


class ResultHandler(Protocol):
    def __call__(self, result: Result | NotTried, problem: str = "", /) -> None:
        """`problem` says why there was no answer."""


GiveUp = Callable[[], NotTried | None]
"""Cancels an attempt, and says whether it had yet to reach the task."""


def check_target(check: CheckInfo) -> Target:
    """Raises ValueError if the check lacks what its type needs."""
    match check.type:
        case CheckInfo.Type.COMMAND if check.command:
            return CommandTarget(check.command.command)
        case CheckInfo.Type.HTTP if check.http:
            return HttpTarget(check.http.port, check.http.path or "")
        case CheckInfo.Type.TCP if check.tcp:
            return TcpTarget(check.tcp.port)
        case _:
            raise ValueError("The check has no valid type")


def health_target(check: HealthCheck, host_name: str | None = None) -> Target:
    """Raises ValueError if the check lacks what its type needs."""
    ipv6 = NetworkInfo.Protocol.IPv6
    match check.type:
        case HealthCheck.Type.COMMAND if check.command:
            return CommandTarget(check.command)
        case HealthCheck.Type.HTTP if check.http:
            http = check.http
            return HttpTarget(http.port, http.path or "", http.scheme or "http", http.protocol is ipv6, host_name)
        case HealthCheck.Type.TCP if check.tcp:
            return TcpTarget(check.tcp.port, check.tcp.protocol is ipv6)
        case _:
            raise ValueError("The health check has no valid type")


def is_success(target: Target, result: Result) -> bool:
    """Check whether a result counts as healthy."""
    match target:
        case _ if result is None:
            return False
        case CommandTarget():
            return result == 0
        case HttpTarget():
            return 200 <= result < 400
        case TcpTarget():
            return bool(result)


def describe_failure(target: Target, result: Result) -> str:
    """Describe a result that is not a success, in the words of Marathon's own checks."""
    if result is None or isinstance(target, TcpTarget):
        return "No answer"
    if isinstance(target, CommandTarget):
        return f"The check's command returned {result}"
    try:
        return f"{result} {HTTPStatus(result).phrase}"
    except ValueError:
        return f"HTTP status {result}"
