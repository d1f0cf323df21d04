"""Schedules that can be read in two ways, nicknames, and time zones."""

from __future__ import annotations

import re
from datetime import UTC, datetime

import pytest

from mesosctl.runtime.marathon import cron
from mesosctl.shared.marathon_model.job import JobSchedule

NOW = datetime(2026, 12, 26, 12, tzinfo=UTC).timestamp()


def runs(line: str, count: int = 70) -> list[float]:
    times = [NOW]
    for _ in range(count):
        times.append(cron.next_time(JobSchedule("s", line), times[-1]))
    return times[1:]


def spellings(line: str) -> list[str]:
    """The lines that the warning about this one proposes. Each is valid, and has no warning itself."""
    [warning] = cron.find_warnings(JobSchedule("s", line), NOW, "")
    proposed = re.findall(r'"(.*?)"', warning.fix)
    for schedule in (JobSchedule("s", spelling) for spelling in proposed):
        assert [*cron.find_violations(schedule, NOW, ""), *cron.find_warnings(schedule, NOW, "")] == []
    return proposed


def test_both_day_fields_keep_their_meaning_and_the_warning_shows_the_runs() -> None:
    [warning] = cron.find_warnings(JobSchedule("s", "0 9 1-7 * 1"), NOW, "/schedules(0)")
    assert (warning.path, warning.code) == ("/schedules(0)/cron", "ambiguous-schedule")
    assert "Next runs: Mon 2026-12-28 09:00, Fri 2027-01-01 09:00, Sat 2027-01-02 09:00" in warning.message
    first_monday, by_day, by_weekday = spellings("0 9 1-7 * 1")
    assert [f"{datetime.fromtimestamp(at, UTC):%F}" for at in runs(first_monday, 2)] == ["2027-01-04", "2027-02-01"]
    assert sorted({*runs(by_day), *runs(by_weekday)})[:70] == runs("0 9 1-7 * 1")


@pytest.mark.parametrize(
    ("line", "same", "others"),
    [
        ("0 0 2 * * *", "0 0 2 * *", ["0 2 * * *"]),
        ("* 2 * * *", "*/1 2 * * *", ["0 2 * * *"]),
        ("*/45 * * * *", "0,45 * * * *", []),
        ("*/90 * * * *", "0 * * * *", []),
        ("0 */7 * * *", "0 0,7,14,21 * * *", []),
    ],
)
def test_a_warning_offers_a_plain_spelling_of_the_same_runs(line: str, same: str, others: list[str]) -> None:
    assert (set(spellings(line)), runs(same)) == ({same, *others}, runs(line))


def test_a_weekday_by_name_gets_a_valid_spelling() -> None:
    assert spellings("0 9 8-14 * TUE")[0] == "0 9 * * TUE#2"


@pytest.mark.parametrize("line", ["30 2 * * *", "*/15 9-17 * * 1-5", "* * * * *", "0 0 1 * *", "0 9 * * 1#1"])
def test_an_ordinary_line_has_no_warning(line: str) -> None:
    assert list(cron.find_warnings(JobSchedule("s", line, "Europe/Berlin"), NOW, "")) == []


def test_a_nickname_is_stored_as_five_fields() -> None:
    assert cron.normalize_schedule(JobSchedule("s", "@daily", "Z")) == JobSchedule("s", "0 0 * * *", "UTC")
    [refusal] = cron.find_violations(cron.normalize_schedule(JobSchedule("s", "@reboot")), NOW, "")
    assert "one of @hourly, @daily" in refusal.message


@pytest.mark.parametrize(
    ("zone", "advice"),
    [
        ("GMT+2", "Etc/GMT-2"),
        ("+02:00", "Etc/GMT-2"),
        ("UTC-10", "Etc/GMT+10"),
        ("europe/berln", "mean Europe/Berlin"),
        ("utc", "mean UTC"),
        ("CEST", "use a name such as"),
        ("Etc/GMT+15", "use a name such as"),
        ("America/Atlanta", "use a name such as"),
    ],
)
def test_an_unknown_zone_is_refused_with_its_name_here(zone: str, advice: str) -> None:
    [refusal] = cron.find_violations(JobSchedule("s", "0 0 * * *", zone), NOW, "")
    assert advice in refusal.fix


def test_a_zone_with_the_sign_of_posix_has_a_warning() -> None:
    [warning] = cron.find_warnings(JobSchedule("s", "0 0 * * *", "Etc/GMT+2"), NOW, "")
    assert (warning.path, "2 h behind UTC" in warning.message) == ("/timezone", True)
