"""The commands that run, stop and prune jobs, against Marathon's real API and core with fake agents."""

import json
import sys
from pathlib import Path
from typing import Any

import pytest

from mesosctl.cli import main
from mesosctl.cli.output.job_runs import write_output
from mesosctl.errors import ExitCode
from mesosctl.runtime.container_rights import STAY_UNPRIVILEGED
from mesosctl.runtime.protocol.tasks import TaskState
from tests.helpers.runtime.app_server import serving
from tests.helpers.runtime.marathon_api import Api
from tests.unit.apps.operations.typed_commands import Cli, cli, flags, login_flags
from tests.unit.marathon.logins import VOLUME, Run, app, ask, docker, pod, run
from tests.unit.marathon.samples import job

__all__ = ["cli", "flags", "login_flags", "run"]  # fixtures


async def create(api: Api, *definitions: dict[str, Any], login: str = "admin") -> None:
    for definition in definitions:
        path = "/v1/jobs" if "run" in definition else "/v2/pods" if "containers" in definition else "/v2/apps"
        answer = await ask(api, login, "POST", path, definition)
        assert answer.status == 201, answer.body
    await api.settle()


def list_jobs(api: Api) -> list[str]:
    return sorted(api.context.marathon.jobs.jobs)


def test_whoever_may_deploy_an_app_may_run_a_command_with_it_and_nobody_else(run: Run, cli: Cli) -> None:
    async def test(api: Api) -> None:
        await create(api, docker([VOLUME]) | {"id": "/shop/db", "user": "postgres", "instances": 0}, login="deploy")
        await create(api, docker([{"containerPath": "/host", "hostPath": "/srv", "mode": "RW"}]), pod("/shop/pod"))

        done = await cli(api, "job run --app shop/db --cmd migrate", login="deploy", ends_as=TaskState.TASK_FINISHED)
        assert (done.code, "does not get the volumes of /shop/db: data" in done.err) == (0, True), done.err
        (task,) = (task for task in api.effects.tasks() if ".job-" in task.task_id.value)
        assert task.container
        assert task.container.docker
        parameters = [(parameter.key, parameter.value) for parameter in task.container.docker.parameters]
        assert parameters == [STAY_UNPRIVILEGED, ("label", "mesosctl.user=postgres")]
        assert (task.container.volumes, [resource for resource in task.resources if resource.disk]) == ((), [])

        for login, id, code, message in (
            ("deploy", "/shop/a", ExitCode.FAILED, "hostPath: needs an admin"),
            ("deploy", "/bank/web", ExitCode.FAILED, "/bank/web is not in /shop"),
            ("read", "/shop/db", ExitCode.FAILED, "may not POST"),
            ("admin", "/shop/pod", ExitCode.USAGE, "is a pod"),
            ("admin", "/shop/dbs", ExitCode.FAILED, "did you mean /shop/db?"),
        ):
            done = await cli(api, f"job run --app {id} --cmd migrate", login=login)
            assert (done.code, message in done.err) == (code, True), done.err
        assert list_jobs(api) == []

    run(test)


def test_label_that_keeps_a_job_from_root_grants_no_other_right(run: Run) -> None:
    image = {"docker": {"image": "pg"}, "networks": [{"mode": "container/bridge"}]}

    async def test(api: Api) -> None:
        for task in (
            image | {"user": "root"},
            image | {"volumes": [{"containerPath": "/a", "hostPath": "/", "mode": "RW"}]},
            image | {"user": "postgres", "artifacts": [{"uri": "https://example.com/a"}]},
            {"docker": {"image": "pg"}, "user": "postgres"},
            {"user": "postgres"},
        ):
            marked = job(**task) | {"labels": {"MESOSCTL_NEVER_ROOT": "true"}}
            assert (await ask(api, "deploy", "POST", "/v1/jobs", marked)).status == 403, task

    run(test)


def test_temporary_job_leaves_no_series_in_prometheus(run: Run) -> None:
    async def test(api: Api) -> None:
        await create(api, job("stored"), job("temporary") | {"labels": {"MESOSCTL_ONE_OFF": "true"}})
        metrics = (await ask(api, "admin", "GET", "/metrics/prometheus")).body.decode()
        assert ('id="stored"' in metrics, 'id="temporary"' in metrics) == (True, False)

    run(test)


def test_failed_or_overdue_run_is_the_error_of_the_document(run: Run, cli: Cli) -> None:
    async def test(api: Api) -> None:
        await create(api, job())
        done = await cli(api, "job run shop.dump -o json", ends_as=TaskState.TASK_FAILED)
        document = json.loads(done.out)
        assert (done.code, document["result"], document["run"]["exitCode"]) == (3, "failed", 3)
        assert document["error"]["message"].endswith("of shop.dump failed: Command exited with status 3")

        for words in ("shop.dump", "--cmd hang"):
            done = await cli(api, f"job run {words} --timeout 0.3 -o json")
            document = json.loads(done.out)
            assert (done.code, document["run"]["status"]) == (ExitCode.FAILED, "FAILED")
            assert "has not finished within 0.3 s, and was stopped" in document["error"]["message"]
        assert (list_jobs(api), api.context.marathon.jobs.state("shop.dump").active) == (["shop.dump"], ())

    run(test)


@pytest.mark.parametrize(
    "words",
    [
        "job run --app web",
        "job run dump --app web --cmd true",
        "job run --app= --cmd true",
        "job run --app web --image= --cmd true",
        "job run dump --timeout 5 --no-wait",
        "job run dump --timeout nan",
        "app destroy web --with-jobs",
    ],
)
def test_options_that_do_not_fit_together_are_refused(words: str) -> None:
    with serving(lambda *_: (404, {})) as server, pytest.raises(SystemExit) as ended:
        main([*words.split(), "--marathon", server.url])
    assert (ended.value.code, server.requests) == (ExitCode.USAGE, [])


def test_a_half_read_job_is_refused_unless_accepted_and_its_values_stay_hidden(run: Run, cli: Cli) -> None:
    async def test(api: Api) -> None:
        Path("j.yaml").write_text("id: j\nrun:\n  cmd: ${var.X}\n  cpus: 1\n  mem: 32\n  owner: a\n  env: {A: canary}")
        assert "j.yaml:3:8: ${var.X} is not defined" in (await cli(api, "job apply j.yaml")).err
        assert "j.yaml:6:3: j: /run/owner" in (await cli(api, "job apply j.yaml --accept placeholder")).err
        assert (await cli(api, "job apply j.yaml --accept placeholder --accept unknown-field")).code == ExitCode.OK
        assert "{A: '****'}" in (await cli(api, "job show j")).out

        Path("j.yaml").write_text((await cli(api, "job show j -o yaml")).out)
        assert (await cli(api, "job apply j.yaml"))[:2] == (0, "j is unchanged\n")

    run(test)


def test_stop_ends_one_run_or_all_and_show_prints_what_apply_accepts(run: Run, cli: Cli) -> None:
    async def test(api: Api) -> None:
        await create(api, job(timeoutSeconds=60) | {"schedules": [{"id": "rare", "cron": "0 0 29 2 *"}]})
        first, second, third = (api.context.marathon.jobs.run("shop.dump").id for _ in range(3))
        await api.settle()
        shown = (await cli(api, "job show shop.dump")).out
        assert (shown.count("active run: "), "timeoutSeconds: 60" in shown) == (3, True), shown

        assert (await cli(api, "job stop shop.dump --dry-run")).code == ExitCode.CHANGES_PENDING
        assert (await cli(api, "job stop shop.dump unknown")).code == ExitCode.FAILED
        assert (await cli(api, "job stop shop.dump", login="read")).code == ExitCode.FAILED
        done = await cli(api, f"job stop shop.dump {first}", login="deploy")
        assert done[:2] == (0, f"run {first} of shop.dump has ended: stopped by deploy\n")
        assert (await cli(api, f"job stop shop.dump {first}"))[:2] == (0, "shop.dump has no run to stop\n")
        runs = json.loads((await cli(api, "job stop shop.dump -o json")).out)["runs"]
        assert [(run["id"], run["status"]) for run in runs] == [(second, "FAILED"), (third, "FAILED")]

        Path("job.yaml").write_text((await cli(api, "job show shop.dump -o yaml")).out)
        assert (await cli(api, "job apply job.yaml"))[:2] == (0, "shop.dump is unchanged\n")
        assert await cli(api, "job apply job.yaml --quiet") == (0, "", "")
        assert (await cli(api, "job remove shop.dump --yes --quiet"), list_jobs(api)) == ((0, "", ""), [])

    run(test)


def test_destroying_a_group_lists_its_jobs_or_destroys_them(run: Run, cli: Cli) -> None:
    async def test(api: Api) -> None:
        await create(api, app("/pr/web"), job("pr.mail"), job("pr.eu.mail"), job("pr"), job("prod.mail"))
        api.context.marathon.jobs.run("pr.mail")
        done = await cli(api, "app destroy --group /pr --yes --quiet -o json")
        assert (done.code, json.loads(done.out)["remaining_jobs"]) == (0, ["pr.eu.mail", "pr.mail"])
        assert "the jobs pr.eu.mail, pr.mail remain" in done.err

        # Marathon no longer knows the group.
        done = await cli(api, "app destroy --group /pr --yes")
        assert (done.code, "add --with-jobs" in done.err) == (ExitCode.FAILED, True)
        done = await cli(api, "app destroy --group /pr --with-jobs --dry-run")
        assert (done.code, "pr.mail would be destroyed, and 1 run stopped" in done.out) == (2, True)
        assert (await cli(api, "app destroy --group /pr --with-jobs")).code == ExitCode.USAGE  # It needs --yes.
        assert (await cli(api, "app destroy --group /pr /typo --with-jobs --yes")).code == ExitCode.FAILED
        assert len(list_jobs(api)) == 4

        await create(api, app("/prod/web"))
        document = json.loads((await cli(api, "app remove --group /pr /prod --with-jobs --yes -o json")).out)
        assert [change["id"] for change in document["jobs"]] == ["pr.eu.mail", "pr.mail", "prod.mail"]
        assert ([change["id"] for change in document["apps"]], list_jobs(api)) == (["/prod/web"], ["pr"])

    run(test)


def test_pruning_lists_the_jobs_that_are_not_in_the_files_or_destroys_them(run: Run, cli: Cli) -> None:
    Path("web.json").write_text(json.dumps(app("/pr/web", instances=0)))
    Path("kept.json").write_text(json.dumps(job("pr.kept")))
    prune = "app apply web.json kept.json --stable 0 --prune --group /pr"

    async def test(api: Api) -> None:
        await create(api, job("pr.mail"), job("other"), job("pr.run-1") | {"labels": {"MESOSCTL_ONE_OFF": "true"}})
        done = await cli(api, f"{prune} -o json")
        assert (done.code, json.loads(done.out)["remaining_jobs"]) == (0, ["pr.mail"]), done.err
        assert "the job pr.mail remains" in done.err
        assert (await cli(api, f"{prune} --dry-run")).code == ExitCode.OK

        assert (await cli(api, f"{prune} --with-jobs --dry-run")).code == ExitCode.CHANGES_PENDING
        assert (await cli(api, f"{prune} --with-jobs")).code == ExitCode.USAGE  # It needs --yes.
        assert (await cli(api, "app apply web.json --with-jobs")).code == ExitCode.USAGE
        document = json.loads((await cli(api, f"{prune} --with-jobs --yes -o json")).out)
        assert document["jobs"] == [{"id": "pr.kept", "change": "none"}, {"id": "pr.mail", "change": "destroy"}]
        assert list_jobs(api) == ["other", "pr.kept", "pr.run-1"]

    run(test)


@pytest.mark.parametrize(("is_terminal", "shown"), [(True, "a\\x1b]0;TITLE\\x07b\n"), (False, "a\x1b]0;TITLE\x07b\n")])
@pytest.mark.parametrize("stream", ["stdout", "stderr"])
def test_output_cannot_send_commands_to_a_terminal(
    stream: str, is_terminal: bool, shown: str, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(getattr(sys, stream), "isatty", lambda: is_terminal)
    write_output(stream, "a\x1b]0;TITLE\x07b\n")
    assert getattr(capsys.readouterr(), stream.removeprefix("std")) == shown
