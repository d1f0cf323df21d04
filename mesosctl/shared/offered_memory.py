"""Computes how much memory an agent offers to tasks if its resources do not state the amount."""

from __future__ import annotations

USUAL_RESERVE_MB = 1024
"""The memory that every agent keeps for the system, as in Apache Mesos."""
_SMALLEST_OFFER_MB = 512
"""What a larger reserve must leave for tasks, so that a small host that runs everything can still run a few apps."""


def compute_offered_mb(total_mb: int, reserve_mb: int = 0) -> int:
    """Return the megabytes that an agent offers on a host with `total_mb`.

    That is all but the usual reserve, or half on a small host. `reserve_mb` can only lower the result.
    """
    usual_offer = max(total_mb - USUAL_RESERVE_MB, total_mb // 2)
    return min(usual_offer, max(total_mb - reserve_mb, _SMALLEST_OFFER_MB))
