"""Arithmetic on Mesos resources, such as CPUs, memory, ports and disks, following the rules of Apache Mesos.

Start with `Resources` in `algebra.py`, which can be added, subtracted and filtered. It maps each kind of resource
(`kinds.py`) to an amount (`amounts.py`). `operations.py` computes the effect of reserving resources or creating
volumes, and `text.py` parses the agent's `--resources` flag.
"""

from mesosctl.runtime.resources.algebra import Resources, counts, summary
from mesosctl.runtime.resources.amounts import Quantities, ResourcesError
from mesosctl.runtime.resources.kinds import Form
from mesosctl.runtime.resources.operations import Conversion, apply, conversions, covering, unclaimed, with_checkpointed
from mesosctl.runtime.resources.roles import check_role

__all__ = [
    "Conversion",
    "Form",
    "Quantities",
    "Resources",
    "ResourcesError",
    "apply",
    "check_role",
    "conversions",
    "counts",
    "covering",
    "summary",
    "unclaimed",
    "with_checkpointed",
]
