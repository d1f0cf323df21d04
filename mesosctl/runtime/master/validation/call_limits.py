"""Enforces size limits on the lists and strings in the calls that frameworks and operators send to the master.

`LIMITED_FIELDS` lists the fields that have a limit of their own. Every other list or string has the general limit for
its type (`LIST_LENGTH` or `TEXT_LENGTH`), so a new field is limited even if nobody lists it. Fields of bytes are
limited only by the size of a request. docs/reference/limits.md is generated from `LIMITED_FIELDS`.
"""

from __future__ import annotations

from collections import Counter
from functools import cache
from typing import NamedTuple

import msgspec

from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.shared.limits import InputLimit, LimitUnit, ServerLimits
from mesosctl.shared.master_limits import (
    LIST_LENGTH,
    NAME_LENGTH,
    OFFER_CONSTRAINTS,
    OPERATIONS,
    RECONCILED,
    RESERVATIONS,
    RESOURCES,
    ROLES,
    TASKS,
    TEXT_LENGTH,
)

LIMITED_FIELDS: dict[InputLimit, str] = {
    NAME_LENGTH: "FrameworkID.value AgentID.value OfferID.value OperationID.value FrameworkInfo.name "
    "FrameworkInfo.user FrameworkInfo.role FrameworkInfo.roles FrameworkInfo.hostname FrameworkInfo.principal "
    "FrameworkInfo.webui_url Resource.name Resource.role Resource.AllocationInfo.role Resource.ReservationInfo.role "
    "AttributeConstraint.Predicate.TextMatches.regex AttributeConstraint.Predicate.TextNotMatches.regex",
    ROLES: "FrameworkInfo.roles FrameworkInfo.offer_filters Call.Subscribe.suppressed_roles "
    "Call.UpdateFramework.suppressed_roles Call.Revive.roles Call.Suppress.roles OfferConstraints.role_constraints",
    RESOURCES: "TaskInfo.resources ExecutorInfo.resources Offer.Operation.Reserve.source "
    "Offer.Operation.Reserve.resources Offer.Operation.Unreserve.resources Offer.Operation.Create.volumes "
    "Offer.Operation.Destroy.volumes",
    RESERVATIONS: "Resource.reservations",
    RECONCILED: "Call.Reconcile.tasks",
    OPERATIONS: "Call.Accept.operations",
    TASKS: "Offer.Operation.Launch.task_infos TaskGroupInfo.tasks",
    OFFER_CONSTRAINTS: "OfferConstraints.RoleConstraints.Group.attribute_constraints",
}
"""The fields to which each limit applies. Each value is a space-separated list of names like `Message.field`.

A limit's `unit` says whether the limit restricts the number of entries in a list, or the length of each string.
"""
_LIMITS_PER_CALL = (TASKS, OFFER_CONSTRAINTS)
"""The limits that apply to a whole call. For example, the tasks of all launches in one call are added up.

Every other limit applies to each list separately.
"""


class _FieldLimits(NamedTuple):
    """The limits of one field. `entries` limits the size of a list or map, and `text` the length of each string."""

    name: str
    entries: InputLimit
    text: InputLimit


def check_limits(call: object, limits: ServerLimits) -> None:
    """Raise Refusal (422) at the first field that is over its limit. `call` is a message, or a tuple of messages."""
    _CallCheck(limits).check_value(call, _FieldLimits("body", LIST_LENGTH, TEXT_LENGTH))


class _CallCheck:
    """Walks through one call and all messages nested in it, and compares each list and string with its limit."""

    def __init__(self, limits: ServerLimits) -> None:
        self._limits = limits
        self._sums: Counter[InputLimit] = Counter()

    def _check_message(self, message: msgspec.Struct) -> None:
        for field, value in zip(_look_up_field_limits(type(message)), msgspec.structs.astuple(message), strict=True):
            if value:
                self.check_value(value, field)

    def check_value(self, value: object, field: _FieldLimits) -> None:
        """Check a value and everything nested in it. `value` is the content of `field`, or one entry of that
        content.
        """
        if type(value) is str:
            self._require_within_limit(field.text, len(value), field)
        elif isinstance(value, msgspec.Struct):
            self._check_message(value)
        elif isinstance(value, tuple | dict):
            self._require_within_limit(field.entries, self._count_entries(field.entries, len(value)), field)
            items = (*value, *value.values()) if isinstance(value, dict) else value  # a map's keys are checked too
            for item in items:
                self.check_value(item, field)

    def _count_entries(self, limit: InputLimit, entries: int) -> int:
        """Return the number to compare with `limit`, for a list with this many `entries`.

        Usually the number is just `entries`. For a limit in `_LIMITS_PER_CALL`, the number is the call's running total,
        including this list.
        """
        if limit not in _LIMITS_PER_CALL:
            return entries
        self._sums[limit] += entries
        return self._sums[limit]

    def _require_within_limit(self, limit: InputLimit, amount: int, field: _FieldLimits) -> None:
        if amount > self._limits.get_value(limit):
            raise Refusal(422, f"'{field.name}' {self._limits.describe_excess(limit, amount)}")


@cache
def _look_up_field_limits(message: type[msgspec.Struct]) -> tuple[_FieldLimits, ...]:
    """Return the limits of each field of a message type, in the order of the fields."""
    fields = []
    for name in (f"{message.__qualname__}.{field}" for field in message.__struct_fields__):
        limits_by_unit = {limit.unit: limit for limit, names in LIMITED_FIELDS.items() if name in names.split()}
        entries = limits_by_unit.get(LimitUnit.ITEMS, LIST_LENGTH)
        text = limits_by_unit.get(LimitUnit.CHARACTERS, TEXT_LENGTH)
        fields.append(_FieldLimits(name, entries, text))
    return tuple(fields)
