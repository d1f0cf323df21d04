"""Rolls back the changed secrets that are to blame for a failed release.

A definition only names its secrets. Returning to the previous definition is therefore not enough: every task that
starts from then on would still get the value that has just failed. But the previous value may have been revoked or
leaked. So it returns only if the new one was the release's only change, as in a restart, and a task has run with it.
"""

from __future__ import annotations

from collections.abc import Collection
from enum import StrEnum

from mesosctl.clients.errors import Exists, NotFound
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.secrets import SecretClient
from mesosctl.inspection.apps.secrets import visible_secrets
from mesosctl.shared.marathon_model.answers.secrets import SecretStatus
from mesosctl.support.frozen import frozen


class SecretFate(StrEnum):
    RESTORED = "restored"
    KEPT = "kept"
    """The release may have failed for another reason."""
    SHARED = "shared"
    """An app outside the release already runs with the new value, and might not work with the previous one."""
    SUPERSEDED = "superseded"
    """Someone has set or removed it since."""


@frozen(kw_only=True)
class SecretRollback:
    name: str
    fate: SecretFate
    apps: tuple[str, ...]
    """The apps and pods of the release that had the previous value."""
    others: tuple[str, ...] = ()
    """Those outside the release that run with the new value."""

    @property
    def text(self) -> str:
        match self.fate:
            case SecretFate.RESTORED:
                return f"the secret {self.name} is rolled back to its previous value"
            case SecretFate.KEPT:
                return (
                    f"the secret {self.name} keeps its new value; if that is what failed, "
                    f"run: mesosctl secret rollback {self.name}"
                )
            case SecretFate.SHARED:
                return (
                    f"the secret {self.name} was not rolled back, because the new value is in use by "
                    f"{', '.join(self.others)}; to do it anyway, run: mesosctl secret rollback {self.name}"
                )
            case SecretFate.SUPERSEDED:
                return f"the secret {self.name} was not rolled back, because someone else has changed it"


@frozen(kw_only=True)
class SecretUndo:
    ids: frozenset[str] = frozenset()
    """The apps and pods that get new instances."""
    secrets: tuple[SecretStatus, ...] = ()
    """The secrets whose previous value one of them had when the release began."""

    @classmethod
    def plan(cls, marathon: MarathonClient, ids: Collection[str]) -> SecretUndo:
        """Call it before the release, while the tasks that show which value has worked are still there."""
        released = frozenset(ids)
        secrets = visible_secrets(marathon) if released else ()
        return cls(ids=released, secrets=tuple(secret for secret in secrets if _on_previous_value(secret, released)))

    def kept(self) -> tuple[SecretRollback, ...]:
        """The result if the secrets are left as they are."""
        return tuple(
            SecretRollback(name=secret.name, fate=SecretFate.KEPT, apps=_on_previous_value(secret, self.ids))
            for secret in self.secrets
        )

    def apply(self, marathon: MarathonClient) -> tuple[SecretRollback, ...]:
        """Call it before anything is launched again. It may be repeated. Raises MesosctlError."""
        return tuple(self._roll_back(SecretClient(marathon), secret) for secret in self.secrets)

    def _roll_back(self, client: SecretClient, secret: SecretStatus) -> SecretRollback:
        apps = _on_previous_value(secret, self.ids)
        if others := tuple(id for id in secret.up_to_date if id not in self.ids):
            return SecretRollback(name=secret.name, fate=SecretFate.SHARED, apps=apps, others=others)
        try:
            client.roll_back(secret)
        except (Exists, NotFound):
            return SecretRollback(name=secret.name, fate=SecretFate.SUPERSEDED, apps=apps)
        return SecretRollback(name=secret.name, fate=SecretFate.RESTORED, apps=apps)


def _on_previous_value(secret: SecretStatus, ids: Collection[str]) -> tuple[str, ...]:
    return tuple(id for id in secret.previous.running if id in ids) if secret.previous else ()
