"""A schedule under two Marathons with a real ZooKeeper. It waits for two whole minutes of the clock."""

from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from tests.integration.marathon import WAIT_SECONDS, Marathon, site
from tests.integration.zookeeper import ZooKeeper

SMALL = {"cpus": 0.05, "mem": 32}


@pytest.mark.slow
def test_scheduled_run_starts_once_although_its_leader_is_killed(tmp_path: Path, zookeeper: ZooKeeper) -> None:
    starts, release = tmp_path / "starts", tmp_path / "release"
    command = f"echo $METRONOME_JOB_RUN_ID >>{starts}; until [ -e {release} ]; do sleep 0.1; done; exit 7"
    tick = {"id": "tick", "run": {"cmd": command, **SMALL}, "schedules": [{"id": "often", "cron": "* * * * *"}]}
    with site(tmp_path) as programs, ExitStack() as stack:
        master, store = f"127.0.0.1:{programs.master_port}", zookeeper.url(tmp_path.name)
        first, second = Marathon(tmp_path, master, store, 6), Marathon(tmp_path, master, store, 6)
        for each in (first, second):
            stack.callback(each.kill)
            each.start()
            each.until(lambda: first.get("/v2/info").json.get("frameworkId"))
        assert second.request("POST", "/v1/jobs", tick).status == 201
        second.until(starts.exists, 2 * WAIT_SECONDS)
        first.kill()
        release.touch()  # the task ends while no Marathon leads

        def failed() -> list[dict[str, Any]]:
            return second.get("/v1/jobs/tick?embed=history").json.get("history", {}).get("failedFinishedRuns", [])

        second.until(lambda: len(failed()) > 1, 3 * WAIT_SECONDS)
        runs = failed()
        assert sorted(run["id"] for run in runs) == sorted(starts.read_text().split())[: len(runs)]
        assert len({run["plannedAt"] for run in runs}) == len(runs)
        assert {run["exitCode"] for run in runs} == {7}
