"""Which processes belong to a command or a container, and how they are ended."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator

import pytest

from mesosctl.runtime.process import processes
from mesosctl.runtime.process.processes import find_descendants, find_members, kill_all, kill_tree
from tests.helpers.processes import kill
from tests.helpers.waiting import eventually


def test_children_are_found_on_a_kernel_that_does_not_list_them(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(processes, "_OWN_CHILDREN", str(tmp_path / "missing"))
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as child:
        assert child.pid in processes.children_of_self()
    assert child.pid not in processes.children_of_self()


def test_descendants_are_found_in_other_groups_and_sessions() -> None:
    command = "setsid sh -c 'echo $$; exec sleep 60' & wait"
    with subprocess.Popen(["sh", "-c", command], stdout=subprocess.PIPE) as shell:
        assert shell.stdout
        below = int(shell.stdout.readline())
        try:
            assert below in find_descendants(shell.pid)
            assert {shell.pid, below} <= find_descendants(os.getpid())
            assert shell.pid not in find_descendants(shell.pid)
        finally:
            kill(below)
    assert find_descendants(shell.pid) == set()


ORPHAN = "(sh -c 'echo $$; exec sleep 60' &)"
"""Its parent has ended: only the session tells whose it is."""
ELSEWHERE = "setsid sh -c 'echo $$; exec sleep 60' &"
"""Only its parent tells whose it is."""


@pytest.fixture
def containers() -> Iterator[list[tuple[int, int, int]]]:
    """Three sessions: the leader, an orphan in its session, and a child in another one."""
    found = []
    shells = []
    for _ in range(3):
        shell = subprocess.Popen(
            ["sh", "-c", f"{ORPHAN}; {ELSEWHERE} wait"], stdout=subprocess.PIPE, start_new_session=True
        )
        assert shell.stdout
        shells.append(shell)
        pids = int(shell.stdout.readline()), int(shell.stdout.readline())
        orphan, child = pids if os.getsid(pids[0]) == shell.pid else pids[::-1]
        found.append((shell.pid, orphan, child))
    yield found
    for shell, pids in zip(shells, found, strict=True):
        kill(*pids)
        shell.communicate()


def test_one_look_at_the_host_finds_the_members_of_all_containers(
    containers: list[tuple[int, int, int]], monkeypatch: pytest.MonkeyPatch
) -> None:
    looks = []
    listdir = os.listdir
    monkeypatch.setattr(os, "listdir", lambda path: looks.append(path) or listdir(path))
    assert find_members(*(leader for leader, _, _ in containers)) == {pid for pids in containers for pid in pids}
    assert looks.count("/proc") == 1


def assert_only_left(expected: set[int], of: list[int]) -> None:
    """A process that was sent SIGKILL takes a moment to end."""
    eventually(lambda: find_members(*of) == expected, explain=lambda: find_members(*of))


def test_all_of_some_containers_are_killed_and_nobody_else(containers: list[tuple[int, int, int]]) -> None:
    kept, *killed = containers
    kill_all(*(leader for leader, _, _ in killed))
    assert_only_left({*kept}, of=[pid for pids in containers for pid in pids])


def test_a_container_is_killed_without_a_look_at_the_host(
    containers: list[tuple[int, int, int]], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its orphans are for whoever hears of its end."""
    leader, orphan, child = containers[0]
    looks = []
    listdir = os.listdir
    monkeypatch.setattr(os, "listdir", lambda path: looks.append(path) or listdir(path))
    kill_tree(leader)
    assert "/proc" not in looks
    assert_only_left({orphan}, of=[leader, child])
    kill_all(leader)
    assert_only_left(set(), of=[leader])
