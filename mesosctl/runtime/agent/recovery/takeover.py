"""Decides whether a starting agent may go on as the previous one, by its flags and the checkpoints."""

from __future__ import annotations

import logging
from dataclasses import replace
from pathlib import Path

import msgspec

from mesosctl.runtime.agent.checkpoint import META, RESOURCES
from mesosctl.runtime.agent.recovery.checkpoint_reader import RecoveredState, RecoveryError, find, forget, remedy
from mesosctl.runtime.agent.recovery.compatibility import POLICIES, incompatible, keep_found
from mesosctl.runtime.agent.recovery.processes import find_pids
from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.protocol.cluster import AgentInfo
from mesosctl.runtime.resources import ResourcesError, with_checkpointed

log = logging.getLogger(__name__)

RECONNECT, CLEANUP = "reconnect", "cleanup"
MAX_REREGISTRATION_SECONDS = 15.0


def take_over(flags: AgentFlags, info: AgentInfo) -> RecoveredState:
    """Read what the previous agent left. `info` describes this agent by its flags.

    The result has no `info` if this agent must register as a new one. Raises RecoveryError, OSError, and ValueError if
    the flags are wrong.
    """
    for name, value, known in (
        ("recover", flags.recover, (RECONNECT, CLEANUP)),
        ("reconfiguration_policy", flags.reconfiguration_policy, POLICIES),
    ):
        if value not in known:
            raise ValueError(f"Unknown option for '{name}' flag {value}. It can be: {', '.join(known)}")
    if not 0 <= flags.executor_reregistration_timeout <= MAX_REREGISTRATION_SECONDS:
        raise ValueError("Expected --executor_reregistration_timeout to be not more than 15secs")
    recovered = find(flags.work_dir, strict=flags.strict, completed=flags.max_completed_executors_per_framework)
    if recovered.info and not recovered.rebooted:
        info = keep_found(flags.resources, flags.reconfiguration_policy, recovered.info, info)
    try:
        with_checkpointed(info.resources, recovered.resources)
    except ResourcesError as error:
        raise RecoveryError(
            f"Checkpointed resources are incompatible with those of this agent: {error}\n"
            "Start with resources that contain them, or remove "
            f"{Path(flags.work_dir, META, RESOURCES)} with the volumes."
        ) from None
    if recovered.info is None:
        return recovered
    problem = incompatible(flags.reconfiguration_policy, recovered.info, info)
    if problem and recovered.rebooted:
        log.warning("Falling back to recover as a new agent due to error: %s", problem)
        forget(flags.work_dir)
        return replace(recovered, info=None, frameworks=[])
    if problem:
        raise RecoveryError(f"{problem}\n{remedy(flags.work_dir)}")
    find_pids(recovered)
    return replace(recovered, info=msgspec.structs.replace(info, id=recovered.info.id))
