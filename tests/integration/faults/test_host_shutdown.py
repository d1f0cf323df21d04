"""A real agent is told that its host shuts down, as mesos-stop-tasks does. tests/machines has real shutdowns."""

import signal
from pathlib import Path

from tests.integration.marathon import Marathon, alone, site
from tests.integration.resident_app import DATABASE, FLAGS, another, seen

SMALL = {"cpus": 0.1, "mem": 32}


def stoppable(folder: Path, name: str) -> str:
    """A command that leaves the file NAME.started, and NAME.stopped if it gets its signal."""
    return f"trap 'touch {folder}/{name}.stopped; exit 1' TERM; touch {folder}/{name}.started; sleep 1000 & wait"


def incidents(marathon: Marathon) -> list[tuple[str, str]]:
    events = marathon.get("/v2/history").json["events"]
    return sorted((event["id"], event["kind"]) for event in events if event["taskId"])


def test_apps_pods_and_jobs_are_stopped_and_none_has_crashed(tmp_path: Path) -> None:
    container = {"name": "main", "resources": SMALL, "exec": {"command": {"shell": stoppable(tmp_path, "pod")}}}
    job = {"id": "job", "run": {"cmd": stoppable(tmp_path, "job"), "disk": 0, **SMALL}}
    with site(tmp_path) as programs, alone(tmp_path, programs, *FLAGS, "--enable_features=task_killing") as marathon:
        marathon.change("POST", "/v2/apps", DATABASE)
        marathon.change("POST", "/v2/apps", {"id": "/app", "cmd": stoppable(tmp_path, "app"), **SMALL})
        marathon.change("POST", "/v2/pods", {"id": "/pod", "containers": [container]})
        assert marathon.request("POST", "/v1/jobs", job).status == 201
        run = marathon.request("POST", "/v1/jobs/job/runs", {}).json
        writers = another(marathon, programs, [])
        marathon.until(lambda: len([*tmp_path.glob("*.started")]) == 3)
        marathon.until_deployed()
        (before,) = marathon.running("/db")

        programs.kill("agent", signal.SIGUSR2)

        assert sorted(file.stem for file in tmp_path.glob("*.stopped")) == ["app", "job", "pod"]
        assert incidents(marathon) == [("/app", "shutdown"), ("/db", "shutdown"), ("/pod", "shutdown")]
        assert "shutting down" in marathon.get(f"/v1/jobs/job/runs/{run['id']}?embed=history").json["message"]
        assert "lastTaskFailure" not in marathon.get("/v2/apps/app").json["app"]
        # Nothing more was launched there: the master has stopped offering the agent.
        assert len(programs.state()["frameworks"][0]["completed_tasks"]) == 4

        (tmp_path / "agent/meta/boot_id").write_text("an earlier boot")
        programs.start_agent()
        assert another(marathon, programs, writers) == seen(programs)
        assert marathon.running("/db")[0]["slaveId"] == before["slaveId"]
