"""Validates the checks that a framework attaches to a task, before the master launches the task.

Each function returns a message that describes the first problem, or None if there is no problem. The messages and their
order are the same as in Apache Mesos (src/common/validation.cpp).
"""

from __future__ import annotations

from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.runtime.protocol.tasks import CheckInfo, HealthCheck


def validate_check(check: CheckInfo) -> str | None:
    """Validate the type, command, HTTP path and durations of a general check."""
    if check.type in (None, CheckInfo.Type.UNKNOWN):
        return "CheckInfo must specify 'type'"
    return (
        _validate_type_field(check, f"{check.type} check")
        or _validate_command_value(check.command.command if check.command else None, "Command check")
        or _validate_http_path(check.http.path if check.http else None, "HTTP check")
        or _validate_durations(check, "delay", "interval", "timeout")
    )


def validate_health_check(check: HealthCheck) -> str | None:
    """Validate the type, command, HTTP scheme, path and durations of a health check."""
    if check.type in (None, HealthCheck.Type.UNKNOWN):
        return "HealthCheck must specify 'type'"

    scheme = check.http.scheme if check.http else None
    return (
        _validate_type_field(check, f"{check.type} health check")
        or _validate_command_value(check.command, "Command health check")
        or _validate_http_scheme(scheme)
        or _validate_http_path(check.http.path if check.http else None, "HTTP health check")
        or _validate_durations(check, "delay", "grace_period", "interval", "timeout")
    )


def _validate_type_field(check: CheckInfo | HealthCheck, label: str) -> str | None:
    """Require the field that belongs to the check's type, such as `http` for HTTP.

    `label` describes the check in the error message.
    """
    name = str(check.type).lower()
    return f"Expecting '{name}' to be set for {label}" if getattr(check, name) is None else None


def _validate_command_value(command: CommandInfo | None, label: str) -> str | None:
    if command is None or command.value is not None:
        return None
    required = "shell command" if command.shell else "executable path"
    return f"{label} must contain {required!r}"


def _validate_http_scheme(scheme: str | None) -> str | None:
    if scheme in (None, "http", "https"):
        return None
    return f"Unsupported HTTP health check scheme: '{scheme}'"


def _validate_http_path(path: str | None, label: str) -> str | None:
    if path is None or path.startswith("/"):
        return None
    return f"The path '{path}' of {label} must start with '/'"


def _validate_durations(check: CheckInfo | HealthCheck, *names: str) -> str | None:
    """Require that the field `NAME_seconds` is a non-negative number, for each of `names`."""
    for name in names:
        # Unlike `< 0`, this also rejects NaN.
        if not getattr(check, f"{name}_seconds") >= 0:
            return f"Expecting '{name}_seconds' to be non-negative"
    return None
