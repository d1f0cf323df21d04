"""A Ctrl-C ends a command even if it arrives while Python cleans up an object, or while a library holds a lock."""

import http.client
import signal
import sys
import threading
import time
from contextlib import closing

import pytest

from mesosctl.cli import interrupts, main
from mesosctl.cli.interrupts import repeat_lost_interrupts, treat_as_interrupt
from mesosctl.errors import ExitCode
from mesosctl.transport.http.client import HttpClient
from tests.helpers.runtime.app_server import serving


class FailingFinalizer:
    def __init__(self, error: type[BaseException]) -> None:
        self._error = error

    def __del__(self) -> None:
        raise self._error


def test_an_interrupt_in_a_finalizer_ends_the_command(monkeypatch: pytest.MonkeyPatch) -> None:
    def request(*_: object, **__: object) -> None:
        FailingFinalizer(KeyboardInterrupt)
        pytest.fail("the command has carried on")

    monkeypatch.setattr(HttpClient, "request", request)
    with pytest.raises(SystemExit) as ended:
        main(["app", "list", "--marathon", "http://127.0.0.1:1"])
    assert ended.value.code == ExitCode.INTERRUPTED


def test_other_errors_in_finalizers_are_still_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    reported = []
    monkeypatch.setattr(sys, "unraisablehook", lambda unraisable: reported.append(unraisable.exc_type))
    with repeat_lost_interrupts():
        FailingFinalizer(ValueError)
    assert reported == [ValueError]


def test_an_interrupt_while_a_response_is_closed_reaches_the_caller(monkeypatch: pytest.MonkeyPatch) -> None:
    close = http.client.HTTPResponse.close

    def close_with_interrupt(response: http.client.HTTPResponse) -> None:
        if not response.closed:
            close(response)
            raise KeyboardInterrupt

    monkeypatch.setattr(http.client.HTTPResponse, "close", close_with_interrupt)
    with (
        serving(lambda *_: (200, {})) as server,
        closing(HttpClient(server.url)) as client,
        pytest.raises(KeyboardInterrupt),
    ):
        client.get("/")


@pytest.fixture
def number():
    """A signal that interrupts."""
    before = signal.signal(signal.SIGHUP, signal.SIG_DFL)
    treat_as_interrupt("SIGHUP")
    yield signal.SIGHUP
    signal.signal(signal.SIGHUP, before)


def test_an_interrupt_waits_until_the_library_has_returned(number, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(interrupts, "MAX_DELAYS", 10**6)
    steps = []

    def send_packet() -> None:
        signal.raise_signal(number)
        time.sleep(0.02)
        steps.append("sent")

    def transfer() -> None:
        threading.Thread(target=send_packet).run()  # in this thread, but called by the library
        time.sleep(60)

    with pytest.raises(KeyboardInterrupt):
        transfer()
    assert steps == ["sent"]


def test_a_wait_inside_the_library_is_interrupted_each_time(number) -> None:
    def wait() -> None:
        signal.raise_signal(number)
        threading.Event().wait(60)

    for _ in range(2):
        with pytest.raises(KeyboardInterrupt):
            threading.Thread(target=wait).run()


def test_an_ignored_signal_stays_ignored(number) -> None:
    signal.signal(number, signal.SIG_IGN)
    treat_as_interrupt(number.name)
    assert signal.getsignal(number) is signal.SIG_IGN
