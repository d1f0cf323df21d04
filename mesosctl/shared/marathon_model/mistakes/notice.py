"""Defines `Notice`, the result of this package's checks of app and pod definitions.

`marathon_model.review` collects the notices, and reports each to the user as a warning or as a probable mistake.
"""

from __future__ import annotations

from typing import NamedTuple

from mesosctl.shared.marathon_model.answers.verdict import Code, Finding

RISKS = (Code.UNPINNED_HOST_PATH, Code.EXPOSED_SECRET, Code.ABRUPT_STOP, Code.VOLUME_OWNER)
"""The codes of warnings about fields that do take effect, but are risky."""


class Notice(NamedTuple):
    """A problem in one definition, before it is known whether the change under review introduces it."""

    code: Code
    field: str
    """The path of the field within the definition, such as `/container/volumes(1)/hostPath`."""
    message: str
    fix: str = ""
    """Advice for the user, such as "did you mean mem?"."""
    suggestion: str | None = None
    """The name or value that was probably meant."""

    @property
    def is_mistake(self) -> bool:
        return self.code is not Code.NO_EFFECT and self.code not in RISKS

    def to_finding(self, id: str) -> Finding:
        """Return this notice as a `Finding`, the form that users get, about the app, pod or group with this id."""
        return Finding(self.code, id, self.field, self.message, self.fix, self.suggestion)


def did_you_mean(suggestion: str | None, otherwise: str) -> str:
    return f"did you mean {suggestion}?" if suggestion else otherwise
