"""Decides whether a starting agent keeps the id and the tasks of the agent that last used its work directory.

The starting agent compares its flags with the state that the previous agent stored on disk (its checkpoints). The flag
`--reconfiguration_policy` defines which changes are compatible (see `compatibility.py`). The default policy, `any`,
accepts nearly every change.

    no previous agent                     register as a new agent
    compatible flags                      keep the id, and also the tasks unless the host was rebooted
    incompatible flags, after a reboot    register as a new agent
    incompatible flags, no reboot         refuse to start

Two rules always hold:

- If the tasks cannot survive a change of flags, the agent refuses to start before it has killed any process. The
  operator can then still start the agent with the previous flags.
- Reservations and volumes belong to the work directory, not to the agent id. An agent with a new id inherits them, so
  they are checked against its flags too.
"""

from __future__ import annotations

import logging
from dataclasses import replace

import msgspec

from mesosctl.runtime.agent.recovery.checkpoint_reader import (
    RecoveredState,
    RecoveryError,
    forget_agent_id,
    read_checkpoints,
)
from mesosctl.runtime.agent.recovery.compatibility import ANY, POLICIES, find_incompatibility, keep_detected_resources
from mesosctl.runtime.agent.recovery.processes import fill_in_missing_pids
from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.protocol.cluster import AgentInfo
from mesosctl.runtime.resources import Resources, ResourcesError, apply_checkpointed, strip_claims

log = logging.getLogger(__name__)

# The values of `--recover`: keep the running executors, kill them and exit, or stop them gracefully and exit.
RECONNECT, CLEANUP, SHUTDOWN = "reconnect", "cleanup", "shutdown"
MAX_REREGISTRATION_SECONDS = 15.0
_ADVICE = (
    "Start without --reconfiguration_policy to keep the agent's id and its tasks. To end the tasks and become a new "
    f"agent instead, start once with --recover={CLEANUP}."
)


def take_over(flags: AgentFlags, info: AgentInfo) -> RecoveredState:
    """Read the previous agent's checkpoints, check them against the flags, and return the state to recover.

    The argument `info` describes this agent as its flags configure it. The result has a field `info` too. That field is
    the description with which the agent must register, and includes the previous agent's id. The field is None if the
    agent must register with a new id.

    Raises RecoveryError if the agent must not start, ValueError for invalid flags, and OSError.
    """
    for name, value, known in (
        ("recover", flags.recover, (RECONNECT, CLEANUP, SHUTDOWN)),
        ("reconfiguration_policy", flags.reconfiguration_policy, POLICIES),
    ):
        if value not in known:
            raise ValueError(f"Unknown option for '{name}' flag {value}. It can be: {', '.join(known)}")
    if not 0 <= flags.executor_reregistration_timeout <= MAX_REREGISTRATION_SECONDS:
        raise ValueError("Expected --executor_reregistration_timeout to be not more than 15secs")

    recovered = read_checkpoints(
        flags.work_dir, strict=flags.strict, completed=flags.max_completed_executors_per_framework
    )
    if flags.recover != RECONNECT and recovered.info:
        # This agent was started only to shut the tasks down. Use the previous description, so that changed flags cannot
        # make the agent refuse to start.
        info = recovered.info
    elif flags.reconfiguration_policy == ANY:
        _require_volume_disks(info, recovered)
        _require_unchanged_port(info, recovered)
    else:
        # The stricter policies would refuse a change in a resource that the agent detects itself, such as the disk
        # size. So such resources keep their previous amounts.
        if recovered.info and not recovered.rebooted:
            info = keep_detected_resources(flags.resources, flags.reconfiguration_policy, recovered.info, info)
        _require_resources_for_reservations(info, recovered)
    if recovered.info is None:
        return recovered

    problem = find_incompatibility(flags.reconfiguration_policy, recovered.info, info)
    # If the host was rebooted, all tasks have already ended. Refusing to start would protect nothing, and would keep
    # the host out of the cluster.
    if problem and recovered.rebooted:
        log.warning("Falling back to recover as a new agent due to error: %s", problem)
        forget_agent_id(flags.work_dir)
        return replace(recovered, info=None, frameworks=[])
    if problem:
        # Registering as a new agent instead would kill the running tasks as orphans.
        raise RecoveryError(f"{problem}\n{_ADVICE}")

    # An executor whose pid was not checkpointed yet would otherwise count as never started, and be killed.
    fill_in_missing_pids(recovered)
    return replace(recovered, info=msgspec.structs.replace(info, id=recovered.info.id))


def _require_volume_disks(info: AgentInfo, recovered: RecoveredState) -> None:
    """Raise RecoveryError if a persistent volume is on a disk that is no longer among the agent's resources.

    The disk may merely be unmounted. If the agent started anyway, a database would find its volume empty.
    """
    # A `kind` is everything about a resource but its amount. `kind.disk` identifies an additional disk, and is None for
    # other resources.
    disks = {kind.disk for kind, _ in Resources.from_messages(info.resources).items()}
    # Turn the volumes back into the plain disk space that they were made from, so that their disks can be compared.
    volumes = strip_claims(Resources.from_messages(recovered.resources).persistent_volumes())
    if lost := volumes.filter(lambda kind: kind.disk is not None and kind.disk not in disks):
        raise RecoveryError(
            f"Persistent volumes are on disks that this agent no longer has: {lost}\nAdd them to --resources."
        )


def _require_unchanged_port(info: AgentInfo, recovered: RecoveredState) -> None:
    """Raise RecoveryError if the agent's port has changed while tasks are running.

    Their executors know only the old port, so they could not reconnect. A task that has never started does not count,
    because the old port may be the reason.
    """
    if recovered.info is None or recovered.rebooted or recovered.info.port == info.port:
        return
    runs = (run for framework in recovered.frameworks for run in framework.runs if not run.completed)
    if any(task.statuses for run in runs for task in run.tasks):
        raise RecoveryError(
            f"Incompatible agent info detected.\nport: {recovered.info.port} -> {info.port}\n"
            "Running tasks would lose their agent. Start with the previous port, and drain the agent first."
        )


def _require_resources_for_reservations(info: AgentInfo, recovered: RecoveredState) -> None:
    """Raise RecoveryError if the agent's resources do not cover the checkpointed reservations and volumes."""
    try:
        apply_checkpointed(info.resources, recovered.resources)
    except ResourcesError as error:
        raise RecoveryError(
            f"Checkpointed resources are incompatible with those of this agent: {error}\n"
            "Start with resources that contain them, or without --reconfiguration_policy."
        ) from None
