"""`mesosctl job` on servers with TLS and logins."""

import json
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.secured_marathon import SecuredMarathon, secured_marathon
from tests.integration.secured_site import SECRET

SMALL = {"cpus": 0.05, "mem": 32}


@pytest.fixture(scope="module")
def marathon() -> Iterator[SecuredMarathon]:
    with tempfile.TemporaryDirectory() as name, secured_marathon(Path(name)) as marathon:
        yield marathon


def start(marathon: SecuredMarathon, *words: str, login: str = "ops") -> subprocess.Popen[str]:
    authority = marathon.programs.variables["LIBPROCESS_SSL_CA_FILE"]
    return subprocess.Popen(
        [sys.executable, "-m", "mesosctl", "job", *words, "-m", marathon.url, "-u", login, "--ca-file", authority],
        env=os.environ | {"MESOSCTL_PASSWORD": SECRET + login},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),  # a shell ignores it for background jobs
    )


def job(marathon: SecuredMarathon, *words: str, login: str = "ops", given: object = None) -> tuple[int, str, str]:
    process = start(marathon, *words, login=login)
    out, err = process.communicate(json.dumps(given) if given else "", timeout=120)
    return process.returncode, out, err


def test_stored_job_gets_its_secret_and_passes_on_its_output_and_exit_code(marathon: SecuredMarathon) -> None:
    task = {
        "cmd": 'echo "$METRONOME_JOB_ID ${#PASSWORD} $(wc -c <conf/pw)"; echo failed >&2; exit 3',
        "env": {"PASSWORD": {"secret": "pw"}},
        "volumes": [{"containerPath": "conf/pw", "secret": "pw"}],
        "secrets": {"pw": {"source": "store/password"}},
    }
    dump = {"id": "store.dump", "run": task | SMALL, "schedules": [{"id": "rare", "cron": "0 0 29 2 *"}]}
    code, _, err = job(marathon, "apply", "-", given=dump)
    assert (code, "/run/secrets(pw)/source: the secret store/password does not exist" in err) == (1, True), err
    assert marathon.request("PUT", "/v2/secrets/store/password", {"value": "hunter2"}).status == 201
    assert job(marathon, "apply", "-", given=dump)[1].startswith("store.dump created; next run: ")
    assert job(marathon, "apply", "-", "--dry-run", given=dump)[:2] == (0, "store.dump is unchanged\n")
    assert marathon.request("DELETE", "/v2/secrets/store/password").status == 409

    code, out, err = job(marathon, "run", "store.dump", login="ci")
    assert (code, "store.dump 7 7\n" in out, "failed\n" in err) == (3, True, True), err
    assert job(marathon, "logs", "store.dump", login="guest")[:2] == (0, out)
    stamped = job(marathon, "logs", "store.dump", "--since", "1h", "--timestamps", login="guest")[1]
    assert [line.partition("000Z ")[2] for line in stamped.splitlines()] == out.splitlines()
    (run,) = json.loads(job(marathon, "history", "store.dump", "-o", "json")[1])["runs"]
    assert (run["status"], run["exitCode"]) == ("FAILED", 3)
    assert "failed (exit code 3)" in job(marathon, "list")[1]
    assert job(marathon, "destroy", "store.dump", "--yes")[:2] == (0, "store.dump destroyed\n")


def test_apply_takes_a_folder_and_reports_every_invalid_job_before_it_stores_any(
    marathon: SecuredMarathon, tmp_path: Path
) -> None:
    for name, mem in (("a", 32), ("b", 1), ("c", 2)):
        (tmp_path / f"{name}.json").write_text(json.dumps({"id": name, "run": SMALL | {"cmd": "true", "mem": mem}}))
    code, _, err = job(marathon, "apply", str(tmp_path))
    assert (code, err.count("/run/mem: must be at least 32")) == (1, 2), err
    assert marathon.get("/v1/jobs/a").status == 404


def test_a_dry_run_and_the_real_run_give_the_same_warning_about_a_schedule(marathon: SecuredMarathon) -> None:
    billing = {"id": "billing", "run": SMALL | {"cmd": "true"}, "schedules": [{"id": "s", "cron": "0 9 1-7 2 1"}]}
    for words, expected in ((["--dry-run"], 2), ([], 0)):
        code, out, err = job(marathon, "apply", "-", "-o", "json", *words, given=billing)
        assert (code, "Next runs: " in err, "1#1" in err) == (expected, True, True), err
        assert [finding["code"] for finding in json.loads(out)["findings"]] == ["ambiguous-schedule"]


def test_deploy_user_runs_a_command_with_an_apps_settings_but_without_its_volume(marathon: SecuredMarathon) -> None:
    assert marathon.request("PUT", "/v2/secrets/store/key", {"value": "hunter2"}).status == 201
    app = {
        **SMALL,
        "id": "/store/db",
        "cmd": "sleep 1000",
        "instances": 0,
        "user": "nobody",
        "env": {"MODE": "live", "KEY": {"secret": "key"}},
        "secrets": {"key": {"source": "store/key"}},
        "container": {"type": "MESOS", "volumes": [{"containerPath": "data", "mode": "RW", "persistent": {"size": 1}}]},
    }
    assert marathon.request("POST", "/v2/apps", app).status == 201

    command = 'echo "$MODE ${#KEY} $(id -un)"; test -e data || exit 3'
    code, out, err = job(marathon, "run", "--app", "store/db", "--cmd", command, login="ci", given="lost")
    assert (code, "live 7 nobody\n" in out, "the input is ignored" in err) == (3, True, True), err
    assert [each["id"] for each in marathon.get("/v1/jobs").json if "-run-" in each["id"]] == []


def test_time_limit_stops_a_stuck_run(marathon: SecuredMarathon) -> None:
    stuck = {"id": "stuck", "run": SMALL | {"cmd": "sleep 1000", "timeoutSeconds": 1}}
    assert marathon.request("POST", "/v1/jobs", stuck).status == 201
    code, _, err = job(marathon, "run", "stuck")
    assert (code, "not finished within 1 s (timeoutSeconds)" in err, "input" in err) == (1, True, False), err


def test_ctrl_c_stops_a_one_off_job_and_leaves_nothing(marathon: SecuredMarathon) -> None:
    process = start(marathon, "run", "--cmd", "trap 'echo bye; exit' TERM; echo ready; sleep 1000 & wait")
    assert process.stdout is not None
    assert "ready\n" in iter(process.stdout.readline, "")
    process.send_signal(signal.SIGINT)
    assert ("bye\n" in process.stdout.read(), process.wait(120)) == (True, 130)
    process.communicate()
    assert [each for each in marathon.get("/v1/jobs").json if each["id"].startswith("run-")] == []
