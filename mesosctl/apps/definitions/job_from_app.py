"""Rewrites a job that was written like an app, so that an error message can show the file that the user meant.

An app has `cmd`, `cpus` and `env` at its top level. A job has them under `run`, and its cron expression under
`schedules`. The input has not been validated, so a value of an unexpected type is copied or skipped, and is never an
error.
"""

from collections.abc import Mapping
from typing import Any

from mesosctl.support.snippets import format_snippet, format_yaml_lines

Json = dict[str, Any]

SCHEDULE_FIELDS = ("schedule", "schedules", "cron")
"""The top-level fields that show that a definition is meant as a scheduled job."""
_TASK_FIELDS = (
    *("cmd", "args", "cpus", "mem", "disk", "gpus", "user", "env", "secrets", "networks"),
    *("taskKillGracePeriodSeconds", "timeoutSeconds", "docker", "volumes", "artifacts", "placement"),
)
"""The fields that move under `run` as they are."""
_OTHER_CONVERTED_FIELDS = ("id", "description", "labels", "run", "command", "image", "container", "fetch", "timezone")
_SMALL_TASK = {"cpus": 0.1, "mem": 128}
"""The resources to suggest if the definition has none. A job has no defaults for them."""


def is_written_like_app(body: Mapping[str, Any]) -> bool:
    """Return whether a definition says at its top level what to run, as an app does."""
    return bool(body.keys() & {"cmd", "args", "command", "container", "image", "docker"})


def suggest_job(body: Mapping[str, Any]) -> str:
    """Return the advice for a job that is written like an app, which ends with the job as it should be written.

    Messages end up in the logs of CI jobs, so the values of variables are replaced by a placeholder.
    """
    converted = (*SCHEDULE_FIELDS, *_TASK_FIELDS, *_OTHER_CONVERTED_FIELDS)
    left_out = [name for name in body if name not in converted and not name.startswith("_")]
    without = f" (without {', '.join(left_out)})" if left_out else ""
    advice = f"A job has its command under `run`. Write the file like this{without}, and use `mesosctl job apply`:"

    variables = _as_object(body.get("env"))
    if any(isinstance(value, str) for value in variables.values()):
        advice = f"{advice.removesuffix(':')}. Copy the values of `env` from your file:"
        body = {**body, "env": {name: value if isinstance(value, dict) else "…" for name, value in variables.items()}}
    return advice + format_snippet(format_as_job(body))


def format_as_job(body: Mapping[str, Any]) -> list[str]:
    """Return the lines of YAML for the job that does what this app-like definition describes."""
    id = str(body.get("id") or "my-job").strip("/").replace("/", ".")
    head = _drop_empty({"id": id, "description": body.get("description"), "labels": body.get("labels")})
    schedules = _drop_empty({"schedules": _convert_schedules(body)})

    # `run` is formatted separately, so that each of its fields gets a line of its own.
    run_lines = [f"  {line}" for line in format_yaml_lines(_convert_task(body))]
    return [*format_yaml_lines(head), "run:", *run_lines, *format_yaml_lines(schedules)]


def _convert_task(body: Mapping[str, Any]) -> Json:
    """Return the job's field `run`."""
    task = _drop_empty({name: body.get(name) for name in _TASK_FIELDS})
    if command := body.get("command"):
        task.setdefault("cmd" if isinstance(command, str) else "args", command)

    container = _as_object(body.get("container"))
    docker = _as_object(container.get("docker")) or {"image": body.get("image")}
    docker = _drop_empty({name: docker.get(name) for name in ("image", "forcePullImage", "privileged", "parameters")})
    task |= _drop_empty({"docker": docker, "volumes": container.get("volumes"), "artifacts": body.get("fetch")})

    task |= _as_object(body.get("run"))
    return task | {name: amount for name, amount in _SMALL_TASK.items() if name not in task}


def _convert_schedules(body: Mapping[str, Any]) -> list[Json]:
    """Return the job's field `schedules`. The user may have written a cron expression, a mapping, or a list of them."""
    written: object = next((body[name] for name in SCHEDULE_FIELDS if body.get(name)), [])
    defaults = _drop_empty({"id": "default", "timezone": body.get("timezone")})
    return [
        defaults | (schedule if isinstance(schedule, dict) else {"cron": schedule})
        for schedule in (written if isinstance(written, list) else [written])
    ]


def _as_object(value: object) -> Json:
    return value if isinstance(value, dict) else {}


def _drop_empty(fields: Mapping[str, Any]) -> Json:
    return {name: value for name, value in fields.items() if value}
