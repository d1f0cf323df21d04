"""Turns pytest's reports about one test into the `CheckOutcome` that `mesosctl verify` shows.

A test is "shipped" if it is one of mesosctl's own acceptance checks. Any other test was written by the user.
"""

import inspect
import re
from collections.abc import Callable, Sequence

import pytest

from mesosctl.verify.fixtures import get_tested_host_name
from mesosctl.verify.results import FAILED, NOT_APPLICABLE, PASSED, WHOLE_CLUSTER, CheckOutcome

MAX_LINE_LENGTH = 400
"""The longest line in the explanation of a failure. Longer lines have their middle cut out."""
BARE_ASSERTION = re.compile(r"(assert (?:not )?(?:True|False|None))\n \+ +(where .*)")
"""Matches an explanation that begins with a line such as `assert False`, which means nothing without the next line."""


def read_outcome(
    item: pytest.Item, reports: Sequence[pytest.TestReport], *, is_shipped: bool, mask: Callable[[str], str]
) -> CheckOutcome:
    """Return the outcome of a test from the reports of its phases and subtests. One failed report fails the test.

    For a shipped check, only the assertion's message is kept. The message says all that the operator needs, and
    pytest's explanation could quote a password. A user's own test often has no message, so its outcome includes
    pytest's explanation. `mask` first hides the cluster's secrets in that text.

    The outcome's `promise` is the sentence that the report prints for the test: the test's docstring, or else its name.
    """
    assert isinstance(item, pytest.Function)

    status, message, details = PASSED, "", ""
    if failures := [report for report in reports if report.failed]:
        status, message = FAILED, _read_failure(failures[0])
    elif reports[-1].skipped:
        status, message = NOT_APPLICABLE, read_skip_reason(reports[-1])

    parameters = _read_parameters(item)
    if not is_shipped:
        message, parameters = _shorten_lines(mask(message)), mask(parameters)
        details = _shorten_lines(mask("\n".join(report.longreprtext for report in failures)))

    docstring = (inspect.getdoc(item.function) or "").removesuffix(".")
    case = f"[{parameters}]" if parameters else ""
    test = item.originalname + case
    return CheckOutcome(
        host=get_tested_host_name(item),
        chapter=get_chapter_title(item),
        test=test,
        promise=f"{docstring} {case}".rstrip() if docstring else test,
        status=status,
        message=message.strip().partition("\n")[0],
        seconds=max(report.duration for report in reports),
        details=details,
    )


def get_chapter_title(item: pytest.Item) -> str:
    """Return the heading for a test in the report: its module's `TITLE`, or else its module's name."""
    assert isinstance(item, pytest.Function)
    return str(getattr(item.module, "TITLE", item.module.__name__.removeprefix("test_")))


def _read_parameters(item: pytest.Function) -> str:
    """Return the id of a parametrized case without its host, such as `socat`.

    The result is "" if the host is the only parameter.
    """
    parameters = item.name.removeprefix(item.originalname)[1:-1]  # `test_x[m1-socat]` gives `m1-socat`
    if (host := get_tested_host_name(item)) != WHOLE_CLUSTER:
        parameters = parameters.removeprefix(host).removeprefix("-")
    return parameters


def read_skip_reason(report: pytest.TestReport | pytest.CollectReport) -> str:
    if isinstance(report.longrepr, tuple):
        _path, _line, reason = report.longrepr
        return reason.removeprefix("Skipped: ")
    return f"expected to fail: {getattr(report, 'wasxfail', '')}".removesuffix(": ")


def _read_failure(report: pytest.TestReport) -> str:
    """Return the message of the failed assertion or of the error, without a prefix such as `AssertionError: `."""
    crash = getattr(report.longrepr, "reprcrash", None)
    text: str = crash.message if crash else report.longreprtext
    for prefix in ("AssertionError: ", "mesosctl.transport.TransportError: ", "Failed: "):
        text = text.removeprefix(prefix)

    if bare := BARE_ASSERTION.match(text):
        text = f"{bare[1]}, {bare[2]}"
    return f"in teardown: {text}" if report.when == "teardown" else text


def _shorten_lines(text: str) -> str:
    """Cut the middle out of long lines. The text must be masked first, because the cut may go through a secret."""
    half = MAX_LINE_LENGTH // 2
    lines = (line if len(line) <= MAX_LINE_LENGTH else f"{line[:half]}...{line[-half:]}" for line in text.split("\n"))
    return "\n".join(lines)
