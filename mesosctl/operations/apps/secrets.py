"""Sets, rolls back and removes secrets. Each `plan` refuses what Marathon would refuse, and changes nothing."""

from __future__ import annotations

from typing import Literal

from mesosctl.clients.errors import NotFound
from mesosctl.clients.secrets import SecretClient
from mesosctl.errors import RefusedError
from mesosctl.frozen import frozen
from mesosctl.marathon_model.answers.secrets import PreviousValue, SecretStatus


@frozen(kw_only=True)
class StoredSecret:
    secret: SecretStatus
    change: Literal["create", "update", "none"]


@frozen(kw_only=True)
class SetSecret:
    """The plan has no value, so that a user is asked for one only if it can be stored."""

    name: str
    replaced: SecretStatus | None
    force: bool

    @classmethod
    def plan(cls, client: SecretClient, name: str, *, force: bool) -> SetSecret:
        """Raises RefusedError if the present value cannot be read, but may still be recoverable."""
        replaced = client.secrets().get(name)
        if replaced and replaced.problem and not force:
            raise RefusedError(replaced.problem, fix="to discard its value and replace it, add --force")
        return cls(name=name, replaced=replaced, force=force)

    def apply(self, client: SecretClient, value: bytes) -> StoredSecret:
        secret = client.set(self.name, value, force=self.force)
        if self.replaced is None:
            return StoredSecret(secret=secret, change="create")
        return StoredSecret(secret=secret, change="none" if secret.changed_at == self.replaced.changed_at else "update")


@frozen(kw_only=True)
class RollBackSecret:
    secret: SecretStatus
    target: PreviousValue

    @classmethod
    def plan(cls, client: SecretClient, name: str) -> RollBackSecret:
        """Raises NotFound, and RefusedError if there is no previous value."""
        secret = _existing(client, name)
        if secret.previous is None:
            fix = f"set the value that you want: mesosctl secret set {name}"
            raise RefusedError(f"Marathon has no previous value of the secret {name}", fix=fix)
        return cls(secret=secret, target=secret.previous)

    def apply(self, client: SecretClient) -> SecretStatus:
        return client.roll_back(self.secret)


@frozen(kw_only=True)
class RemoveSecret:
    secret: SecretStatus
    force: bool

    @classmethod
    def plan(cls, client: SecretClient, name: str, *, force: bool) -> RemoveSecret:
        """Raises NotFound, and RefusedError if it is in use."""
        secret = _existing(client, name)
        if secret.used_by and not force:
            raise RefusedError(
                f"the secret {name} is used by {', '.join(secret.used_by)}; nothing was changed",
                fix="remove it from those definitions first. "
                "With --force their tasks keep running, but no new ones start",
            )
        return cls(secret=secret, force=force)

    def apply(self, client: SecretClient) -> None:
        client.remove(self.secret.name, force=self.force)


def _existing(client: SecretClient, name: str) -> SecretStatus:
    secret = client.secrets().get(name)
    if secret is None:
        raise NotFound(f"there is no secret {name} that this login may use", fix="see: mesosctl secret list")
    return secret
