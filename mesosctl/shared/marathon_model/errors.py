"""The errors that Marathon raises to refuse a definition or a change, and their JSON form for clients.

Each error carries one or more `Violation` objects, which say where the problem is and how to fix it. Each error also
has a `Code`, which a dry run reports as the category of the problem. The JSON follows the examples in Marathon's API
specification (RAML), docs/rest-api/public/api/v2/groups.raml.
"""

from __future__ import annotations

import msgspec

from mesosctl.shared.marathon_model.answers.verdict import Code


class Violation(msgspec.Struct, frozen=True, order=True):
    """A rule that a definition breaks."""

    path: str
    """The place, such as `/container/docker/image` or `/healthChecks(0)/path`. `/` is the whole definition."""
    message: str
    code: str = ""
    """This violation's own `Code`. If it is empty, a dry run reports the code of the enclosing error."""
    fix: str = ""
    """What to do, if the message does not say so."""
    id: str = ""
    """The id of the app, pod or group that breaks the rule. Only checks that cover several definitions set it."""

    @property
    def text(self) -> str:
        return f"{self.message}; {self.fix}" if self.fix else self.message


class ModelError(Exception):
    """Base class of the errors in this module."""

    status: int
    """The status of the HTTP response."""
    code: Code
    """The category of the refusal, which a dry run reports."""
    violations: tuple[Violation, ...]

    def body(self) -> dict[str, object]:
        """Return the body of the HTTP response, in Marathon's JSON format."""
        raise NotImplementedError


class RefusedEdit(ModelError):
    """A change is refused for a reason other than the definition's fields, for example because its id is taken."""

    def __init__(self, status: int, code: Code, message: str, fix: str = "") -> None:
        super().__init__(message)
        self.status, self.code = status, code
        self.violations = (Violation("/", message, fix=fix),)

    def body(self) -> dict[str, object]:
        return {"message": str(self)}


class _FieldError(ModelError):
    """An error in the fields of a definition. `summary` is the message of its response."""

    summary: str

    def __init__(self, *violations: Violation) -> None:
        super().__init__("; ".join(f"{violation.path}: {violation.text}" for violation in violations))
        self.violations = violations

    def body(self) -> dict[str, object]:
        """Return the body of the HTTP response, with the messages grouped by path."""
        messages: dict[str, list[str]] = {}
        for violation in self.violations:
            messages.setdefault(violation.path, []).append(violation.text)

        details = [{"path": path, "errors": errors} for path, errors in messages.items()]
        return {"message": self.summary, "details": details}


class ValidationError(_FieldError):
    """A definition was parsed successfully, but some of its values are invalid."""

    status, code, summary = 422, Code.INVALID, "Object is not valid"


class InvalidJson(_FieldError):
    """The JSON cannot be parsed as a definition, because a field is missing or has the wrong type."""

    status, code, summary = 400, Code.UNREADABLE, "Invalid JSON"
