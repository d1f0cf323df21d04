"""The part of Marathon's store that holds jobs: their definitions and the state of their runs.

`Archive` passes the keys and changes of jobs on to `JobArchive`. A release of mesosctl that does not know jobs ignores
these keys, and leaves them as they are.
"""

from __future__ import annotations

from mesosctl.runtime.marathon.core.job_structs import JobChange, JobChanged, JobState, JobStateChanged, StoredJobs
from mesosctl.runtime.marathon.store.records import JOB, JOB_STATE, JOBS_CURRENT, decode_value, encode_value
from mesosctl.shared.marathon_model.job import JobSpec, make_job_app


class JobArchive:
    """The stored values of all jobs, kept in their encoded form."""

    def __init__(self) -> None:
        self._values: dict[str, bytes] = {}

    def load(self, key: str, value: bytes) -> None:
        """Keep a value that was read from the store, after checking that it can be decoded.

        Raise msgspec.MsgspecError or zlib.error if the value is damaged, and ModelError if a job does not describe a
        valid task.
        """
        if key.startswith(JOB):
            make_job_app(decode_value(value, JobSpec))
        elif key.startswith(JOB_STATE):
            decode_value(value, JobState)
        self._values[key] = value

    def record(self, change: JobChange) -> dict[str, bytes | None]:
        """Apply a change, and return `{key: value}` to write to the store. A value of None deletes the key."""
        content: object
        match change:
            case JobChanged(id, content):
                key = JOB + id
            case JobStateChanged(id, content):
                key = JOB_STATE + id
            case _:
                # The change is a `JobsCurrent`, which marks the stored job states as up to date. Restoring a backup
                # removes that mark, because jobs may have run since the backup was made.
                key, content = JOBS_CURRENT, True

        if content is None:
            self._values.pop(key, None)
            return {key: None}
        self._values[key] = encode_value(content)
        return {key: self._values[key]}

    def snapshot(self) -> StoredJobs:
        """Return all jobs and their states, decoded."""
        values = self._values.items()
        jobs = {key.removeprefix(JOB): decode_value(value, JobSpec) for key, value in values if key.startswith(JOB)}
        states = {
            key.removeprefix(JOB_STATE): decode_value(value, JobState)
            for key, value in values
            if key.startswith(JOB_STATE)
        }
        return StoredJobs(jobs, states, current=JOBS_CURRENT in self._values)
