"""The promises of `backup --keep`, on generated sequences of backups, faults and other people's files."""

import errno
import itertools
import os
import random
from collections import Counter
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from mesosctl.errors import MesosctlError
from mesosctl.model import Secret
from mesosctl.operations.backup import generations, sealed
from mesosctl.operations.backup.contents import BackupFile, Contents, Data, SavedVolume, UnsavedInstance, read
from tests.conftest import CHANCE
from tests.helpers.cases import limit_cases

SEEDS = random.sample(range(10**6), 300) if CHANCE else range(limit_cases(25))
GAP = UnsavedInstance(app="/lost", instance="lost.1", host="a2", reason="unavailable")


class Killed(BaseException):
    """Raised by every change to the folder after the simulated kill, so that no cleanup works either."""


@dataclass(frozen=True)
class Backup:
    """What the test knows about a file without opening it. Each letter of `volumes` is a volume."""

    serial: int = 0
    cluster: tuple[str, str] = ("prod", "id-1")
    passphrase: str = "first"
    volumes: str = "ab"
    is_partial: bool = False

    @property
    def series(self):
        return self.cluster, self.passphrase, self.is_partial

    def store(self, file, keep, now=0.0):
        name, id = self.cluster
        state = {"record.json": BackupFile(f'{{"id": "{id}", "name": "{name}"}}'.encode(), now)}
        volumes = tuple(SavedVolume(app=f"/{id}", instance=id, path="data", id=id, host="a1") for id in self.volumes)
        gaps = (GAP,) if self.is_partial else ()
        contents = Contents(name, now, "anna@desk", BackupFile(b"", now), {}, state, Data({}, {}), volumes, gaps)

        def add_volumes(writer):
            for _ in volumes:
                writer.add_stream([b"rows"])

        return generations.store(file, contents, Secret("test", self.passphrase), keep, add_volumes)


def inject_fault(patch, error, step):
    """Make the change to the folder with this number fail, and all later ones."""
    steps = itertools.count()

    def guard(function):
        def guarded(*arguments, **options):
            if next(steps) >= step:
                raise error
            return function(*arguments, **options)

        return guarded

    for name in ("link", "rename", "replace", "unlink", "fsync"):
        patch.setattr(os, name, guard(getattr(os, name)))


def refuse_link(*arguments):
    raise PermissionError(errno.EPERM, "this file system has no links")


class Folder:
    """A folder of backups, which checks the promises after each run. Files are recognized by their bytes."""

    def __init__(self, path, seed):
        self.file = path / "night[1].backup"
        self.random = random.Random(seed)
        self.has_links = self.random.random() < 0.7
        self.backups = {}
        self.usual, self.keep, self.now = Backup(), 2, 1e9

    def read(self):
        return {path: path.read_bytes() for path in sorted(self.file.parent.glob("[!.]*"))}

    def disturb(self):
        choose = self.random.choice
        victim = choose(list(self.read()) or [None])
        match self.random.randrange(24):
            case 0:
                self.usual = replace(self.usual, passphrase=choose(["first", "second"]))
            case 1 | 2:
                self.usual = replace(self.usual, volumes=choose(["", "a", "ab", "bc"]))
            case 3 | 4:
                self.keep = choose([1, 2, 3, 5])
            case 5 | 6:
                self.now += choose([-1e7, -86400, 1e7])
            case 7 if victim:
                victim.write_bytes(victim.read_bytes()[: choose([-1, 100])])
            case 8 if victim:
                victim.unlink()
            case 9:
                suffix = choose([".1", ".older-notes", ".older-0000-20200101-000000"])
                Path(f"{self.file}{suffix}").write_bytes(self.random.randbytes(200))

    def back_up(self, serial):
        new = replace(self.usual, serial=serial, is_partial=self.random.random() < 0.25)
        if self.random.random() < 0.08:
            new = replace(new, cluster=self.random.choice([("test", "id-2"), ("prod", "id-3")]))
        keep = self.keep if self.random.random() < 0.85 else None
        target = Path(f"{self.file}.partial") if keep and new.is_partial else self.file

        before = self.read()
        stored = self._run_with_faults(new, keep)
        after = self.read()
        lost = {path: data for path, data in before.items() if data not in after.values()}
        if target in after and after[target] != before.get(target):
            self.backups[after[target]] = new
            os.utime(target, (self.now, self.now))
        else:
            assert (stored, lost) == (None, {}), "nothing is lost before the new backup is complete"

        assert all(after.get(path) == data for path, data in before.items() if ".kept-" in path.name)
        assert self.file in after or self.file not in before or not (self.has_links or stored)
        if not keep:
            assert set(lost) <= {self.file}
            assert all(path == self.file or ".kept-" in path.name for path in after.keys() - before.keys())
            return
        if new.is_partial:
            assert after.get(self.file) == before.get(self.file)
        self._check_losses(lost, after, new)
        if stored:
            spared = {file.path for file in stored.spared}
            older = [path for path in after if path.name.startswith(f"{target.name}.older-0")]
            assert len(set(older) - spared) < keep, "a surplus generation is deleted or reported"

    def _run_with_faults(self, new, keep):
        self.now += 86400
        error = self.random.choice([Killed(), OSError(errno.EIO, "I/O error"), *[None] * 5])
        with pytest.MonkeyPatch.context() as patch:
            if not self.has_links:
                patch.setattr(os, "link", refuse_link)
            if error:
                inject_fault(patch, error, self.random.randrange(7))
            try:
                return new.store(self.file, keep, self.now)
            except Killed, MesosctlError:
                assert error
                return None

    def _check_losses(self, lost, after, new):
        remaining = {self.backups[data] for data in after.values() if data in self.backups}
        for data in lost.values():
            assert data in self.backups, "an unreadable file stays"
            old = self.backups[data]
            assert old.series == new.series
            newer = [backup for backup in remaining if backup.series == old.series and backup.serial > old.serial]
            assert len(newer) >= self.keep
            assert any(set(old.volumes) <= set(backup.volumes) for backup in newer), "a volume's last copy stays"


@pytest.fixture(autouse=True)
def no_waiting_for_the_disk(monkeypatch):
    monkeypatch.setattr(os, "fsync", lambda descriptor: None)


@pytest.mark.parametrize("seed", SEEDS)
def test_no_sequence_loses_what_must_stay(seed, tmp_path):
    folder = Folder(tmp_path, seed)
    for serial in range(30):
        folder.disturb()
        folder.back_up(serial)


def test_each_series_has_exactly_its_number_and_a_dropped_volume_costs_one_file(tmp_path):
    for day, backup in enumerate([Backup(), Backup(is_partial=True)] * 5 + [Backup(volumes="a")] * 5):
        assert not backup.store(tmp_path / "file", 3, float(day)).spared
    names = Counter(path.name.partition("-")[0] for path in tmp_path.iterdir())
    assert names == {"file": 1, "file.older": 2, "file.kept": 1, "file.partial": 1, "file.partial.older": 2}


@pytest.mark.parametrize("time_before_the_jump", [2.0, 100.0])
def test_a_file_from_before_a_clock_jump_does_not_replace_a_newer_copy(tmp_path, time_before_the_jump):
    file = tmp_path / "file"
    for volumes, now in [("ab", time_before_the_jump), ("a", 1.0), ("ab", 2.0), ("ab", 3.0)]:
        Backup(volumes=volumes).store(file, 2, now)
    (newest_copy,) = tmp_path.glob("file.older-*")
    file.unlink()

    stored = Backup(volumes="a").store(file, 1, 4.0)
    assert [spared.path for spared in stored.spared] == [newest_copy]


def test_a_restore_is_told_of_the_newest_file_with_each_volume(tmp_path):
    file, passphrase = tmp_path / "night[1].backup", Secret("test", "first")
    for now, volumes in enumerate(("c", "abc", "a", "a")):
        Backup(volumes=volumes, is_partial=volumes != "abc").store(file, keep=2, now=now)
    opened = read(sealed.read(file), passphrase, file)

    for selection in ([], ["/"], ["a"]):
        [note] = generations.describe_newer_volumes(file, opened, passphrase, selection)
        assert note.startswith(f"{file}.partial (")
        assert note.endswith("has newer data of /a")
    assert list(generations.describe_newer_volumes(file, opened, passphrase, ["/b", "/c"])) == []
