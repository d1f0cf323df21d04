"""Lets each call of `restore` and `volume import` fail in turn, and then follows the advice to repeat it.

Meanwhile every running app writes rows. Those that it has written to its filled volume must survive.
`test_volume_moves.py` does the same for `remove` and `replace`.
"""

import io
import json
import tarfile
from collections import Counter
from contextlib import nullcontext, suppress
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from mesosctl.errors import MesosctlError
from mesosctl.operations.backup import instances, previous, sealed, trees
from mesosctl.operations.backup.contents import Data
from mesosctl.operations.backup.volumes import SavedData
from mesosctl.operations.recovery import restore
from mesosctl.operations.recovery.apps import operation
from mesosctl.operations.storage import volume_transfer
from mesosctl.operations.storage.fill_progress import FillProgress
from mesosctl.operations.storage.volume_file import TarSource
from mesosctl.runtime.marathon.core.structs import Hold
from mesosctl.runtime.marathon.store.archive import Archive
from tests.helpers.cases import sample_cases
from tests.helpers.toolkit.moving_cluster import Fault, Killed
from tests.unit.marathon.residents import database
from tests.unit.operations.backed_up_cluster import CHECKED, FILE, INVENTORY, PASSPHRASE, BackedUpCluster, read
from tests.unit.operations.every_operation import cluster, hosts, master, mesosctl
from tests.unit.operations.stored_trees import tree

__all__ = ["hosts", "master", "mesosctl"]  # fixtures

FAULTS = [Fault.ERROR, Fault.CTRL_C, Fault.KILL]


class Shop(BackedUpCluster):
    """It has two instances of /db, one of /notes and a backup. It counts how often each volume is filled."""

    def __init__(self, monkeypatch, loaded):
        super().__init__(monkeypatch, loaded)
        self.fills = Counter()
        self._replace_servers(monkeypatch)
        self.deploy(database(**CHECKED), database(id="/notes", **CHECKED))
        self.deploy({"id": "/db", "instances": 2}, on="a2")
        FILE.unlink(missing_ok=True)
        self.back_up("/", stops=False)
        self.steps = 0

    def restore_apps(self, *apps, made=1.0):
        archive = read(FILE)
        apps = apps or ("/db", "/notes")
        saved = self._open(archive, made)
        self._perform(operation.RestoreApps(data=archive.data, made=made, selection=apps, replaced=["/"], saved=saved))

    def restore_everything(self):
        archive = read(FILE)
        restoring = restore.Restore(data=archive.data, made="", saved=self._open(archive, 1.0), replaced=["/"])
        restoring.apply(restoring._build_plan(self.context, zookeeper_serves=True), self.context)

    def import_volume(self):
        file = io.BytesIO()
        with tarfile.open(fileobj=file, mode="w") as tar:
            tar.addfile(tarfile.TarInfo("rows"))
        Path("notes.tar").write_bytes(file.getvalue())
        with open("notes.tar", "rb") as stream:
            choice = volume_transfer.VolumeChoice("/notes")
            self._perform(volume_transfer.ImportVolume(choice=choice, source=TarSource("notes.tar", stream)))

    def fail(self, command, step, fault):
        """Run the command with a fault, and wait until its holds have expired and the free apps have written."""
        self.fault = (self.steps + step, fault)
        with suppress(KeyboardInterrupt, Killed, MesosctlError):
            command()
            # The command has got over the fault, or the fault has hit a step that cannot fail it.
            return False
        self.is_killed, self.fault = False, None
        self.site.clock.advance(61)
        self.sleep(3)
        return True

    def _perform(self, action):
        action.apply(action.plan(self.context), self.context)

    def _open(self, archive, made):
        streams = sealed.Streams(FILE, PASSPHRASE, len(archive.volumes))
        return SavedData(archive.volumes, streams, instances.format_hold_reason(made))

    def _fill(self, context, volume, chunks, **options):
        content = b"".join(chunks)
        self._step()
        self.rows[volume.id] = json.loads(content) if content.startswith(b"[") else [0]
        self.fills[volume.id] += 1
        (owner,) = (one for one in self.site.marathon.instances() if one.reservation.volumes[0].id == volume.id)
        self.written[owner.id] = len(self.rows[volume.id])
        self._step()
        return 0

    def _holdings(self, hosts, measure=False):
        """Each fill has left the volume's previous contents in the trash."""
        return [
            replace(
                agent,
                trash=[
                    replace(volume, entry=f"{volume.id}{n}")
                    for volume in agent.volumes
                    for n in range(self.fills[volume.id])
                ],
            )
            for agent in super()._holdings(hosts)
        ]

    def _read_state(self, *arguments):
        self._step()
        stored = Archive({}, 50).record(self.site.effects.changes)
        return Data({}, tree({key: value for key, value in stored.items() if value}))

    def _write_state(self, restoring, plan, context):
        """Only the holds of the restored state matter here. They appear at once."""
        self._step()
        for volume in plan.filled:
            instance = self.site.marathon.residents.get(volume.instance)
            self.site.marathon.residents.hold(instance, Hold(restoring.saved.hold_reason))
        self._step()
        return []

    def _replace_servers(self, monkeypatch):
        """Replace all that is not about volumes."""

        def step(*arguments, **options):
            self._step()

        def list_apps(group):
            return [SimpleNamespace(id=id, body=database(id=id)) for id in self.site.marathon.specs]

        def gather_workloads(context):
            summary = trees.OnAgents(volumes=frozenset(self.rows))
            return SimpleNamespace(summary=summary, unasked=(), volumes=())

        connection = MagicMock(marathon=self.marathon)
        self.marathon.group = lambda id: {}
        for name, value in {
            "recovery.apps.operation.ClusterConnection.open_through_ssh": lambda cluster: connection,
            "recovery.apps.operation.list_group_members": list_apps,
            "recovery.apps.secrets.compare_secrets": lambda *arguments: [],
            "recovery.apps.secrets.set_missing": step,
            "recovery.outgrowing.is_outgrowing": lambda *arguments: False,
            "recovery.orphaned_workloads.gather_workloads": gather_workloads,
            "recovery.orphaned_workloads.compute_losses": lambda *arguments, **options: restore.Losses(),
            "recovery.restore.Restore._restore_state": lambda *arguments: self._write_state(*arguments),
            "recovery.restore.run_steps": step,
            "recovery.restore.await_tasks": step,
            "recovery.restore.find_drained_hosts": lambda context: {},
            "backup.znodes.open_zookeeper": lambda cluster: nullcontext(),
            "backup.trees.read_all": self._read_state,
            "backup.volumes.await_volume": lambda context, id: self._await_volume(context, id, self._find_host(id)),
            "backup.volumes.time": SimpleNamespace(monotonic=self.site.clock.now, sleep=self.sleep, time=lambda: 1.0),
            "storage.volume_transfer.fill_volume": self._fill,
            "storage.volume_users.find_orphaned_volumes": lambda *arguments: (),
        }.items():
            monkeypatch.setattr(f"mesosctl.operations.{name}", value)

    def _find_host(self, volume_id):
        return next(host for host in self.agents if volume_id in self.volumes(host))


@pytest.fixture
def make_shop(mesosctl, monkeypatch):
    Path("inventory.yaml").write_text(INVENTORY)
    loaded = cluster()
    return lambda: Shop(monkeypatch, loaded)


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize(("name", "volumes"), [("restore_apps", 3), ("restore_everything", 3), ("import_volume", 1)])
def test_repeating_a_failed_command_keeps_the_rows_that_a_filled_app_has_written(make_shop, name, volumes, fault):
    shop = make_shop()
    getattr(shop, name)()
    steps = range(1, shop.steps + 1)
    print(f"{name} has {len(steps)} calls")

    # The last call is always tried, because most is at stake there.
    for step in {*sample_cases(steps, seed=f"{name} {fault}"), steps[-1]}:
        shop = make_shop()
        command = getattr(shop, name)
        if not shop.fail(command, step, fault):
            continue
        in_use = [volume for task in shop.tasks.values() for volume in task.volumes if shop.fills[volume]]
        before = {volume: (shop.fills[volume], list(shop.rows[volume])) for volume in in_use}

        command()
        shop.sleep(2)
        after = {volume: (shop.fills[volume], shop.rows[volume][: len(rows)]) for volume, (_, rows) in before.items()}
        assert after == before, f"rows are lost after call {step}"
        assert (len(shop.fills), len(shop.tasks)) == (volumes, 3), f"the job is not done after call {step}"

        fills = shop.fills.total()
        command()
        assert shop.fills.total() == fills + volumes, "after the success, the data are replaced again"


@pytest.fixture
def half_restored(make_shop, monkeypatch):
    """A shop whose restore has filled /db, and has then failed."""
    shop, run = make_shop(), operation.Refill.run

    def run_or_fail(refill):
        if shop.fills:
            raise MesosctlError("no agent can take the volumes of /notes")
        return run(refill)

    monkeypatch.setattr(operation.Refill, "run", run_or_fail)
    with pytest.raises(MesosctlError) as failure:
        shop.restore_apps()
    monkeypatch.setattr(operation.Refill, "run", run)
    assert "These have their data: /db" in failure.value.fix
    shop.sleep(2)
    shop.fills.clear()
    return shop


def test_another_backup_fills_the_app_again(half_restored):
    half_restored.restore_apps(made=2.0)
    assert half_restored.fills.total() == 3


def test_a_backup_keeps_the_file_of_an_unfinished_restore_once(half_restored):
    source = FILE.read_bytes()
    for _ in range(2):
        half_restored.back_up("/", stops=False)
    assert [path.read_bytes() for path in previous.list_kept_backups(FILE)] == [source]


def test_a_file_that_is_kept_for_two_reasons_gets_one_name(half_restored):
    half_restored.back_up("/notes", stops=False)
    assert len(previous.list_kept_backups(FILE)) == 1


def test_the_file_of_an_unfinished_restore_is_kept_although_it_has_another_link(half_restored):
    link = Path("snapshot")
    link.hardlink_to(FILE)
    half_restored.back_up("/", stops=False)
    assert [path.samefile(link) for path in previous.list_kept_backups(FILE)] == [True]


def test_a_backup_after_a_finished_restore_keeps_no_file_even_if_an_import_has_failed(half_restored):
    half_restored.restore_apps()
    FillProgress(half_restored.context.cluster, "a tar file").note(["db#data#1"], trash=())
    half_restored.back_up("/", stops=False)
    assert not previous.list_kept_backups(FILE)


@pytest.mark.parametrize(("made", "refused"), [(0.0, []), (1.0, []), (2.0, [("other-backup", ("/db", "/notes"))])])
def test_only_a_newer_backup_is_refused_while_a_restore_is_unfinished(half_restored, made, refused):
    saved = half_restored._open(read(FILE), made)
    problems = saved.check_unfinished_restore(half_restored.context, ["/db", "/notes", "/other"])
    assert [(problem.id, problem.apps) for problem in problems] == refused


def test_restoring_only_the_rest_ends_the_progress(half_restored):
    half_restored.restore_apps("/notes")
    half_restored.restore_apps("/db")
    assert half_restored.fills.total() == 3


def test_a_skipped_app_is_filled_by_the_command_after_the_success(half_restored):
    half_restored.restore_apps("/db")
    assert not half_restored.fills
    half_restored.restore_apps("/db")
    assert half_restored.fills.total() == 2


def test_progress_that_cannot_be_read_stops_the_restore(half_restored):
    FillProgress(half_restored.context.cluster, "")._path.write_text("{")
    with pytest.raises(MesosctlError, match="cannot be read"):
        half_restored.restore_apps()
    assert not half_restored.fills
