"""Decides whether a starting agent may continue as the previous one, by its flags and the checkpoints.

    no previous agent                   it registers as a new one
    the flags fit                       it keeps the id, and the tasks unless the host was rebooted
    they do not fit, after a reboot     it registers as a new one
    they do not fit, without a reboot   it refuses to start

`--reconfiguration_policy` says what fits (see `compatibility`). Invariants:

- A change of flags that the tasks cannot survive is refused here, before any process is killed. The operator can still
  start the agent with the previous flags.
- Reservations and volumes belong to the work directory, not to the id. A new agent inherits them, so they are checked
  against its flags too.
"""

from __future__ import annotations

import logging
from dataclasses import replace

import msgspec

from mesosctl.runtime.agent.recovery.checkpoint_reader import RecoveredState, RecoveryError, find, forget
from mesosctl.runtime.agent.recovery.compatibility import ANY, POLICIES, incompatible, keep_found
from mesosctl.runtime.agent.recovery.processes import find_pids
from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.protocol.cluster import AgentInfo
from mesosctl.runtime.resources import Resources, ResourcesError, unclaimed, with_checkpointed

log = logging.getLogger(__name__)

RECONNECT, CLEANUP, SHUTDOWN = "reconnect", "cleanup", "shutdown"
MAX_REREGISTRATION_SECONDS = 15.0
_WAYS_OUT = (
    "Start without --reconfiguration_policy to keep the agent's id and its tasks. To end the tasks and become a new "
    f"agent instead, start once with --recover={CLEANUP}."
)


def take_over(flags: AgentFlags, info: AgentInfo) -> RecoveredState:
    """Read what the previous agent left. `info` describes this agent by its flags.

    The result has no `info` if this agent must register as a new one. Raises RecoveryError, OSError, and ValueError if
    the flags are wrong.
    """
    for name, value, known in (
        ("recover", flags.recover, (RECONNECT, CLEANUP, SHUTDOWN)),
        ("reconfiguration_policy", flags.reconfiguration_policy, POLICIES),
    ):
        if value not in known:
            raise ValueError(f"Unknown option for '{name}' flag {value}. It can be: {', '.join(known)}")
    if not 0 <= flags.executor_reregistration_timeout <= MAX_REREGISTRATION_SECONDS:
        raise ValueError("Expected --executor_reregistration_timeout to be not more than 15secs")
    recovered = find(flags.work_dir, strict=flags.strict, completed=flags.max_completed_executors_per_framework)
    if flags.recover != RECONNECT and recovered.info:
        info = recovered.info  # it only ends the tasks, which no change of flags should prevent
    elif flags.reconfiguration_policy == ANY:
        _require_disks(info, recovered)
        _require_port(info, recovered)
    else:
        if recovered.info and not recovered.rebooted:
            info = keep_found(flags.resources, flags.reconfiguration_policy, recovered.info, info)
        _require_reserved(info, recovered)
    if recovered.info is None:
        return recovered
    problem = incompatible(flags.reconfiguration_policy, recovered.info, info)
    # The reboot has ended all tasks, so a refusal would protect nothing, and keep the host out of the cluster.
    if problem and recovered.rebooted:
        log.warning("Falling back to recover as a new agent due to error: %s", problem)
        forget(flags.work_dir)
        return replace(recovered, info=None, frameworks=[])
    if problem:
        # A new agent would kill the running tasks as orphans.
        raise RecoveryError(f"{problem}\n{_WAYS_OUT}")
    # An executor whose pid was not yet written down would otherwise count as never started, and be killed.
    find_pids(recovered)
    return replace(recovered, info=msgspec.structs.replace(info, id=recovered.info.id))


def _require_disks(info: AgentInfo, recovered: RecoveredState) -> None:
    """Raise RecoveryError if a persistent volume is on a disk that the flags no longer have.

    That disk may be unmounted, and a database would then find its volume empty.
    """
    disks = {kind.disk for kind, _ in Resources.of(info.resources).items()}
    volumes = unclaimed(Resources.of(recovered.resources).persistent_volumes())
    if lost := volumes.filter(lambda kind: kind.disk is not None and kind.disk not in disks):
        raise RecoveryError(
            f"Persistent volumes are on disks that this agent no longer has: {lost}\nAdd them to --resources."
        )


def _require_port(info: AgentInfo, recovered: RecoveredState) -> None:
    """Raise RecoveryError if the port changes under running executors, which know only the previous one."""
    if recovered.info is None or recovered.rebooted or recovered.info.port == info.port:
        return
    if any(not run.completed for framework in recovered.frameworks for run in framework.runs):
        raise RecoveryError(
            f"Incompatible agent info detected.\nport: {recovered.info.port} -> {info.port}\n"
            "Running tasks would lose their agent. Start with the previous port, and drain the agent first."
        )


def _require_reserved(info: AgentInfo, recovered: RecoveredState) -> None:
    try:
        with_checkpointed(info.resources, recovered.resources)
    except ResourcesError as error:
        raise RecoveryError(
            f"Checkpointed resources are incompatible with those of this agent: {error}\n"
            "Start with resources that contain them, or without --reconfiguration_policy."
        ) from None
