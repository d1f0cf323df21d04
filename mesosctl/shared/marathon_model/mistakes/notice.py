"""What the checks of this package yield."""

from __future__ import annotations

from typing import NamedTuple

from mesosctl.shared.marathon_model.answers.verdict import Code, Finding

RISKS = (Code.EMPTY_VOLUME, Code.UNPINNED_HOST_PATH, Code.EXPOSED_SECRET, Code.ABRUPT_STOP, Code.VOLUME_OWNER)
"""Warnings about fields that do take effect."""


class Notice(NamedTuple):
    """A finding in one definition, before it is known whether a change introduces it."""

    code: Code
    field: str
    message: str
    fix: str = ""
    suggestion: str | None = None
    is_typo: bool = False
    """A misspelt field. No release of the commands has let one pass, so it is a mistake in an unchanged file too."""

    @property
    def is_mistake(self) -> bool:
        return self.code is not Code.NO_EFFECT and self.code not in RISKS

    def about(self, id: str) -> Finding:
        return Finding(self.code, id, self.field, self.message, self.fix, self.suggestion)


def did_you_mean(suggestion: str | None, otherwise: str) -> str:
    return f"did you mean {suggestion}?" if suggestion else otherwise
