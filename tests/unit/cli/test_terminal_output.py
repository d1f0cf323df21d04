"""What a terminal gets instead of plain text: progress lines, and formatted pages of the manual."""

import io
import re
import sys
from contextlib import closing, redirect_stderr, redirect_stdout

import pytest

from mesosctl.cli import root
from mesosctl.cli.local.lab import _show_progress
from mesosctl.cli.output import progress_line, transfer
from mesosctl.cli.output.markdown import format_markdown
from mesosctl.cli.screen import can_draw_live
from mesosctl.cli.setup.bundle import _show_download
from mesosctl.inspection.explain import manual

ERASES_LINE_ABOVE = "\x1b[1A\x1b[2K"


class Terminal(io.StringIO):
    def isatty(self):
        return True

    @property
    def text(self):
        return re.sub(r"\x1b\[[0-9;?]*[a-zA-Z]", "", self.getvalue())


@pytest.fixture(autouse=True)
def _ordinary_terminal(monkeypatch):
    for name in ("CI", "NO_COLOR", "FORCE_COLOR", "TTY_COMPATIBLE", "TTY_INTERACTIVE"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setenv("COLUMNS", "80")


def move_volume():
    with transfer.show_transfer_progress("/shop/[b]db\x1b", 4 * 2**20) as show:
        show(2**20)
        sys.stdout.write("data")


def download():
    with closing(progress_line.ProgressLine()) as line:
        _show_download(line, "nginx", 1_000_000, 4_000_000)
        sys.stdout.write("data")


def start_lab():
    with _show_progress() as show:
        show("starting h1")
        sys.stdout.write("data")


each_step = pytest.mark.parametrize(
    ("step", "line"),
    [
        (move_volume, r"  /shop/\[b\]db\ufffd: 1.0 MB of about 4.0 MB, .*/s"),
        (download, "nginx: 1 of 4 MB"),
        (start_lab, "lab: starting h1"),
    ],
)


@each_step
def test_a_progress_line_is_drawn_and_erased_and_leaves_standard_output_alone(step, line, monkeypatch):
    monkeypatch.setattr(progress_line, "REDRAW_SECONDS", 0)
    with redirect_stderr(Terminal()) as terminal, redirect_stdout(io.StringIO()) as output:
        step()
    assert re.search(line, terminal.text)
    assert terminal.getvalue().endswith(ERASES_LINE_ABOVE)
    assert output.getvalue() == "data"


@each_step
def test_a_log_gets_plain_lines_of_progress(step, line, capsys, monkeypatch):
    monkeypatch.setattr(progress_line, "LINE_SECONDS", 0)
    step()
    assert re.fullmatch(f"{line}\n", capsys.readouterr().err)


def test_a_log_gets_each_new_step_at_once_but_not_each_update(capsys, monkeypatch):
    monkeypatch.setattr(progress_line, "LINE_SECONDS", 3600)
    line = progress_line.ProgressLine("quick")
    for step, detail in (("quick", "1"), ("slow", "1"), ("slow", "2"), ("last", "")):
        line.show(step, detail)
    assert capsys.readouterr().err == "slow: 1\nlast\n"


@pytest.mark.parametrize(
    ("name", "value", "is_live"), [("NO_COLOR", "1", True), ("CI", "true", False), ("TERM", "dumb", False)]
)
def test_which_terminals_get_live_output(name, value, is_live, monkeypatch):
    monkeypatch.setenv(name, value)
    assert can_draw_live(Terminal()) == is_live


def explain(stream):
    with redirect_stdout(stream):
        root.main(["explain", "docs/secrets.md"], standalone_mode=False)
    return stream


def test_a_page_is_formatted_only_on_a_terminal():
    assert explain(io.StringIO()).getvalue() == manual.read("docs/secrets.md")
    shown = explain(Terminal()).text
    assert "```" not in shown
    assert "\nmesosctl secret set shop/db-password\n" in shown


def test_code_can_be_copied_from_a_page():
    code = f"cat <<EOF\n  {'word ' * 30}end\nEOF\n"
    assert format_markdown(f"```sh\n{code}```\n").strip() == code.strip()


def test_a_page_loses_neither_long_words_nor_the_targets_of_links():
    shown = format_markdown(f"| a | b |\n| --- | --- |\n| {'x' * 100} | one<br>two |\n\nSee [jobs](jobs.md).")
    assert shown.count("x") == 100
    assert "onetwo" not in shown
    assert "jobs (jobs.md)" in shown


def test_long_code_in_a_list_is_not_cut_off():
    assert format_markdown(f"1. Run:\n\n   ```sh\n   echo {'x' * 100}\n   ```\n").count("x") == 100
