"""Arithmetic with resources, with Mesos' rules: sums, differences, and the effects of operations."""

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
