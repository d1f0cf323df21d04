"""From a task's writes to the client's lines: each line is shown once and in order, or a note says that it is not."""

import asyncio
import errno
import os
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from mesosctl.apps.inspection.log_selection import ROUGH_TIME, UNKNOWN_TIME, LogFormatter, LogSelection
from mesosctl.apps.inspection.log_stream import LogStream
from mesosctl.apps.inspection.logs import LogSource
from mesosctl.clients import log_reader
from mesosctl.clients.log_files import FilePiece
from mesosctl.clients.log_reader import GAP, LONG_LINE, ROTATED_AWAY, LogReader, LogText, list_lines
from mesosctl.clients.state import Instance
from mesosctl.errors import UsageError
from mesosctl.runtime import log_index
from mesosctl.runtime.agent import log_rotation, task_logs
from mesosctl.runtime.agent.log_rotation import Limit, rotate
from mesosctl.runtime.agent.sandbox_gc import _list_sandboxes
from mesosctl.runtime.agent.task_logs import LogKeeper
from mesosctl.runtime.docker.engine import LogEntry
from mesosctl.runtime.docker.output import OutputCopier
from mesosctl.runtime.log_index import LogIndex, get_index_folder
from mesosctl.shared.log_pages import MICROSECONDS, PRECISION, Mark, Period
from tests.conftest import CHANCE
from tests.helpers.cases import limit_cases

START = 1_700_000_000 * MICROSECONDS
LIMIT = Limit(6000, 2)


class Task:
    """A task with real files, its agent, and their clock. It implements `LogFiles`."""

    def __init__(self, folder):
        self.sandbox = folder / "slaves/a/frameworks/f/executors/e/runs/c"
        self.sandbox.mkdir(parents=True)
        self.path = self.sandbox / "stdout"
        self.path.touch()
        self.now = START
        self.has_pages = True
        self.written = {}
        """The time of each line."""
        self.restart_agent(0)

    def write(self, count):
        lines = [f"<{len(self.written) + number} {'ä' * 50}>" for number in range(count)]
        self.written |= dict.fromkeys(lines, self.now)
        with self.path.open("ab") as file:
            file.write("".join(f"{line}\n" for line in lines).encode())
        os.utime(self.path, ns=(self.now * 1000,) * 2)

    def tick(self, seconds=1):
        for _ in range(seconds):
            self.keeper.check([str(self.sandbox)])
            self.now += MICROSECONDS

    def restart_agent(self, lines_meanwhile):
        for _ in range(lines_meanwhile):
            self.write(1)
            self.now += 10 * MICROSECONDS
        self.keeper = LogKeeper({"stdout": LIMIT})
        self.tick()

    def read_page(self, name, position, length, period):
        return self.keeper.read_page(str(self.path), position, length, period) if self.has_pages else None

    def read_file(self, name, offset, length):
        path = self.sandbox / name
        content = path.read_bytes() if path.exists() else b""
        data = content[offset : offset + length]
        return FilePiece(data, offset + len(data), len(content))

    def read(self, count=None, period=None):
        reader = LogReader(self, "stdout", period)
        reader.page_bytes = 3001
        reader.seek(count)
        return [*reader.read(), *reader.finish()]

    def list_kept_lines(self):
        content = b"".join(path.read_bytes() for path in sorted(self.sandbox.iterdir(), reverse=True))
        return content.decode(errors="replace").splitlines()


@contextmanager
def running_task(*, can_collapse=True):
    with tempfile.TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as patch:
        task = None
        patch.setattr(task_logs, "time", SimpleNamespace(time_ns=lambda: (task.now if task else START) * 1000))
        patch.setattr(log_reader, "MIN_PAGE_BYTES", 333)
        patch.setattr(log_index, "MAX_MARKS", 8)
        if not can_collapse:
            patch.setattr(log_rotation, "_remove_beginning", lambda *_: False)
        task = Task(Path(folder))
        yield task


@pytest.fixture
def task():
    with running_task() as task:
        yield task


def list_notes(items):
    return [item.text for item in items if item.is_note]


def list_whole_lines(task, items):
    """Return the lines that are shown as the task wrote them."""
    return [line for item in items for line in list_lines([item]) if line in task.written]


def list_lines_around_note(task, items_before, items_after):
    """Return what the task wrote between the last whole line before a note and the first one after it."""
    before, after = list_whole_lines(task, items_before), list_whole_lines(task, items_after)
    # Without an index, the end of a later line can complete a line that the loss has cut. The gap then follows it.
    if after and not task.has_pages:
        first_of_several = {item.text.partition("\n")[0] for item in items_after if "\n" in item.text[:-1]}
        after = after[1:] if after[0] in first_of_several else after

    written = list(task.written)
    start = written.index(before[-1]) + 1 if before else 0
    end = written.index(after[0]) if after else len(written)
    return written[start:end]


def assert_whole_or_noted(task, items, wanted):
    """Check that the lines are in order, and that a note stands wherever a wanted one is missing."""
    whole_lines = list_whole_lines(task, items)
    shown = set(whole_lines)
    assert whole_lines == [line for line in task.written if line in shown], "lines are repeated or out of order"
    if not list_notes(items):
        assert all(line in shown for item in items for line in list_lines([item])), "a line is cut without a note"

    noted = set()
    for place, item in enumerate(items):
        # Without an index, nobody knows whether a rotation has lost something, so every note counts.
        if item.is_note and (item.text in (GAP, ROTATED_AWAY) or not task.has_pages):
            noted.update(list_lines_around_note(task, items[:place], items[place:]))
    assert set(wanted) - shown <= noted, "lines are missing without a note"


STEPS = st.one_of(
    st.tuples(st.just("write"), st.sampled_from([1, 3, 30, 60, 200])),
    st.tuples(st.just("tick"), st.sampled_from([1, 1, 6])),
    st.tuples(st.just("restart_agent"), st.integers(0, 3)),
    st.tuples(st.just("follow"), st.just(0)),
    st.tuples(st.just("tail"), st.integers(1, 250)),
    st.tuples(st.just("period"), st.integers(0, 40)),
)


@settings(max_examples=1000 if CHANCE else limit_cases(60), phases=[Phase.generate])
@given(st.lists(STEPS, min_size=15, max_size=50), st.booleans(), st.booleans())
def test_each_line_is_shown_once_and_in_order_or_a_note_says_so(steps, has_pages, can_collapse):
    with running_task(can_collapse=can_collapse and has_pages) as task:
        task.has_pages = has_pages
        follower, followed = LogReader(task, "stdout"), []
        for step, number in [*steps, ("follow", 0)]:
            if step == "follow":
                followed += follower.read()
                assert_whole_or_noted(task, followed, task.written)
            elif step == "tail":
                items, wanted = task.read(number), list(task.written)[-number:]
                assert_whole_or_noted(task, items, wanted)
                if task.list_kept_lines()[-number - 1 :] == list(task.written)[-number - 1 :]:
                    assert list_lines(items) == wanted
                    assert GAP not in list_notes(items)
            elif step == "period":
                check_period(task, since=task.now - number * MICROSECONDS)
            else:
                getattr(task, step)(number)


def check_period(task, since):
    until = since + 10 * MICROSECONDS
    items = task.read(period=Period(since, until))
    wanted = [line for line, time in task.written.items() if since <= time <= until - PRECISION]
    assert_whole_or_noted(task, items, wanted)
    for item in items:
        for line in task.written.keys() & list_lines([item]):
            if item.mark.earliest:
                assert item.mark.earliest - PRECISION <= task.written[line] <= item.mark.latest
                assert item.mark.earliest <= until
                assert item.mark.latest >= since


def test_times_survive_rotations_and_restarts(task):
    for _ in range(4):
        task.write(40)
        task.tick(5)
        task.restart_agent(0)
    assert {line: item.mark.earliest for item in task.read() for line in list_lines([item])} == task.written
    assert task.list_kept_lines() == list(task.written)
    assert sorted(os.listdir(task.sandbox)) == ["stdout", "stdout.1", "stdout.2"]


@pytest.mark.parametrize("can_collapse", [True, False])
def test_output_during_a_rotation_is_kept_or_its_loss_is_noted(can_collapse, monkeypatch):
    copy_range = log_rotation._copy_range

    def copy_and_write(*arguments):
        copied = copy_range(*arguments)
        task.write(1)
        return copied

    monkeypatch.setattr(log_rotation, "_copy_range", copy_and_write)
    with running_task(can_collapse=can_collapse) as task:
        task.write(70)
        task.tick()
        task.write(1)
        items = task.read()
        assert list_notes(items) == ([] if list_lines(items) == list(task.written) else [log_reader.SEAM])


def test_an_older_agent_may_rotate_while_its_log_is_read():
    with running_task(can_collapse=False) as task:
        task.has_pages = False
        reader = LogReader(task, "stdout")
        task.write(70)
        reader.seek(None)
        task.tick()
        task.write(5)
        assert list_lines(reader.read(), reader.read()) == list(task.written)


def test_files_that_an_older_agent_has_rotated_are_in_every_period(task):
    task.write(70)
    rotate(task.path, LIMIT)
    task.restart_agent(1)
    assert list_lines(task.read(period=Period(task.now))) == list(task.written)


@pytest.mark.parametrize("lines_after", [1, 9])
def test_a_task_may_truncate_its_log(task, lines_after):
    reader = LogReader(task, "stdout")
    task.write(3)
    task.tick()
    before = list(reader.read())
    task.path.write_bytes(b"")
    task.write(lines_after)
    after = list(reader.read())
    task.tick()
    assert list_lines(before, after, reader.read()) == list(task.written)
    assert GAP in list_notes(after)


def test_a_full_disk_prevents_neither_rotating_nor_reading(task, monkeypatch):
    def fail(*_):
        raise OSError(errno.ENOSPC, "No space left on device")

    with monkeypatch.context() as patch:
        patch.setattr(os, "mkdir", fail)
        task.write(70)
        task.tick()
        assert task.path.stat().st_size < LIMIT.size
        assert list_lines(task.read()) == list(task.written)


def test_the_index_is_bounded_closed_and_not_mistaken_for_a_sandbox(task):
    for _ in range(40):
        task.write(1)
        task.tick()
    assert len(list(LogIndex(str(task.path)).iter_marks())) < log_index.MAX_MARKS
    assert get_index_folder(task.sandbox).stat().st_mode & 0o777 == 0o700
    assert list(_list_sandboxes(task.sandbox.parents[7])) == [task.sandbox]


def test_links_in_the_sandbox_are_not_read(task, tmp_path):
    (tmp_path / "other").write_text("not the task's\n")
    (task.sandbox / "stdout.1").symlink_to(tmp_path / "other")
    assert task.read() == []
    (task.sandbox / "stdout.1").rename(task.path)
    with pytest.raises(OSError, match="symbolic links"):
        task.read()


def test_a_read_ends_although_the_task_writes_faster(task):
    task.write(10)
    reader = LogReader(task, "stdout")
    reader.page_bytes = 500
    for count, _ in enumerate(reader.read()):
        task.write(10)
        assert count < 3


def test_an_endless_line_is_not_held_in_memory(task, monkeypatch):
    monkeypatch.setattr(log_reader, "MAX_LINE_CHARACTERS", 4000)
    task.path.write_text("x" * 50_000)
    items = task.read(1)
    assert "".join(list_lines(items)) == "x" * 50_000
    assert max(map(len, list_lines(items))) < 8000
    assert set(list_notes(items)) == {LONG_LINE}


def test_a_containers_burst_of_lines_gets_two_marks(task, capfd, monkeypatch):
    async def output(name, **options):
        for offset in (*range(100), 60 * MICROSECONDS):
            task.now = START + offset
            yield 1, b"\n"

    monkeypatch.setattr("mesosctl.runtime.docker.output.time", task_logs.time)
    copier = OutputCopier(SimpleNamespace(output=output), "c", tty=False, sandbox=str(task.sandbox))
    asyncio.run(copier.copy_attached(lambda: None))

    marks = [(mark.end, mark.latest - START) for mark in LogIndex(str(task.path)).iter_marks()]
    assert marks == [(1, 0), (100, 99), (101, 60 * MICROSECONDS)]
    assert capfd.readouterr().out == "\n" * 101


def test_lines_from_dockers_log_keep_their_timestamps(task, capfd):
    async def read_log(name, **options):
        yield LogEntry(1, 5000, b"one\n")
        yield LogEntry(1, 9000, b"two\n")

    copier = OutputCopier(SimpleNamespace(read_log=read_log), "c", tty=False, sandbox=str(task.sandbox))
    asyncio.run(copier.copy_log(follow=False))
    assert list(LogIndex(str(task.path)).iter_marks()) == [Mark(4, 5, 5), Mark(8, 9, 9)]
    assert capfd.readouterr().out == "one\ntwo\n"


def test_logs_are_merged_by_time_and_doubtful_times_are_pointed_out():
    selection = LogSelection(timestamps=True)
    logs = [
        [LogText("b\n", Mark(2, START, START)), LogText("d\n", Mark(4, START, START + 9 * MICROSECONDS))],
        [LogText("a\n", Mark(2)), LogText("c\n", Mark(4, START + 1, START + 1))],
    ]
    formatter, shown = LogFormatter(selection), []
    for item in selection.merge([(item.mark, item) for item in log] for log in logs):
        shown += formatter.format(item, "log", hides_chatter=False)
    assert [line.split() for line in list_lines(shown)] == [
        ["unknown", "a"],
        ["2023-11-14T22:13:20.000000000Z", "b"],
        ["2023-11-14T22:13:20.000001000Z", "c"],
        ["~2023-11-14T22:13:29.000000000Z", "d"],
    ]
    assert list_notes(shown) == [f"log: {UNKNOWN_TIME}", f"log: {ROUGH_TIME}"]


@pytest.mark.parametrize(
    "text", ["1h30m", "1.5h", "1700000000", "2023-11-14T22:13:20.000000000Z", "2023-11-14T23:13:20+01:00"]
)
def test_times_are_written_as_for_docker(text, monkeypatch):
    monkeypatch.setattr("mesosctl.transport.http.server_time.now", lambda: START / MICROSECONDS + 5400)
    assert LogSelection(since=text).resolve_period() == Period(START)


@pytest.mark.parametrize("since", ["", "yesterday", "-5m", "9" * 400, "1m"])
def test_a_wrong_period_is_refused(since):
    with pytest.raises(UsageError, match="--since"):
        LogSelection(since=since, until="1h").resolve_period()


def test_a_time_of_day_means_today(monkeypatch):
    monkeypatch.setattr("mesosctl.transport.http.server_time.now", lambda: START / MICROSECONDS)
    text = time.strftime("%H:%M:%S", time.localtime(START / MICROSECONDS))
    assert LogSelection(since=text).resolve_period() == Period(START)


def test_a_log_that_lacks_its_beginning_says_when_it_begins():
    note = LogText(ROTATED_AWAY, Mark(9, START, START), is_note=True)
    (shown,) = LogFormatter(LogSelection()).format(note, "log", hides_chatter=False)
    assert "begins at 2023-11-14T22:13:20" in shown.text


@pytest.mark.parametrize(("staged_at", "reads"), [("2023-11-14T22:15:00Z", 0), ("2023-11-14T22:13:30Z", 1), ("", 1)])
def test_a_task_that_began_after_the_period_is_not_read(staged_at, reads):
    logs = Mock(complete_since=0)
    logs.list_sources.return_value = [LogSource(Instance("web.1", "", "h3"), staged_at=staged_at)]
    logs.open_file.side_effect = UsageError("h3 is gone")
    stream = LogStream(logs, "/web", ["stdout"], "", LogSelection(until="1700000000"), follows=False)
    assert len(list(stream.read_last_lines())) == reads
