"""The one spelling of durations."""

import pytest

from mesosctl.shared.durations import format_duration


@pytest.mark.parametrize(
    ("seconds", "text"),
    [
        (-2, "0 s"),
        (3.2, "3 s"),
        (59.7, "1 min"),
        (100, "1 min 40 s"),
        (3599.8, "1 h"),
        (7500, "2 h 5 min"),
        (7 * 86400 - 3, "7 d"),
        (90000, "1 d 1 h"),
    ],
)
def test_a_duration_is_rounded_to_two_units(seconds, text):
    assert format_duration(seconds) == text


def test_tenths_are_shown_only_below_a_minute():
    assert [format_duration(seconds, tenths=True) for seconds in (3.24, 59.97, 100)] == ["3.2 s", "1 min", "1 min 40 s"]
