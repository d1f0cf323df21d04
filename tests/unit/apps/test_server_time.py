"""Ages are measured on the servers' clocks, whatever the control machine's says."""

import time
from datetime import UTC, datetime
from email.utils import formatdate
from types import SimpleNamespace

import pytest

from mesosctl.cli.output.times import format_age
from mesosctl.transport.http import server_time
from mesosctl.transport.http.client import HttpClient
from tests.helpers.runtime.app_server import serving

LOCAL = 1_000_000_000


@pytest.fixture(autouse=True)
def stopped_clock(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server_time, "_ahead", {})
    monkeypatch.setattr(server_time, "time", SimpleNamespace(time=lambda: LOCAL))


def test_any_answer_tells_the_time() -> None:
    began = int(time.time())
    with serving(lambda *_: (200, {})) as asked:
        server = HttpClient(asked.url)
        server.request("GET", "/")
        server.close()
    assert began <= server_time.now() <= time.time()


def test_a_new_task_is_new_although_this_clock_is_two_hours_ahead() -> None:
    server_time.record_date_header("m1", formatdate(LOCAL - 7200))
    assert format_age(datetime.fromtimestamp(LOCAL - 7230, UTC).isoformat()) == "30 s"


@pytest.mark.parametrize(
    "dates",
    [
        pytest.param([None, "", "yesterday", "Mon, 01 Jan 99999 00:00:00 GMT"], id="no date"),
        pytest.param([formatdate(LOCAL - 1)], id="rounded down"),
        pytest.param([formatdate(LOCAL), formatdate(LOCAL), formatdate(0)], id="one wrong host"),
    ],
)
def test_the_local_clock_counts_unless_most_servers_disagree(dates: list[str | None]) -> None:
    for number, date in enumerate(dates):
        server_time.record_date_header(f"h{number}", date)
    assert server_time.now() == LOCAL
