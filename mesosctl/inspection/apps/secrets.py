"""The secrets that a login may use, and which apps still run with an old value of a secret."""

from __future__ import annotations

from collections.abc import Collection

from mesosctl.clients.errors import MarathonError, Unavailable
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.secrets import SecretClient
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.shared.marathon_model import RunSpec, Violation, secret_sources
from mesosctl.shared.marathon_model.answers.secrets import SecretStatus


def list_secrets(connection: ClusterConnection) -> list[SecretStatus]:
    """Raises MarathonError if this Marathon has no secrets, or the login may not list them."""
    return list(SecretClient(connection.marathon).secrets().values())


def visible_secrets(marathon: MarathonClient) -> tuple[SecretStatus, ...]:
    """Empty if this Marathon has no secrets, or the login may not list them. Raises TransportError and Unavailable."""
    return tuple((_listed(marathon) or {}).values())


def old_values(marathon: MarathonClient, ids: Collection[str]) -> dict[str, tuple[str, ...]]:
    """Those of these apps and pods that run with an old value, each with the names of the secrets."""
    secrets = visible_secrets(marathon)
    names = {id: tuple(secret.name for secret in secrets if id in secret.outdated) for id in ids}
    return {id: outdated for id, outdated in names.items() if outdated}


def unavailable(marathon: MarathonClient, spec: RunSpec) -> list[Violation]:
    """The secrets of a definition that Marathon would refuse. Empty if the login may not list secrets."""
    secrets = _listed(marathon)
    if secrets is None:
        return []
    missing = "the secret {0} does not exist, or is not in this login's groups; run: mesosctl secret set {0}"
    problems = {name: secret.problem for name, secret in secrets.items()}
    checked = ((path, problems.get(name, missing.format(name))) for path, name in secret_sources(spec))
    return [Violation(path, problem) for path, problem in checked if problem]


def _listed(marathon: MarathonClient) -> dict[str, SecretStatus] | None:
    try:
        return SecretClient(marathon).secrets()
    except Unavailable:
        raise
    except MarathonError:
        return None
