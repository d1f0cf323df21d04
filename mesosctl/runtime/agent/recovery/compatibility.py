"""Checks whether a restarted agent may keep its id although its host name, port, resources or attributes have changed.

The flag `--reconfiguration_policy` decides:

    equal       nothing may change
    additive    resources and attributes may be added, but nothing may be taken away
    any         every change is allowed; this is the default, and does not exist in Apache Mesos

`equal` and `additive` work as in Apache Mesos (src/slave/compatibility.cpp), with one exception. The agent detects some
resources by itself, such as the size of its disk. If a detected amount changes, Apache Mesos refuses to start, whereas
this agent goes on with the previous amount (see `keep_detected_resources`).
"""

from __future__ import annotations

import logging

import msgspec

from mesosctl.runtime.protocol.cluster import AgentInfo
from mesosctl.runtime.protocol.resources import Attribute, Value
from mesosctl.runtime.resources import Resources
from mesosctl.runtime.resources.amounts import Amount, Ranges, covers, format_scalar
from mesosctl.runtime.views import attributes_view

ANY, EQUAL, ADDITIVE = "any", "equal", "additive"
POLICIES = (ANY, EQUAL, ADDITIVE)
log = logging.getLogger(__name__)


def keep_detected_resources(
    resources_flag: str | None, policy: str, previous: AgentInfo, current: AgentInfo
) -> AgentInfo:
    """Return `current` with the auto-detected resources set back to their amounts in `previous`.

    `previous` and `current` describe the agent before and after its restart. A resource is auto-detected if
    `resources_flag`, the value of `--resources`, does not list it. The previous amounts are kept because running tasks
    may be using them. Under the policy `additive`, however, a resource that has grown gets its new amount.
    """
    previous_resources, current_resources = (
        Resources.from_messages(previous.resources),
        Resources.from_messages(current.resources),
    )
    configured_names = Resources.parse(resources_flag or "").names()
    # Begin with the configured resources. The loop adds the auto-detected resources.
    result = current_resources.filter(lambda kind: kind.name in configured_names)

    for name in current_resources.names():
        if name in configured_names:
            continue
        old_amount, new_amount = previous_resources.select_by_name(name), current_resources.select_by_name(name)
        may_use_new_amount = (
            not old_amount or old_amount == new_amount or (policy == ADDITIVE and new_amount.contains(old_amount))
        )
        if may_use_new_amount:
            result += new_amount
            continue

        log.warning(
            "This host now has %s. The agent keeps the %s that it registered with; %s",
            new_amount,
            old_amount,
            f"--reconfiguration_policy={ADDITIVE} would offer the added resources"
            if new_amount.contains(old_amount)
            else "without --reconfiguration_policy it would offer less",
        )
        result += old_amount

    return msgspec.structs.replace(current, resources=result.to_messages())


def find_incompatibility(policy: str, previous: AgentInfo, current: AgentInfo) -> str | None:
    """Return why `policy` forbids the change from `previous` to `current`, or None if the change is allowed.

    The agent ids are not compared.
    """
    if policy == ANY:
        return None
    if policy == EQUAL:
        return _find_equal_policy_violation(previous, current)
    return _find_additive_policy_violation(previous, current)


def _find_equal_policy_violation(previous: AgentInfo, current: AgentInfo) -> str | None:
    """Return a message that lists all differences between two agent descriptions, or None if there are none."""
    before, now = _get_compared_fields(previous), _get_compared_fields(current)
    if before == now and _encode_attributes(previous) == _encode_attributes(current):
        return None

    changes = [
        f"{name}: {_format_value(before[name])} -> {_format_value(now[name])}"
        for name in before
        if before[name] != now[name]
    ]
    if _encode_attributes(previous) != _encode_attributes(current):
        old_and_new = (_to_json(attributes_view(info.attributes)) for info in (previous, current))
        changes.append(f"attributes: {' -> '.join(old_and_new)}")
    if _find_additive_policy_violation(previous, current) is None:
        changes.append(
            f"Start with --reconfiguration_policy={ADDITIVE} to keep the agent's id; that policy allows this change."
        )
    return "\n".join(("Incompatible agent info detected.", *changes))


def _get_compared_fields(info: AgentInfo) -> dict[str, object]:
    return {
        "hostname": info.hostname,
        "port": info.port,
        "domain": info.domain,
        "checkpoint": info.checkpoint,
        "resources": Resources.from_messages(info.resources),
    }


def _format_value(value: object) -> str:
    return str(value) if isinstance(value, Resources) else _to_json(value)


def _encode_attributes(info: AgentInfo) -> list[bytes]:
    """Return the attributes in a form that can be compared regardless of their order."""
    return sorted(msgspec.json.encode(attribute) for attribute in info.attributes)


def _find_additive_policy_violation(previous: AgentInfo, current: AgentInfo) -> str | None:
    """Return a message about the first change that is not purely an addition, or None if there is none."""
    prefix = "Configuration change not permitted under `additive` policy: "
    if previous.hostname != current.hostname:
        return f"{prefix}Hostname changed from {previous.hostname} to {current.hostname}"
    if previous.port != current.port:
        return f"{prefix}Port changed from {previous.port} to {current.port}"
    if previous.domain and previous.domain != current.domain:
        return f"{prefix}Domain changed from {_to_json(previous.domain)} to {_to_json(current.domain)}"

    # A `kind` is everything about a resource but its amount, such as its name, role and disk.
    current_amounts = dict(Resources.from_messages(current.resources).items())
    for kind, amount in Resources.from_messages(previous.resources).items():
        if kind not in current_amounts:
            return f"{prefix}Resource not found: {kind.name}"
        if not covers(current_amounts[kind], amount):
            return f"{prefix}{_describe_decrease(kind.name, amount, current_amounts[kind])}"

    attributes = {attribute.name: attribute for attribute in current.attributes}
    for attribute in previous.attributes:
        if problem := _describe_attribute_change(attribute, attributes.get(attribute.name)):
            return f"{prefix}{problem}"
    return None


def _describe_decrease(name: str, before: Amount, now: Amount) -> str:
    if isinstance(before, int) and isinstance(now, int):
        return f"Value of scalar resource '{name}' decreased from {format_scalar(before)} to {format_scalar(now)}"
    kind = "range" if isinstance(before, Ranges) else "set"
    return f"Previous value of {kind} resource '{name}' ({before}) not included in current {now}"


def _describe_attribute_change(before: Attribute, now: Attribute | None) -> str | None:
    """Return a message if an attribute was removed or changed, or else None.

    An attribute with ranges may grow. That does not count as a change.
    """
    if now is None:
        return f"Couldn't find attribute {_to_json(before)}"
    if now.type is not before.type:
        return f"Type of attribute '{before.name}' changed from {before.type} to {now.type}"
    if before.type is Value.Type.RANGES and before.ranges and now.ranges:
        # For ranges, as for Python's sets, `>=` means "contains".
        if _to_ranges(now.ranges) >= _to_ranges(before.ranges):
            return None
        return f"Previous value of ranges attribute '{before.name}' not included in current {_to_json(now)}"
    if before != now:
        change = f"changed from {_to_json(before)} to {_to_json(now)}"
        return f"Value of {before.type.lower()} attribute '{before.name}' {change}"
    return None


def _to_ranges(value: Value.Ranges) -> Ranges:
    return Ranges.from_bounds((span.begin, span.end) for span in value.range)


def _to_json(message: object) -> str:
    return msgspec.json.encode(message).decode()
