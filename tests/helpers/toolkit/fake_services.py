"""Services on fake hosts that keep their settings until they restart, and that certain settings break.

The settings are those of `MISTAKES`, and have the effects that they have on real hosts.
"""

import base64
import json
import shlex
from collections import Counter
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import yaml

from mesosctl.clients.master import LastStatus
from mesosctl.engine import probe, run
from mesosctl.engine.host_program import HostProgram
from mesosctl.model import Role
from mesosctl.operations.regressions import judge, launches
from mesosctl.operations.regressions.baseline import Ability, Kind
from mesosctl.resources.types import File, Service
from mesosctl.tasks.components import list_components
from mesosctl.transport import TransportError
from tests.helpers.toolkit import fake_hosts
from tests.helpers.toolkit.fake_user_answers import FakeUserAnswers
from tests.helpers.toolkit.fake_workload import FakeWorkload, answer
from tests.unit.cli import command_line

MASTER, AGENT, MARATHON = "mesos-master", "mesos-agent", "marathon"
AGENTS = ("a1", "a2")
MISTAKES = {
    "marathon exits": ("mesos.master.flags.roles", "prod,dev"),
    "agents reconnect": ("mesos.master.flags.agent_ping_timeout", "10ms"),
    "a2 is not offered": ("mesos.master.flags.whitelist", "file:///etc/agents"),
    "master exits": ("mesos.master.flags.rate_limits", "file:///etc/missing"),
    "no task starts": ("mesos.agent.flags.executor_registration_timeout", "5ms"),
    "tasks are killed": ("mesos.agent.flags.executor_reregistration_timeout", "10ms"),
    "account is missing": ("marathon.flags.task_user", "deploy"),
}


class FakeServices(FakeWorkload):
    """A cluster after its first `bootstrap`. m1 leads, and each agent has one task."""

    def __init__(self, monkeypatch):
        super().__init__(monkeypatch)
        del self.apps["/files"]  # it would refuse another account
        self.settings = {}
        """By host and service, the files with which the service was started."""
        self.dirty, self.stopped = set(), set()
        self.full, self.cut_off, self.unable = set(), set(), set()
        """Agents without room, hosts whose queries lose their connection, and agents that start no task."""
        self.read_only = set()
        """The servers that cannot store a baseline."""
        self.restarts, self.launches, self.queried = [], [], []
        self.on_restart = lambda host, service: None
        self.tasks = {}
        self.user = FakeUserAnswers(self, monkeypatch)
        self.registered_addresses = {"a1": "192.0.2.4", "a2": "192.0.2.5"}
        self._starts = Counter()
        for name in AGENTS:
            self._start_task(name)

        monkeypatch.setattr(run, "HostProgram", self._make_program)
        monkeypatch.setattr(probe, "ask_one", self._query)
        monkeypatch.setattr(judge, "time", self)
        monkeypatch.setattr(judge, "POLL_SECONDS", (9.0, 30.0))
        monkeypatch.setattr(launches, "try_launch", self._launch)
        monkeypatch.setattr(launches, "find_dead_agents", lambda *_: set(self.cut_off))
        monkeypatch.setattr(launches, "fetch_last_statuses", lambda *_: dict(self.tasks))
        self.bootstrap()
        self._good_inventory = Path("inventory.yaml").read_text()

    def bootstrap(self, *options, expect=0, command=("bootstrap", "--yes")):
        """Return the command's output. `restarts`, `launches` and `queried` then list what it has done."""
        self.restarts, self.launches, self.queried = [], [], []
        done = command_line.run(*command, *options)
        assert done.returncode == expect, done.stdout + done.stderr
        return done.stdout + done.stderr

    def set(self, key, value):
        section = document = yaml.safe_load(Path("inventory.yaml").read_text())
        *parents, name = key.split(".")
        for parent in parents:
            section = section.setdefault(parent, {})
        section[name] = value
        Path("inventory.yaml").write_text(yaml.safe_dump(document, sort_keys=False))

    def revert(self):
        Path("inventory.yaml").write_text(self._good_inventory)

    @property
    def baselines(self):
        return {name: host.facts.record.baseline for name, host in self.hosts.items() if host.facts.record.baseline}

    def _has(self, mistake, host="m1", service=MASTER):
        key, value = MISTAKES[mistake]
        return any(f"{key.rpartition('.')[2]}={value}" in text for text in self.settings.get((host, service), ()))

    def _start_task(self, name):
        task, host = f"task.{len(self.tasks)}", self.hosts[name]
        self.tasks[task] = LastStatus(state="TASK_RUNNING")
        host.facts = replace(host.facts, mesos=replace(host.facts.mesos, tasks=(task,)))

    def end_task(self, name, **status):
        self.tasks[self.hosts[name].facts.mesos.tasks[0]] = LastStatus(**status)
        self._start_task(name)

    def _make_program(self, name, resources, mode, *, lock=None, unlock=False, **options):
        program = HostProgram(name, resources, mode, **options)

        def execute(text, on_line):
            self.hosts[name].take_lock(name, lock)
            dirty = self.dirty if mode.write else self.dirty | {(name, each) for each in options.get("dirty", ())}
            for index, resource in enumerate(resources):
                for line in self._apply(name, resource, mode, dirty):
                    on_line(f"{program.reader._prefix}{index} {line}")
                    if line.startswith("failed"):
                        return
            if unlock:
                self.hosts[name].lock = ""
            on_line(f"{program.reader._prefix}end")

        return SimpleNamespace(reader=program.reader, run=lambda _: program.run(execute))

    def _apply(self, name, resource, mode, dirty):
        if not isinstance(resource, Service):
            old = self.hosts[name].resources.get(resource.id)
            if isinstance(old, File) and old != resource and mode.diff and not old.secret:
                yield f"old {base64.b64encode(old.content.encode()).decode()}"
            status = fake_hosts._apply(self.hosts[name], resource, mode)
            dirty.update((name, service) for service in resource.notify if status != "ok")
            yield status
            return

        if resource.member and not mode.write:
            yield f"member {self._get_standing(name, resource.name)}"
        if (name, resource.name) not in dirty - self.stopped:
            dirty.discard((name, resource.name))
            yield "ok"
            return
        yield "does restart"
        yield self._restart(name, resource.name) if mode.write else "pending restart"

    def _restart(self, name, service):
        files = (item for item in self.hosts[name].resources.values() if isinstance(item, File))
        self.settings[name, service] = [file.content for file in files if service in file.notify]
        self.restarts.append((name, service))
        self._starts[name, service] += 1
        if self._has("master exits", name, service):
            return "failed the service keeps exiting"
        if self._has("tasks are killed", name, service):
            self.end_task(name, state="TASK_FAILED", reason="REASON_EXECUTOR_REREGISTRATION_TIMEOUT")
        self.dirty.discard((name, service))
        self.on_restart(name, service)
        return "changed restart"

    def _get_standing(self, name, service):
        exits = self._has("master exits", name, service) or (service == MARATHON and self._has("marathon exits"))
        if exits or (name, service) in self.stopped:
            return ""
        return "leader" if name == "m1" else "follower"

    def _is_connected(self, name, service):
        """An agent registers only if it has the same password as the master."""
        ends = (self.settings.get(end, ()) for end in ((name, service), ("m1", MASTER)))
        agree = len({any("new-password" in text for text in files) for files in ends}) == 1
        return (agree or service != AGENT) and self.hosts[name].is_up and bool(self._get_standing(name, service))

    def _query(self, run, host, script, make_collector, *, timeout):
        if host.name in self.cut_off:
            raise TransportError("connection-lost", "the connection was lost", host=host.name)
        self.queried.append(host.name)

        values, fake = make_collector("N"), self.hosts[host.name]
        if "baseline.json" in script and host.name not in self.read_only:
            text = "" if script.startswith("rm") else shlex.split(script)[3]
            fake.facts = replace(fake.facts, record=replace(fake.facts.record, baseline=text))
            values.add_line("N stored yes")
        elif "mesosctl/settings.json" in script and host.name not in self.read_only:
            fake.store_settings(script)
            values.add_line("N stored yes")
        elif script.startswith("faults marathon"):
            values.add_line("N error Error: the role is not in the master's list")
        elif "show_units" in script:
            for line in self._describe_status(host):
                values.add_line(f"N {line}")
        for line in self.user.answer_script(script):
            values.add_line(f"N {line}")
        return values

    def _describe_status(self, host):
        name = host.name
        for service in (component.service for component in list_components(host)):
            state = "active" if self._get_standing(name, service) else "activating"
            state = "inactive" if (name, service) in self.stopped else state
            yield f"unit {service} LoadState=loaded ActiveState={state} MainPID={self._starts[name, service]}"
            if (name, service) in self.dirty:
                yield f"awaiting_restart {service}"

        yield f"srvr Mode: {self._get_standing(name, 'zookeeper')}"
        yield f"standing {self._get_standing(name, MASTER)}"
        yield f"marathon {self._get_standing(name, MARATHON)}"
        yield f"metric master/frameworks/marathon/1/subscribed {int(self._is_connected('m1', MARATHON))}"
        yield f"registered {'yes' if self._is_connected(name, AGENT) else ''}"

        since = self.now if self._has("agents reconnect") else 0
        agents = [
            {"hostname": each, "pid": f"slave(1)@{self.registered_addresses[each]}:5051", "reregistered_time": since}
            for each in AGENTS
            if self._is_connected(each, AGENT)
        ]
        yield f"slaves {answer({'slaves': agents})}"

        trouble = "" if self._get_standing("m1", MARATHON) else "cannot follow Marathon"
        report = json.dumps({"apps": 0, "tasks": 0, "vips": 0, "problems": [], "trouble": trouble})
        yield from (f"ingress {report}", f"names {report}")

    def _launch(self, cluster, leader, marathon_flags, candidates, awaited):
        self.now += 5
        with_room = {name for name in AGENTS if name not in self.full and self._is_connected(name, AGENT)}
        withheld = with_room & {"a2"} if self._has("a2 is not offered") else set()
        faults = {Ability(Role.AGENT, Kind.OFFERS, name): "has room" if name in withheld else "" for name in with_room}
        result = launches.LaunchResult(offered=frozenset(with_room - withheld), offer_faults=faults)

        name = next((host.name for host in candidates if host.name in result.offered), "")
        if not name:
            return replace(result, failure="no room")
        self.launches.append(name)
        fails = (
            marathon_flags.get("task_user") == "deploy"
            or name in self.unable
            or self._has("no task starts", name, AGENT)
        )
        return replace(result, host=name, failure="the executor failed" if fails else "")
