"""Today's agent serves the logs that each release has indexed and rotated, with the same positions and times."""

import json

import msgspec
import pytest

from mesosctl.runtime.agent.task_logs import LogKeeper
from mesosctl.runtime.log_index import LogIndex
from mesosctl.shared.log_pages import MAX_PAGE_BYTES, Mark, Period
from tests.helpers.recordings import recorded

OUTPUT = b"".join(b"%0999d\n" % (1000 * burst + line) for burst in range(5) for line in range(1, 601))


@pytest.fixture(scope="module", params=recorded.releases("logs.json.gz"))
def recording(request):
    return json.loads(recorded.content(request.param, "logs.json.gz"))


@pytest.fixture
def log(recording, tmp_path):
    """The path of the recorded `stdout`."""
    for name, content in recording["files"].items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_bytes(content.encode("latin-1"))
    (log,) = tmp_path.rglob("stdout")

    # The index knows the rotated files by their inodes, which a copy cannot keep.
    inodes = {str(inode): log.with_name(name).stat().st_ino for name, inode in recording["inodes"].items()}
    (layout_file,) = tmp_path.rglob("*.layout")
    layout = json.loads(layout_file.read_text())
    layout["rotated"] = {inodes[inode]: extent for inode, extent in layout["rotated"].items()}
    layout_file.write_text(json.dumps(layout))
    return str(log)


def test_the_index_keeps_every_key_and_every_time(recording, log, tmp_path):
    index = LogIndex(log)
    (layout_file,) = tmp_path.rglob("*.layout")
    assert index.load_layout().rotated
    assert not recorded.lost(json.loads(layout_file.read_text()), json.loads(msgspec.json.encode(index.load_layout())))
    assert [[mark.end, mark.earliest, mark.latest] for mark in index.iter_marks()] == recording["marks"]


def test_all_output_is_served_without_a_gap(log):
    keeper, served = LogKeeper({}), b""
    while (page := keeper.read_page(log, len(served), MAX_PAGE_BYTES, period=None)).data:
        assert page.position == len(served)
        assert all(mark.earliest for mark in page.marks)
        served += page.data
    assert served.splitlines() == OUTPUT.splitlines()


def test_a_period_selects_what_was_written_then(recording, log):
    first, second = (Mark(*mark) for mark in recording["marks"][:2])
    page = LogKeeper({}).read_page(log, 0, 0, Period(second.latest, second.latest))
    assert page.selected == (first.end, second.end)
