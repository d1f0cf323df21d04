"""Parses the Mesos master's command-line flags that control how resources are shared among frameworks.

`program.py` calls these functions when the master starts. The flags have the same formats as in Apache Mesos. An
invalid value raises ValueError.
"""

from __future__ import annotations

from mesosctl.runtime.flags.master import MasterFlags
from mesosctl.runtime.master.allocator.options import AllocatorOptions
from mesosctl.runtime.master.validation.frameworks import validate_role
from mesosctl.runtime.protocol.basics import RateLimits
from mesosctl.runtime.protocol.codec import decode


def parse_allocation_options(flags: MasterFlags) -> AllocatorOptions:
    """Return the allocator's options from the master's flags."""
    return AllocatorOptions(
        allocation_interval=flags.allocation_interval,
        # The flag lists alternatives, as in `cpus:0.01|mem:32`. An offer must contain at least one of these amounts.
        min_allocatable=tuple(
            _parse_amounts(alternative) for alternative in flags.min_allocatable_resources.split("|") if alternative
        ),
        filter_gpu_resources=flags.filter_gpu_resources,
        fairness_excluded=frozenset(_split_at_commas(flags.fair_sharing_excluded_resource_names or "")),
        recovery_timeout=flags.allocator_recovery_timeout,
        agent_recovery_factor=flags.allocator_agent_recovery_factor,
        domain=flags.domain,
    )


def parse_rate_limits(text: str | None) -> RateLimits | None:
    """Parse the JSON of `--rate_limits`. Return None if the flag is empty or not set."""
    return decode(RateLimits, text.encode()) if text else None


def parse_roles(text: str | None) -> frozenset[str] | None:
    """Parse `--roles`, such as `a,b`, into the roles that frameworks may have.

    Return None if the flag is not set, which allows any role.
    """
    if text is None:
        return None
    names = frozenset(_split_at_commas(text))
    for name in names:
        _check_role(name)
    return names


def parse_weights(text: str | None) -> dict[str, float]:
    """Parse `--weights`, such as `a=2,b/c=0.5`, into the weight of each role."""
    by_role: dict[str, float] = {}
    for pair in _split_at_commas(text or ""):
        role, equals, number = pair.partition("=")
        if not equals:
            raise ValueError(f"Invalid weight: '{pair}'. --weights should be of the form 'role=weight,role=weight'")
        _check_role(role)
        by_role[role] = float(number)
        # Written with `not`, so that NaN is refused too.
        if not by_role[role] > 0:
            raise ValueError(f"Invalid weight '{number}' for role '{role}'. Weights must be positive")
    return by_role


def _check_role(role: str) -> None:
    if problem := validate_role(role):
        raise ValueError(f"Invalid role '{role}': {problem}")


def _parse_amounts(text: str) -> dict[str, float]:
    """Parse a text such as `cpus:0.01;mem:32` into amounts by resource name."""
    pairs = (part.partition(":") for part in text.split(";") if part.strip())
    return {name.strip(): float(amount) for name, _, amount in pairs}


def _split_at_commas(text: str) -> list[str]:
    return [name.strip() for name in text.split(",") if name.strip()]
