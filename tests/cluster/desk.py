"""Types the commands of the manual as a person would."""

import os
import pty
import re
import shlex
import subprocess
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from mesosctl.errors import ExitCode


@dataclass
class Desk:
    """A folder, and a person at a terminal who answers yes."""

    folder: Path
    environment: Mapping[str, str]
    placeholders: Mapping[str, str] = field(default_factory=dict)
    """What the manual tells its readers to replace, such as addresses."""
    seconds: list[tuple[str, float]] = field(default_factory=list)
    """Each command so far, and how long it took."""
    followed: set[tuple[Path, str]] = field(default_factory=set)
    runner: Sequence[str] = ("bash", "-c")
    """The program that runs a command, which is its last argument."""

    def type(self, command: str, expect: int = ExitCode.OK) -> str:
        """What a command prints."""
        for placeholder, value in self.placeholders.items():
            command = command.replace(placeholder, value)

        start = time.monotonic()
        done = self._run(command)
        self.seconds.append((command, time.monotonic() - start))

        print(f"$ {command}\n{done.stdout}[{self.seconds[-1][1]:.1f} s]")
        assert done.returncode == expect, f"{command}: exit {done.returncode}\n{done.stdout}"
        return done.stdout

    def save(self, name: str, text: str) -> None:
        """Write a file in the folder, which may be on another machine."""
        self._run(f"printf %s {shlex.quote(text)} >{name}").check_returncode()

    def _run(self, command: str) -> subprocess.CompletedProcess[str]:
        terminal, keyboard = pty.openpty()
        os.write(terminal, b"y\ny\n")  # a first `bootstrap` asks twice
        try:
            return subprocess.run(
                [*self.runner, command],
                cwd=self.folder,
                env=self.environment,
                stdin=keyboard,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                timeout=1500,
            )
        finally:
            os.close(terminal)
            os.close(keyboard)

    def follow(self, page: Path, *headings: str) -> str:
        """Do what these sections of a page say, and return what was printed.

        A `yaml` block that begins with `# NAME.yaml` is saved. In a `console` block, `$ ` begins a command. It must
        exit with 0 unless its comment says otherwise, and each line below it must be part of its output.
        """
        self.followed |= {(page, heading) for heading in headings}
        screens = []
        for language, block in (block for heading in headings for block in blocks(page, heading)):
            if language == "yaml" and (name := re.match(r"# (\S+\.yaml)\n", block)):
                self.save(name[1], block)
            elif language == "console":
                for typed in re.split(r"^\$ ", block, flags=re.MULTILINE)[1:]:
                    command, *shown = typed.splitlines()
                    code = re.search(r"# exits with (\d+)$", command)
                    screens.append(self.type(command, int(code[1]) if code else ExitCode.OK))
                    for line in shown:
                        assert line in screens[-1], f"{command} does not print `{line}`:\n{screens[-1]}"
        return "".join(screens)

    def skipped(self, page: Path) -> list[str]:
        """The sections of a page whose commands were not typed."""
        with_commands = [heading for heading, text in sections(page).items() if "```console" in text]
        return [heading for heading in with_commands if (page, heading) not in self.followed]


def sections(page: Path) -> dict[str, str]:
    _, *parts = re.split(r"^## (.*)\n", page.read_text(), flags=re.MULTILINE)
    return dict(zip(parts[::2], parts[1::2], strict=True))


def blocks(page: Path, heading: str) -> list[tuple[str, str]]:
    """The language and the text of each fenced block in a section."""
    return re.findall(r"^```(\w+)\n(.*?)^```", sections(page)[heading], re.MULTILINE | re.DOTALL)
