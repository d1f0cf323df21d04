"""What `make chaos` makes of what it sees: which requests count where, which tasks ran twice or were lost; and what
it ends with, whatever comes in its way.
"""

from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from mesosctl import lab
from mesosctl.errors import RefusedError
from tests.chaos import __main__ as program
from tests.chaos.__main__ import End
from tests.chaos.measure import LIMIT, STEADY, seconds_to_green
from tests.chaos.report import Requests, Round, requests, table
from tests.chaos.tasks import Tasks, lost, twice
from tests.chaos.traffic import Kind, to_ask

KNOWN = {"a": "h4", "b": "h4", "c": "h5", "d": "h5"}
WHOLE = Tasks(KNOWN, ["d", "c", "b", "a"], ["a", "b", "c", "d"])
GOOD = Round("kill-agent", "h5", Requests(1, 20), Requests(0, 30), Requests(0, 0), Requests(2, 90), 3.2, 12.7)


def test_all_is_well() -> None:
    assert WHOLE.settled
    assert twice(WHOLE) == lost(WHOLE, WHOLE, None) == []


@pytest.mark.parametrize(
    ("now", "expected"),
    [
        (replace(WHOLE, started=[*WHOLE.started, "a"]), ["a"]),
        (replace(WHOLE, processes=[*WHOLE.processes, "b"]), ["b"]),
        (replace(WHOLE, processes=[*WHOLE.processes, "forgotten"]), ["forgotten"]),
    ],
)
def test_twice(now: Tasks, expected: list[str]) -> None:
    assert twice(now) == expected
    assert lost(WHOLE, now, None) == []
    assert now.settled == (now.processes == WHOLE.processes)


def test_a_task_that_was_replaced_is_lost_unless_its_host_had_no_power() -> None:
    now = Tasks({"a": "h4", "b": "h4", "c": "h5", "e": "h4"}, ["a", "b", "c", "e"])
    assert lost(WHOLE, now, None) == lost(WHOLE, now, "h4") == ["d"]
    assert lost(WHOLE, now, "h5") == []


def test_a_task_that_is_not_there_is_lost() -> None:
    assert lost(WHOLE, replace(WHOLE, processes=["a", "b", "c"]), "h5") == ["d"]
    assert lost(WHOLE, Tasks({"a": "h4", "b": "h4"}, ["a", "b"]), "h5") == ["none", "none"]


def test_requests_are_distinguished() -> None:
    counts = Counter(
        {
            (Kind(False, "h4"), True): 7,
            (Kind(False, "h4"), False): 1,
            (Kind(False, "h5"), True): 8,
            (Kind(True, "h1"), False): 2,
            (Kind(True, "h2"), True): 3,
            (Kind(True, "h3"), False): 4,
        }
    )
    assert requests(counts, "h4", api=False, others=False) == Requests(1, 8)
    assert requests(counts, "h4", api=False, others=True) == Requests(0, 8)
    assert requests(counts, "h4", api=True, others=False) == Requests(0, 0)
    assert requests(counts, "h1", api=True, others=False) == Requests(2, 2)
    assert requests(counts, "h1", api=True, others=True) == Requests(4, 7)


def test_who_is_asked() -> None:
    def task(port: int, *alive: bool | None) -> dict[str, Any]:
        results = [None if each is None else {"alive": each} for each in alive]
        return {"host": "h4", "state": "TASK_RUNNING", "ports": [port], "healthCheckResults": results}

    def asked(*before: str) -> set[str]:
        return set(to_ask([task(1, True), task(2, False), task(3), task(4, None)], {"h4": "10.0.0.4"}, before))

    assert asked() == {"http://10.0.0.4:1/"}
    assert asked("http://10.0.0.4:2/", "http://10.0.0.4:3/", "http://10.0.0.4:5/") == {
        "http://10.0.0.4:1/",
        "http://10.0.0.4:3/",
    }


def test_an_unreachable_task_gets_no_requests() -> None:
    task = {"host": "h4", "state": "TASK_UNREACHABLE", "ports": [1], "healthCheckResults": [{"alive": True}]}
    assert to_ask([task], {"h4": "10.0.0.4"}, before=["http://10.0.0.4:1/"]) == {}


def each_second() -> Callable[[], float]:
    """A clock that is a second later each time."""
    seconds: Iterator[int] = iter(range(10_000))
    return lambda: float(next(seconds))


def test_green_counts_once_it_stays() -> None:
    answers = iter([False, True, True, False, False, *[True] * 100])
    found = seconds_to_green(lambda: next(answers), 0.0, each_second())
    assert found is not None
    assert 5 < found < STEADY
    assert seconds_to_green(lambda: False, 0.0, each_second()) is None
    turns = iter([True, False] * int(LIMIT))
    assert seconds_to_green(lambda: next(turns), 0.0, each_second()) is None


def test_the_table() -> None:
    bad = replace(GOOD, fault="disk-agent", green=None, new_task=None, twice=["a"], lost=["b", "c"], deposed=["d"])
    assert GOOD.good
    for change in ({"green": None}, {"new_task": None}, {"twice": ["a"]}, {"lost": ["a"]}, {"deposed": ["a"]}):
        assert not replace(GOOD, **change).good
    assert [" ".join(line.split()) for line in table([GOOD, bad]).splitlines()[1:]] == [
        "kill-agent h5 1 of 20 0 of 30 - 2 of 90 3 13 0 0 - -",
        "disk-agent h5 1 of 20 0 of 30 - 2 of 90 never never 1 2 1 -",
    ]


@pytest.fixture
def removed(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> list[str]:
    """The labs that the program removes; there is `mine` before. None is real."""
    names: list[str] = []
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path))
    monkeypatch.setattr(program, "on_signals", lambda handler: None)
    monkeypatch.setattr(lab, "list_labs", lambda: [SimpleNamespace(name="mine")])
    monkeypatch.setattr(lab, "up", lambda name, *arguments: SimpleNamespace(name=name))
    monkeypatch.setattr(lab, "down", names.append)
    return names


def ends(monkeypatch: pytest.MonkeyPatch, outcome: Round | BaseException, *arguments: str) -> End:
    """What the program ends with when its first fault comes to that."""

    def bring_up(made: object) -> None:
        (program.state_home() / "chaos").mkdir()

    def one_round(site: object, fault: object) -> Round:
        if isinstance(outcome, BaseException):
            raise outcome
        return outcome

    monkeypatch.setattr(program, "bring_up", bring_up)
    monkeypatch.setattr(program, "one_round", one_round)
    monkeypatch.setattr("sys.argv", ["chaos", "kill-agent", *arguments])
    return program.main()


@pytest.mark.parametrize(
    ("outcome", "expected", "said"),
    [
        (GOOD, End.GOOD, ""),
        (replace(GOOD, lost=["a"]), End.HARM, ""),
        (AssertionError("h5: exit 1"), End.TROUBLE, "error: kill-agent: h5: exit 1\n"),
        (OSError("no space"), End.TROUBLE, "error: kill-agent: no space\n"),
        (KeyboardInterrupt(), End.STOPPED, "stopped\n"),
    ],
)
def test_what_it_ends_with(
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    removed: list[str],
    tmp_path: Path,
    outcome: Round | BaseException,
    expected: End,
    said: str,
) -> None:
    assert ends(monkeypatch, outcome) == expected
    assert capsys.readouterr().err == f"bootstrap …\nkill-agent …\nremoving the hosts …\n{said}"
    assert removed == ["chaos"]
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("arguments", [["--keep"], ["--name", "mine"]])
def test_hosts_that_stay(monkeypatch: pytest.MonkeyPatch, removed: list[str], arguments: list[str]) -> None:
    assert ends(monkeypatch, KeyboardInterrupt(), *arguments) == End.STOPPED
    assert not removed


def test_a_machine_that_cannot_have_labs(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], removed: list[str]
) -> None:
    def refuse() -> None:
        raise RefusedError("a lab needs root", fix="run it with sudo")

    monkeypatch.setattr(lab, "list_labs", refuse)
    assert ends(monkeypatch, GOOD) == End.TROUBLE
    assert capsys.readouterr().err == "error: a lab needs root\n  run it with sudo\n"
    assert not removed
