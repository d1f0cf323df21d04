"""A client of Marathon's secrets API. Only the Marathon that comes with mesosctl has this API."""

from urllib.parse import quote

import msgspec

from mesosctl.clients.answers import decode_answer
from mesosctl.clients.errors import MarathonError, NotFound
from mesosctl.clients.marathon import MarathonClient
from mesosctl.shared.marathon_model.answers.secrets import PATH, SecretList, SecretStatus, SecretUpdate


class SecretClient:
    """Lists, sets, rolls back and removes secrets. Its methods raise the errors of `MarathonClient`."""

    def __init__(self, marathon: MarathonClient) -> None:
        self._marathon = marathon

    def secrets(self) -> dict[str, SecretStatus]:
        """Return the status of each secret that the user may use, by name."""
        return self._list({})

    def find(self, name: str) -> SecretStatus | None:
        """Return the status of a secret, or None if it does not exist or the user may not use it."""
        # An earlier release of Marathon ignores the name, and lists all secrets.
        return self._list({"name": name}).get(name)

    def _list(self, query: dict[str, str]) -> dict[str, SecretStatus]:
        try:
            answer = self._marathon.request("GET", PATH, query=query)
        except NotFound:
            fix = "secrets need mesosctl's bundled Marathon"
            raise MarathonError("this Marathon cannot store secrets", where=self._marathon.url, fix=fix) from None
        return {secret.name: secret for secret in decode_answer(answer, SecretList, self._marathon.url).secrets}

    def set(self, name: str, value: bytes, *, force: bool = False) -> SecretStatus:
        """Create a secret or replace its value. `force` is needed to replace a value that Marathon cannot decrypt."""
        return self._put(name, SecretUpdate(base64=value), force=force)

    def roll_back(self, secret: SecretStatus) -> SecretStatus:
        """Restore the secret's previous value. Repeating the call is harmless.

        If somebody has set the secret since `secret` was fetched, Marathon responds with 409, which is raised as
        `Exists`.
        """
        return self._put(secret.name, SecretUpdate(rollback=secret.changed_at), force=False)

    def remove(self, name: str, *, force: bool = False) -> None:
        """Remove a secret. `force` is needed if the secret is in use."""
        self._marathon.request("DELETE", f"{PATH}/{quote(name)}", query={"force": str(force).lower()})

    def _put(self, name: str, update: SecretUpdate, *, force: bool) -> SecretStatus:
        body, query = msgspec.to_builtins(update), {"force": str(force).lower()}
        answer = self._marathon.request("PUT", f"{PATH}/{quote(name)}", body, query)
        return decode_answer(answer, SecretStatus, self._marathon.url)
