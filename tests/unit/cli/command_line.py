"""Runs the command line in the test's process, and lists its commands."""

import io
import json
import os
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import click
import pytest

from mesosctl.cli import main
from mesosctl.errors import ExitCode
from tests.helpers.toolkit.without_defaults import with_defaults_off

INVENTORY = with_defaults_off("""\
name: demo
hosts:
  m1: {address: 10.0.0.1, roles: [zookeeper, master, marathon], zookeeper_id: 1}
  m2: {address: 10.0.0.2, roles: [zookeeper, master, marathon], zookeeper_id: 2}
  m3: {address: 10.0.0.3, roles: [zookeeper, master, marathon], zookeeper_id: 3}
  a1: {address: 10.0.0.4, roles: [agent]}
""")
LOGINS: Counter[tuple[str, str]] = Counter()
"""How often the running command has logged in to each fake host, by the host's name and its entry."""
HEAVY = {"paramiko", "fabric", "rich", "jinja2", "cryptography", "msgspec"}
"""What the commands that contact no host must not import."""


def run(*arguments: str, **environment: str) -> subprocess.CompletedProcess[str]:
    """Run `mesosctl ARGUMENTS` in this process, with no terminal. A new one would spend a second on imports."""
    stdout, stderr = io.BytesIO(), io.BytesIO()
    with pytest.MonkeyPatch.context() as patch, open(os.devnull) as stdin:
        for name, value in environment.items():
            patch.setenv(name, value)
        patch.setattr(sys, "stdin", stdin)
        patch.setattr(sys, "stdout", io.TextIOWrapper(stdout, encoding="utf-8", write_through=True))
        patch.setattr(sys, "stderr", io.TextIOWrapper(stderr, encoding="utf-8", write_through=True))

        with pytest.raises(SystemExit) as ended:
            main(arguments)
        printed = stdout.getvalue().decode(), stderr.getvalue().decode()

    return subprocess.CompletedProcess(arguments, ended.value.code, *printed)


def run_in_new_process(*arguments: str, **environment: str) -> subprocess.CompletedProcess[str]:
    """Run `mesosctl ARGUMENTS` as a program, with no terminal."""
    return subprocess.run(
        [sys.executable, "-m", "mesosctl", *arguments],
        capture_output=True,
        text=True,
        stdin=subprocess.DEVNULL,
        env={**os.environ, **environment},
        timeout=60,
    )


def imported_by(*arguments: str) -> set[str]:
    script = (
        "import sys\nfrom mesosctl.cli import main\ntry:\n    main(sys.argv[1:])\nexcept SystemExit:\n    pass\n"
        "print('MODULES', *sorted({name.partition('.')[0] for name in sys.modules}))"
    )
    done = subprocess.run([sys.executable, "-c", script, *arguments], capture_output=True, text=True, timeout=60)
    assert "MODULES" in done.stdout, done.stderr
    return set(done.stdout.rpartition("MODULES")[2].split())


SECRET = "not-for-output"
PHRASE = "--passphrase env:PHRASE"


@pytest.fixture
def cli(tmp_path, monkeypatch, capsys):
    """Runs a command line and checks its exit code and its logins. Returns what it printed."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))
    monkeypatch.setenv("PHRASE", SECRET)
    Path("inventory.yaml").write_text(INVENTORY)

    def run(line, code=0):
        LOGINS.clear()
        with pytest.raises(SystemExit) as ended:
            main(line.split())
        printed = capsys.readouterr()
        assert ended.value.code == code, printed.err
        if code != ExitCode.INTERRUPTED:  # Ctrl-C cuts the connections
            assert set(LOGINS.values()) <= {1}, f"`{line}` has logged in to a host more than once: {LOGINS}"
        return printed

    return run


@pytest.fixture
def document(cli):
    def run(line, code=0):
        text = cli(f"{line} -o json", code).out
        assert SECRET not in text
        return json.loads(text)

    return run


def commands(group: click.Command, path: str = "") -> Iterator[tuple[str, click.Command]]:
    if not isinstance(group, click.Group):
        yield path.strip(), group
        return
    context = click.Context(group)
    for name in group.list_commands(context):
        if (found := group.get_command(context, name)) and not found.hidden:
            yield from commands(found, f"{path} {name}")
