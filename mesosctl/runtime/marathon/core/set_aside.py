"""Apps, pods and jobs that Marathon cannot act on. They are kept and can be changed or deleted; others are unaffected.

Some are known from their definition, which an earlier release has accepted. Others raise an exception when Marathon
works on them, which would otherwise end it, and every leader after it.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from mesosctl.runtime.clock import Clock
from mesosctl.runtime.marathon.core.secrets import SecretValues, launch_bytes
from mesosctl.shared.limits import ServerLimits
from mesosctl.shared.marathon_model import RunSpec, config_version, with_instances
from mesosctl.shared.marathon_model.validation_limits import definition_size, excess, overlong_volumes
from mesosctl.shared.marathon_model.volume_changes import persistent_volumes
from mesosctl.shared.patterns import PatternError, check_pattern

log = logging.getLogger(__name__)

RETRY_SECONDS = 60.0
"""After an exception, nothing is launched for this long. Its cause may have been temporary."""
_MOST_CHARACTERS = 300
_MOST_LAUNCH_BYTES = 2**24
"""The master refuses a call of more than 32 MiB, along with the other launches in it."""


class CannotLaunchError(Exception):
    """A launch that must not be tried. The message says why."""


class _Fault(NamedTuple):
    reason: str
    at: float
    step: str


class Faults:
    """The last exception of each item, by id, until the same step succeeds or the item changes."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._faults: dict[str, _Fault] = {}

    @contextmanager
    def contained(self, id: str, step: str) -> Iterator[None]:
        """Run a step for one item, such as `launch it`. An exception ends only the step, and sets the item aside."""
        try:
            yield
        except Exception as error:
            self._note(id, step, error)
        else:
            if id in self._faults and self._faults[id].step == step:
                del self._faults[id]

    def reason(self, id: str) -> str | None:
        return self._faults[id].reason if id in self._faults else None

    def is_paused(self, id: str) -> bool:
        return id in self._faults and self._clock.monotonic() < self._faults[id].at + RETRY_SECONDS

    def ids(self) -> list[str]:
        return list(self._faults)

    def forget(self, id: str) -> None:
        self._faults.pop(id, None)

    def _note(self, id: str, step: str, error: Exception) -> None:
        is_expected = isinstance(error, CannotLaunchError)
        cause = str(error) if is_expected else f"{type(error).__name__}: {error}"
        reason = f"Marathon cannot {step}: {cause[:_MOST_CHARACTERS]}"
        if reason != self.reason(id):
            log.error("%s is set aside. %s", id, reason, exc_info=None if is_expected else error)
        self._faults[id] = _Fault(reason, self._clock.monotonic(), step)


class DefinitionReview(NamedTuple):
    configuration: str
    """The version that was reviewed."""
    defect: str | None
    """Why no instance can be launched."""
    is_oversized: bool
    """Whether the launch of one instance is beyond the default limits."""


class DefinitionReviews:
    """What is wrong with stored definitions, computed once for each configuration."""

    def __init__(self) -> None:
        self._reviews: dict[str, DefinitionReview] = {}

    def of(self, spec: RunSpec) -> DefinitionReview:
        review = self._reviews.get(spec.id)
        if review is None or review.configuration != config_version(spec):
            is_oversized = bool(excess(with_instances(spec, 1), ServerLimits()))
            review = self._reviews[spec.id] = DefinitionReview(config_version(spec), _defect(spec), is_oversized)
        return review

    def forget(self, id: str) -> None:
        self._reviews.pop(id, None)


def checked_launch_size(spec: RunSpec, secrets: SecretValues) -> int:
    """Roughly the bytes of one launch. Raises CannotLaunchError."""
    size = definition_size(spec) + launch_bytes(spec, secrets)
    if size > _MOST_LAUNCH_BYTES:
        raise CannotLaunchError(f"with its secrets it takes {size} bytes, and the limit is {_MOST_LAUNCH_BYTES}")
    return size


def _defect(spec: RunSpec) -> str | None:
    for violation in overlong_volumes(spec):
        return f"no agent can create its volume: {violation.path} {violation.message}"
    of_volumes = (constraint for _, volume in persistent_volumes(spec) for constraint in volume.constraints)
    for constraint in (*spec.constraints, *of_volumes):
        if constraint.operator in ("LIKE", "UNLIKE"):
            try:
                check_pattern(constraint.value or "")
            except PatternError as error:
                return f"the regular expression of its constraint on {constraint.fieldName} cannot be used: {error}"
    return None
