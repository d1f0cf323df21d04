"""Decides whether Marathon takes a job. Its task must pass as an app; a field that would have no effect is refused."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from functools import partial

import msgspec

from mesosctl.shared.marathon_model.admission import COMMENTS, Setup, admit
from mesosctl.shared.marathon_model.answers.verdict import Code
from mesosctl.shared.marathon_model.app_parser import parse_app
from mesosctl.shared.marathon_model.errors import InvalidJson, ValidationError, Violation
from mesosctl.shared.marathon_model.job import JobSchedule, JobSpec, app_form, job_app
from mesosctl.shared.marathon_model.json_reader import read
from mesosctl.shared.marathon_model.mistakes.vocabulary import job_field_advice
from mesosctl.shared.marathon_model.validation import NAME, NO_COMMAND, numbers
from mesosctl.shared.marathon_model.validation_limits import excess

_LONGEST_ID = 198
_READ_ONLY = re.compile(r"/(activeRuns|history|historySummary|nextRunAt|schedules\(\d+\)/nextRunAt)")
_REFUSED = {"/dependencies": "dependencies between jobs are not supported; run the steps in one command"}
_MINIMA = {"cpus": 0.01, "mem": 32, "maxLaunchDelay": 1}
_PLACES = {
    "/container/volumes": "/run/volumes",
    "/container/docker": "/run/{image}",
    "/container": "/run/{image}",
    "/fetch": "/run/artifacts",
    "/constraints": "/run/placement/constraints",
    "/labels": "/labels",
}
"""Fields of an app, and where a job has them. The others are below `run`."""
_NO_COMMAND = Violation("/run", "needs either cmd or args, or an image")
_replace = msgspec.structs.replace


def admit_job(raw: object, setup: Setup, old: JobSpec | None = None) -> JobSpec:
    """Raises InvalidJson and ValidationError. The caller checks the cron line and the time zone."""
    job = read(raw, JobSpec)
    if too_large := excess(job, setup.limits, old):
        raise ValidationError(*too_large)
    violations = [*_unknown(raw, msgspec.to_builtins(job), ""), *_violations(job)]
    form = app_form(job)
    parse = partial(parse_app, form, network_name=setup.network_name)
    try:
        admit("app", form, parse, setup, job_app(old) if old else None)
    except (InvalidJson, ValidationError) as error:
        # A job has its own rules for ids, and stricter minima.
        named = {"/run/id", *(violation.path for violation in violations)}
        violations += [violation for violation in in_job(job, error.violations) if violation.path not in named]
    if violations:
        raise ValidationError(*violations)
    # The name of the default network is stored, because the next leader may have another.
    return _replace(job, run=_replace(job.run, networks=parse().networks)) if job.run.networks else job


def admit_schedule(raw: object) -> JobSchedule:
    """The same for a schedule."""
    schedule = read(raw, JobSchedule)
    if violations := [*_unknown(raw, msgspec.to_builtins(schedule), ""), *_schedule_violations(schedule, "")]:
        raise ValidationError(*violations)
    return schedule


def in_job(job: JobSpec, violations: Iterable[Violation]) -> list[Violation]:
    """Violations of a job's app, with the paths of the job."""
    return [
        _NO_COMMAND if violation == NO_COMMAND else _replace(violation, path=job_field(job, violation.path))
        for violation in violations
    ]


def job_field(job: JobSpec, app_field: str) -> str:
    """Where a job has this field of its app."""
    prefix = next((prefix for prefix in _PLACES if app_field.startswith(prefix)), "")
    place = _PLACES.get(prefix, "/run").format(image="ucr" if job.run.ucr else "docker")
    return (place + app_field.removeprefix(prefix)).rstrip("/")


def _violations(job: JobSpec) -> Iterator[Violation]:
    if len(job.id) > _LONGEST_ID or not all(map(NAME.fullmatch, job.id.split("."))):
        rule = "must be names of lower-case letters, digits and inner dashes, separated by dots"
        yield Violation("/id", f"{rule}, with at most {_LONGEST_ID} characters")
    yield from numbers(job.run, _MINIMA, "/run")
    yield from numbers(job.run.restart, {"activeDeadlineSeconds": 0}, "/run/restart")
    if job.run.docker and job.run.ucr:
        yield Violation("/run/ucr", "cannot be combined with docker")
    if len(job.schedules) > 1:
        yield Violation("/schedules", "a job has at most one schedule")
    for index, schedule in enumerate(job.schedules):
        yield from _schedule_violations(schedule, f"/schedules({index})")


def _schedule_violations(schedule: JobSchedule, path: str) -> Iterator[Violation]:
    if len(schedule.id) > _LONGEST_ID or not NAME.fullmatch(schedule.id):
        yield Violation(f"{path}/id", "must be a name of lower-case letters, digits and inner dashes")
    yield from numbers(schedule, {"startingDeadlineSeconds": 1}, path)


def _unknown(raw: object, known: object, path: str) -> Iterator[Violation]:
    """The fields of `raw` that were lost when it was read."""
    if isinstance(raw, list) and isinstance(known, list | tuple):
        for index, (item, known_item) in enumerate(zip(raw, known, strict=True)):
            yield from _unknown(item, known_item, f"{path}({index})")
    elif isinstance(raw, dict) and isinstance(known, dict):
        for name, value in raw.items():
            place = f"{path}/{name}"
            if name in known:
                yield from _unknown(value, known[name], place)
            elif place in _REFUSED:
                yield from [Violation(place, _REFUSED[place])] if value else ()
            elif value is not None and not name.startswith(COMMENTS) and not _READ_ONLY.fullmatch(place):
                yield Violation(place, "is not a known field", Code.UNKNOWN_FIELD, job_field_advice(name, known))
