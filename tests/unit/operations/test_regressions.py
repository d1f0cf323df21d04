"""`bootstrap` fails if an edit breaks a running cluster, and only then, also when it is repeated or undone."""

import json
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.cli import questions
from mesosctl.cli.setup import bootstrap
from mesosctl.errors import ExitCode, MesosctlError
from mesosctl.facts.network import Interface
from mesosctl.inventory.load import load_inventory
from mesosctl.operations.regressions import launches
from mesosctl.operations.regressions.baseline import find_stored
from mesosctl.operations.regressions.messages import find_setting_names
from mesosctl.operations.upgrade import steps as upgrade
from tests.helpers.toolkit.fake_services import AGENT, MARATHON, MASTER, MISTAKES, FakeServices

GOOD_AGENT_EDIT = ("mesos.agent.flags.gc_delay", "3days")
GOOD_MASTER_EDIT = ("mesos.master.flags.offer_timeout", "5mins")


@pytest.fixture
def cluster(cli, monkeypatch):
    return FakeServices(monkeypatch)


def list_restarted_agents(cluster):
    return [host for host, service in cluster.restarts if service == AGENT]


def press_ctrl_c_at(cluster, *restart):
    def interrupt(*current):
        if current == restart:
            cluster.on_restart = lambda *_: None
            raise KeyboardInterrupt

    cluster.on_restart = interrupt


def set_new_password(cluster, monkeypatch):
    monkeypatch.setenv("PASSWORD", "new-password")
    cluster.set("mesos.authentication", {"credentials": {"workers": "env:PASSWORD"}, "agents": "workers"})


@pytest.mark.parametrize(
    ("mistake", "message", "agents"),
    [
        ("marathon exits", "marathon keeps exiting; its log says: Error: the role is not", []),
        ("master exits", "the service keeps exiting", []),
        ("no task starts", "a1: lost-launch: mesos-agent cannot start a test task: the executor failed", ["a1"]),
        ("tasks are killed", "a1: lost-tasks: mesos-agent has lost tasks in its restart", ["a1"]),
        ("account is missing", "a1: lost-launch", ["a1"]),
    ],
)
def test_a_mistake_stops_the_run_and_its_repetition_until_it_is_reverted(cluster, mistake, message, agents):
    cluster.set(*MISTAKES[mistake])
    cluster.set(*GOOD_AGENT_EDIT)
    assert message in cluster.bootstrap(expect=1)
    assert list_restarted_agents(cluster) == agents
    harmed = set(cluster.restarts)

    repeated = cluster.bootstrap(expect=1)
    assert message in repeated
    assert MISTAKES[mistake][0].rpartition(".")[2] in repeated
    assert "The new files reached a1-a2" in repeated
    assert set(cluster.restarts) <= harmed

    cluster.revert()
    cluster.bootstrap()
    assert (cluster.baselines, cluster.hosts.locked) == ({}, [])
    assert list_restarted_agents(cluster) == ["a1", "a2"]


def test_agents_that_are_registered_whenever_they_are_asked_must_also_stay_so(cluster):
    cluster.set(*MISTAKES["agents reconnect"])
    assert "mesos-agent keeps losing its connection" in cluster.bootstrap(expect=1)


@pytest.mark.parametrize("mistake", ["no task starts", "tasks are killed"])
def test_an_agent_that_restarted_before_ctrl_c_is_checked_before_the_next(cluster, mistake):
    cluster.set(*MISTAKES[mistake])
    press_ctrl_c_at(cluster, "a1", AGENT)
    cluster.bootstrap(expect=130)
    for options in ((), ("--limit", "a2")):
        cluster.bootstrap(*options, expect=1)
        assert cluster.restarts == []


@pytest.mark.parametrize(
    ("device", "addresses", "flags", "is_excused"),
    [
        pytest.param("eth0", ["192.0.2.4"], {}, True, id="the address is gone"),
        pytest.param("eth0", ["192.0.2.4", "192.0.2.99"], {}, False, id="the host has both"),
        pytest.param("eth0", ["192.0.2.4"], {"advertise_ip": "192.0.2.98"}, False, id="behind NAT"),
        pytest.param("", ["192.0.2.4"], {}, False, id="only the login's address is known"),
    ],
)
def test_tasks_that_had_lost_their_agents_address_are_not_blamed(cluster, device, addresses, flags, is_excused):
    cluster.set("hosts.a1.flags", flags)
    cluster.registered_addresses["a1"] = "192.0.2.99"
    host = cluster.hosts["a1"]
    interfaces = tuple(Interface(device, address, 24) for address in addresses)
    host.facts = replace(host.facts, network=replace(host.facts.network, interfaces=interfaces))

    cluster.set(*MISTAKES["tasks are killed"])
    said = cluster.bootstrap(expect=1)
    assert f"{'a2' if is_excused else 'a1'}: lost-tasks" in said
    assert ("no longer has the address 192.0.2.99" in said) is is_excused


def test_the_repetition_of_an_edit_does_not_start_a_service_that_somebody_has_stopped(cluster):
    cluster.stopped = {("m2", MARATHON)}
    cluster.set("marathon.flags.task_launch_timeout", 400000)
    press_ctrl_c_at(cluster, "m3", MARATHON)
    cluster.bootstrap(expect=130)

    apply, started = cluster._apply, set()

    def note_starts(name, resource, *others):
        if getattr(resource, "start", False) and resource.name == MARATHON:
            started.add(name)
        return apply(name, resource, *others)

    cluster._apply = note_starts
    cluster.bootstrap()
    assert started == {"m1", "m3"}


def test_an_interrupted_repair_continues(cluster):
    cluster.set(*MISTAKES["marathon exits"])
    cluster.bootstrap(expect=1)
    cluster.revert()
    press_ctrl_c_at(cluster, "m2", MASTER)
    cluster.bootstrap(expect=130)
    cluster.bootstrap()
    assert cluster.restarts == [("m3", MASTER), ("m1", MASTER)]


def test_a_full_agent_is_not_the_first_and_the_broken_one_is_repaired_first(cluster):
    cluster.full = {"a1"}
    cluster.set(*MISTAKES["no task starts"])
    cluster.bootstrap(expect=1)
    assert list_restarted_agents(cluster) == ["a2"]

    cluster.full = set()
    cluster.revert()
    cluster.bootstrap()
    assert list_restarted_agents(cluster) == ["a2", "a1"]


def test_an_agent_that_stays_broken_does_not_block_the_repair_of_marathon(cluster):
    cluster.set(*MISTAKES["account is missing"])
    cluster.set(*GOOD_AGENT_EDIT)
    cluster.bootstrap(expect=1)
    cluster.unable = {"a1"}
    cluster.revert()
    cluster.bootstrap(expect=1)
    assert [service for _, service in cluster.restarts] == [AGENT, MARATHON, MARATHON, MARATHON]


def test_only_the_accepted_loss_is_accepted_and_then_forgotten(cluster):
    cluster.set(*MISTAKES["a2 is not offered"])
    assert "a2: lost-offers" in cluster.bootstrap("--accept", "lost-service", expect=1)
    assert "warning: accepted: a2: mesos-agent has room" in cluster.bootstrap("--accept", "lost-offers")
    cluster.set(*GOOD_AGENT_EDIT)
    cluster.bootstrap()


def test_a_rollback_clears_the_baseline_on_all_servers(cluster, monkeypatch):
    cluster.set(*MISTAKES["no task starts"])
    cluster.bootstrap(expect=1)
    former = upgrade.Former(releases={"a1": "0.9.0-12345678"}, zookeepers={}, packages={}, obstacles=())
    monkeypatch.setattr(upgrade, "gather_former_version", lambda run: former)
    cluster.bootstrap(command=["rollback", "--yes"])
    assert cluster.baselines == {}


def test_a_rollback_that_revives_a_credential_needs_accept(cluster, monkeypatch):
    former = upgrade.Former(
        releases={"a1": "0.9.0-12345678"}, zookeepers={}, packages={}, obstacles=(), withdrawn_credentials={"spark"}
    )
    monkeypatch.setattr(upgrade, "gather_former_version", lambda run: former)
    refusal = " ".join(cluster.bootstrap(command=["rollback", "--yes"], expect=ExitCode.REFUSED).split())
    assert "credentials of spark" in refusal
    assert "add --accept old-credentials to `mesosctl rollback`" in refusal
    cluster.bootstrap(command=["rollback", "--yes", "--accept", "old-credentials"])


def test_a_run_with_an_empty_plan_still_makes_the_check(cluster, monkeypatch):
    cluster.set(*MISTAKES["a2 is not offered"])
    cluster.bootstrap(expect=1)
    monkeypatch.setattr(questions, "require_operator", lambda *_: None)
    monkeypatch.setattr(bootstrap, "require_operator", lambda: None)
    assert "a2: lost-offers" in cluster.bootstrap(command=["bootstrap"], expect=1)
    assert cluster.baselines, "the next run must fail too"
    cluster.bootstrap("--accept", "lost-offers", command=["bootstrap"])
    assert cluster.baselines == {}


def test_an_app_that_a_change_has_stopped_also_fails_the_repetition(cluster):
    cluster.set(*GOOD_MASTER_EDIT)
    cluster.on_restart = lambda *_: cluster.stop("/db")
    for _ in range(2):
        assert "/db: 0 of 1 instance ready" in cluster.bootstrap(expect=1)
    cluster.bootstrap("--accept", "lost-apps")
    assert cluster.baselines == {}


def test_a_good_edit_starts_three_tasks_and_the_next_run_asks_nothing(cluster):
    cluster.set(*GOOD_AGENT_EDIT)
    assert '"diff": "---' not in cluster.bootstrap("--output", "json")
    assert cluster.launches == ["a1"] * 3
    cluster.bootstrap()
    assert cluster.queried == cluster.launches == []


def test_a_new_password_reaches_both_ends_also_after_ctrl_c(cluster, monkeypatch):
    set_new_password(cluster, monkeypatch)
    press_ctrl_c_at(cluster, "a1", AGENT)
    cluster.bootstrap(expect=130)
    assert sorted(cluster.baselines) == ["m1", "m2", "m3"]
    assert "new-password" not in cluster.baselines["m1"]
    assert "Waiting" not in cluster.bootstrap()


def test_a_new_password_for_some_hosts_leaves_the_others_to_a_later_check(cluster, monkeypatch):
    set_new_password(cluster, monkeypatch)
    assert "warning: a1, a2: mesos-agent is not registered" in cluster.bootstrap("--limit", "m1,m2,m3")
    assert cluster.baselines
    cluster.bootstrap()
    assert cluster.baselines == {}


def test_agents_outside_the_limit_are_judged_without_a_login(cluster):
    cluster.set(*MISTAKES["a2 is not offered"])
    assert "on a2, mesos-agent has room" in cluster.bootstrap("--limit", "m1,m2,m3", expect=1)
    assert set(cluster.queried) == {"m1", "m2", "m3"}


def test_an_agent_whose_death_the_master_has_not_noticed_yet_fails_no_run(cluster):
    def notice_death(*_):
        cluster.hosts["a2"].is_up = False
        cluster.stop("/plain")

    cluster.cut_off, cluster.on_restart = {"a2"}, notice_death
    cluster.set(*GOOD_MASTER_EDIT)
    assert "a2 did not answer the master" in cluster.bootstrap("--limit", "m1,m2,m3")


def test_what_was_missing_before_fails_no_run(cluster):
    cluster.stopped, cluster.unable = {("m2", MARATHON)}, {"a1"}
    cluster.set(*GOOD_AGENT_EDIT)
    cluster.bootstrap()
    assert list_restarted_agents(cluster) == ["a2", "a1"]

    cluster.full = {"a2"}
    cluster.hosts["a1"].is_up = False
    cluster.set(*GOOD_MASTER_EDIT)
    assert "the test task is left out" in cluster.bootstrap("--limit", "m1,m2,m3")


def test_tasks_that_end_by_themselves_and_agents_that_fill_up_fail_no_run(cluster):
    def carry_on(host, service):
        cluster.full.add(host)
        cluster.end_task(host, state="TASK_FAILED" if host == "a1" else "TASK_KILLED")

    cluster.on_restart = carry_on
    cluster.set(*GOOD_AGENT_EDIT)
    assert "it was not checked whether a new task starts" in cluster.bootstrap()


def leave_unchecked(cluster, edit, host="m1", expect=0):
    """Make an edit, and lose the connection to a host at the first restart."""
    cluster.on_restart = lambda *_: cluster.cut_off.add(host)
    cluster.set(*edit)
    assert f"the services of {host} were not checked" in cluster.bootstrap(expect=expect)
    cluster.on_restart = lambda *_: None
    cluster.cut_off.clear()


@pytest.mark.parametrize("host", ["a2", "m1"])
def test_a_lost_connection_leaves_the_check_to_the_next_run(cluster, host):
    leave_unchecked(cluster, GOOD_MASTER_EDIT, host)
    cluster.bootstrap()
    assert host in cluster.queried
    assert cluster.baselines == {}


@pytest.mark.parametrize("mistake", ["a2 is not offered", "agents reconnect"])
def test_a_lost_connection_does_not_hide_a_mistake_for_good(cluster, mistake):
    leave_unchecked(cluster, MISTAKES[mistake])
    assert ": lost-" in cluster.bootstrap(expect=1)


def test_a_lost_connection_stops_the_restarts_but_not_their_revert(cluster):
    leave_unchecked(cluster, MISTAKES["no task starts"], expect=1)
    assert list_restarted_agents(cluster) == ["a1"]

    cluster.cut_off = {"m1"}
    assert "not-checked" in cluster.bootstrap(expect=1)
    assert cluster.restarts == []

    cluster.revert()
    cluster.bootstrap()
    assert list_restarted_agents(cluster) == ["a1", "a2"]


@pytest.mark.parametrize("mistake", ["no task starts", "tasks are killed"])
def test_an_unchecked_change_does_not_weaken_the_stops_of_the_next(cluster, mistake):
    leave_unchecked(cluster, GOOD_AGENT_EDIT, expect=1)
    cluster.set(*MISTAKES[mistake])
    cluster.set("marathon.flags.task_launch_timeout", 400000)
    cluster.bootstrap(expect=1)
    assert cluster.restarts == [("a1", AGENT)]


def test_a_check_that_never_gets_an_answer_can_be_given_up(cluster):
    cluster.on_restart = lambda *_: cluster.cut_off.add("m1")
    cluster.set(*GOOD_AGENT_EDIT)
    cluster.bootstrap("--accept", "not-checked")
    assert list_restarted_agents(cluster) == ["a1", "a2"]

    cluster.cut_off.clear()
    cluster.bootstrap()
    assert cluster.queried == [], "a copy of the baseline that could not be deleted does not count"


def test_a_site_without_tunnels_to_the_master_can_make_edits(cluster, monkeypatch):
    monkeypatch.setattr(launches, "try_launch", lambda *_: launches.LaunchResult(failure="no tunnel", has_answer=False))
    monkeypatch.setattr(launches, "fetch_last_statuses", Mock(side_effect=MesosctlError("no tunnel")))
    cluster.set(*GOOD_AGENT_EDIT)
    cluster.bootstrap()
    assert (list_restarted_agents(cluster), cluster.baselines) == (["a1", "a2"], {})


def test_nothing_restarts_unless_a_server_has_stored_the_baseline(cluster):
    cluster.read_only = {"m1", "m2", "m3"}
    cluster.set(*GOOD_AGENT_EDIT)
    assert "no server could write /var/lib/mesosctl/baseline.json" in cluster.bootstrap(expect=1)
    assert cluster.restarts == []

    cluster.read_only.remove("m3")
    cluster.bootstrap()


def test_a_stored_baseline_drops_removed_hosts_and_tolerates_damage_and_new_fields(cluster):
    cluster.set(*MISTAKES["no task starts"])
    cluster.bootstrap(expect=1)
    declared = load_inventory(Path("inventory.yaml"))
    without_a1 = replace(declared, hosts=tuple(host for host in declared.hosts if host.name != "a1"))

    def read(text):
        facts = cluster.hosts["m1"].facts
        return find_stored(without_a1, {"m1": replace(facts, record=replace(facts.record, baseline=text))})

    stored = read(json.dumps(json.loads(cluster.baselines["m1"]) | {"later": 1}))
    assert {ability.host for ability in stored.abilities} == {"", "m1", "m2", "m3", "a2"}
    assert stored.unchecked_agents == {}
    assert read(cluster.baselines["m1"][:50]) is None


@pytest.mark.parametrize(
    ("lines", "names"),
    [
        ([" export MESOS_port=5050", "+export MESOS_roles=prod,dev"], {"MESOS_roles"}),
        (['-\t--http_port 8080 "$@"', "+\t--http_port 8080 \\", '+\t--task_user deploy "$@"'], {"task_user"}),
        (["-maxClientCnxns=60", "+maxClientCnxns=1"], {"maxClientCnxns"}),
        (['-  "mtu": 1400', '+  "mtu": 1400,', '+  "bridge": "none"'], {"bridge"}),
        (["+MIIBszCCAVmgAw==", "+MIIBszCCAVmgAwI=", "+zk://mesos:***@10.0.0.1"], set()),
    ],
)
def test_a_diff_yields_the_names_of_the_changed_settings(lines, names):
    assert find_setting_names("\n".join(["--- file", "+++ file", "@@ -1 +1 @@", *lines])) == names


def test_a_stopped_master_does_not_block_an_edit_but_the_last_one_is_spared(cluster):
    cluster.stopped = {("m3", MASTER)}
    cluster.set(*GOOD_MASTER_EDIT)
    cluster.bootstrap()
    assert cluster.restarts == [("m2", MASTER), ("m1", MASTER)]

    cluster.stopped.add(("m2", MASTER))
    cluster.set(*MISTAKES["master exits"])
    assert "no other master is serving" in cluster.bootstrap(expect=1)
    assert cluster.restarts == []
