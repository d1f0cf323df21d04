"""Volumes as agents report them, and their contents."""

import dataclasses
import io
import tarfile
from unittest.mock import Mock

import pytest

from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.trash import Holdings, StoredVolume
from mesosctl.errors import MesosctlError

WORK_DIR = "/var/lib/mesos/agent"
UUID = "c7357586-8a90-4769-ab5c-96adb30d5f5c"


def live(app="/db", name="data", number=1, **fields):
    id = f"{app[1:]}#{name}#{UUID[:-1]}{number}"
    volume = StoredVolume("a1", app, id, f"{WORK_DIR}/volumes/roles/r/{id}", name, "r", 64.0, disk=WORK_DIR, empty=True)
    return dataclasses.replace(volume, **fields)


def trashed(entry="e1", **fields):
    return live(number=0, entry=entry, path=f"{WORK_DIR}/volumes/trash/{entry}", since=1.0, expires=2.0, **fields)


@pytest.fixture
def agents(monkeypatch):
    trash = Mock()
    monkeypatch.setattr(ClusterApis, "trash", lambda apis: trash)
    return trash


def report(agents, *volumes, tasks=(), silent=False):
    trash, others = (tuple(each for each in volumes if bool(each.entry) is state) for state in (True, False))
    agents.holdings.return_value = [Holdings("a1", tasks, others, trash, retention=60)]
    agents.holdings.return_value += [Holdings("a2", error=MesosctlError("no answer"))] * silent


ROWS = b"row\n" * 600_000


def plain_tar() -> bytes:
    file, rows = io.BytesIO(), tarfile.TarInfo("rows")
    rows.size = len(ROWS)
    with tarfile.open(fileobj=file, mode="w") as archive:
        archive.addfile(rows, io.BytesIO(ROWS))
    return file.getvalue()
