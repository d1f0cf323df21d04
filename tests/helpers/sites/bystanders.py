"""Somebody else's files, unit and container on the hosts of every lab. mesosctl must leave them alone.

`temporary_lab` brings them, and each test on hosts ends by asserting that they are untouched. There are more inside the
directories of our services, but only while a command runs that may delete or hand over data: before the first
`bootstrap` they would be refused, and afterwards tests expect a directory that was reset to be gone. During such a
command, there is also a unit that requires Docker.
"""

from __future__ import annotations

import secrets
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from mesosctl.lab import Lab

SCRIPT = Path(__file__).with_suffix(".sh").read_bytes()
DESTRUCTIVE = {"bootstrap", "proxy", "recover", "remove", "replace", "reset", "restore", "rollback", "upgrade"}

_labs: dict[str, Lab] = {}


@contextmanager
def living_on(lab: Lab) -> Iterator[None]:
    assert _on_hosts(lab, "arrive") == ["done"] * len(lab.hosts)
    _labs[lab.name] = lab
    try:
        yield
        _assert_quiet(lab, "inspect")
    finally:
        del _labs[lab.name]


def assert_untouched() -> None:
    """Those of all labs that exist now."""
    for lab in _labs.values():
        _assert_quiet(lab, "inspect")


@contextmanager
def inside_directories(lab: Lab, command: Sequence[str]) -> Iterator[None]:
    """For the time of a command of mesosctl."""
    if lab.name not in _labs or DESTRUCTIVE.isdisjoint(command[:1]):
        yield
        return
    name = f"bystander-{secrets.token_hex(4)}"
    _assert_quiet(lab, "enter", name, command[0])
    try:
        yield
    finally:
        _assert_quiet(lab, "leave", name)


def _assert_quiet(lab: Lab, *arguments: str) -> None:
    answers = zip(lab.hosts, _on_hosts(lab, *arguments), strict=True)
    harmed = {host.name: answer for host, answer in answers if answer not in ("done", "")}
    assert not harmed, f"bystanders were touched: {harmed}"


def _on_hosts(lab: Lab, *arguments: str) -> list[str]:
    """What each host prints: complaints, then `done`. Nothing if it is switched off or gone."""

    def ask(name: str) -> str:
        done = lab.exec(name, ["sh", "-s", *arguments], stdin=SCRIPT)
        return done.stdout.decode().strip() if done.stdout.endswith(b"done\n") else ""

    with ThreadPoolExecutor() as pool:
        return list(pool.map(ask, [host.name for host in lab.hosts]))
