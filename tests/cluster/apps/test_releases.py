"""Bad releases that are overridden, cancelled or abandoned, with real commands and a client that never retries.

Each scenario has its own app, so those of a round run at the same time. In the second round, they all pause at
`replace_leader` while Marathon's leader is killed. A table of the failed requests is printed at the end.
"""

import signal
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.labs import cluster_of
from tests.cluster.release_site import ROLES, ReleaseSite, WebApp
from tests.cluster.traffic import count_errors

pytestmark = [pytest.mark.hosts, pytest.mark.slow, pytest.mark.timeout(1800)]

CHECKED = {"healthChecks": [{"protocol": "TCP", "intervalSeconds": 2, "delaySeconds": 1, "gracePeriodSeconds": 60}]}
READINESS = {
    "portDefinitions": [{"name": "http"}],
    "readinessChecks": [{"name": "warm-cache", "portName": "http", "intervalSeconds": 3, "timeoutSeconds": 2}],
}
VOLUME = {"containerPath": "data", "mode": "RW", "persistent": {"size": 32}}
DATABASE = {"instances": 1, "container": {"type": "MESOS", "volumes": [VOLUME]}}


def crash_a_dependent_worker(app):
    app.run("apply", app.write_worker("sleep 3600"))
    app.run("apply", app.write("v2", "ok"), app.write_worker("exit 1"), expect=ExitCode.FAILED)
    app.await_only("v1")


def force_the_other_app(app):
    app.run("apply", app.write_worker("sleep 3600"))
    app.run("apply", app.write("v2", "slow:30"), app.write_worker("sleep 3601"), "--no-wait")
    app.await_launch("v2")
    app.run("apply", app.write_worker("sleep 3602"), "--force")
    app.await_only("v2")


def crash_late_with_a_health_check(app):
    tasks = app.list_tasks()
    app.run("apply", app.write("v2", "late:10"), "--stable", "30", expect=ExitCode.FAILED)
    app.await_only("v1")
    assert app.list_tasks() == tasks


def close_the_unchecked_port(app):
    tasks = app.list_tasks()
    output = app.run("apply", app.write("v2", "one-port", **CHECKED), expect=ExitCode.FAILED)
    app.await_only("v1")
    assert app.list_tasks() == tasks
    assert "$PORT1" in output


def fail_the_readiness_check(app):
    output = app.run("apply", app.write("v2", "error"), "--timeout", "60", expect=ExitCode.FAILED)
    app.await_only("v1")
    assert "warm-cache" in output


def force_a_second_bad_release(app, replace_leader):
    tasks = app.list_tasks()
    app.run("apply", app.write("v2", "hang"), "--no-wait", "--no-rollback")
    app.await_launch("v2")
    replace_leader()
    app.run("apply", app.write("v3", "crash"), "--force", expect=ExitCode.FAILED)
    app.await_only("v1")
    assert app.list_tasks() == tasks


def stop_the_deployment(app, replace_leader):
    tasks = app.list_tasks()
    app.run("apply", app.write("v2", "hang"), "--no-wait", "--no-rollback")
    app.await_launch("v2")
    app.run("cancel", app.name, "--keep")
    replace_leader()
    time.sleep(30)  # for the new leader to kill what it takes for surplus
    assert tasks <= app.list_tasks()


def kill_the_command(app, replace_leader, mode="crash"):
    instances = app.fetch()["instances"]
    command = app.start("apply", app.write("v2", mode), "--yes")
    app.await_launch("v2")
    command.kill()
    app.finish(command, -signal.SIGKILL)
    replace_leader()
    app.await_only("v1", instances)


def wait_for_a_hanging_database(app, replace_leader):
    app.run("apply", app.write("v2", "hang"), "--no-wait", "--no-rollback", "--yes")
    command = app.start("wait", app.name, "--timeout", "100")
    app.await_launch("v2")
    replace_leader()
    assert "is ready" not in app.finish(command, ExitCode.FAILED)
    app.run("rollback", app.name)
    app.await_only("v1", 1)


def scale_through_the_api(app, replace_leader):
    tasks = app.list_tasks()
    command = app.start("apply", app.write("v2", "hang"))
    app.await_launch("v2")
    app.site.ask_marathon("PUT", f"/v2/apps/{app.name}?force=true", {"instances": 3})
    replace_leader()
    app.finish(command, ExitCode.FAILED)
    app.await_only("v1", 3)
    assert tasks <= app.list_tasks()


@dataclass(frozen=True)
class Scenario:
    play: Callable[..., None]
    fields: dict[str, Any] = field(default_factory=dict)
    first_mode: str = "ok"
    has_outage: bool = False
    """Whether requests must fail, because the app's only instance stops before its successor can use the volume."""


WITH_ONE_LEADER = {
    "crashing-worker": Scenario(crash_a_dependent_worker, first_mode="slow:15"),
    "forced-worker": Scenario(force_the_other_app),
    "late-crash": Scenario(crash_late_with_a_health_check, CHECKED),
    "closed-port": Scenario(close_the_unchecked_port, {"portDefinitions": [{}, {}]}),
    "never-ready": Scenario(fail_the_readiness_check, CHECKED | READINESS),
}
WITH_A_KILLED_LEADER = {
    "two-bad-releases": Scenario(force_a_second_bad_release),
    "stopped-deployment": Scenario(stop_the_deployment),
    # A hanging version fails so late that the rollback is left to the next leader.
    "killed-command": Scenario(partial(kill_the_command, mode="hang")),
    "killed-command-volume": Scenario(kill_the_command, DATABASE, has_outage=True),
    "hanging-volume": Scenario(wait_for_a_hanging_database, DATABASE, has_outage=True),
    "scaled-meanwhile": Scenario(scale_through_the_api),
}
SCENARIOS = WITH_ONE_LEADER | WITH_A_KILLED_LEADER


def play(app, *arguments):
    with app.send_traffic():
        SCENARIOS[app.name].play(app, *arguments)


def play_round(apps, *arguments):
    """Play the scenarios of these apps at the same time, and return each app with its finished future, by name."""
    with ThreadPoolExecutor(len(apps)) as pool:
        return {app.name: (app, pool.submit(play, app, *arguments)) for app in apps}


@pytest.fixture(scope="module")
def results(request, make_lab, tmp_path_factory):
    with cluster_of(make_lab, "releases", ROLES, ImageKind.BAKED, tmp_path_factory.mktemp("releases")) as cluster:
        site = ReleaseSite(cluster)
        site.set_up()
        apps = {name: WebApp(site, name, scenario.fields) for name, scenario in SCENARIOS.items()}
        files = [app.write("v1", SCENARIOS[name].first_mode) for name, app in apps.items()]
        cluster.mesosctl("app", "apply", "--yes", "--patience", "120", *files)

        results = play_round([apps[name] for name in WITH_ONE_LEADER])
        barrier = threading.Barrier(len(WITH_A_KILLED_LEADER), action=site.replace_leader, timeout=180)
        results |= play_round([apps[name] for name in WITH_A_KILLED_LEADER], barrier.wait)
    yield results

    with request.config.pluginmanager.getplugin("capturemanager").global_and_fixture_disabled():
        print("\n\n| scenario | requests | failed |\n| --- | --- | --- |")
        for name, app in apps.items():
            print(f"| {name} | {len(app.attempts)} | {count_errors(app.attempts).total()} |")


@pytest.mark.parametrize("name", SCENARIOS)
def test_the_app_ends_on_a_version_that_works(results, name):
    app, outcome = results[name]
    print("\n".join(app.log))
    outcome.result()

    assert app.attempts
    if not SCENARIOS[name].has_outage:
        assert count_errors(app.attempts) == {}
