"""Recognizes a value in `env` that refers to another variable. No shell reads such a value, so nothing expands it."""

import re

from mesosctl.apps.inspection.causes.cause import Cause, get_quotable_command, join_command
from mesosctl.clients.answers import Spec
from mesosctl.support.snippets import format_yaml_lines

_REFERENCE = re.compile(r"\$\{?([A-Za-z_]\w*)")
_TASK_VARIABLE = re.compile(r"(?:MESOS|MARATHON|PORT)_\w+|PORT\d*|HOST|HOME|PATH|PWD|USER")


def explain_unexpanded_variable(spec: Spec) -> Cause | None:
    """Return the likely cause of an app's crash if a value in its `env` refers to a variable that the task has.

    Any other `$` is ignored, because it may be part of a password or a pattern.
    """
    env = spec.get("env") or {}
    for name, value in env.items():
        is_set_by_command = re.search(rf"\b{re.escape(name)}=", join_command(spec))
        if not isinstance(value, str) or is_set_by_command:
            continue
        for referenced in _REFERENCE.findall(value):
            if referenced in env or _TASK_VARIABLE.fullmatch(referenced):
                return _suggest_export(spec, name, value, referenced)
    return None


def _suggest_export(spec: Spec, name: str, value: str, referenced: str) -> Cause:
    problem = f"Values in `env` are not expanded, so {name} contains the literal text ${referenced}."
    advice = f"If that is why the task fails, remove {name} from `env`, and set it at the start of `cmd`:"

    cmd = get_quotable_command(spec)
    # Any value other than a variable followed by a path may contain a password.
    if cmd and re.fullmatch(r"\$\{?\w+\}?(/[\w./-]*)?", value):
        corrected = f'export {name}="{value}"; {cmd}'
        return Cause(problem=problem, advice=advice, lines=tuple(format_yaml_lines({"cmd": corrected})))
    return Cause(problem=problem, advice=advice, lines=(f'cmd: export {name}="VALUE"; COMMAND',))
