"""Isolates the apps, pods and jobs that Marathon cannot act on, so that they do not affect the others.

Such an item is *set aside*: Marathon keeps the item, and users can still change or delete it. An item is set aside in
two cases.

First, its stored definition may have a defect. The API rejects such defects today, but an earlier release of mesosctl
may have accepted them. `DefinitionReviews` finds these defects.

Second, an exception may occur while Marathon works on the item. Uncaught, the exception would crash the leading
Marathon server, and then every successor that loads the same item. `Faults` catches these exceptions.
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
from mesosctl.shared.marathon_model.validation_limits import definition_size, find_excess, find_overlong_volumes
from mesosctl.shared.marathon_model.volume_changes import persistent_volumes
from mesosctl.shared.patterns import PatternError, check_pattern

log = logging.getLogger(__name__)

RETRY_SECONDS = 60.0
"""How long an item's launches pause after an exception. Marathon then tries again, since the cause may be gone."""
_MAX_CAUSE_CHARACTERS = 300
_MAX_LAUNCH_BYTES = 2**24
"""The size limit of one launch.

One call to the master can carry several launches, and the master refuses a call of more than 32 MiB. An oversized
launch would therefore make the other launches fail too.
"""


class CannotLaunchError(Exception):
    """A launch that must not be tried. The message says why."""


class _Fault(NamedTuple):
    reason: str
    at: float
    step: str


class Faults:
    """Catches the exceptions that occur during work on an item, and remembers the last one by the item's id.

    The exception is forgotten when the failed step of work succeeds, or when the item is changed.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._faults: dict[str, _Fault] = {}

    @contextmanager
    def contain_errors(self, id: str, step: str) -> Iterator[None]:
        """Wrap one step of work on an item. An exception is caught, and sets the item aside.

        `step` completes the message "Marathon cannot …", as in "launch it". If the same step succeeds later, the item
        is no longer set aside.
        """
        try:
            yield
        except Exception as error:
            self._record_fault(id, step, error)
        else:
            if id in self._faults and self._faults[id].step == step:
                del self._faults[id]

    def reason(self, id: str) -> str | None:
        return self._faults[id].reason if id in self._faults else None

    def is_paused(self, id: str) -> bool:
        """Return whether the item's last exception is so recent that the item should not be launched."""
        return id in self._faults and self._clock.monotonic() < self._faults[id].at + RETRY_SECONDS

    def ids(self) -> list[str]:
        return list(self._faults)

    def forget(self, id: str) -> None:
        self._faults.pop(id, None)

    def _record_fault(self, id: str, step: str, error: Exception) -> None:
        """Set the item aside, and log the reason unless it is the same as last time."""
        is_expected = isinstance(error, CannotLaunchError)
        cause = str(error) if is_expected else f"{type(error).__name__}: {error}"
        reason = f"Marathon cannot {step}: {cause[:_MAX_CAUSE_CHARACTERS]}"
        if reason != self.reason(id):
            log.error("%s is set aside. %s", id, reason, exc_info=None if is_expected else error)
        self._faults[id] = _Fault(reason, self._clock.monotonic(), step)


class DefinitionReview(NamedTuple):
    """The result of examining one configuration of an app or a pod.

    A configuration is the definition apart from its number of instances.
    """

    configuration: str
    """The version of the configuration that was reviewed."""
    defect: str | None
    """Why no instance can be launched, or None."""
    is_oversized: bool
    """Whether the definition exceeds Marathon's default size limits, even when it is scaled to one instance."""


class DefinitionReviews:
    """Reviews stored definitions for defects, once for each configuration."""

    def __init__(self) -> None:
        self._reviews: dict[str, DefinitionReview] = {}

    def review(self, spec: RunSpec) -> DefinitionReview:
        """Return the review of an app's or pod's definition, from the cache unless its configuration has changed."""
        cached = self._reviews.get(spec.id)
        if cached is None or cached.configuration != config_version(spec):
            is_oversized = bool(find_excess(with_instances(spec, 1), ServerLimits()))
            cached = DefinitionReview(config_version(spec), _find_defect(spec), is_oversized)
            self._reviews[spec.id] = cached
        return cached

    def forget(self, id: str) -> None:
        self._reviews.pop(id, None)


def check_launch_size(spec: RunSpec, secrets: SecretValues) -> int:
    """Return roughly how many bytes one launch takes. Raise CannotLaunchError if that is too many."""
    size = definition_size(spec) + launch_bytes(spec, secrets)
    if size > _MAX_LAUNCH_BYTES:
        raise CannotLaunchError(f"with its secrets it takes {size} bytes, and the limit is {_MAX_LAUNCH_BYTES}")
    return size


def _find_defect(spec: RunSpec) -> str | None:
    """Return why the definition can never be launched, or None.

    There are two such defects: a volume whose name is too long for an agent to create it, and a constraint with an
    unusable regular expression.
    """
    for violation in find_overlong_volumes(spec):
        return f"no agent can create its volume: {violation.path} {violation.message}"

    volume_constraints = (constraint for _, volume in persistent_volumes(spec) for constraint in volume.constraints)
    for constraint in (*spec.constraints, *volume_constraints):
        if constraint.operator in ("LIKE", "UNLIKE"):
            try:
                check_pattern(constraint.value or "")
            except PatternError as error:
                return f"the regular expression of its constraint on {constraint.fieldName} cannot be used: {error}"
    return None
