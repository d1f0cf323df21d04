"""Which requests `app logs` sends, and when."""

import threading
from contextlib import closing
from types import SimpleNamespace

import pytest

from mesosctl.apps.inspection.log_selection import LogSelection
from mesosctl.apps.inspection.log_stream import CONCURRENT_TASKS, LogStream
from mesosctl.apps.inspection.logs import LogSource, TaskLogs
from mesosctl.clients import log_spool
from mesosctl.clients.log_reader import ROTATED_AWAY, LogReader, list_lines
from mesosctl.clients.log_spool import PageSpool
from mesosctl.clients.state import Instance
from mesosctl.shared.log_pages import Extent, LogPage, Mark, find_file
from mesosctl.support.threads import map_concurrently

LINES = [f"line {number:015}" for number in range(100_000)]
CONTENT = "".join(f"{line}\n" for line in LINES).encode()


class Log:
    """A log in two files, which counts the bytes that it sends. Its first `start` bytes were rotated away."""

    def __init__(self, content, start=0):
        self.content = bytes(start) + content
        middle = start + len(content) // 3
        self.files = (Extent(start, middle), Extent(middle, len(self.content)))
        self.sent_bytes = 0

    def read_page(self, name, position, length, period=None):
        index, position = find_file(self.files, position)
        end = min(position + length, self.files[index].end)
        self.sent_bytes += end - position
        return LogPage(self.files, position, self.content[position:end], (Mark(end),) if end > position else ())


def read_last(log, count):
    reader = LogReader(log, "stdout")
    with closing(PageSpool()) as spool:
        reader.seek(count, spool=spool)
        return list(reader.read())


@pytest.mark.parametrize("start", [0, 777])
@pytest.mark.parametrize("count", [80_000, 9_999_999])
def test_no_byte_is_fetched_twice(count, start):
    log = Log(CONTENT, start)
    items = read_last(log, count)
    assert list_lines(items) == LINES[-count:]
    assert log.sent_bytes <= len(CONTENT)
    assert [item.text for item in items if item.is_note] == ([ROTATED_AWAY] if start and count > len(LINES) else [])


def test_pages_that_do_not_fit_the_spool_are_fetched_again(monkeypatch):
    monkeypatch.setattr(log_spool, "MAX_SPOOLED_BYTES", len(CONTENT) // 3)
    assert list_lines(read_last(Log(CONTENT), 9_999_999)) == LINES


def test_a_log_is_read_without_a_temporary_folder(monkeypatch, tmp_path):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path / "missing"))
    assert list_lines(read_last(Log(CONTENT), 9_999_999)) == LINES


def test_instances_are_read_at_once_and_shown_in_order(monkeypatch):
    tasks = [f"web.{number}" for number in range(2 * CONCURRENT_TASKS)]
    all_are_waiting = threading.Barrier(CONCURRENT_TASKS, timeout=60)
    connections = []

    def log_part(id, task, file, position, length):
        if not length:
            all_are_waiting.wait()
        return SimpleNamespace(page=Log(f"{task}\n".encode()).read_page(file, position, length))

    def duplicate():
        connections.append(SimpleNamespace(log_part=log_part, close=lambda: None))
        return connections[-1]

    logs = TaskLogs(SimpleNamespace(duplicate=duplicate), agents=None)
    monkeypatch.setattr(logs, "list_sources", lambda id: [LogSource(Instance(task, "", "h1")) for task in tasks])
    monkeypatch.setattr(logs, "reads_through_marathon", lambda names: True)
    stream = LogStream(logs, "/web", ["stdout"], "", LogSelection(lines=1), follows=False)
    assert [item.text for item in stream.read_last_lines()] == [f"{task}\n" for task in tasks]
    assert len(connections) == CONCURRENT_TASKS


def test_an_exception_in_a_thread_reaches_the_caller():
    with pytest.raises(ZeroDivisionError):
        map_concurrently(lambda number: 1 / number, [2, 1, 0, 4], threads=2)
