"""Turns pytest's report of a test into the outcome that `verify` shows."""

from __future__ import annotations

import inspect
from collections.abc import Callable

import pytest

from mesosctl.verify.fixtures import place_of
from mesosctl.verify.results import FAILED, NOT_APPLICABLE, PASSED, WHOLE, CheckOutcome


def read_outcome(
    item: pytest.Item, report: pytest.TestReport, *, is_shipped: bool, mask: Callable[[str], str]
) -> CheckOutcome:
    """Return the outcome of a test.

    The message of a shipped check says all that the operator needs, and pytest's explanation could quote a password.
    A user's own test often has no message, so it gets that explanation, with the cluster's secrets masked.
    """
    assert isinstance(item, pytest.Function)

    status, message, details = PASSED, "", ""
    if report.skipped:
        status, message = NOT_APPLICABLE, _read_skip_reason(report)
    elif report.failed and is_shipped:
        status, message = FAILED, _read_failure(report)
    elif report.failed:
        status, message, details = FAILED, mask(_read_failure(report)), mask(report.longreprtext)

    docstring = (inspect.getdoc(item.function) or "").removesuffix(".")
    case = _format_parameters(item)
    test = item.originalname + case
    return CheckOutcome(
        host=place_of(item),
        chapter=chapter_of(item),
        test=test,
        promise=f"{docstring} {case}".rstrip() if docstring else test,
        status=status,
        message=message.strip().partition("\n")[0],
        seconds=report.duration,
        details=details,
    )


def chapter_of(item: pytest.Item) -> str:
    """Return the title under which a test is reported: its module's `TITLE`, or else its module's name."""
    assert isinstance(item, pytest.Function)
    return str(getattr(item.module, "TITLE", item.module.__name__.removeprefix("test_")))


def _format_parameters(item: pytest.Function) -> str:
    """Return the id of a parametrized case without its host, such as `[socat]`; "" if it has no other parameters."""
    parameters = item.name.removeprefix(item.originalname)[1:-1]
    if (host := place_of(item)) != WHOLE:
        parameters = parameters.removeprefix(host).removeprefix("-")
    return f"[{parameters}]" if parameters else ""


def _read_skip_reason(report: pytest.TestReport) -> str:
    if isinstance(report.longrepr, tuple):
        return report.longrepr[2].removeprefix("Skipped: ")
    return f"expected to fail: {getattr(report, 'wasxfail', '')}".removesuffix(": ")


def _read_failure(report: pytest.TestReport) -> str:
    """Return the text of the assertion or error."""
    crash = getattr(report.longrepr, "reprcrash", None)
    text: str = crash.message if crash else report.longreprtext
    for prefix in ("AssertionError: ", "mesosctl.transport.TransportError: ", "Failed: "):
        text = text.removeprefix(prefix)
    return text
