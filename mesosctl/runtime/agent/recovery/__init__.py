"""Recovery: a starting agent continues as the previous one, whose executors are still running.

1. `take_over` reads the checkpoints (`checkpoint_reader`) and checks that the flags still fit them (`compatibility`).
2. `Agent.recover` puts the tasks back into the task registry (`restore`) and watches their executors (`adopt`).
3. `kill_orphans` kills the processes that belong to no executor (`processes`).

Until then `RecoveryGate` keeps clients waiting. What is written down, and when, is in `agent/checkpoint.py` and
`agent/journal.py`.
"""

from mesosctl.runtime.agent.recovery.checkpoint_reader import (
    RecoveredRun,
    RecoveredState,
    RecoveryError,
    find,
    forget,
    restore,
)
from mesosctl.runtime.agent.recovery.gate import RecoveryGate
from mesosctl.runtime.agent.recovery.processes import kill_orphans, sandboxed
from mesosctl.runtime.agent.recovery.takeover import CLEANUP, SHUTDOWN, take_over

__all__ = [
    "CLEANUP",
    "SHUTDOWN",
    "RecoveredRun",
    "RecoveredState",
    "RecoveryError",
    "RecoveryGate",
    "find",
    "forget",
    "kill_orphans",
    "restore",
    "sandboxed",
    "take_over",
]
