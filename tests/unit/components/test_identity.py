"""Hosts know their cluster: whose inventory is refused, and which changes of one's own keep working."""

import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.engine.scripts import render_script
from mesosctl.facts import identity, make_typical_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.identity import IdentityFacts
from mesosctl.facts.mesos import MesosFacts
from mesosctl.inventory.load import load_inventory, read_bytes
from mesosctl.model import Role
from mesosctl.problems.accepted import Accepted
from mesosctl.tasks import identity as record
from mesosctl.tasks.safety_checks.identity import find_refusals
from tests.unit.operations.every_operation import (
    OPERATIONS,
    changes_through,
    control_machine,
    hosts,
    master,
    mesosctl,
    prepare,
)

__all__ = ["hosts", "master", "mesosctl"]  # fixtures

NEW = make_typical_facts("debian")


def inventory(servers, agents="", name="mesos", more=""):
    """Hosts are the last number of their address. They are named by their place, so names are alike everywhere."""
    lines = [
        f"  s{place}: {{address: 192.0.2.{number}, roles: [zookeeper, master], zookeeper_id: {place}}}"
        for place, number in enumerate(servers, 1)
    ]
    lines += [f"  a{place}: {{address: 192.0.2.{number}, roles: [agent]}}" for place, number in enumerate(agents, 1)]
    text = "\n".join([f"name: {name}", more, "hosts:", *lines])
    return read_bytes(text.encode(), Path("inventory.yaml")).cluster


def set_up(cluster, before=None, *, with_record=True):
    """The facts of a bootstrapped cluster's hosts, by address."""
    masters = tuple(host.address for host in cluster.with_role(Role.MASTER))
    agents = tuple(host.address for host in cluster.with_role(Role.AGENT))
    machines = {}
    for host in cluster.hosts:
        written = record.record_of(cluster, host, (before or {}).get(host.address, NEW)) if with_record else None
        if host.has(Role.MASTER):
            mesos = MesosFacts(installed_services=frozenset({"mesos-master"}), master_addresses=masters)
            machines[host.address] = replace(NEW, mesos=mesos, identity=IdentityFacts(record=written, agents=agents))
        else:
            mesos = MesosFacts(installed_services=frozenset({"mesos-agent"}))
            machines[host.address] = replace(
                NEW, mesos=mesos, identity=IdentityFacts(record=written, master_addresses=masters)
            )
    return machines


def refused(cluster, machines, accepted=(), **options):
    facts = {host.name: machines.get(host.address, NEW) for host in cluster.hosts}
    return [(refusal.id, refusal.where) for refusal in find_refusals(cluster, facts, Accepted(accepted), **options)]


@pytest.mark.parametrize("with_record", [True, False])
@pytest.mark.parametrize(
    ("before", "after"),
    [
        (("1", "45"), ("1", "45")),
        (("1", ""), ("1", "45")),
        (("1", "4"), ("123", "45")),
        (("123", "45"), ("1", "4")),
        (("1", "4"), ("1", "")),
        (("123", "4"), ("126", "4")),
        (("1", "45"), ("1", "46")),
        (("1", "4"), ("4", "1")),
        (("1", "4"), ("6", "7")),
    ],
)
def test_a_cluster_may_grow_shrink_and_change_its_hosts(before, after, with_record):
    assert refused(inventory(*after), set_up(inventory(*before), with_record=with_record)) == []


@pytest.mark.parametrize("with_record", [True, False])
@pytest.mark.parametrize(
    ("theirs", "listed", "where"),
    [
        (None, ("4", ""), "s1"),
        (None, ("6", "4"), "a1"),
        (None, ("1", "7"), "s1"),
        (None, ("6", "1"), "a1"),
        (("6", "7"), ("6", "74"), "a2"),
        (("678", "9"), ("671", "9"), "s3"),
    ],
)
def test_an_inventory_of_another_cluster_with_the_same_name_is_refused(theirs, listed, where, with_record):
    machines = set_up(inventory("1", "45"), with_record=with_record)
    machines |= set_up(inventory(*theirs), with_record=with_record) if theirs else {}
    assert refused(inventory(*listed), machines) == [("other-cluster", where)]
    assert refused(inventory(*listed), machines, ["cluster-name"]) == [("other-cluster", where)]
    assert refused(inventory(*listed), machines, ["other-cluster"]) == []


def test_only_bootstrap_takes_the_only_server_without_any_of_its_agents():
    assert refused(inventory("1"), set_up(inventory("1", "4")), may_shrink=False) == [("other-cluster", "s1")]
    assert refused(inventory("1"), set_up(inventory("1")), may_shrink=False) == []


def test_a_former_server_that_has_its_own_cluster_now_is_refused():
    machines = set_up(inventory("12", "4"), set_up(inventory("123", "4"))) | set_up(inventory("3"))
    assert refused(inventory("123", "4"), machines) == [("other-cluster", "s3")]


def test_the_only_server_may_change_its_address_while_an_agent_misses_it():
    machines, moved = set_up(inventory("1", "4")), inventory("6", "4")
    machines["192.0.2.6"] = machines.pop("192.0.2.1")
    assert refused(moved, machines) == []
    machines["192.0.2.6"] = set_up(moved, machines)["192.0.2.6"]
    assert refused(moved, machines) == []


def test_agents_may_follow_the_successor_of_a_lost_server():
    cluster = inventory("6", "4", more="lost_hosts: [192.0.2.1]")
    assert refused(cluster, set_up(cluster) | {"192.0.2.4": set_up(inventory("1", "4"))["192.0.2.4"]}) == []


def test_an_earlier_release_may_have_replaced_the_servers_that_the_record_names():
    cluster, stale = inventory("6", "4"), set_up(inventory("1", "4"))["192.0.2.4"].identity.record
    machines = set_up(cluster, with_record=False)
    agent = machines["192.0.2.4"]
    machines["192.0.2.4"] = replace(agent, identity=replace(agent.identity, record=stale))
    assert refused(cluster, machines) == []


def test_software_that_others_installed_is_left_to_its_own_checks():
    assert (
        refused(inventory("1", "4"), {"192.0.2.4": replace(NEW, identity=IdentityFacts(master_addresses=("zk",)))})
        == []
    )


def test_renaming_needs_consent():
    machines, renamed = set_up(inventory("1", "4")), inventory("1", "4", name="prod")
    assert refused(renamed, machines, ["other-cluster"]) == [("cluster-name", "s1, a1")]
    assert refused(renamed, machines, ["cluster-name"]) == []


@pytest.mark.parametrize("line", [*OPERATIONS, "plan", "recover secrets -y", "bootstrap -y --limit a1"])
def test_every_operation_refuses_a_server_of_another_cluster(line, mesosctl, hosts, master):
    prepare(line)
    before, hosts["m3"].facts = control_machine(), set_up(inventory("8", "9"))["192.0.2.9"]
    assert "m3: belongs to another cluster" in mesosctl(line, 4).err
    assert (control_machine(), hosts.written, changes_through(master), hosts.locked) == (before, [], [], [])


def test_a_successor_of_another_cluster_is_refused_in_the_dry_run(mesosctl, hosts):
    hosts["a2"].facts = set_up(inventory("8", "9"))["192.0.2.9"]
    assert "a2: belongs to another cluster" in mesosctl("replace a1 a2=192.0.2.9 -n", 4).err


def test_reset_takes_consent(mesosctl, hosts):
    hosts["a1"].facts = set_up(inventory("8", "9"))["192.0.2.9"]
    assert "add --accept other-cluster to `mesosctl reset`" in mesosctl("reset --yes-really demo", 4).err
    mesosctl("reset --yes-really demo --accept other-cluster")
    assert "a1" in hosts.written


def test_the_record_is_read_without_a_process_and_written_once(cli, tmp_path):
    cluster = load_inventory(Path("inventory.yaml"))
    [command] = record.resources(cluster, cluster.host("a1"), NEW)
    both = f"{command.apply} && {command.check}".replace(record.PATH, f"{tmp_path}/cluster")
    subprocess.run(["sh", "-c", both], check=True)
    (tmp_path / "agents").write_text("# a comment\n192.0.2.4\n192.0.2.5\n")
    program = render_script("facts/identity.sh", {"S": str(tmp_path), "_conf": str(tmp_path), "PATH": "/nowhere"})
    done = subprocess.run(
        ["sh", "-c", f'note() {{ echo n "$@"; }}\n{program}'], capture_output=True, text=True, check=True
    )
    answer = PrintedValues("n")
    for line in done.stdout.splitlines():
        answer.add_line(line)
    facts = replace(NEW, identity=identity.read(answer))
    assert (done.stderr, facts.identity.agents) == ("", ("192.0.2.4", "192.0.2.5"))
    assert record.resources(cluster, cluster.host("a1"), facts) == []
