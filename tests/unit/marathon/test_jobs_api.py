"""Metronome's API in Marathon, and what each kind of login may do with jobs."""

from __future__ import annotations

import asyncio
import re
from pathlib import Path
from typing import Any

import pytest

from mesosctl.errors import ExitCode
from mesosctl.runtime.coordination.registry import MemoryStorage
from mesosctl.runtime.marathon.store.writer import Writer
from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.shared.marathon_model import Setup, ValidationError
from mesosctl.shared.marathon_model.job import make_job_app
from mesosctl.shared.marathon_model.job_admission import admit_job
from tests.helpers.runtime import app_server
from tests.helpers.runtime.marathon_api import Api, api_test, serving
from tests.unit.cli.command_line import run as cli
from tests.unit.marathon.logins import SECRET, Run, ask, flags, run
from tests.unit.marathon.samples import NIGHTLY, job

__all__ = ["flags", "run"]  # fixtures

JOB = "/v1/jobs/shop.dump"
TIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}\+0000")


@api_test
async def test_jobs_and_schedules_have_metronomes_status_codes(api: Api) -> None:
    for method, path, body, status in (
        ("GET", JOB, None, 404),
        ("PUT", JOB, job(), 404),
        ("POST", "/v1/jobs?dryRun=true", job(), 200),
        ("POST", "/v1/jobs", job(), 201),
        ("POST", "/v1/jobs", job(), 409),
        ("POST", "/v1/jobs", [], 400),
        ("PUT", JOB, job("other"), 422),
        ("POST", f"{JOB}/schedules", NIGHTLY, 201),
        ("POST", f"{JOB}/schedules", NIGHTLY | {"id": "second"}, 409),
        ("PUT", JOB, job(mem=64), 200),
        ("PUT", f"{JOB}/schedules/nightly", NIGHTLY | {"cron": "0 3 L * * *"}, 200),
        ("GET", f"{JOB}/schedules/other", None, 404),
        ("DELETE", f"{JOB}/schedules/nightly", None, 200),
        ("PUT", "/v0/scheduled-jobs/shop.dump", job() | {"schedules": [NIGHTLY]}, 200),
        ("POST", "/v0/scheduled-jobs", job("clean.tasks") | {"schedules": [NIGHTLY]}, 201),
        ("POST", f"{JOB}/runs/x/actions/stop", None, 404),
    ):
        answer = await api(method, path, body)
        assert answer.status == status, (method, path, answer.body)
    shown = (await api("GET", f"{JOB}?embed=schedules&embed=history,activeRuns")).json
    assert TIME.fullmatch(shown["schedules"][0]["nextRunAt"])
    assert (await api("PUT", JOB, shown)).status == 200
    assert ((await api("GET", "/v2/apps")).json, (await api("GET", "/v2/groups")).json["groups"]) == ({"apps": []}, [])


@api_test
async def test_run_goes_from_the_queue_to_the_history_and_the_metrics(api: Api) -> None:
    await api("POST", "/v1/jobs", job())
    started = await api("POST", f"{JOB}/runs?idSuffix=Ab3de")
    id = started.json["id"]
    assert (await api("POST", f"{JOB}/runs?idSuffix=Ab3de")).json["id"] == id
    assert (await api("POST", f"{JOB}/runs?idSuffix=a/b")).status == 422
    assert (started.status, started.json["status"], len(id)) == (201, "INITIAL", 19)
    assert (await api("GET", "/v1/queue")).json == [{"jobId": "shop.dump", "runs": [{"runId": id}]}]
    await api.settle()
    (active,) = (await api("GET", f"{JOB}/runs")).json
    assert (active["status"], (await api("DELETE", JOB)).status) == ("ACTIVE", 409)
    api.status(active["tasks"][0]["id"], TaskState.TASK_FAILED, message="Command exited with status 3")
    assert (await api("GET", f"{JOB}/runs/{id}")).status == 404
    assert (await api("GET", f"{JOB}/runs/{id}?embed=history")).json["exitCode"] == 3
    history = (await api("GET", f"{JOB}?embed=history")).json["history"]
    assert (history["failureCount"], [each["id"] for each in history["failedFinishedRuns"]]) == (1, [id])
    metrics = (await api("GET", "/metrics/prometheus")).body.decode()
    assert 'service_mesosphere_marathon_job_runs_failed{id="shop.dump"} 1\n' in metrics
    await api("POST", f"{JOB}/runs")
    await api.settle()
    assert (await api("DELETE", f"{JOB}?stopCurrentJobRuns=true")).status == 200
    assert (len(api.effects.kills), (await api("GET", "/v1/jobs")).json) == (1, [])


@api_test
async def test_start_refuses_variables_and_a_dry_run_but_ignores_other_bodies(api: Api) -> None:
    await api("POST", "/v1/jobs", job())
    for query, body, path in (("", {"env": {"DRY_RUN": "1"}}, "/env"), ("?dryRun=true", None, "/dryRun")):
        answer = await api("POST", f"{JOB}/runs{query}", body)
        assert (answer.status, answer.json["details"][0]["path"]) == (422, path)
    assert (await api("GET", f"{JOB}/runs")).json == []

    for body in (None, b"", b"not JSON", b"\xff", {}, [], {"env": {}}, job()):
        assert (await api("POST", f"{JOB}/runs?dryRun=false", body)).status == 201, body


@api_test
async def test_schedule_that_one_stuck_run_would_block_gets_a_warning(api: Api) -> None:
    forbid = NIGHTLY | {"concurrencyPolicy": "FORBID"}
    for task, schedule, codes in (
        ({}, forbid, ["no-time-limit"]),
        ({"timeoutSeconds": 60}, forbid, []),
        ({}, forbid | {"enabled": False}, []),
        ({}, NIGHTLY | {"concurrencyPolicy": "ALLOW"}, []),
    ):
        verdict = (await api("POST", "/v2/verdict", {"jobs": [job(**task) | {"schedules": [schedule]}]})).json
        assert [warning["code"] for warning in verdict.get("warnings", ())] == codes


@api_test
async def test_schedule_that_cannot_work_is_refused(api: Api) -> None:
    await api("POST", "/v1/jobs", job())
    crons = (
        "",
        "* * * *",
        "0 0 1 1 * 2040",
        "0 0 30 2 *",
        "61 * * * *",
        "0 0 15W * *",
        "0 0 * * 1#1/2",
        "0 0 */31 2 1#5",
    )
    zones = ("Mars/Olympus", "../../etc/passwd", "Europe", "")
    for field, value in (*(("cron", each) for each in crons), *(("timezone", each) for each in zones), ("tz", "UTC")):
        answer = await api("POST", f"{JOB}/schedules", NIGHTLY | {field: value})
        assert (answer.status, answer.json.get("details", [{}])[0].get("path")) == (422, f"/{field}"), value


@pytest.mark.parametrize(
    ("raw", "path"),
    [
        (job("Shop"), "/id"),
        (job("shop..dump"), "/id"),
        (job("shop/dump"), "/id"),
        (job(mem=16), "/run/mem"),
        (job(timeoutSeconds=0), "/run/timeoutSeconds"),
        (job(cmd=None), "/run"),
        (job(gpus=1), "/run/gpus"),
        (job(restart={"polcy": "NEVER"}), "/run/restart/polcy"),
        (job(env={"A=B": "c"}), "/run/env(A=B)"),
        (job(ucr={"image": {"id": "x"}, "privileged": True}), "/run/ucr/privileged"),
        (job(networks=[{"mode": "container/bridge"}]), "/run/networks"),
        (job(volumes=[{"containerPath": "data"}]), "/run/volumes(0)"),
        (job(placement={"constraints": [{"attribute": "a", "operator": "LIKE", "value": "("}]}), "/run/placement"),
        (job() | {"dependencies": [{"id": "other"}]}, "/dependencies"),
        (job() | {"schedules": [NIGHTLY, NIGHTLY]}, "/schedules"),
    ],
)
def test_field_that_would_not_work_is_refused_by_name(raw: dict[str, Any], path: str) -> None:
    with pytest.raises(ValidationError) as refusal:
        admit_job(raw, Setup())
    assert [each.path[: len(path)] for each in refusal.value.violations] == [path]


def test_every_field_of_the_task_reaches_the_app() -> None:
    docker = {"image": "pg", "forcePullImage": True, "privileged": True, "parameters": [{"key": "a", "value": "b"}]}
    raw = job(
        user="nobody",
        docker=docker,
        artifacts=[{"uri": "https://example.com/a", "cache": True}],
        volumes=[{"containerPath": "/a", "hostPath": "/b", "mode": "RO"}],
        networks=[{"mode": "container"}],
        placement={"constraints": [{"attribute": "rack", "operator": "EQ", "value": "a"}]},
        taskKillGracePeriodSeconds=7,
    )
    app = make_job_app(admit_job(raw | {"dependencies": [], "_comment": "x"}, Setup(network_name="inner")))
    assert app.container is not None
    assert app.container.docker is not None
    assert (app.id, app.user, app.ports, app.taskKillGracePeriodSeconds) == ("/shop/dump", "nobody", (), 7)
    assert (app.container.docker.privileged, app.container.docker.forcePullImage, app.fetch[0].cache) == (True,) * 3
    assert (app.networks[0].name, app.constraints[0].operator, app.volumes[0].mode) == ("inner", "IS", "RO")


def test_deploy_login_keeps_to_its_groups_and_cannot_become_root(run: Run) -> None:
    async def test(api: Api) -> None:
        for id in ("bank.dump", "shop.root"):
            raw = job(id, user="root", env={"PASSWORD": SECRET}) | {"schedules": [NIGHTLY]}
            assert (await ask(api, "admin", "POST", "/v1/jobs", raw)).status == 201
        foreign = "/v1/jobs/bank.dump"
        for method, path, body in (
            ("POST", "/v1/jobs", job("shopping.dump")),
            ("PUT", foreign, job("bank.dump")),
            ("PUT", "/v0/scheduled-jobs/bank.dump", job("bank.dump")),
            ("DELETE", foreign, None),
            ("POST", f"{foreign}/runs", None),
            ("POST", f"{foreign}/runs/x/actions/stop", None),
            ("DELETE", f"{foreign}/schedules/nightly", None),
            ("POST", "/v1/jobs", job(user="root")),
            ("POST", "/v1/jobs", job(env={"LD_PRELOAD": "x"})),
            ("POST", "/v1/jobs", job(docker={"image": "x", "privileged": True})),
            ("POST", "/v1/jobs", job(ucr={"image": {"id": "x"}})),
            ("POST", "/v1/jobs", job(volumes=[{"containerPath": "a", "hostPath": "/", "mode": "RW"}])),
            ("POST", "/v1/jobs", job(artifacts=[{"uri": "file:///etc/shadow"}])),
            ("PUT", "/v1/jobs/shop.root", job("shop.root", user="root", cmd="other")),
        ):
            assert (await ask(api, "deploy", method, path, body)).status == 403, (method, path, body)
        assert (await ask(api, "deploy", "POST", "/v1/jobs", job())).status == 201
        assert (await ask(api, "deploy", "POST", "/v1/jobs/shop.root/runs")).status == 201
        for login, expected in (("read", ["****", "****"]), ("deploy", ["****", SECRET])):
            jobs = (await ask(api, login, "GET", "/v1/jobs")).json
            assert [value for each in jobs for value in each["run"]["env"].values()] == expected

    run(test)


def test_marathons_backup_has_the_jobs_and_their_restore_starts_no_waiting_run(tmp_path: Path) -> None:
    async def test() -> None:
        storage, path = MemoryStorage(), str(tmp_path / "backup")
        async with serving(storage=storage) as api:
            await api("POST", "/v1/jobs", job() | {"schedules": [NIGHTLY]})
            await api("POST", f"{JOB}/runs")
            api.context.writer.hand_over(path, path)
            await api.context.writer.flush()
        await Writer(storage, 50).open()
        async with serving(storage=storage) as api:
            shown = (await api("GET", f"{JOB}?embed=schedules,activeRuns,history")).json
        assert (len(shown["schedules"]), "activeRuns" in shown, shown["history"]["failureCount"]) == (1, False, 1)

    asyncio.run(test())


@pytest.mark.parametrize("words", ["list", "history a", "run --cmd true"])
def test_marathon_without_jobs_is_named_as_such(words: str) -> None:
    with app_server.serving(lambda *_: (404, {"message": "URI not found"})) as server:
        done = cli("job", *words.split(), "--marathon", server.url)
    assert (done.returncode, "this Marathon has no jobs" in done.stderr) == (ExitCode.FAILED, True)
