"""Recovery: after a restart, the agent takes over the executors and tasks that its previous process left running.

1. `take_over` reads the checkpoints (`checkpoint_reader`), and checks that the agent's current flags are compatible
   with them (`compatibility`).
2. `Agent.recover` puts the tasks back into the task registry (`restore_registry`) and watches their executors.
3. `kill_orphans` kills the processes that belong to no executor (`processes`).

`RecoveryGate` holds back HTTP clients until this is done. `agent/checkpoint.py` and `agent/journal.py` describe what
the agent checkpoints, and when.
"""
