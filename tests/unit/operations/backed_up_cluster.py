"""A `MovingCluster` that can be backed up and restored."""

import json
from pathlib import Path

from mesosctl.engine.limit import Limit
from mesosctl.model import Secret
from mesosctl.operations.backup import contents, saved_apps, sealed
from mesosctl.operations.backup.contents import BackupFile, Contents, Data
from mesosctl.operations.backup.volumes import BackUpWithVolumes, SavedData
from mesosctl.operations.context import ClusterWriter
from mesosctl.operations.recovery.apps import refill
from mesosctl.operations.storage import instance_stopper, volume_reading, volume_users
from mesosctl.operations.storage.volumes import measure_holdings
from mesosctl.runtime.marathon.store.archive import Archive
from mesosctl.runtime.protocol.tasks import TaskState
from tests.helpers.toolkit.moving_cluster import MovingCluster
from tests.helpers.toolkit.without_defaults import with_defaults_off
from tests.unit.operations.stored_trees import tree

INVENTORY = with_defaults_off("""\
name: demo
hosts:
  m1: {address: 192.0.2.1, roles: [zookeeper, master, marathon], zookeeper_id: 1}
  a1: {address: 192.0.2.11, roles: [agent]}
  a2: {address: 192.0.2.12, roles: [agent]}
  a3: {address: 192.0.2.13, roles: [agent]}
""")
FILE = Path("night.backup")
PASSPHRASE = Secret("test", "correct horse")
CHECKED = {"healthChecks": [{"protocol": "COMMAND", "command": {"value": "true"}, "maxConsecutiveFailures": 0}]}
MEMBERS = {"/etcd/e1": "a1", "/etcd/e2": "a2", "/etcd/e3": "a3"}


class BackedUpCluster(MovingCluster):
    """Its volumes can be read and filled, and a task takes `start_seconds` to become healthy."""

    def __init__(self, monkeypatch, loaded):
        self.start_seconds = 0
        self.started = {}
        self.fewest_healthy = 99
        super().__init__(monkeypatch)
        limit = Limit(hosts=loaded.hosts, stages=None)
        self.context = ClusterWriter(cluster=loaded, limit=limit, action="backup")
        self.marathon.queue = list
        self.marathon.history = lambda app_id: []
        monkeypatch.setattr(instance_stopper, "await_volume", self._await_volume)
        monkeypatch.setattr(refill, "await_volume", self._await_volume)
        monkeypatch.setattr(volume_reading, "read_volume", self.read_volume)
        monkeypatch.setattr("mesosctl.operations.backup.volumes.fill_volume", self._fill)

    def is_task_healthy(self, task_id):
        now = self.site.clock.now()
        return now >= self.started.setdefault(task_id, now + self.start_seconds)

    def sleep(self, seconds):
        super().sleep(seconds)
        self.fewest_healthy = min(self.fewest_healthy, sum(map(self.is_task_healthy, self.tasks)))

    def lose(self, host):
        self.power_off(host)
        for task_id in [id for id in self.tasks if self.site.marathon.find_instance(id).agent.host == host]:
            del self.tasks[task_id]
            self.site.status(task_id, TaskState.TASK_UNREACHABLE)

    def back_up(self, *selection, stops=True, keep=None):
        stored = Archive({}, 50).record(self.site.effects.changes)
        data = Data({}, tree({key: value for key, value in stored.items() if value}))
        archive = Contents("demo", 1.0, "anna@desk", BackupFile(b"", 1.0), {}, {}, data)
        backup = BackUpWithVolumes(
            file=FILE,
            contents=archive,
            ask_passphrase=lambda: PASSPHRASE,
            selection=selection,
            keep=keep,
            stops_instances=stops,
            copies_locally=False,
        )
        return backup.apply(backup.plan(self.context), self.context)

    def restore(self, app_id, **options):
        archive = read(FILE)
        (app,) = saved_apps.select(archive.data, archive.volumes, [app_id])
        users = volume_users.VolumeUsers.ask(self.context, measure_holdings(self.context))
        plan = refill.plan_refill(app, app.definition, users, is_new=False, **options)
        data = SavedData(archive.volumes, sealed.Streams(FILE, PASSPHRASE, len(archive.volumes)), "")
        refill.Refill(self.context, plan, data).run()

    def read_volume(self, context, volume, is_live):
        yield json.dumps(self.rows[volume.id]).encode()

    def _fill(self, context, volume, chunks, **options):
        self._step()
        self.rows[volume.id] = json.loads(b"".join(chunks))
        self._step()


def read(path):
    return contents.read(sealed.read(path), PASSPHRASE, path)
