"""Looks for the common mistakes in the apps of a release: while the release waits, when it fails, and afterwards."""

import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path

from mesosctl.apps.inspection.causes.cause import Cause, get_quotable_command
from mesosctl.apps.inspection.logs import LogExcerpt
from mesosctl.clients.answers import Spec
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.specs import fetch_version, is_pod
from mesosctl.clients.state import AppState, Instance, TaskFailure
from mesosctl.errors import MesosctlError
from mesosctl.shared.marathon_model.answers.diagnosis import WaitsFor
lazy from mesosctl.apps.definitions.job_from_app import format_as_job
lazy from mesosctl.apps.inspection.causes.default_cpus import explain_cpu_shortage
lazy from mesosctl.apps.inspection.causes.fetching import explain_unexecutable_file, explain_unfetchable_path
lazy from mesosctl.apps.inspection.causes.health_path import explain_health_error
lazy from mesosctl.apps.inspection.causes.missing_file import explain_missing_file
lazy from mesosctl.apps.inspection.causes.ports import explain_listeners, explain_port_in_use, guess_port_mistake
lazy from mesosctl.apps.inspection.causes.variables import explain_unexpanded_variable
lazy from mesosctl.apps.inspection.causes.volume_path import explain_absolute_volume_path

LOOKUP_SECONDS = 4.0
"""How long an instance runs before its listeners are looked up, and the time between two lookups.

A program with several ports opens them one after another, so an earlier lookup could see only the wrong one.
"""
GUESS_SECONDS = 12.0
"""If the cluster cannot list an instance's listeners, a wrong port is suggested after this many seconds."""


class CauseFinder:
    """Finds the causes for the apps of one release. It never raises an error, because a cause is only an extra."""

    def __init__(self, marathon: MarathonClient, clock: Callable[[], float] = time.monotonic) -> None:
        self._marathon = marathon
        self._clock = clock
        self._first_seen: dict[str, float] = {}
        """When each running instance was first seen, by its id."""
        self._looked_up_at: dict[str, float] = {}
        """When the listeners of each app were last looked up, by the app's id."""
        self._port_causes: dict[str, Cause | None] = {}
        """The result of each app's last lookup."""
        self._good_specs: dict[tuple[str, str], Spec] = {}
        """The definitions that have worked, by app id and version."""

    def examine_waiting_apps(self, apps: Mapping[str, AppState]) -> dict[str, Cause]:
        """Return the known causes for these apps, which hold up the release. Call this at each poll."""
        suspects = {id: instance for id, app in apps.items() if (instance := _select_suspect(app))}
        now = self._clock()
        for instance in suspects.values():
            self._first_seen.setdefault(instance.task, now)

        # Make at most one lookup for each poll, so that a release of many apps does not burden the agents.
        last_times = {
            id: max(self._first_seen[instance.task], self._looked_up_at.get(id, 0.0))
            for id, instance in suspects.items()
        }
        next_id = min(last_times, key=last_times.__getitem__, default=None)
        if next_id and now - last_times[next_id] >= LOOKUP_SECONDS:
            instance = suspects[next_id]
            may_guess = now - self._first_seen[instance.task] >= GUESS_SECONDS
            self._port_causes[next_id] = self._examine_listeners(apps[next_id], instance, may_guess=may_guess)
            self._looked_up_at[next_id] = self._clock()

        causes = {id: self._examine_health_error(apps[id]) or self._port_causes.get(id) for id in suspects}
        return {id: cause for id, cause in causes.items() if cause}

    def examine_failed_app(self, app: AppState, output: LogExcerpt) -> Cause | None:
        """Return the cause of an app's failed release. `output` has the last lines of the task that was to blame."""
        lines = [line for file in output.files for line in file.lines]
        failure = None if is_pod(app.spec) else app.failure
        if failure and (cause := _examine_task_failure(app.spec, failure, lines)):
            return cause

        cause = _examine_normal_exit(app) or explain_cpu_shortage(app) or self._examine_health_error(app)
        cause = cause or self._port_causes.get(app.id)
        # A `$` in a variable is weak evidence, so it comes last. It cannot explain a program that has never started.
        if not cause and failure and not failure.message.startswith("Failed to launch"):
            return explain_unexpanded_variable(app.spec)
        return cause

    def examine_deployed_app(self, app: AppState) -> Cause | None:
        """Return the cause for an app whose release has succeeded although one of its ports is closed."""
        running = _list_new_instances(app)
        return self._examine_listeners(app, running[0], may_guess=False) if running else None

    def _examine_health_error(self, app: AppState) -> Cause | None:
        error = _get_health_error(app)
        cause = explain_health_error(app.spec, error)
        if not (cause and app.diagnosis):
            return cause

        deploying = app.diagnosis.deploying
        previous = deploying.previous_version if deploying and deploying.old_healthy else None
        if not (version := app.diagnosis.last_good or previous):
            return cause
        try:
            if (app.id, version) not in self._good_specs:
                self._good_specs[app.id, version] = fetch_version(self._marathon, app.spec, version)
        except MesosctlError:
            return None
        return explain_health_error(app.spec, error, self._good_specs[app.id, version])

    def _examine_listeners(self, app: AppState, instance: Instance, *, may_guess: bool) -> Cause | None:
        listeners = None
        # Only mesosctl's own Marathon sends a diagnosis, and no other can list listeners.
        if app.diagnosis:
            with suppress(MesosctlError):
                listeners = self._marathon.listeners(app.id, instance.task)
        if listeners is not None:
            return explain_listeners(app.spec, instance, listeners)

        # An error that begins with an HTTP status shows that the app does listen on its port.
        has_answered = _get_health_error(app)[:3].isdigit()
        return guess_port_mistake(app.spec, instance) if may_guess and not (has_answered or instance.healthy) else None


def _examine_task_failure(spec: Spec, failure: TaskFailure, output: list[str]) -> Cause | None:
    """Return the cause that the message or the output of an app's failed task shows."""
    # The working directory may have been deleted, or a file's name may be too long to look up.
    with suppress(OSError):
        folder = Path.cwd()
        cause = explain_unfetchable_path(failure.host, failure.message, folder)
        if cause := cause or explain_missing_file(spec, failure.host, output, folder):
            return cause

    return (
        explain_absolute_volume_path(spec, failure.message)
        or explain_unexecutable_file(spec, output)
        or explain_port_in_use(spec, output)
    )


def _list_new_instances(app: AppState) -> list[Instance]:
    return [instance for instance in app.instances if instance.state == "TASK_RUNNING" and not instance.outdated]


def _select_suspect(app: AppState) -> Instance | None:
    """Return the running instance that is most likely to show the app's mistake, or None if there is none."""
    instances = _list_new_instances(app)
    if app.waits_for == WaitsFor.PORT:
        instances = [instance for instance in instances if instance.task in app.starting]
    # While the app is not ready, a healthy instance is not what the release waits for.
    elif not app.ready:
        instances = [instance for instance in instances if app.has_health_checks and not instance.healthy]
    return min(instances, key=lambda instance: instance.task, default=None)


def _get_health_error(app: AppState) -> str:
    if not app.diagnosis:
        return ""
    deploying, unhealthy = app.diagnosis.deploying, app.diagnosis.unhealthy
    return (deploying.health_error if deploying else "") or (unhealthy.error if unhealthy else "")


def _examine_normal_exit(app: AppState) -> Cause | None:
    """Return the cause for an app whose program ends successfully, so that Marathon keeps starting it again."""
    failing = app.diagnosis.failing if app.diagnosis else None
    if not failing or failing.exit_status != 0 or is_pod(app.spec):
        return None

    problem = "The program has ended with status 0, but an app must keep running in the foreground."
    advice = "If it is meant to end, make it a job"
    # The job would have to repeat the variables and the command, which may contain secrets.
    has_hidden_command = app.spec.get("cmd") and not get_quotable_command(app.spec)
    if has_hidden_command or app.spec.get("env") or app.spec.get("args"):
        return Cause(
            problem=problem, advice=f"{advice}. `mesosctl job apply FILE` shows how to rewrite the app's file."
        )
    fields = {name: app.spec.get(name) for name in ("id", "cmd", "cpus", "mem", "container", "fetch", "secrets")}
    return Cause(
        problem=problem,
        advice=f"{advice}. Store this with `mesosctl job apply`, and start it with `mesosctl job run`:",
        lines=tuple(format_as_job(fields)),
    )
