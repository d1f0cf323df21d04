"""A Marathon core with one app, whose tasks start at once and answer probes as the test says."""

from __future__ import annotations

from mesosctl.runtime.marathon.core.effects import ProbeResult
from mesosctl.runtime.marathon.core.structs import Goal
from mesosctl.runtime.marathon.store.archive import Archive
from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.shared.marathon_model import put, update_app
from mesosctl.shared.marathon_model.answers.release import StartupCheck
from tests.helpers.runtime.marathon_core import World

OPEN = ProbeResult(connected=True)
REFUSED = ProbeResult(connected=False, refused=True)
SILENT = ProbeResult(connected=False)
DEFAULT_CHECK = StartupCheck()
STEP = 0.5


class Site(World):
    """Runs the app /web.

    `answers` has a probe's result by task id, by command, or by command, purpose and number. The default is OPEN.
    """

    def __init__(self, *, snapshot=None, start=None, answers=None, age=10, **fields):
        super().__init__(**({"snapshot": snapshot, "start": start, "seed": int(start)} if snapshot else {}))
        self.answers = answers or {}
        self.probe_count = 0
        self.resources = lambda: "cpus:8;mem:4096;ports:[31000-31999]"
        if not snapshot:
            self.put({"id": "web", "cmd": "v1", "cpus": 1, "mem": 32, "portDefinitions": [{"port": 0}], **fields})
            self.run(age)

    def release(self, check=DEFAULT_CHECK, **fields):
        root = self.marathon.root
        changed = put(root, update_app(self.marathon.apps["/web"], {"id": "web", **fields}, partial=True))
        return self.marathon.commit_update(self.marathon.plan_update(root, changed, startup_check=check), force=True)

    def run(self, seconds):
        for _ in range(int(seconds / STEP)):
            killed, self.effects.kills = self.effects.kills, []
            for task_id, _, _ in killed:
                self.status(task_id, TaskState.TASK_KILLED)
            for task in self.offer(resources=self.resources()):
                self.status(task.task_id.value)
            probes, self.effects.probes = self.effects.probes, []
            for probe in probes:
                if instance := self.marathon.find_instance(probe.task_id):
                    answer = self.answers.get(probe.task_id) or self.answers.get(instance.app.cmd, OPEN)
                    answer = self.answers.get((instance.app.cmd, probe.purpose, probe.number), answer)
                    self.probe_count += 1
                    self.marathon.handle_probe_result(probe, answer)
            self.clock.advance(STEP)

    def fail_over(self, after=0):
        """Return a new leader, which reads a store that keeps only two versions of each app."""
        values = Archive({}, max_versions=2).record(self.effects.changes)
        archive = Archive({key: value for key, value in values.items() if value is not None}, max_versions=2)
        successor = Site(snapshot=archive.snapshot(), start=self.clock.now() + after, answers=self.answers)
        successor.effects.changes[:0] = self.effects.changes
        for instance in successor.running("/web"):
            successor.status(instance.task_id)
        return successor

    def list_tasks(self, cmd):
        return [instance.task_id for instance in self.running("/web") if instance.app.cmd == cmd]

    @property
    def commands(self):
        return sorted(instance.app.cmd for instance in self.running("/web") if instance.goal is Goal.RUNNING)

    @property
    def routed(self):
        instances = self.running("/web")
        return sorted(instance.app.cmd for instance in instances if self.marathon.upstream_state(instance) == "ready")

    @property
    def diagnosis(self):
        return self.marathon.diagnose(self.marathon.apps["/web"])

    @property
    def warnings(self):
        return [warning.code for warning in self.marathon.ports.list_warnings("/web")]
