"""A Ctrl-C ends a command even if it arrives while Python cleans up an object."""

import http.client
import sys
from contextlib import closing

import pytest

from mesosctl.cli import main
from mesosctl.cli.interrupts import repeat_lost_interrupts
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
