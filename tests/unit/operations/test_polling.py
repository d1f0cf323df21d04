"""Waiting for a condition, on a clock that only sleeping moves."""

from unittest.mock import Mock

import pytest

from mesosctl.support import polling


class Clock:
    now = 0.0

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.now += seconds


@pytest.fixture(autouse=True)
def clock(monkeypatch):
    clock = Clock()
    monkeypatch.setattr(polling, "time", clock)
    return clock


def test_the_first_true_result_ends_the_wait(clock):
    assert polling.wait_until(Mock(side_effect=[None, "", "up"]), timeout=10, interval=2) == "up"
    assert clock.now == 4


def test_the_last_attempt_comes_after_the_timeout(clock):
    assert polling.wait_until(lambda: clock.now > 5, timeout=5, interval=2)
    assert polling.wait_until(lambda: False, timeout=5, interval=2) is None


def test_only_the_listed_errors_mean_not_yet():
    assert polling.wait_until(Mock(side_effect=[OSError, True]), timeout=5, interval=1, ignoring=(OSError,))
    with pytest.raises(KeyError):
        polling.wait_until(Mock(side_effect=KeyError), timeout=5, interval=1, ignoring=(OSError,))


def test_a_retry_returns_even_an_empty_answer():
    assert polling.retry(Mock(side_effect=[OSError, []]), on=(OSError,), timeout=5, interval=1) == []


@pytest.mark.parametrize(("timeout", "attempts"), [(0, 1), (3, 4)])
def test_a_retry_raises_the_error_after_the_timeout(timeout, attempts):
    request = Mock(side_effect=OSError("down"))
    with pytest.raises(OSError, match="down"):
        polling.retry(request, on=(OSError,), timeout=timeout, interval=1)
    assert len(request.call_args_list) == attempts
