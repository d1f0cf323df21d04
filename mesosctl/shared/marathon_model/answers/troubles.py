"""The answer of `/v2/diagnoses?troubled=true`, which also lists the work that stands still until somebody acts."""

from __future__ import annotations

import msgspec

from mesosctl.shared.marathon_model.answers.diagnosis import DiagnosesAnswer


class HeldApp(msgspec.Struct, frozen=True):
    """An app or a pod that a restore keeps stopped. Unlike a backup's hold, this does not end when the command dies."""

    id: str
    message: str


class BlockedJob(msgspec.Struct, frozen=True, rename="camel"):
    """A job that misses every run, because it forbids concurrent ones and the last is on an unreachable agent."""

    id: str
    run_id: str
    host: str


class TroublesAnswer(DiagnosesAnswer, frozen=True, rename="camel"):
    held_apps: tuple[HeldApp, ...] = ()
    blocked_jobs: tuple[BlockedJob, ...] = ()
