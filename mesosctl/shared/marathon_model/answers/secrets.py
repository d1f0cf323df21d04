"""The requests and responses of `/v2/secrets`, where Marathon stores secret values for apps, pods and jobs.

A response reports when a secret was changed and who uses it. It never contains the value.
"""

from __future__ import annotations

import msgspec

PATH = "/v2/secrets"


class PreviousValue(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Describes a secret's previous value, which a rollback would restore."""

    changed_at: str
    changed_by: str | None = None
    running: tuple[str, ...] = ()
    """The apps and pods that have a task with this value."""


class SecretStatus(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    name: str
    changed_at: str
    changed_by: str | None = None
    used_by: tuple[str, ...] = ()
    """The apps, pods and jobs that refer to the secret."""
    outdated: tuple[str, ...] = ()
    """The apps and pods that have a task with an outdated value."""
    problem: str | None = None
    """Why the secret cannot be decrypted, or None if it can."""
    up_to_date: tuple[str, ...] = ()
    """The running apps and pods in which every task has the current value."""
    previous: PreviousValue | None = None
    """None if the secret still has its first value."""
    rolled_back: bool = False
    """Whether the secret was rolled back to an earlier value, and has not been set since."""
    jobs: dict[str, str] = {}
    """Maps each entry of `used_by` that is a job to the id of that job.

    `used_by` lists a job by its path, such as `/shop/dump` for the job `shop.dump`.
    """

    def describe_consumer(self, id: str) -> str:
        """Return an entry of `used_by` as it is displayed: `job ID` for a job, and otherwise the entry itself."""
        return f"job {self.jobs[id]}" if id in self.jobs else id


class SecretList(msgspec.Struct, frozen=True):
    secrets: tuple[SecretStatus, ...] = ()


class SecretUpdate(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """The body of `PUT /v2/secrets/NAME`. It has exactly one of these fields."""

    value: str | None = None
    base64: bytes | None = None
    rollback: str | None = None
    """Asks to roll back to the previous value.

    The client sends the `changedAt` of the value that it wants to undo. This keeps it from accidentally undoing a later
    change by somebody else.
    """
