"""Declares the limits that the Mesos master puts on the size of its clients' calls.

Each has a name, by which an operator can change it with the master's `--limits`, a default, a unit, and a description
for the manual. `runtime/master/validation/call_limits.py` says which fields each applies to.
"""

from __future__ import annotations

from mesosctl.shared.limits import InputLimit, LimitUnit

LIST_LENGTH = InputLimit("list_length", 10_000, LimitUnit.ITEMS, "Variables, labels, ranges and every other list.")
TEXT_LENGTH = InputLimit("text_length", 2**20, LimitUnit.CHARACTERS, "A command, a value and every other text.")
NAME_LENGTH = InputLimit("name_length", 4096, LimitUnit.CHARACTERS, "An id, a role or a regular expression.")
ROLES = InputLimit("roles", 1000, LimitUnit.ITEMS, "Roles in one list.")
RESOURCES = InputLimit("resources", 500, LimitUnit.ITEMS, "Resources of a task, an executor or an operation.")
RESERVATIONS = InputLimit("reservations", 100, LimitUnit.ITEMS, "Reservations of one resource.")
RECONCILED = InputLimit("reconciled_tasks", 500_000, LimitUnit.ITEMS, "Tasks that one call asks about.")
OPERATIONS = InputLimit("operations", 1000, LimitUnit.ITEMS, "Operations in one call.")
TASKS = InputLimit("tasks", 1000, LimitUnit.ITEMS, "Tasks that one call launches.")
OFFER_CONSTRAINTS = InputLimit("offer_constraints", 1000, LimitUnit.ITEMS, "Offer constraints of a framework.")
FRAMEWORKS = InputLimit("frameworks", 10_000, LimitUnit.ITEMS, "All frameworks that have not ended.")

MASTER_LIMITS = (
    NAME_LENGTH,
    ROLES,
    RESOURCES,
    RESERVATIONS,
    RECONCILED,
    OPERATIONS,
    TASKS,
    OFFER_CONSTRAINTS,
    LIST_LENGTH,
    TEXT_LENGTH,
    FRAMEWORKS,
)
