"""The log files of masters and agents."""

import logging
from contextlib import closing
from pathlib import Path

from mesosctl.runtime.daemon import ServerLog


def write(path: Path, lines: int) -> None:
    """Two lines fill a file."""
    with closing(ServerLog(path, size=20)) as handler:
        for number in range(lines):
            handler.handle(logging.makeLogRecord({"msg": f"line {number:04}"}))


def test_a_long_log_is_rotated_and_stays_closed_to_other_accounts(tmp_path: Path) -> None:
    write(tmp_path / "agent.INFO", 101)

    oldest_first = [*(tmp_path / f"agent.INFO.{number}" for number in range(9, 0, -1)), tmp_path / "agent.INFO"]
    assert set(tmp_path.iterdir()) == set(oldest_first)
    assert "".join(file.read_text() for file in oldest_first) == "".join(f"line {n:04}\n" for n in range(82, 101))
    assert {file.stat().st_mode & 0o007 for file in oldest_first} == {0}


def test_a_link_is_not_rotated(tmp_path: Path) -> None:
    tmp_path.joinpath("agent.INFO").symlink_to("elsewhere")
    write(tmp_path / "agent.INFO", 10)
    assert len(tmp_path.joinpath("elsewhere").read_text().splitlines()) == 10
