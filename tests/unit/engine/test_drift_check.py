"""The drift check, with the real programs in a local shell. A host is a folder, and its services are init scripts."""

import subprocess
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.engine import drift_check
from mesosctl.engine.run import ApplyingRun
from mesosctl.engine.step import Step
from mesosctl.facts import make_typical_facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.mesos import Mesos
from mesosctl.model.report import Status
from mesosctl.model.ssh import Keys
from mesosctl.operations import hooks, workflow
from mesosctl.resources.program import APPLY, PLAN, STATE_DIR, compile_program
from mesosctl.resources.types import Command, Directory, File, Service
from mesosctl.settings.references import Secret
from mesosctl.tasks import Stage
from mesosctl.transport import TransportError

APACHE = {"distribution": "preinstalled", "mesos": Mesos(quorum=2)}
NAMES = ("h1", "h2", "h3")
SERVER = Service(name="server", manager="script", ready="[ ! -e /HOST/ill ]", ready_timeout=0, member="cat /HOST/mode")


def flag(name, **fields):
    return Command(name=name, check=f"[ -e /HOST/{name} ]", **{"apply": f": >/HOST/{name}", **fields})


def step(name, *resources, **fields):
    return Step(Stage(name, name, (), **fields), lambda cluster, host, facts: resources)


STEPS = [
    step("first", flag("a")),
    step("settings", flag("b", notify=("server",))),
    step("servers", SERVER, quorum_role=Role.MASTER),
    step("last", flag("c")),
]


class Hosts:
    """Three hosts that have taken `STEPS`. h1 leads."""

    def __init__(self, folder: Path):
        self.folder = folder
        self.programs = {}
        """The kinds of the last run's programs, by host."""
        self.cut_off = ""
        self.running = frozenset()
        for name in NAMES:
            for path in ("a", "b", "c", "state/dirty/.keep", "rc2.d/S01server"):
                self.write(f"{name}/{path}")
            self.write(f"{name}/mode", "leader" if name == "h1" else "follower")
            self.write(f"{name}/init.d/server", f"[ $1 = status ] || echo {name} >>{folder}/restarts").chmod(0o755)

    def write(self, path, text=""):
        file = self.folder / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        return file

    def remove(self, *paths):
        for path in paths:
            (self.folder / path).unlink()

    def take(self, steps=STEPS, mode=APPLY, **prepared):
        self.programs = {name: [] for name in NAMES}
        members = tuple(Host(name=name, address=name, roles=frozenset({Role.MASTER, Role.ZOOKEEPER})) for name in NAMES)
        cluster = Cluster(name="c", path=Path("i"), state_dir=self.folder, hosts=members, **APACHE)
        with ApplyingRun(cluster, Mock(connect=self._connect), action="test") as run:
            run.facts = dict.fromkeys(NAMES, replace(make_typical_facts("debian"), running=self.running))
            workflow.run_stages(run, steps, mode, prepared_cluster=replace(cluster, **prepared))
        return run.report

    def _connect(self, host):
        root = self.folder / host.name
        places = {STATE_DIR: "/state", "/etc/init.d": "/init.d", "/etc/rc": "/rc", "/HOST": ""}

        def execute(program, on_line, **_):
            if host.name == self.cut_off:
                raise TransportError("connection-lost", "the connection was lost", host=host.name)
            dry_run = "order" if "\nonly_restarts=1" in program else "check"
            self.programs[host.name].append("write" if " w=1\n" in program else dry_run)
            for path, place in places.items():
                program = program.replace(path, f"{root}{place}")
            program = program.replace('sleep "$_pause"', "sleep 0.01")  # nothing on these hosts changes by waiting
            for line in subprocess.run(["sh"], input=program, capture_output=True, text=True).stdout.splitlines():
                on_line(line)

        return Mock(run=execute)


@pytest.fixture
def hosts(tmp_path, monkeypatch):
    monkeypatch.setattr(hooks, "HOOKS", ())
    return Hosts(tmp_path)


def having(report, status):
    return [f"{name} {result.resource}" for name, result in report.results() if result.status is status]


@pytest.mark.parametrize("mode", [PLAN, APPLY])
def test_one_program_reports_all_stages_of_a_host_that_is_in_order(hosts, mode):
    report = hosts.take(mode=mode)
    assert hosts.programs == {name: ["check"] for name in NAMES}
    assert [stage.stage for stage in report.hosts["h1"].stages] == ["first", "settings", "servers", "last"]
    assert report.count(Status.OK) == 12


def test_a_plan_foresees_the_restart_that_an_earlier_stage_causes(hosts):
    hosts.remove("h2/b")
    assert having(hosts.take(mode=PLAN), Status.PENDING) == ["h2 b", "h2 service server"]
    assert hosts.programs["h2"] == ["check"]


def test_only_the_stage_and_the_host_that_differ_are_visited(hosts):
    hosts.remove("h2/a")
    assert having(hosts.take(), Status.CHANGED) == ["h2 a"]
    assert hosts.programs == {"h1": ["check"], "h2": ["check", "write", "check"], "h3": ["check"]}


def test_an_undeclared_effect_on_a_later_stage_is_repaired_in_the_same_run(hosts):
    steps = [step("first", flag("a", apply="mv /HOST/c /HOST/a")), *STEPS[1:]]
    hosts.remove("h2/a")
    assert having(hosts.take(steps), Status.CHANGED) == ["h2 a", "h2 c"]
    assert having(hosts.take(steps, PLAN), Status.PENDING) == []


def test_the_restarts_of_an_interrupted_run_happen_with_the_leader_last(hosts):
    hosts.remove("h1/b", "h2/b", "h3/b")
    hosts.take(STEPS[:2])
    assert not hosts.take().failed
    assert (hosts.folder / "restarts").read_text().split() == ["h2", "h3", "h1"]


def test_members_that_are_in_order_count_for_the_quorum(hosts):
    hosts.remove("h2/b")
    hosts.cut_off = "h3"
    assert hosts.take().failures["h2"].cause == "quorum"
    hosts.cut_off = ""
    assert having(hosts.take(), Status.CHANGED) == ["h2 service server"]


@pytest.mark.parametrize(
    ("role", "failing", "running", "starts"),
    [
        (Role.ZOOKEEPER, ("h2/a", "h3/a"), (), False),
        (Role.ZOOKEEPER, ("h2/a", "h3/a"), ("server",), True),
        (Role.ZOOKEEPER, ("h3/a",), (), True),
        (Role.MASTER, ("h2/a", "h3/a"), (), True),
    ],
)
def test_nobody_waits_for_a_quorum_that_cannot_form(hosts, role, failing, running, starts):
    for name in NAMES:
        hosts.write(f"{name}/init.d/server", "[ $1 = status ] || : >$0.started; [ -e $0.started ]")
    hosts.remove(*failing)
    hosts.running = frozenset(running)

    report = hosts.take([step("first", flag("a", apply="false")), step("servers", SERVER, quorum_role=role)])
    assert (hosts.folder / "h1/init.d/server.started").exists() is starts
    assert starts or report.failures["h1"].cause == "quorum"


def test_a_member_that_stays_stopped_does_not_count_for_the_quorum(hosts):
    steps = [STEPS[1], step("servers", replace(SERVER, start=False), quorum_role=Role.MASTER)]
    hosts.write("h3/init.d/server", "exit 3")
    assert not hosts.take(steps).failed

    hosts.remove("h2/b")
    for _ in range(2):
        assert hosts.take(steps).failures["h2"].cause == "quorum"
    assert not (hosts.folder / "restarts").exists()

    hosts.write("h3/init.d/server", "exit 0")
    assert having(hosts.take(steps), Status.CHANGED) == ["h2 service server"]


def test_a_running_service_that_is_not_ready_fails_the_run(hosts):
    hosts.write("h2/ill")
    hosts.write("h3/ill")
    hosts.remove("h3/a")
    report = hosts.take([STEPS[0], step("servers", SERVER)])
    assert having(report, Status.FAILED) == ["h2 service server", "h3 service server"]


def test_readiness_is_checked_again_after_a_restart_on_another_host(hosts):
    client = replace(SERVER, ready=f"[ ! -e {hosts.folder}/restarts ]")
    hosts.write("h1/state/dirty/server")
    assert list(hosts.take([step("servers", SERVER), step("clients", client)]).failures) == list(NAMES)


def test_work_that_is_not_reported_as_a_change_is_still_done(hosts):
    owner = {"owner": hosts.folder.owner(), "group": hosts.folder.group()}
    for name in NAMES:
        hosts.write(f"{name}/data/log").parent.chmod(0o755)
        (hosts.folder / name / "a").chmod(0o644)
    leftover, due_restart = hosts.write("h1/.a.mesosctl-new"), hosts.write("h1/state/dirty/server")
    steps = [
        step("file", File(path="/HOST/a", content="", **owner)),
        step("directory", Directory(path="/HOST/data", entries=("log",), **owner)),
        step("service", replace(SERVER, restart=False)),
    ]
    assert hosts.take(steps).count(Status.OK) == 9
    assert not leftover.exists()
    assert due_restart.exists()  # this step leaves the process alone, so a later one must restart it
    assert (hosts.folder / "h2/state/manifest").read_text().startswith("adopted ")


def test_a_failed_check_ends_a_plan_at_its_stage_but_an_earlier_change_may_remove_the_cause(hosts):
    directory = Directory(path="/HOST/a", owner=hosts.folder.owner(), group=hosts.folder.group())
    steps = [step("first", flag("d", apply="mv /HOST/a /HOST/d")), step("second", directory, flag("b")), STEPS[-1]]
    stages = hosts.take(steps, PLAN).hosts["h1"].stages
    assert [[result.status for result in stage.results] for stage in stages] == [["pending"], ["failed", "skipped"]]
    assert not hosts.take(steps).failed


@pytest.mark.parametrize("mode", [PLAN, APPLY])
def test_a_host_that_does_not_answer_the_drift_check_fails(hosts, mode):
    hosts.cut_off = "h2"
    report = hosts.take(mode=mode)
    assert (list(report.failures), having(report, Status.SKIPPED)) == (["h2"], ["h2 a"])


def test_a_finding_expires_before_the_lock(hosts, monkeypatch):
    monkeypatch.setattr(drift_check, "CHECKS_PER_LOCK", float("inf"))
    hosts.take()
    assert hosts.programs["h1"] == ["check"] * 4


def test_a_finding_does_not_hold_for_the_cluster_that_a_hook_returns(hosts, monkeypatch):
    class Renaming(hooks.Hook):
        def before(self, stage, cluster):
            return replace(cluster, name="new") if stage.name == "last" else cluster

    monkeypatch.setattr(hooks, "HOOKS", (Renaming,))
    last = replace(STEPS[-1], resources=lambda cluster, host, facts: [flag(cluster.name)])
    assert having(hosts.take([STEPS[0], last]), Status.CHANGED) == ["h1 new", "h2 new", "h3 new"]


def test_no_stage_follows_a_hook_that_has_failed(hosts, monkeypatch):
    class Failing(hooks.Hook):
        def before(self, stage, cluster):
            return None if stage.name == "settings" else cluster

    monkeypatch.setattr(hooks, "HOOKS", (Failing,))
    hosts.remove("h1/a", "h1/b", "h1/c")
    assert having(hosts.take(), Status.CHANGED) == ["h1 a"]


def test_a_secret_that_was_made_for_the_run_is_masked(hosts):
    leaking = flag("d", apply="echo made-just-now is bad; false")
    report = hosts.take([step("only", leaking)], keys=Keys(node_private=Secret("file:key", "made-just-now")))
    assert "******** is bad" in repr(report.failures)
    assert "made-just-now" not in repr(report.failures)


def test_a_program_carries_a_function_of_several_commands_once(hosts):
    functions = "has() {\n\t[ -e '/HOST/'\"$1\" ]\n}\nmake() { : >/HOST/$1; }\n"
    commands = [Command(name=name, check=f"{functions}has {name}", apply=f"{functions}make {name}") for name in "ad"]
    assert compile_program(commands, APPLY, nonce="n", step_timeout=1).count("has() {") == 1
    assert having(hosts.take([step("only", *commands)]), Status.CHANGED) == ["h1 d", "h2 d", "h3 d"]


def test_a_dry_run_carries_no_content_of_files():
    assert "open sesame" not in compile_program(
        [File(path="/a", content="open sesame")], PLAN, nonce="n", step_timeout=1
    )


def test_a_program_without_resources_carries_no_function_for_files():
    text = compile_program([], APPLY, nonce="n", step_timeout=60)

    assert len(text) < 4000
