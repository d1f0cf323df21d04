"""A playbook passes the gate of `bootstrap` once, before any of its tasks writes."""

import re
from dataclasses import replace
from itertools import cycle
from pathlib import Path
from unittest.mock import Mock

import pytest
import yaml

from mesosctl import tasks
from mesosctl.ansible import masters
from mesosctl.ansible.components import ApplyOptions
from mesosctl.ansible.memory import RunMemory
from mesosctl.ansible.variables import SETTINGS
from mesosctl.errors import MesosctlError
from mesosctl.facts import make_typical_facts, record
from mesosctl.facts.mesos import MesosFacts
from mesosctl.inventory import exported
from mesosctl.inventory.load import load_inventory
from mesosctl.model import Role
from mesosctl.model.record import read_cached
from mesosctl.model.state import ClusterState
from mesosctl.resources.types import Service
from mesosctl.tasks import safety_checks
from mesosctl.tasks.network import lost_hosts
from mesosctl.tasks.safety_checks import zookeeper_members
from tests.helpers.toolkit.refusing_checks import DANGER
from tests.helpers.toolkit.without_defaults import add_settings
from tests.unit.ansible.playbook_runs import INVENTORY, ROLES, first_tasks, playbook
from tests.unit.operations.every_operation import cluster, control_machine, hosts, master

__all__ = ["hosts", "master", "playbook"]  # fixtures

LISTS = "masters: [192.0.2.1]\nslaves: [192.0.2.2, 192.0.2.3]\n"
OLD_SYSTEM = replace(make_typical_facts("redhat"), os_version="8.10")
WITH_VOLUME = replace(
    make_typical_facts("debian"), mesos=MesosFacts(volume_paths=("/var/lib/mesos/agent/volumes/roles/a/b",))
)

OTHER_REFUSALS = (
    "mesosctl.tasks.safety_checks.identity.find_refusals",
    "mesosctl.operations.membership.find_refusals",
    "mesosctl.operations.agents.agent_changes.find_agent_refusals",
    "mesosctl.ansible.beyond_the_roles.find_refusals",
)
"""What the gate asks beside the table of safety checks."""


def assert_is_refused(run, role, hosts):
    """Neither the task that has met the refusal writes, nor a later one on another host."""
    before = control_machine()
    for host in ("m1", "a1"):
        with pytest.raises(MesosctlError, match=r"\[danger\]"):
            run.task(host, first_tasks()[role])
    assert (control_machine(), hosts.written, hosts.locked) == (before, [], [])


@pytest.mark.parametrize(
    ("check", "role", "limit"),
    [
        pytest.param(check, role, limit, id=f"{check.name}-{role}-{limit}")
        for check, role, limit in zip(
            safety_checks.list_bootstrap_checks(), cycle(first_tasks()), cycle([(), ("m1", "a1")])
        )
    ],
)
def test_nothing_is_written_if_a_check_refuses_whichever_role_comes_first(
    check, role, limit, playbook, hosts, monkeypatch
):
    monkeypatch.setattr(safety_checks, "CHECKS", [replace(check, find=lambda survey: [DANGER])])
    assert_is_refused(playbook(limit=limit), role, hosts)


def test_there_are_enough_checks_to_try_every_role():
    assert len(safety_checks.list_bootstrap_checks()) >= len(first_tasks())


@pytest.mark.parametrize("refusals", OTHER_REFUSALS)
@pytest.mark.parametrize("check_mode", [False, True])
def test_the_other_refusals_of_the_runner_end_a_playbook_too(refusals, check_mode, playbook, hosts, monkeypatch):
    monkeypatch.setattr(refusals, lambda *_, **__: [DANGER])
    assert_is_refused(playbook(check=check_mode), "ssh_keys", hosts)


def test_a_change_of_zookeeper_is_judged_as_one_step(playbook, monkeypatch):
    answers = iter([[], [DANGER]])  # the runner asks about the first of several steps
    monkeypatch.setattr(zookeeper_members, "find_refusals", lambda *_: next(answers))
    with pytest.raises(MesosctlError, match="make this change with `mesosctl bootstrap`"):
        playbook().task("m1", ["limits"])


def test_a_refusal_names_the_variable_that_overrides_it(playbook, hosts, monkeypatch):
    risk = replace(DANGER, id="agent-removed", may_be_accepted=True)
    monkeypatch.setattr("mesosctl.operations.membership.find_refusals", lambda *_, **__: [risk])
    with pytest.raises(MesosctlError, match="add -e mesosctl_accept=agent-removed to `ansible-playbook`") as refusal:
        playbook(accepted=["agent-remove"]).task("m1", ["limits"])
    assert "--accept" not in str(refusal.value)

    playbook(accepted=["agent-removed"]).task("m1", ["limits"])
    assert hosts.written == ["m1"]


@pytest.mark.parametrize("lost", ["10.0.0.9", "fd00::9"])
def test_a_playbook_keeps_the_block_of_a_lost_host_that_its_variables_lack(lost, playbook, hosts, monkeypatch):
    settings = Path(SETTINGS)
    settings.write_text(INVENTORY.read_text())
    monkeypatch.setattr("tests.unit.ansible.playbook_runs.INVENTORY", settings)
    unit, *_ = lost_hosts.resources(
        replace(cluster(), lost_hosts=(lost,)), cluster().hosts[0], make_typical_facts("debian")
    )
    printed = Mock(all=lambda key: [unit.content] if key == "lost_hosts" else [], first=lambda key: "")
    hosts["m2"].facts = replace(make_typical_facts("debian"), record=record.read(printed))

    with pytest.raises(MesosctlError, match="mesosctl_accept=lost-hosts") as refusal:
        playbook().task("m1", ["lost_hosts"])
    assert hosts.written == []

    playbook(accepted=["lost-hosts"]).gate.get_admission()

    advised = re.search("`(lost_hosts: .*?)`", str(refusal.value))[1]
    settings.write_text(f"{settings.read_text()}{advised}\n")
    assert playbook().gate.get_admission().cluster.lost_hosts == (lost,)


def test_all_hosts_are_surveyed_once_for_all_tasks(playbook, hosts):
    run = playbook(limit=["m1"])
    for names in (["limits"], ["selinux"]):
        run.task("m1", names)
    assert sorted(hosts.gathered) == ["a1", "m1", "m1", "m1", "m2", "m3"]


def test_a_lock_on_another_host_ends_the_playbook(playbook, hosts):
    hosts["a1"].lock = "other"
    with pytest.raises(MesosctlError, match="a1 is locked by eve@elsewhere"):
        playbook().task("m1", ["limits"])
    assert hosts.written == []


def test_a_host_that_missed_the_survey_is_checked_before_it_is_changed(playbook, hosts, monkeypatch):
    hosts["a1"].is_up = False
    run = playbook()
    run.task("m1", ["limits"])

    hosts["a1"].is_up = True
    monkeypatch.setattr("mesosctl.operations.membership.find_refusals", lambda *_, **__: [DANGER])
    with pytest.raises(MesosctlError, match=r"\[danger\]"):
        run.task("a1", ["limits"])
    assert hosts.written == ["m1"]


def test_only_hosts_that_were_reached_become_members(playbook, hosts):
    hosts["a1"].is_up = False
    playbook().task("m1", ["identity"])
    assert [member.name for member in read_cached(ClusterState(cluster().state_dir)).members] == ["m1", "m2", "m3"]


def test_a_playbook_says_which_hosts_join_an_installed_cluster(playbook):
    first = playbook()
    first.task("m1", ["identity"])
    INVENTORY.write_text(INVENTORY.read_text().replace("a1: {address: 10.0.0.4", "a2: {address: 10.0.0.5"))
    second = playbook(check=True)
    second.gate.get_admission()

    joining = [warning for warning in (*first.warnings, *second.warnings) if "will join" in warning]
    assert joining == ["a2 will join the cluster demo"]


def test_only_a_server_begins_the_record(playbook):
    run, record = playbook(), ClusterState(cluster().state_dir).record
    run.task("a1", ["identity"])
    assert not record.exists()
    run.task("m1", ["identity"])
    assert record.exists()


def test_trusting_the_hosts_after_a_playbook_needs_no_new_revision(playbook, cli):
    first = playbook()
    first.task("m1", ["identity"])

    cli("hosts trust --yes")

    assert all(host.host_keys for host in cluster().hosts)
    assert playbook().gate.get_admission().next_record == first.gate.get_admission().next_record


@pytest.mark.parametrize(("installed", "former"), [({"mesos-agent"}, ["a1"]), (set(), [])])
def test_a_host_that_has_left_is_cleaned_up_only_while_it_has_our_services(installed, former, playbook, hosts):
    playbook().task("m1", ["identity"])
    INVENTORY.write_text(INVENTORY.read_text().replace("a1: {address: 10.0.0.4", "a2: {address: 10.0.0.5"))
    playbook().task("m1", ["identity"])
    hosts["a1"].facts = replace(make_typical_facts("debian"), mesos=MesosFacts(installed_services=frozenset(installed)))

    assert list(playbook().gate.get_admission().former) == former
    assert not playbook(limit=["m1"]).gate.get_admission().former


def test_servers_with_different_settings_get_the_same_record(playbook, hosts):
    runs = {"m1": playbook(), "m2": playbook()}
    assert len({run.gate.get_admission().next_record.id for run in runs.values()}) == 2

    for name, run in runs.items():
        run.task(name, ["identity"])

    assert len({hosts[name].resources["record of members and certificates"] for name in runs}) == 1


@pytest.mark.parametrize(("refusing", "starts"), [(["m2"], False), ([], True)])
def test_a_new_agent_is_not_started_while_a_master_would_refuse_it(refusing, starts, playbook, hosts, monkeypatch):
    add_settings("secure: true")
    monkeypatch.setattr(masters, "find_masters_without_login", lambda context, agent: refusing)
    run = playbook(limit=["a1"])

    run.task("a1", ["mesos_agent_service"], ApplyOptions(start=True))

    [service] = [item for item in hosts["a1"].resources.values() if isinstance(item, Service)]
    assert service.start is starts
    assert any("run the whole playbook" in warning for warning in run.warnings) is not starts


@pytest.mark.parametrize(
    ("role", "host", "service"),
    [
        ("zookeeper", "m1", "zookeeper"),
        ("mesos_master", "m1", "mesos-master"),
        ("marathon", "m1", "marathon"),
        ("mesos_agent", "a1", "mesos-agent"),
        ("docker", "a1", "docker"),
    ],
)
def test_a_handler_requests_the_restart_of_its_service_in_the_order_of_its_stage(role, host, service, playbook, hosts):
    [handler] = yaml.safe_load((ROLES / role / "handlers/main.yml").read_text())
    names, stage = handler["vars"]["common_chapters"], tasks.get_stage(handler["vars"]["common_stage"])

    playbook().task(host, names, ApplyOptions(shared=handler["vars"].get("common_shared"), requests_restart=True))

    assert [request.notify for request in hosts[host].resources.values()] == [(service,)]
    assert set(names) <= set(stage.components)


@pytest.mark.parametrize("head", [exported.EXPORT_HEADER, ""])
def test_a_command_says_what_to_repeat_in_ansibles_variables(head, hosts, cli):
    INVENTORY.write_text(head + INVENTORY.read_text())

    done = cli("remove a1 --force --yes")

    advice = "take a1 out of its groups; set `lost_hosts: [10.0.0.4]` in mesosctl_cluster"
    assert (advice in " ".join((done.out + done.err).split())) is bool(head)


def test_a_playbook_names_the_cluster_and_check_mode_does_not(playbook):
    INVENTORY.write_text(LISTS)
    name = cluster().name
    playbook(check=True).task("192.0.2.1", ["limits"])
    assert INVENTORY.read_text() == LISTS
    playbook().task("192.0.2.1", ["limits"])
    assert f"name: {name}" in INVENTORY.read_text()


def test_a_default_that_one_host_cannot_have_is_left_out_only_there(playbook, hosts):
    INVENTORY.write_text(LISTS)
    hosts["192.0.2.2"].facts = OLD_SYSTEM
    run = playbook()
    run.task("192.0.2.3", ["limits"])
    assert any(warning.startswith("left out on 192.0.2.2") for warning in run.warnings)
    assert [host.name for host in load_inventory(INVENTORY).with_role(Role.NAMES)] == ["192.0.2.3"]


def test_the_memory_of_a_run_is_unreadable_on_disk(tmp_path: Path):
    memory = RunMemory(tmp_path)
    assert memory.once("password", lambda: "s3cret") == memory.once("password", lambda: "another") == "s3cret"
    assert not any(b"s3cret" in path.read_bytes() for path in tmp_path.iterdir())
