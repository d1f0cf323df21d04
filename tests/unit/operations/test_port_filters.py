"""After a change of the members, each agent that is up admits exactly the members, and `doctor` names the others."""

import random
import shlex
from dataclasses import replace

import pytest

from mesosctl.ansible import components
from mesosctl.errors import ExitCode
from mesosctl.facts.firewall import UFW, FirewallFacts, FirewallRule
from mesosctl.inspection.doctor.silent_faults import find_stale_filters
from mesosctl.inventory.load import load_inventory
from mesosctl.tasks.firewall.members import list_admitted_hosts
from mesosctl.tasks.firewall.task_port_filter import RULES, render_rules
from tests.conftest import CHANCE
from tests.helpers.cases import limit_cases
from tests.helpers.toolkit import fake_hosts, team
from tests.helpers.toolkit.snapshots import set_up_once
from tests.unit.ansible.playbook_runs import PlaybookRun, first_tasks

SERVER = "192.0.2.11"
RULES_ID = f"file {RULES}"
UNAPPLIED_EDIT = "task_ports: {allowed_networks: [198.51.100.7]}\n"
apply_resource = fake_hosts._apply


def apply_and_track_rules(host, resource, mode):
    """Apply a resource to a fake host, whose facts then have its current rules."""
    if resource.id.endswith("to the task ports"):
        resource = replace(host.resources[RULES_ID], content=shlex.split(resource.apply)[2])
    result = apply_resource(host, resource, mode)
    if resource.id == RULES_ID:
        text = host.resources[RULES_ID].content if RULES_ID in host.resources else ""
        host.facts = replace(host.facts, firewall=replace(host.facts.firewall, task_port_rules=text))
    return result


class Site:
    """A cluster with public addresses. The agent a1 stays, and the others come and go."""

    def __init__(self, folder, monkeypatch):
        monkeypatch.setattr(fake_hosts, "_apply", apply_and_track_rules)
        operators = team.Team(folder, monkeypatch, is_set_up=False)
        self.hosts, self.machine, self._folder = operators.hosts, operators.anna, folder
        monkeypatch.setattr(components, "gather", self.hosts._gather)
        monkeypatch.setattr(components, "HostProgram", self.hosts._program)

        self.agents = {"a1": "192.0.2.21", "a2": "192.0.2.22"}
        self.lost = []
        set_up_once(__name__, folder, self.hosts, self._bootstrap)

    def _bootstrap(self):
        self.write_inventory()
        self.machine.run("bootstrap -y")

    def write_inventory(self, more=""):
        more += f"lost_hosts: {self.lost}\n" if self.lost else ""
        agents = ", ".join(f"{name}={address}" for name, address in self.agents.items())
        self.machine.check_out(f"name: shop\nmasters: [s1={SERVER}]\nagents: [{agents}]\n{more}")
        self.machine.run("hosts trust -y")

    def read_rules(self, name):
        return self.hosts[name].facts.firewall.task_port_rules

    def play(self, name, **options):
        return PlaybookRun(self._folder, limit=[name], **options).task(name, first_tasks()["mesos_agent"])

    def list_stale_agents(self):
        facts = {name: replace(self.hosts[name].facts, enabled=frozenset({"mesos-agent"})) for name in self.agents}
        return {
            name for cause in find_stale_filters(load_inventory(self.machine.inventory), facts) for name in cause.hosts
        }


@pytest.fixture
def site(tmp_path, monkeypatch):
    return Site(tmp_path, monkeypatch)


def change_members(site, chance, number):
    """Add, readdress or drop an agent in the inventory, and return the host to which the next run is limited."""
    others = sorted(site.agents.keys() - {"a1"})
    kind = chance.choice(["add", "readdress", "drop"]) if others else "add"
    name = f"a{number}" if kind == "add" else chance.choice(others)
    if kind == "drop":
        del site.agents[name]
        site.hosts[name].is_up = False
    else:
        site.agents[name] = f"203.0.113.{number}"
    site.write_inventory()
    return "s1" if kind == "drop" else name


def run_limited(site, chance, name):
    """Configure one host: with a playbook, or with a `bootstrap` that may be interrupted and repeated."""
    way = chance.choice(["bootstrap", "interrupted", "playbook"])
    if way == "playbook":
        site.play(name)
        return
    if way == "interrupted":
        site.hosts.interrupt_at = len(site.hosts.written) + chance.randrange(5)
        site.machine.run(f"bootstrap -y --limit {name}", code=None)
        site.hosts.interrupt_at = None
    site.machine.run(f"bootstrap -y --limit {name}")


@pytest.mark.parametrize("seed", random.sample(range(10**6), 20) if CHANCE else range(1, limit_cases(2) + 1))
def test_filters_follow_the_members(site, seed):
    chance = random.Random(seed)
    for number in range(3, 8):
        if len(site.agents) > 1 and chance.random() < 0.2:
            leaving = max(site.agents)
            site.hosts[leaving].is_up = False
            site.lost.append(site.agents.pop(leaving))
            if chance.random() < 0.5:
                site.agents[f"a{number}"] = f"203.0.113.{number}"
                site.machine.run(f"replace {leaving} a{number}=203.0.113.{number} --force --start-empty -y")
            else:
                site.machine.run(f"remove {leaving} --force --start-empty -y")
        else:
            name = change_members(site, chance, number)
            if chance.random() < 0.3:
                site.hosts["a1"].is_up = False
                assert "the port filter of a1" in site.machine.run(f"bootstrap -y --limit {name}").text
                site.hosts["a1"].is_up = True
                assert site.list_stale_agents() == {"a1"}
            run_limited(site, chance, name)

        cluster = load_inventory(site.machine.inventory)
        for agent in site.agents:
            assert list_admitted_hosts(site.read_rules(agent)) == {SERVER, *site.agents.values()}
            assert site.read_rules(agent) == render_rules(cluster, cluster.host(agent))
        assert not site.list_stale_agents()
        assert not site.hosts.locked


def test_outside_the_limit_only_the_selected_hosts_address_changes(site):
    before = site.read_rules("a1")
    del site.hosts["a2"].resources[RULES_ID]
    site.hosts["a2"].facts = replace(site.hosts["a2"].facts, firewall=FirewallFacts())
    site.agents |= {"a3": "203.0.113.3", "a4": "203.0.113.4"}
    site.write_inventory(UNAPPLIED_EDIT)

    assert "admit 203.0.113.3 to the task ports" in site.machine.run("plan --limit a3", ExitCode.CHANGES_PENDING).text
    assert site.play("a3", check=True).results[0].resource == "a1: admit 203.0.113.3 to the task ports"
    assert site.read_rules("a1") == before

    site.hosts.written.clear()
    site.machine.run("bootstrap -y --limit a3")
    assert site.read_rules("a1").split("\t\t\t203.0.113.3,\n") != [before]
    assert site.read_rules("a1").replace("\t\t\t203.0.113.3,\n", "") == before
    assert [site.hosts.written.count(name) for name in ("a1", "a2", "a4")] == [1, 0, 0]


def test_ufw_outside_the_limit_gets_and_loses_only_the_rules_of_the_hosts_concerned(site):
    added = tuple(FirewallRule(UFW, "-", "22", source) for source in ("192.0.2.22", "198.51.100.9"))
    agent = site.hosts["a1"]
    agent.facts = replace(agent.facts, firewall=replace(agent.facts.firewall, ufw=True, added=added))
    del site.agents["a2"]
    site.hosts["a2"].is_up = False
    site.write_inventory()

    site.machine.run("bootstrap -y --limit s1")

    changes = [name for name in agent.resources if name.startswith("ufw")]
    assert changes == [f"ufw: open 22 for {SERVER}", "ufw: close 22 for 192.0.2.22"]


@pytest.mark.parametrize(
    "command", ["remove a3 --force --start-empty -y", "replace a3 a4=203.0.113.4 --force --start-empty -y"]
)
def test_a_departure_updates_the_agents_that_answer_and_warns_of_the_others(site, command):
    site.agents["a3"] = "203.0.113.3"
    site.write_inventory()
    site.machine.run("bootstrap -y")
    del site.agents["a3"]
    site.hosts["a1"].is_up = site.hosts["a3"].is_up = False

    assert "the port filter of a1" in site.machine.run(command, ExitCode.FAILED).text
    assert site.list_stale_agents() == {"a1"}

    site.hosts["a1"].is_up = True
    site.machine.run(command)
    assert not site.list_stale_agents()
