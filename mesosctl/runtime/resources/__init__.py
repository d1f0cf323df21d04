"""Arithmetic on Mesos resources, such as CPUs, memory, ports and disks, following the rules of Apache Mesos.

Start with `Resources` in `algebra.py`, which can be added, subtracted and filtered. It maps each kind of resource
(`kinds.py`) to an amount (`amounts.py`). `operations.py` computes the effect of reserving resources or creating
volumes, and `text.py` parses the agent's `--resources` flag.
"""

from mesosctl.runtime.resources.algebra import Resources, count_resources, summarize_resources
from mesosctl.runtime.resources.amounts import Quantities, ResourcesError
from mesosctl.runtime.resources.kinds import Form
from mesosctl.runtime.resources.operations import (
    Conversion,
    apply_checkpointed,
    apply_conversions,
    enlarge_to_cover,
    list_conversions,
    strip_claims,
)
from mesosctl.runtime.resources.roles import check_role

__all__ = [
    "Conversion",
    "Form",
    "Quantities",
    "Resources",
    "ResourcesError",
    "apply_checkpointed",
    "apply_conversions",
    "check_role",
    "count_resources",
    "enlarge_to_cover",
    "list_conversions",
    "strip_claims",
    "summarize_resources",
]
