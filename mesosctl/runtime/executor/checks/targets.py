"""Describes what a task's check probes, and which results count as success.

A target is a command, an HTTP request or a TCP connection. A check probes its target at intervals, and each probe is
called an attempt.

Mesos has two messages for checks, `CheckInfo` and `HealthCheck`. Both are converted to the same targets, so that the
same code can schedule and run them.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum, auto
from http import HTTPStatus
from typing import Protocol

import msgspec

from mesosctl.runtime.protocol.containers import CommandInfo, NetworkInfo
from mesosctl.runtime.protocol.tasks import CheckInfo, HealthCheck


class CommandTarget(msgspec.Struct, frozen=True):
    """A command to run inside the task. The result is its exit code."""

    command: CommandInfo


class HttpTarget(msgspec.Struct, frozen=True):
    """A GET request to the task. The result is the status code of the last response, after redirects."""

    port: int
    path: str = ""
    scheme: str = "http"
    is_ipv6: bool = False
    host_name: str | None = None
    """The name to send in the Host header instead of the task's address."""


class TcpTarget(msgspec.Struct, frozen=True):
    """A TCP port of the task. The result is whether a connection is accepted."""

    port: int
    is_ipv6: bool = False


Target = CommandTarget | HttpTarget | TcpTarget
Result = int | bool | None
"""The result of an attempt: an exit code, an HTTP status, or whether a connection was accepted.

None means that there is no result, because the attempt timed out or could not be made.
"""


class NotTried(Enum):
    """The reason why an attempt never reached the task. Such an attempt says nothing about the task's health."""

    NO_AGENT = auto()
    """The agent was down or frozen, or its certificate had expired. A pod's check commands run through the agent."""
    NO_ENGINE = auto()
    """The Docker engine was down, starting or frozen. A Docker task's check commands run through the engine."""


class ResultHandler(Protocol):
    def __call__(self, result: Result | NotTried, problem: str = "", /) -> None:
        """Receive the result of an attempt. `problem` says why the task did not answer, if it did not."""


CancelAttempt = Callable[[], NotTried | None]
"""A function that cancels an attempt. It returns a `NotTried` if the attempt had not reached the task yet."""


def make_check_target(check: CheckInfo) -> Target:
    """Return the target of a check. Raises ValueError if the check lacks the settings that its type needs."""
    match check.type:
        case CheckInfo.Type.COMMAND if check.command:
            return CommandTarget(check.command.command)
        case CheckInfo.Type.HTTP if check.http:
            return HttpTarget(check.http.port, check.http.path or "")
        case CheckInfo.Type.TCP if check.tcp:
            return TcpTarget(check.tcp.port)
        case _:
            raise ValueError("The check has no valid type")


def make_health_target(check: HealthCheck, host_name: str | None = None) -> Target:
    """Return the target of a health check. Raises ValueError if it lacks the settings that its type needs."""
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
    """Describe a result that is not a success.

    The wording is the same as for the health checks that Marathon runs itself.
    """
    if result is None or isinstance(target, TcpTarget):
        return "No answer"
    if isinstance(target, CommandTarget):
        return f"The check's command returned {result}"
    try:
        return f"{result} {HTTPStatus(result).phrase}"
    except ValueError:
        return f"HTTP status {result}"
