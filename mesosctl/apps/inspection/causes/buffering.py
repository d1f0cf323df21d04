"""Explains why a running app may have no output: most programs buffer what they write to a file."""

import re

from mesosctl.apps.inspection.causes.cause import Cause, get_image, join_command
from mesosctl.clients.answers import Spec
from mesosctl.clients.specs import is_pod
from mesosctl.support.snippets import format_yaml_lines

_VARIABLE = "PYTHONUNBUFFERED"
_PYTHON = re.compile(r"python|\.py\b|\b(?:celery|flask|gunicorn|uvicorn)\b")


def explain_missing_output(spec: Spec) -> Cause:
    """Return the likely reason why the running tasks of this app or pod have written nothing."""
    field = "environment" if is_pod(spec) else "env"
    problem = "A task's output goes to a file, so many programs keep it in a buffer until several kilobytes are ready."
    command = join_command(spec)

    # Without a command, the image decides what runs, and that may well be Python.
    may_be_python = not command or _PYTHON.search(f"{command} {get_image(spec)}")
    if not may_be_python or _VARIABLE in (spec.get(field) or {}):
        advice = "If it should have printed something, make it flush each line. For C programs, `stdbuf -oL` does that."
        return Cause(problem=problem, advice=advice)

    return Cause(
        problem=problem,
        advice="For Python, turn the buffer off:",
        lines=tuple(format_yaml_lines({field: {_VARIABLE: "1"}})),
        changes={f"env.{_VARIABLE}": "1"},
    )
