"""Takes the screenshots of the manual: runs a command in a terminal of 100 columns and writes its output as SVG.

python -m tests.helpers.tiers.screenshot docs/images/status.svg mesosctl status
"""

from __future__ import annotations

import io
import os
import pty
import re
import shlex
import sys
from pathlib import Path

from rich.console import Console
from rich.text import Text

WIDTH = 100
FONT = "ui-monospace, Menlo, Consolas, monospace"


def main(target: str, *command: str) -> None:
    output = bytearray()

    def read(descriptor: int) -> bytes:
        output.extend(data := os.read(descriptor, 4096))
        return data

    os.environ.update(COLUMNS=str(WIDTH), TERM="xterm-256color")
    pty.spawn(list(command), read)
    # What follows the last erased line: the progress before it is gone from the screen.
    shown = output.decode().rpartition("\x1b[2K")[2].replace("\r\n", "\n").strip("\n")
    console = Console(record=True, width=WIDTH, file=io.StringIO(), force_terminal=True)
    console.print(Text(f"$ {shlex.join(command)}", style="bold"))
    console.print(Text.from_ansi(shown), soft_wrap=False)
    svg = console.export_svg(title="", unique_id=Path(target).stem)
    # Readers' own fonts: an image in a README cannot load others.
    svg = re.sub(r"@font-face \{.*?\}", "", svg, flags=re.DOTALL).replace("Fira Code", FONT)
    Path(target).write_text("\n".join(line.rstrip() for line in svg.splitlines() if line.strip()) + "\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
