"""Errors in definitions, and their JSON for clients.

Source: the examples in Marathon's RAML, docs/rest-api/public/api/v2/groups.raml.
"""

from __future__ import annotations

import msgspec

from mesosctl.shared.marathon_model.answers.verdict import Code


class Violation(msgspec.Struct, frozen=True, order=True):
    """A rule that a definition breaks."""

    path: str
    """The place, such as `/container/docker/image` or `/healthChecks(0)/path`; `/` for the whole."""
    message: str
    code: str = ""
    """A `Code` of the verdict, if the error that carries the violation does not imply it."""
    fix: str = ""
    """What to do, if the message does not say so."""
    id: str = ""
    """The app, pod or group, where a check looks at several."""

    @property
    def text(self) -> str:
        return f"{self.message}; {self.fix}" if self.fix else self.message


class ModelError(Exception):
    """Base class of the errors in this module."""

    status: int
    """Of the HTTP answer."""
    code: Code
    violations: tuple[Violation, ...]

    def body(self) -> dict[str, object]:
        """The answer in Marathon's JSON."""
        raise NotImplementedError


class RefusedEdit(ModelError):
    """A change is refused for another reason than the fields of a definition."""

    def __init__(self, status: int, code: Code, message: str, fix: str = "") -> None:
        super().__init__(message)
        self.status, self.code = status, code
        self.violations = (Violation("/", message, fix=fix),)

    def body(self) -> dict[str, object]:
        return {"message": str(self)}


class ValidationError(ModelError):
    """A definition can be read, but breaks rules."""

    status, code = 422, Code.INVALID

    def __init__(self, *violations: Violation) -> None:
        super().__init__("; ".join(f"{violation.path}: {violation.text}" for violation in violations))
        self.violations = violations

    def body(self) -> dict[str, object]:
        """The answer in Marathon's JSON, with the messages grouped by path."""
        return {"message": "Object is not valid", "details": _details(self.violations)}


class InvalidJson(ModelError):
    """JSON does not have the form of a definition: a wrong type, or a missing field."""

    status, code = 400, Code.UNREADABLE

    def __init__(self, *details: Violation) -> None:
        super().__init__("; ".join(f"{detail.path}: {detail.text}" for detail in details))
        self.violations = details

    def body(self) -> dict[str, object]:
        """The answer in Marathon's JSON."""
        return {"message": "Invalid JSON", "details": _details(self.violations)}


def _details(violations: tuple[Violation, ...]) -> list[dict[str, object]]:
    messages: dict[str, list[str]] = {}
    for violation in violations:
        messages.setdefault(violation.path, []).append(violation.text)
    return [{"path": path, "errors": errors} for path, errors in messages.items()]
