"""What `mesosctl secret` checks before it asks Marathon for a change, so that a dry run finds the same."""

from __future__ import annotations

from typing import BinaryIO

from mesosctl.clients.errors import MarathonError, NotFound, Unavailable
from mesosctl.clients.marathon import Json, MarathonClient
from mesosctl.errors import RefusedError, UsageError
from mesosctl.marathon_model import (
    MAX_SECRET_BYTES,
    RunSpec,
    Violation,
    secret_name,
    secret_name_problem,
    secret_sources,
)


def checked_name(given: str) -> str:
    """Raises UsageError, which does not repeat the argument: it might be NAME=VALUE."""
    if problem := secret_name_problem(given):
        raise UsageError(f"the name of a secret {problem}", fix="the value is read from standard input")
    return secret_name(given)


def read_value(source: BinaryIO, *, raw: bool) -> bytes:
    """A single line of text loses its line ending, unless it is `raw`. Anything else is kept byte for byte.

    Raises UsageError.
    """
    value = source.read(MAX_SECRET_BYTES + len(b"\r\n") + 1)
    if not raw and value.endswith(b"\n") and _is_line(line := value[:-1].removesuffix(b"\r")):
        value = line
    if len(value) > MAX_SECRET_BYTES:
        what = f"a secret may have at most {MAX_SECRET_BYTES // 1024} KiB"
        raise UsageError(what, fix="let the app fetch a larger file, encrypted with a key that is a secret")
    if not value and not raw:
        raise UsageError("the value is empty; nothing was changed", fix="if that is intended, add --raw")
    return value


def _is_line(value: bytes) -> bool:
    try:
        return value.decode().replace("\t", " ").isprintable()
    except UnicodeDecodeError:
        return False


def listed(marathon: MarathonClient) -> dict[str, Json]:
    """The secrets that the login may use, by name. Raises MarathonError."""
    try:
        return {each["name"]: each for each in marathon.secrets()}
    except NotFound:
        fix = "it needs the bundled Marathon of this release: mesosctl upgrade"
        raise MarathonError("this Marathon cannot store secrets", where=marathon.url, fix=fix) from None


def replaced(marathon: MarathonClient, name: str, *, force: bool) -> Json | None:
    """The secret that a new value would replace. Raises RefusedError if its value may still be recoverable."""
    present = listed(marathon).get(name)
    if present and present["problem"] and not force:
        raise RefusedError(present["problem"], fix="to discard its value and replace it, add --force")
    return present


def removed(marathon: MarathonClient, name: str, *, force: bool) -> Json:
    """The secret that would be removed. Raises NotFound, and RefusedError if it is in use."""
    present = listed(marathon).get(name)
    if present is None:
        raise NotFound(f"there is no secret {name} that this login may use", fix="see: mesosctl secret list")
    if present["usedBy"] and not force:
        raise RefusedError(
            f"the secret {name} is used by {', '.join(present['usedBy'])}; nothing was changed",
            fix="remove it from those definitions first. With --force their tasks keep running, but no new ones start",
        )
    return present


def unavailable(marathon: MarathonClient, spec: RunSpec) -> list[Violation]:
    """The secrets of a definition that Marathon would refuse. Empty if the login may not list secrets."""
    try:
        problems = {name: each["problem"] for name, each in listed(marathon).items()}
    except Unavailable:
        raise
    except MarathonError:
        return []
    missing = "the secret {0} does not exist, or is not in this login's groups; run: mesosctl secret set {0}"
    checked = ((path, problems.get(name, missing.format(name))) for path, name in secret_sources(spec))
    return [Violation(path, problem) for path, problem in checked if problem]
