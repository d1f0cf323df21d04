"""Recovery: after a restart, the agent takes over the executors and tasks that its previous process left running.

1. `take_over` reads the checkpoints (`checkpoint_reader`), and checks that the agent's current flags are compatible
   with them (`compatibility`).
2. `Agent.recover` puts the tasks back into the task registry (`restore_registry`) and watches their executors.
3. `kill_orphans` kills the processes that belong to no executor (`processes`).

`RecoveryGate` holds back HTTP clients until this is done. `agent/checkpoint.py` and `agent/journal.py` describe what
the agent checkpoints, and when.
"""

from mesosctl.runtime.agent.recovery.checkpoint_reader import (
    RecoveredRun,
    RecoveredState,
    RecoveryError,
    forget_agent_id,
    read_checkpoints,
    restore_registry,
)
from mesosctl.runtime.agent.recovery.gate import RecoveryGate
from mesosctl.runtime.agent.recovery.processes import iter_sandboxed_processes, kill_orphans
from mesosctl.runtime.agent.recovery.takeover import CLEANUP, SHUTDOWN, take_over

__all__ = [
    "CLEANUP",
    "SHUTDOWN",
    "RecoveredRun",
    "RecoveredState",
    "RecoveryError",
    "RecoveryGate",
    "forget_agent_id",
    "iter_sandboxed_processes",
    "kill_orphans",
    "read_checkpoints",
    "restore_registry",
    "take_over",
]
