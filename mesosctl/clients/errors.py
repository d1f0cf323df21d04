"""The exceptions of mesosctl's Marathon client, and the functions that create them from HTTP error responses.

An exception says which server failed (`where`) and, if possible, what the user can do about it (`fix`).
"""

from collections.abc import Iterable
from typing import Any

from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.transport.http.client import HttpAnswer
lazy from mesosctl.shared.marathon_model import Violation
lazy from mesosctl.shared.marathon_model.type_errors import explain_violation

RETRY_STATUSES = (502, 503, 504)
"""The HTTP statuses of a Marathon that does not know the leader or cannot reach it. The request may be retried."""
LOCKED_FIX = "wait for it (mesosctl app wait ID), undo it (mesosctl app cancel ID), or replace it with --force"
"""The advice for a change that is refused because a deployment of the same app is in progress."""
OUTDATED_FIX = "see who changed what (mesosctl app history ID), and run the command again"


class MarathonError(MesosctlError):
    """Marathon refused a request, or could not carry it out."""


class NotFound(MarathonError):
    """There is no such app, version or deployment."""


class NoSuchMethod(MarathonError):
    """The URL path exists, but does not support this HTTP method."""


class InvalidDefinition(MarathonError):
    """Marathon does not accept a definition."""


class Forbidden(MarathonError):
    """The user is authenticated, but may not do this."""


class Unavailable(MarathonError):
    """There is no leading Marathon at the moment. A new leader is normally elected soon."""


class Exists(RefusedError):
    """An app or group with that id already exists."""


class Locked(RefusedError):
    """A deployment of the same app is in progress."""


class Outdated(RefusedError):
    """Someone else has changed an app or a pod since it was read."""


def make_marathon_error(
    answer: HttpAnswer, where: str, sent: object = None, *, has_login: bool = False
) -> MesosctlError:
    """Return the error for a response whose status is 400 or higher.

    `where` is the server's URL. `sent` is the JSON of the request, which helps to explain an invalid definition.
    `has_login` says whether the request had credentials.
    """
    try:
        body = answer.json
    except ValueError:
        body = None
    body = body if isinstance(body, dict) else {}
    message = str(
        body.get("message") or answer.body[:300].decode(errors="replace").strip() or f"status {answer.status}"
    )

    if answer.status == 409 and body.get("deployments"):
        return _make_locked_error(body["deployments"], where)
    if answer.status == 409:
        return Exists(message, where=where)
    if answer.status == 412:
        return Outdated(message, where=where, fix=OUTDATED_FIX)
    if answer.status in (400, 422):
        # If there are details, replace Marathon's own message. That message says little, and mentions JSON even if the
        # user's file was YAML.
        if details := _describe_wrong_fields(body, sent):
            message = "\n".join(["the definition is not valid:", *details])
        return InvalidDefinition(message, where=where)
    if answer.status == 401 and has_login:
        fix = "check the name and the password (--user, $MESOSCTL_PASSWORD); an admin can set a new one"
        return MarathonError("refused the login: the name or the password is wrong", where=where, fix=fix)
    if answer.status == 401:
        return MarathonError("requires a login", where=where, fix="use --user NAME or --user NAME:env:VARIABLE")
    if answer.status == 403:
        return Forbidden(message, where=where, fix="ask an admin, or choose another user with --user")
    if answer.status == 404:
        return NotFound(message, where=where, fix=None if body else "is it a Marathon? Check --marathon")
    if answer.status == 405:
        return NoSuchMethod(f"{message} (status 405)", where=where)
    # The leader itself has answered, so asking through another Marathon would only wait for the agent again.
    if answer.status == 502 and body.get("agent"):
        return MarathonError(message, where=where, fix="`mesosctl doctor` says what is wrong with that agent")
    if answer.status in RETRY_STATUSES:
        return Unavailable(message, where=where, fix="try again; if it keeps failing, mesosctl doctor says why")
    return MarathonError(f"{message} (status {answer.status})", where=where)


def _make_locked_error(deployments: Iterable[Any], where: str) -> Locked:
    ids = [str(deployment.get("id")) for deployment in deployments if isinstance(deployment, dict)]
    return Locked(
        f"an earlier deployment is still in progress: {', '.join(ids)}",
        where=where,
        fix=LOCKED_FIX,
    )


def _describe_wrong_fields(body: dict[str, Any], sent: object) -> list[str]:
    """Return a line for each wrong field, such as `  /container/docker/image: must not be empty`."""
    details = body.get("details")
    if isinstance(details, str):
        return [f"  {details}"]

    if not isinstance(details, list):
        return []

    lines = []
    for detail in details:
        if not isinstance(detail, dict):
            continue
        path = str(detail.get("path") or "/")
        errors = detail.get("errors") or []
        errors = errors if isinstance(errors, list) else [errors]

        # `explain_violation` rewords Marathon's terse message, with the help of the JSON that was sent.
        violations = [explain_violation(Violation(path, _extract_error_text(error)), sent) for error in errors]
        messages = "; ".join(violation.message for violation in violations)
        lines.append(f"  {violations[0].path if violations else path}: {messages}")
    return lines


def _extract_error_text(error: object) -> str:
    """Return the text of one validation error, which is either a string or an object with the field `error`."""
    return str(error.get("error", error)) if isinstance(error, dict) else str(error)
