"""Decides whether Marathon accepts ("admits") the definition of a job or a schedule.

A job's task is translated into an app, and must pass the checks for apps. The violations of that app are then reported
with the job's field names. Jobs have a few rules of their own too, and a field that would have no effect is refused.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from functools import partial

import msgspec

from mesosctl.shared.marathon_model.admission import COMMENT_PREFIXES, Setup, admit
from mesosctl.shared.marathon_model.answers.verdict import Code
from mesosctl.shared.marathon_model.app_parser import parse_app
from mesosctl.shared.marathon_model.errors import InvalidJson, ValidationError, Violation
from mesosctl.shared.marathon_model.field_table import INACTIVE_JOB_FIELDS, RefusedField
from mesosctl.shared.marathon_model.job import JobSchedule, JobSpec, make_app_form, make_job_app
from mesosctl.shared.marathon_model.json_reader import read
from mesosctl.shared.marathon_model.mistakes.vocabulary import suggest_job_field
from mesosctl.shared.marathon_model.validation import NAME, NO_COMMAND, range_violations
from mesosctl.shared.marathon_model.validation_limits import find_excess

_MAX_ID_LENGTH = 198
_MINIMA = {"cpus": 0.01, "mem": 32, "maxLaunchDelay": 1, "timeoutSeconds": 1}
_JOB_PATHS = {
    "/container/volumes": "/run/volumes",
    "/container/docker": "/run/{image}",
    "/container": "/run/{image}",
    "/fetch": "/run/artifacts",
    "/constraints": "/run/placement/constraints",
    "/labels": "/labels",
}
"""Maps a path in the equivalent app to the path in the job. `{image}` stands for `docker` or `ucr`.

All other fields of the app are directly below `/run`.
"""
_NO_COMMAND = Violation("/run", "needs either cmd or args, or an image")
_replace = msgspec.structs.replace


def admit_job(raw: object, setup: Setup, old: JobSpec | None = None) -> JobSpec:
    """Parse and check the JSON of a job, and return the job if it is acceptable.

    `setup` has Marathon's settings. If the job replaces a stored job, `old` is the stored one. Raise InvalidJson if the
    JSON cannot be read, or a ValidationError that lists everything that is wrong. The caller must check the cron
    expression and the time zone.
    """
    job = read(raw, JobSpec)
    if too_large := find_excess(job, setup.limits, old):
        raise ValidationError(*too_large)

    violations = [*_find_unknown_fields(raw, msgspec.to_builtins(job), path=""), *_check_job_rules(job)]

    app_json = make_app_form(job)
    parse = partial(parse_app, app_json, network_name=setup.network_name)
    try:
        admit("app", app_json, parse, setup, make_job_app(old) if old else None)
    except (InvalidJson, ValidationError) as error:
        # `_check_job_rules` has already checked the id, and the fields that have stricter minimums for jobs, such as
        # `cpus`. Do not report the same field a second time. An error in the id was reported as `/id`, but comes back
        # from the app's checks as `/run/id`. Skip that path too.
        reported_paths = {"/run/id", *(violation.path for violation in violations)}
        violations += [
            violation
            for violation in translate_app_violations(job, error.violations)
            if violation.path not in reported_paths
        ]
    if violations:
        raise ValidationError(*violations)

    # Parsing the app fills in the default network's name. Store that name in the job, because the next Marathon leader
    # may have another default.
    return _replace(job, run=_replace(job.run, networks=parse().networks)) if job.run.networks else job


def admit_schedule(raw: object) -> JobSchedule:
    """Parse and check the JSON of a schedule, and return the schedule.

    Raise InvalidJson or ValidationError if the JSON is wrong.
    """
    schedule = read(raw, JobSchedule)
    violations = [
        *_find_unknown_fields(raw, msgspec.to_builtins(schedule), path=""),
        *_check_schedule_rules(schedule, path=""),
    ]
    if violations:
        raise ValidationError(*violations)
    return schedule


def translate_app_violations(job: JobSpec, violations: Iterable[Violation]) -> list[Violation]:
    """Return the violations of a job's equivalent app, with each path translated to the job's own field."""
    return [
        _NO_COMMAND if violation == NO_COMMAND else _replace(violation, path=translate_app_path(job, violation.path))
        for violation in violations
    ]


def translate_app_path(job: JobSpec, app_field: str) -> str:
    """Return the path in the job that corresponds to the path `app_field` in its equivalent app."""
    prefix = next((prefix for prefix in _JOB_PATHS if app_field.startswith(prefix)), "")
    job_prefix = _JOB_PATHS.get(prefix, "/run").format(image="ucr" if job.run.ucr else "docker")
    return (job_prefix + app_field.removeprefix(prefix)).rstrip("/")


def _check_job_rules(job: JobSpec) -> Iterator[Violation]:
    """Yield the violations of the rules that apply only to jobs, and not to apps."""
    if len(job.id) > _MAX_ID_LENGTH or not all(map(NAME.fullmatch, job.id.split("."))):
        rule = "must be names of lower-case letters, digits and inner dashes, separated by dots"
        yield Violation("/id", f"{rule}, with at most {_MAX_ID_LENGTH} characters")
    yield from range_violations(job.run, _MINIMA, "/run")
    yield from range_violations(job.run.restart, {"activeDeadlineSeconds": 0}, "/run/restart")
    if job.run.docker and job.run.ucr:
        yield Violation("/run/ucr", "cannot be combined with docker")
    if len(job.schedules) > 1:
        yield Violation("/schedules", "a job has at most one schedule")
    for index, schedule in enumerate(job.schedules):
        yield from _check_schedule_rules(schedule, f"/schedules({index})")


def _check_schedule_rules(schedule: JobSchedule, path: str) -> Iterator[Violation]:
    if len(schedule.id) > _MAX_ID_LENGTH or not NAME.fullmatch(schedule.id):
        yield Violation(f"{path}/id", "must be a name of lower-case letters, digits and inner dashes")
    yield from range_violations(schedule, {"startingDeadlineSeconds": 1}, path)


def _find_unknown_fields(raw: object, parsed: object, path: str) -> Iterator[Violation]:
    """Yield a violation for each field of the client's JSON that parsing has dropped, because the field is unknown.

    `raw` is what the client sent, and `parsed` is the parsed struct, converted back to JSON. Both are at `path` in the
    definition. A dropped field is not reported if it is null, read-only, or a comment (a name such as `_note`).
    """
    if isinstance(raw, list) and isinstance(parsed, list | tuple):
        for index, (item, parsed_item) in enumerate(zip(raw, parsed, strict=True)):
            yield from _find_unknown_fields(item, parsed_item, f"{path}({index})")
    elif isinstance(raw, dict) and isinstance(parsed, dict):
        for name, value in raw.items():
            field_path = f"{path}/{name}"
            # The table's paths have dots, and no list indexes.
            treatment = INACTIVE_JOB_FIELDS.get(re.sub(r"\(\d+\)", "", field_path)[1:].replace("/", "."))
            if name in parsed:
                yield from _find_unknown_fields(value, parsed[name], field_path)
            elif isinstance(treatment, RefusedField):
                if value:
                    yield Violation(field_path, treatment.message)
            elif value is not None and not name.startswith(COMMENT_PREFIXES) and treatment is None:
                yield Violation(field_path, "is not a known field", Code.UNKNOWN_FIELD, suggest_job_field(name, parsed))
