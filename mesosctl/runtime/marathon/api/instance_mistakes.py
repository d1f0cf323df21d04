"""Finds the probable mistakes in a change that only an app's present instances reveal.

The checks in `marathon_model.mistakes` see nothing but definitions. These also know what runs, and where.
"""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Iterator, Sequence

from mesosctl.runtime.marathon.api.task_warnings import suggest_volumes
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.core.offer_matching import get_field_value
from mesosctl.runtime.marathon.core.resident_containers import find_uncovered_volumes, is_covered
from mesosctl.runtime.marathon.core.structs import Goal, TaskAgent
from mesosctl.shared.marathon_model import App, Pod, RunSpec
from mesosctl.shared.marathon_model.answers.verdict import Code, Finding
from mesosctl.shared.marathon_model.app import Constraint
from mesosctl.shared.marathon_model.constraints import allows, format_constraint
from mesosctl.shared.marathon_model.single_instance import describe_second_copy

_MAX_REPORTED_HOSTS = 5


def check_discarded_data(marathon: Marathon, spec: RunSpec) -> Iterator[Finding]:
    """Yield a mistake if replacing the running containers with ones of `spec` would discard an image's `VOLUME`."""
    paths = find_uncovered_volumes(spec, marathon.instances(spec.id))
    if not (paths and isinstance(spec, App)):
        return

    message = f"its data in the image's VOLUME {', '.join(paths)} are in no volume, and would be lost"
    if missing := [path for path in paths if not is_covered(path, spec)]:
        yield Finding(Code.UNCOVERED_VOLUME, spec.id, "/", message, suggest_volumes(missing))
    else:
        message += ", because they are not copied to the new volume"
        yield Finding(Code.UNCOVERED_VOLUME, spec.id, "/", message, _describe_copying(spec.id, paths[0]))


def _describe_copying(app_id: str, path: str) -> str:
    steps = (
        "to keep them, stop the app's clients, and then:",
        f"1. save them: `mesosctl app exec {app_id} -- tar -C {shlex.quote(path)} -cf - . >data.tar`",
        f"2. apply this definition with `instances: 0` and `--accept {Code.UNCOVERED_VOLUME}`",
        f"3. run `mesosctl volume import {app_id} data.tar`, and apply it with its instances",
    )
    return "\n    ".join(steps)


def check_second_copy(marathon: Marathon, spec: RunSpec) -> Iterator[Finding]:
    """Yield a mistake if a restart would replace a task that may still be running on an unreachable host.

    This concerns only tasks that Marathon would never replace by itself, because their `unreachableStrategy` is
    "disabled". An instance with a volume is ignored: its next task starts on the same agent.
    """
    hosts = set()
    for instance in marathon.instances(spec.id):
        is_lost = instance.condition.unreachable or marathon.agents.is_absent(instance)
        is_never_replaced = is_lost and instance.app.unreachableStrategy == "disabled"
        if is_never_replaced and instance.agent and instance.reservation is None:
            hosts.add(instance.agent.host)

    if hosts and spec.instances:
        yield describe_second_copy(spec.id, hosts)


def check_volume_hosts(marathon: Marathon, spec: RunSpec, constraint: Constraint) -> Iterator[Finding]:
    """Yield a finding if volumes keep instances on agents that this constraint of `spec` does not allow."""
    agents = _list_volume_agents(marathon, spec)
    counts = Counter(get_field_value(agent, constraint.fieldName) for agent in agents)
    # Each instance is judged as if it were placed last, beside all the others.
    forbidden = {value for value in counts if not allows(constraint, value, counts - Counter([value]))}
    hosts = sorted({agent.host for agent in agents if get_field_value(agent, constraint.fieldName) in forbidden})
    if not hosts:
        return

    field = "/scheduling/placement/constraints" if isinstance(spec, Pod) else "/constraints"
    rule = format_constraint((constraint.fieldName, constraint.operator, constraint.value), " ")
    names = ", ".join(hosts[:_MAX_REPORTED_HOSTS])
    message = f"{rule} is not met, because instances stay with their volumes on {names}"
    fix = "remove the constraint, or move the data as `mesosctl explain docs/volumes.md` describes"
    yield Finding(Code.UNMET_CONSTRAINT, spec.id, field, message, fix)


def _list_volume_agents(marathon: Marathon, spec: RunSpec) -> Sequence[TaskAgent]:
    """Return the agent of each instance with volumes. Stopped instances count only if `spec` may need them next."""
    kept = [
        instance
        for instance in marathon.instances(spec.id)
        if instance.reservation and instance.goal is not Goal.DECOMMISSIONED
    ]
    active = [instance for instance in kept if instance.goal is Goal.RUNNING]
    needed = active if 0 < spec.instances <= len(active) else kept
    return [instance.agent for instance in needed if instance.agent]
