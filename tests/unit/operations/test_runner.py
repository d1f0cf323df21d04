"""The rules that the runner gives every operation, on fake hosts."""

import dataclasses
import json
import re
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.cli import root
from mesosctl.engine.limit import parse
from mesosctl.engine.lock import LocalLock
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.model.state import ClusterState
from mesosctl.operations import workflow
from mesosctl.operations.access import secure
from mesosctl.operations.base import Operation, Outcome, Plan
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.runner import check_only, perform
from mesosctl.operations.setup.bootstrap import Bootstrap
from mesosctl.operations.upgrade import steps as upgrade
from mesosctl.problems.refusals import refuse
from mesosctl.security import vault
from tests.helpers.cases import sample_cases
from tests.helpers.toolkit.refusing_checks import DANGER, assert_each_check_stops
from tests.unit.cli.command_line import commands
from tests.unit.operations.every_operation import (
    INSTALLING,
    OPERATIONS,
    changes_through,
    cluster,
    control_machine,
    hosts,
    master,
    mesosctl,
    prepare,
)

__all__ = ["hosts", "master", "mesosctl"]  # fixtures


def audit(mesosctl):
    return json.loads(mesosctl("audit -o json").out)


@pytest.mark.parametrize("line", OPERATIONS)
@pytest.mark.parametrize("holder", ["this machine", "another machine"])
def test_an_operation_that_finds_the_cluster_locked_changes_nothing(line, holder, mesosctl, hosts, master):
    prepare(line)
    before, theirs = control_machine(), ["a1" if "drain" in line else "m2"] * (holder == "another machine")
    held = LocalLock(cluster(), "other", "bootstrap") if not theirs else None
    for name in theirs:
        hosts[name].lock = "other"
    mesosctl(line, 4)
    assert (control_machine(), hosts.written, changes_through(master), hosts.locked) == (before, [], [], theirs)
    if held:
        held.release()


WITHOUT_CHECKS = ("stop-cluster", "proxy unset", "selinux", "keys", "drain", "undrain", "upgrade --finalize", "patch")


@pytest.mark.parametrize(
    "line", [*(line for line in OPERATIONS if line != "reboot -y"), "proxy set http://192.0.2.8:3128 -y"]
)
def test_nothing_is_written_if_a_check_of_a_written_stage_refuses(line, mesosctl, hosts, monkeypatch):
    """Fake hosts cannot reboot. The recoveries are held to the same rule in their own tests."""
    prepare(line)
    monkeypatch.setattr("mesosctl.cli.maintain.services.wait_until_settled", Mock())
    monkeypatch.setattr("mesosctl.cli.maintain.services.status_table", Mock())
    monkeypatch.setattr("mesosctl.inspection.status.status.is_host_working", lambda host: True)
    if line == "rollback -y":
        former = upgrade.Former(releases={"m1": "old"}, zookeepers={}, packages={}, obstacles=[], missing_features=())
        monkeypatch.setattr(upgrade, "gather_former_version", lambda run: former)
    checks = assert_each_check_stops(f"{line} -o json", mesosctl, hosts)
    assert checks or line.startswith(WITHOUT_CHECKS)


@pytest.mark.parametrize("line", INSTALLING)
def test_whatever_configures_agents_asks_what_they_have_in_use(line, mesosctl, hosts, monkeypatch):
    prepare(line)
    monkeypatch.setattr("mesosctl.operations.agents.agent_changes.find_agent_refusals", lambda context: [DANGER])
    assert DANGER.text in mesosctl(line, 4).err
    assert hosts.written == []


@pytest.mark.parametrize("line", ["bootstrap", "secure", "remove a1", "reset", "stop-cluster", "keys revoke"])
def test_an_operation_that_is_declined_changes_nothing(line, mesosctl, hosts, master, monkeypatch):
    if line == "reset":
        mesosctl("bootstrap -y")
        hosts.written.clear()
    mesosctl("hosts trust")
    before = control_machine()
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("click.confirm", lambda question: False)
    monkeypatch.setattr("click.prompt", lambda question, **_: "another cluster")
    mesosctl(line, 4)
    assert (control_machine(), hosts.written, changes_through(master), hosts.locked) == (before, [], [], [])


def test_hosts_stay_locked_between_the_runs_of_an_operation(mesosctl, hosts, monkeypatch):
    prepare("--rotate")
    locks = []
    monkeypatch.setattr(
        secure, "_update_zookeeper_acls", lambda cluster: locks.append({host.lock for host in hosts.values()})
    )
    mesosctl("secure --rotate -y")
    [record] = audit(mesosctl)
    assert locks == [{record["run"]}] * 3
    assert (record["result"], hosts.locked) == ("ok", [])


def test_an_operation_that_has_lost_a_lock_stops_on_all_hosts(mesosctl, hosts, monkeypatch):
    def unlock_one(cluster):
        hosts["m1"].lock = ""
        hosts.written.clear()

    prepare("--rotate")
    monkeypatch.setattr(secure, "_update_zookeeper_acls", unlock_one)
    done = mesosctl("secure --rotate -y --parallel 1", 1)
    assert "lost its lock" in done.out + done.err
    assert (hosts.written, hosts.locked) == ([], [])


def test_unlock_shows_asks_releases_and_is_audited(mesosctl, hosts, monkeypatch):
    hosts["m1"].lock = hosts["m2"].lock = "other"
    assert "are locked by eve@elsewhere for upgrade since " in mesosctl("unlock -n", 2).out
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("click.confirm", lambda question: False)
    mesosctl("unlock", 4)
    assert hosts.locked == ["m1", "m2"]
    document = json.loads(mesosctl("unlock -y -o json").out)
    assert (document["locks"][0]["hosts"], document["released"], hosts.locked) == (["m1", "m2"], ["m1", "m2"], [])
    assert {"lock of eve@elsewhere (run other)": ["m1", "m2"]} in [record["changes"] for record in audit(mesosctl)]
    assert mesosctl("unlock").out == "no host is locked\n"


def test_unlock_releases_the_hosts_that_it_reaches(mesosctl, hosts):
    hosts["m1"].lock = hosts["m2"].lock = "other"
    hosts["m2"].is_up = False
    assert "m2: unreachable" in mesosctl("unlock -y", 1).err
    assert hosts.locked == ["m2"]


def test_a_run_without_a_question_gathers_the_facts_of_installed_hosts_once(mesosctl, hosts):
    for host in cluster().hosts:
        hosts[host.name].facts = dataclasses.replace(hosts[host.name].facts, enabled=frozenset({"zookeeper"}))

    mesosctl("bootstrap -y")
    assert sorted(hosts.gathered) == sorted(host.name for host in cluster().hosts)


def test_the_facts_are_gathered_again_after_a_question(mesosctl, hosts, monkeypatch):
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("click.confirm", lambda question: not hosts.gathered.clear())
    mesosctl("bootstrap")
    assert sorted(hosts.gathered) == sorted(host.name for host in cluster().hosts)


@pytest.mark.parametrize(
    ("masters_run", "configured_as", "line", "is_warned"),
    [
        (True, None, "bootstrap -y --limit a1", True),
        (True, "another", "bootstrap -y --limit a1", True),
        (True, "a1", "bootstrap -y --limit a1", False),
        (True, None, "bootstrap -y", False),
        (False, None, "bootstrap -y --limit a1", False),
    ],
)
def test_an_agent_that_joins_alone_is_unknown_to_the_others(
    mesosctl, hosts, masters_run, configured_as, line, is_warned
):
    if masters_run:
        hosts["m1"].facts = dataclasses.replace(hosts["m1"].facts, enabled=frozenset({"mesos-master"}))
    if configured_as:
        mesos = dataclasses.replace(
            hosts["a1"].facts.mesos, agent=ServiceConfiguration(flags={"hostname": configured_as})
        )
        hosts["a1"].facts = dataclasses.replace(hosts["a1"].facts, mesos=mesos)
    assert ("mesosctl bootstrap --limit prepare" in mesosctl(line).err) is is_warned


def test_servers_outside_of_the_limit_are_surveyed_and_get_only_the_record(mesosctl, hosts):
    hosts["m1"].lock = "other"
    mesosctl("bootstrap -y --limit a1")
    assert set(hosts.gathered) == {"m1", "m2", "m3", "a1"}
    assert (hosts["m1"].resources, list(hosts["m2"].resources)) == ({}, ["record of members and certificates"])


@pytest.mark.parametrize(
    "line",
    [
        pytest.param(line, marks=pytest.mark.slow if line.startswith(("secure --rotate", "replace")) else ())
        for line in (*INSTALLING, "keys rotate")
        if line != "upgrade -y"
    ],
)
def test_an_operation_that_is_interrupted_at_any_step_is_finished_by_running_it_again(line, mesosctl, hosts, tmp_path):
    prepare(line)
    original = control_machine()

    def start_over():
        for path in control_machine().keys() - original.keys():
            path.unlink()
        for path, content in original.items():
            path.write_bytes(content)
        hosts.clear()
        hosts.written.clear()

    def state():
        stored = vault.read(ClusterState(cluster().state_dir))
        secrets = stored and (len(stored.generations), stored.rotating)
        return Path("inventory.yaml").read_text(), secrets, {name: set(host.resources) for name, host in hosts.items()}

    mesosctl(f"{line} --parallel 1")
    finished, first_of_a_stage = state(), [step for step, host in enumerate(hosts.written) if host == "m1"]
    for step in sample_cases(first_of_a_stage, seed=line):
        start_over()
        hosts.interrupt_at = step
        mesosctl(f"{line} --parallel 1", 130)
        assert hosts.locked == [], step
        mesosctl(line)
        assert state() == finished, step
    assert len(first_of_a_stage) > 1


@pytest.mark.parametrize("line", ["secure -y", "secure --rotate -y"])
def test_passwords_are_not_changed_while_a_host_is_down(line, mesosctl, hosts):
    prepare(line)
    before, hosts["a1"].is_up = control_machine(), False
    assert "a1 cannot be reached; nothing was changed" in mesosctl(line, 1).err
    assert (control_machine(), hosts.written) == (before, [])


def test_an_upgrade_does_not_begin_if_a_restart_would_cost_the_quorum(mesosctl, hosts):
    hosts["m1"].facts = dataclasses.replace(hosts["m1"].facts, running=frozenset({"zookeeper"}))
    hosts["m3"].is_up = False
    assert "m3: cannot be reached, so a restart of zookeeper" in mesosctl("upgrade -y", 4).err
    assert hosts.written == []


@pytest.mark.parametrize("line", ["remove m2 --force -n", "replace m3 m4=192.0.2.9 --force -y"])
def test_no_host_leaves_a_cluster_without_a_quorum(line, mesosctl, hosts):
    before = control_machine()
    hosts["m2"].is_up = hosts["m3"].is_up = False
    assert "[no-quorum]" in mesosctl(line, 4).err
    assert (control_machine(), hosts.written) == (before, [])


@pytest.mark.parametrize("is_up", [True, False])
def test_a_partial_reset_does_not_delete_the_apps_of_the_other_hosts(mesosctl, hosts, is_up):
    hosts["a1"].is_up = is_up
    hosts["a1"].facts = dataclasses.replace(hosts["a1"].facts, mesos=MesosFacts(tasks=("web.1",)))
    line = "reset --data --limit zookeeper --yes-really demo"
    assert "[last-server]" in mesosctl(line, 4).err
    assert hosts.written == []
    mesosctl(f"{line} --accept last-server")


@pytest.mark.parametrize(
    ("distribution", "mount", "code"),
    [
        ("bundled", "/work/slaves/a/frameworks/f/executors/e/runs/c/data", 4),
        ("preinstalled", "/work/slaves/a/frameworks/f/executors/e/runs/c/data", 0),
        ("preinstalled", "/work/volumes/roles/db/id/archive", 4),
    ],
)
def test_a_mount_stops_a_reset_unless_it_ends_with_its_task(distribution, mount, code, mesosctl, hosts, monkeypatch):
    with Path("inventory.yaml").open("a") as inventory:
        inventory.write(f"distribution: {distribution}\n")
    monkeypatch.setattr("mesosctl.facts.answer.PrintedValues.all", lambda _, key: [mount] if key == "mount" else [])

    printed = mesosctl("reset --data --yes-really demo", code)
    assert (f"umount {mount}" in printed.err) == (hosts.written == []) == (code == 4)


class Scripted(Operation):
    action = "scripted"

    def __init__(self, planning=lambda context: None, applying=lambda context: None):
        self.planning, self.applying = planning, applying

    def plan(self, context):
        self.planning(context)
        return Plan()

    def apply(self, plan, context):
        self.applying(context)
        return Outcome()


def bootstrap(context):
    context.apply_steps(workflow.build_bootstrap_steps(context.limit))


@pytest.fixture
def context(hosts):
    return ClusterReader(cluster=cluster(), limit=parse((), cluster(), ()))


@pytest.mark.parametrize(
    "write", [bootstrap, lambda context: context.write_inventory(Path("inventory.yaml").read_bytes())]
)
def test_a_plan_cannot_write(write, context, hosts):
    """mypy rejects these calls in the source. They also fail when they run, because a plan's context is no writer."""
    with pytest.raises(AttributeError, match="'ClusterReader' object has no attribute"):
        perform(Scripted(planning=write), context, yes=True)
    assert (hosts.written, hosts.locked) == ([], [])


def test_the_run_of_a_plan_cannot_apply_resources(context):
    def open_run(context):
        with context.open_run() as run:
            runs.append(run)

    runs = []
    perform(Scripted(planning=open_run), context, yes=True)

    assert [hasattr(run, "apply") for run in runs] == [False]


@pytest.mark.parametrize(
    ("creation", "allowed"),
    [
        (r"\bClusterWriter(\.from_reader)?\(", {"operations/context.py", "operations/runner.py"}),
        (r"\bApplyingRun\(", {"engine/run.py"}),
    ],
)
def test_no_operation_creates_its_own_means_to_write(creation, allowed):
    """The types would not notice that."""
    package = Path(workflow.__file__).parents[1]
    creators = {
        str(path.relative_to(package)) for path in package.rglob("*.py") if re.search(creation, path.read_text())
    }
    assert creators == allowed


def test_check_only_surveys_all_hosts_and_leaves_no_trace(context, hosts):
    before, names = control_machine(), {host.name for host in context.cluster.hosts}

    with check_only(Bootstrap(), context.on(context.cluster.host("a1"))) as checked:
        assert (set(checked.context.facts), set(checked.surveyed_run.facts)) == (names, {"a1"})
        with checked.context.open_run() as run:
            run.gather()

    assert sorted(hosts.gathered) == sorted(names), "the body of the statement uses the survey"
    assert (control_machine(), hosts.written, hosts.locked) == (before, [], [])


def test_check_only_refuses_before_its_body(context, monkeypatch):
    monkeypatch.setattr("mesosctl.operations.agents.agent_changes.find_agent_refusals", lambda context: [DANGER])
    with pytest.raises(RefusedError, match="danger"), check_only(Bootstrap(), context):
        pytest.fail("the plan was not refused")


def test_a_refusal_after_a_change_is_a_failure(context):
    with pytest.raises(MesosctlError, match="stopped before the next step") as caught:
        perform(Scripted(applying=lambda context: (bootstrap(context), refuse([DANGER]))), context, yes=True)
    assert not isinstance(caught.value, RefusedError)
    assert "nothing was changed" not in str(caught.value)


def test_commands_that_reach_hosts_share_their_options():
    options = {name: {word for each in command.params for word in each.opts} for name, command in commands(root)}
    for name in {line.partition(" -")[0].removesuffix(" a1").removesuffix(" zookeeper") for line in OPERATIONS}:
        name = name.partition(" a1")[0]
        assert {"-k", "-K", "--parallel", "--step-timeout", "--output"} <= options[name], name
    assert {"-k", "-K", "--parallel", "--step-timeout", "--timeout"} <= options["restore"]
