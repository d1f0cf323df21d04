"""What `app logs` prints of a task's output."""

import sys
from types import SimpleNamespace

import pytest

from mesosctl.apps.inspection.log_stream import LogLines
from mesosctl.cli.app.logs import _print_lines

SETS_TITLE = "\x1b]0;TITLE\x07"


@pytest.mark.parametrize(("is_terminal", "printed"), [(True, r"\x1b]0;TITLE\x07"), (False, SETS_TITLE)])
def test_a_log_line_cannot_command_a_terminal(capsys, monkeypatch, is_terminal, printed):
    monkeypatch.setattr(sys.stdout, "isatty", lambda: is_terminal)
    source = SimpleNamespace(task=SimpleNamespace(task="web.1"), crashed=True, label="web.1")
    _print_lines([LogLines(source=source, file_number=0, text=f"{SETS_TITLE}\n", needs_label=True)])

    label = "\x1b[31mweb.1 | \x1b[0m" if is_terminal else "web.1 | "
    assert capsys.readouterr().out == f"{label}{printed}\n"
