"""`/v2/secrets`: what Marathon tells about a secret. It never tells a value."""

from __future__ import annotations

import msgspec

PATH = "/v2/secrets"


class PreviousValue(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The value to which a secret can be rolled back."""

    changed_at: str
    changed_by: str | None = None
    running: tuple[str, ...] = ()
    """The apps and pods that have a task with this value."""


class SecretStatus(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    name: str
    changed_at: str
    changed_by: str | None = None
    used_by: tuple[str, ...] = ()
    """The apps, pods and jobs that refer to it."""
    outdated: tuple[str, ...] = ()
    """The apps and pods that have a task with another value than the current one."""
    problem: str | None = None
    """Why it cannot be decrypted."""
    up_to_date: tuple[str, ...] = ()
    """The apps and pods that run, and whose tasks all have the current value."""
    previous: PreviousValue | None = None
    """None for a secret's first value, and from releases before 0.4."""
    rolled_back: bool = False
    """Whether it has returned to an earlier value, and has not been set since."""
    jobs: dict[str, str] = {}
    """The ids of the jobs in `used_by`, by their paths there."""

    def user(self, id: str) -> str:
        """One of `used_by`, for people."""
        return f"job {self.jobs[id]}" if id in self.jobs else id


class SecretList(msgspec.Struct, frozen=True):
    secrets: tuple[SecretStatus, ...] = ()


class SecretUpdate(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """The body of `PUT /v2/secrets/NAME`. It has exactly one of these fields."""

    value: str | None = None
    base64: bytes | None = None
    rollback: str | None = None
    """Return to the previous value. It is the `changedAt` of the value to undo, so that nobody undoes a later one."""
