"""The runs that `job list`, `job history` and `job logs` read from a job's status."""

import msgspec

from mesosctl.apps.inspection.job_runs import ListedRun, merge_runs
from mesosctl.shared.marathon_model.answers.jobs import JobStatus


def test_a_finished_run_is_listed() -> None:
    run = {"id": "r", "createdAt": "1", "startedAt": "2", "finishedAt": "3", "exitCode": 4, "tasks": ["t"]}
    job = {"id": "report", "run": {}, "description": "", "labels": {}, "history": {"failedFinishedRuns": [run]}}
    assert merge_runs(msgspec.convert(job, JobStatus)) == [
        ListedRun(
            id="r",
            status="FAILED",
            created_at="1",
            planned_at=None,
            started_at="2",
            finished_at="3",
            exit_code=4,
            message="",
            tasks=("t",),
        )
    ]
