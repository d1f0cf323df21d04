"""Tables and long lines fit the terminal, and lose nothing."""

import sys

import click
import pytest

from mesosctl.cli.layout import format_columns
from mesosctl.cli.output.run_log import VerboseLog
from mesosctl.cli.screen import wrap_text
from mesosctl.model.report import Result, Status

ROW = ("h1", "192.0.2.11:22", "ecdsa-sha2-nistp256", "SHA256:" + "x" * 43, "the inventory")


@pytest.mark.parametrize(("width", "count"), [(80, 2), (104, 2), (105, 1)])
def test_a_wide_row_continues_on_a_second_line(monkeypatch, width, count):
    monkeypatch.setenv("COLUMNS", str(width))
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    lines = list(format_columns([ROW]))
    assert len(lines) == count
    assert max(map(len, lines)) <= width
    assert "".join(lines) == "  ".join(ROW)


def test_a_row_stays_one_line_in_a_pipe(monkeypatch, capsys):
    monkeypatch.setenv("COLUMNS", "20")
    assert list(format_columns([ROW])) == ["  ".join(ROW)]


def test_colours_take_no_room_and_commands_stay_whole(monkeypatch):
    monkeypatch.setenv("COLUMNS", "20")
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    text = wrap_text(f"{click.style('not green', fg='red')}, so run `mesosctl doctor --limit h1` now")
    assert click.unstyle(text) == "not green, so run\n  `mesosctl doctor --limit h1`\n  now"


@pytest.mark.parametrize("no_colour", ["", "1"])
def test_no_color_holds_for_the_lines_of_worker_threads(monkeypatch, capsys, no_colour):
    monkeypatch.setenv("NO_COLOR", no_colour)
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    VerboseLog().result("h1", "s", Result(resource="r", status=Status.CHANGED))
    assert ("\x1b" in capsys.readouterr().out) == (not no_colour)
