"""The response of `/v2/diagnoses?troubled=true`.

Besides the diagnoses of apps and pods that have a problem, it lists the apps and jobs that cannot run until an operator
acts.
"""

from __future__ import annotations

import msgspec

from mesosctl.shared.marathon_model.answers.diagnosis import DiagnosesAnswer


class HeldApp(msgspec.Struct, frozen=True):
    """An app or a pod that is kept stopped ("held") because its data is being restored.

    A backup holds apps too, but only while its command runs. The hold of a restore remains if the command exits, and so
    needs an operator's attention.
    """

    id: str
    message: str
    fix: str = ""
    """What to do about an instance that has lost its volumes. It is "" for the hold of a restore."""


class BlockedJob(msgspec.Struct, frozen=True, rename="camel"):
    """A job that misses every run, because it forbids concurrent runs and its last run is on an unreachable agent."""

    id: str
    run_id: str
    host: str


class TroublesAnswer(DiagnosesAnswer, frozen=True, rename="camel"):
    held_apps: tuple[HeldApp, ...] = ()
    blocked_jobs: tuple[BlockedJob, ...] = ()
