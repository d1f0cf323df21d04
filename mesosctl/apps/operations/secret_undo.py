"""Rolls back a changed secret when it is the likely cause of a failed release (a deployment of apps or pods).

An app's definition refers to its secrets only by name. Returning to the previous definition is therefore not enough:
every task that starts later would still get the value that has just failed.

On the other hand, the previous value may have been revoked or leaked. So callers restore the previous value only under
two conditions. The new value must have been the release's only change, as in `app restart`, and a task must have run
with the new value.
"""

from collections.abc import Collection
from enum import StrEnum

from mesosctl.clients.errors import Exists, NotFound
from mesosctl.clients.marathon import MarathonClient
from mesosctl.shared.marathon_model.answers.secrets import SecretStatus
from mesosctl.support.frozen import frozen
lazy from mesosctl.apps.inspection.secrets import fetch_visible_secrets
lazy from mesosctl.clients.secrets import SecretClient


class SecretFate(StrEnum):
    """What a rollback has done with a changed secret."""

    RESTORED = "restored"
    """The secret has its previous value again."""
    KEPT = "kept"
    """The new value stays, because the release may have failed for another reason, or the old value is gone."""
    SHARED = "shared"
    """The new value stays, because an app outside the release uses it, and might not work with the previous value."""
    SUPERSEDED = "superseded"
    """The secret is left alone, because someone has set or removed it in the meantime."""


@frozen(kw_only=True)
class SecretRollback:
    """The result of a rollback for one secret."""

    name: str
    fate: SecretFate
    apps: tuple[str, ...]
    """The apps and pods of the release that had the previous value."""
    others: tuple[str, ...] = ()
    """The apps and pods outside the release that run with the new value."""

    @property
    def text(self) -> str:
        """The sentence that reports this result to the user."""
        match self.fate:
            case SecretFate.RESTORED:
                return f"the secret {self.name} is rolled back to its previous value"
            case SecretFate.KEPT if not self.apps:
                return (
                    f"the secret {self.name} keeps its new value, because the one that worked is no longer stored; "
                    f"if the new one is what failed, run: mesosctl secret set {self.name}"
                )
            case SecretFate.KEPT:
                return (
                    f"the secret {self.name} keeps its new value; if that is what failed, "
                    f"run: mesosctl secret rollback {self.name}"
                )
            case SecretFate.SHARED:
                return (
                    f"the secret {self.name} was not rolled back, because the new value is in use by "
                    f"{', '.join(self.others)}, so the next instance of {', '.join(self.apps)} may fail too; "
                    f"to do it anyway, run: mesosctl secret rollback {self.name}"
                )
            case SecretFate.SUPERSEDED:
                return f"the secret {self.name} was not rolled back, because someone else has changed it"


@frozen(kw_only=True)
class SecretUndo:
    """The secrets whose new values a release gives to its apps, remembered so that they can be rolled back."""

    ids: frozenset[str] = frozenset()
    """The apps and pods that get new instances."""
    secrets: tuple[SecretStatus, ...] = ()
    """The changed secrets. When the release began, one of these apps or pods still ran with an earlier value."""

    @classmethod
    def plan(cls, marathon: MarathonClient, ids: Collection[str]) -> SecretUndo:
        """Find the secrets of which the apps and pods `ids` still use an earlier value.

        Call this method before the release, while the old tasks still exist. Those tasks are the evidence that the
        previous value works.
        """
        released = frozenset(ids)
        secrets = fetch_visible_secrets(marathon) if released else ()
        return cls(ids=released, secrets=tuple(secret for secret in secrets if released.intersection(secret.outdated)))

    def report_as_kept(self) -> tuple[SecretRollback, ...]:
        """Return a result with the fate KEPT for each secret. This is for callers that leave the secrets unchanged."""
        return tuple(
            SecretRollback(name=secret.name, fate=SecretFate.KEPT, apps=_list_users_of_previous_value(secret, self.ids))
            for secret in self.secrets
        )

    def apply(self, marathon: MarathonClient) -> tuple[SecretRollback, ...]:
        """Restore the previous value of each secret where that is safe, and return the results.

        Call this method before any task is launched again, so that new tasks get the restored values. A second call
        does no harm. Raises MesosctlError if a request to Marathon fails.
        """
        return tuple(self._roll_back(SecretClient(marathon), secret) for secret in self.secrets)

    def _roll_back(self, client: SecretClient, secret: SecretStatus) -> SecretRollback:
        """Restore one secret's previous value.

        The secret is left alone if the release's apps had an even older value, if an app outside the release uses the
        new value, or if someone else has changed the secret.
        """
        apps = _list_users_of_previous_value(secret, self.ids)
        if not apps:
            return SecretRollback(name=secret.name, fate=SecretFate.KEPT, apps=())
        if others := tuple(id for id in secret.up_to_date if id not in self.ids):
            return SecretRollback(name=secret.name, fate=SecretFate.SHARED, apps=apps, others=others)

        try:
            client.roll_back(secret)
        except Exists, NotFound:
            # Someone else has set or removed the secret since the release began.
            return SecretRollback(name=secret.name, fate=SecretFate.SUPERSEDED, apps=apps)
        return SecretRollback(name=secret.name, fate=SecretFate.RESTORED, apps=apps)


def _list_users_of_previous_value(secret: SecretStatus, ids: Collection[str]) -> tuple[str, ...]:
    """Return the apps and pods among `ids` that are running with the secret's previous value."""
    return tuple(id for id in secret.previous.running if id in ids) if secret.previous else ()
