"""The logs of the programs that tests start."""

from __future__ import annotations

import pytest

LINES_BEFORE, LINES_AFTER = 3, 50


def assert_no_traceback(*logs: str) -> None:
    """Fail with the first traceback alone. Printed among thousands of other lines, it would be cut from CI's output."""
    lines = "\n".join(logs).splitlines()
    for number, line in enumerate(lines):
        if "Traceback" in line:
            pytest.fail("\n".join(lines[max(number - LINES_BEFORE, 0) : number + LINES_AFTER]), pytrace=False)
