"""The kernel wakes the names controller when one of its files changes, or one of its programs exits."""

import asyncio
import ctypes
import os
import subprocess
from unittest.mock import Mock

import pytest

from mesosctl.runtime.names.change_watch import watch_for_change

PIDFD_OPEN = 434


def open_pidfd(pid, flags=0):
    return ctypes.CDLL(None).syscall(PIDFD_OPEN, pid, flags)


@pytest.mark.parametrize("change", ["echo >>etc/link", "mv new etc/link", "mv new run/file", "rm etc/link", "kill $0"])
def test_the_kernel_reports_a_change(change, tmp_path, monkeypatch):
    if not hasattr(os, "pidfd_open"):  # the hosts' Python has it, but conda's does not
        monkeypatch.setattr(os, "pidfd_open", open_pidfd, raising=False)
    setup = "mkdir etc run; touch new run/file; ln -s ../run/file etc/link"
    subprocess.run(["sh", "-c", setup], cwd=tmp_path, check=True)

    async def watch(pid):
        event = asyncio.Event()
        with watch_for_change(event, [f"{tmp_path}/etc/link", f"{tmp_path}/absent/file"], [pid]):
            if event.is_set():
                pytest.skip("this kernel cannot watch files and processes")
            (tmp_path / "etc/link").read_text()
            await asyncio.sleep(0.01)
            assert not event.is_set()
            subprocess.run(["sh", "-c", change, str(pid)], cwd=tmp_path, check=True)
            assert await asyncio.wait_for(event.wait(), 60)

    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as program:
        asyncio.run(watch(program.pid))


def test_an_old_kernel_is_polled(monkeypatch):
    async def is_set_at_once():
        with watch_for_change(event := asyncio.Event(), [], [os.getpid()]):
            return event.is_set()

    monkeypatch.setattr(os, "pidfd_open", Mock(side_effect=OSError), raising=False)
    assert asyncio.run(is_set_at_once())
