"""What `bootstrap` does by itself on a terminal: host keys and preflight checks, on fake hosts."""

import itertools
import re
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.inventory.load import load_inventory
from mesosctl.operations.access import agent_logins
from mesosctl.operations.parts import package_removals
from mesosctl.problems import Problem, Severity
from mesosctl.tasks import safety_checks
from mesosctl.transport.host_key_scan import State
from tests.helpers.toolkit.fake_hosts import FakeHosts
from tests.helpers.toolkit.without_defaults import add_settings

SERVERS = ["m1", "m2", "m3"]


@pytest.fixture
def mesosctl(cli):
    return cli


@pytest.fixture
def hosts(mesosctl, monkeypatch):
    return FakeHosts(monkeypatch)


@pytest.fixture
def questions(monkeypatch):
    """A person at a terminal who agrees to everything. Lists what was asked."""
    asked = []
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("click.confirm", lambda question: not asked.append(question))
    return asked


def trusted():
    return [host.name for host in load_inventory(Path("inventory.yaml")).hosts if host.host_keys]


def result(check, host, severity=Severity.ERROR):
    return Problem(check, (host,), f"about {check}", "repair it", severity=severity)


def test_unknown_keys_are_confirmed_once_and_reach_the_nodes_in_the_same_run(mesosctl, hosts, questions):
    hosts["m2"].key_state = hosts["a1"].key_state = State.UNKNOWN
    assert mesosctl("bootstrap").out.count("SHA256:") == 4
    assert questions == ["Are these 2 fingerprints correct?", "Cluster demo: Make these changes?"]
    assert trusted() == [*SERVERS, "a1"]
    known_to_nodes = next(item for name, item in hosts["m1"].resources.items() if "ssh_known_hosts" in name)
    assert known_to_nodes.content.count("ssh-ed25519") == 4
    assert "SHA256:" not in mesosctl("bootstrap").out
    mesosctl("hosts trust --dry-run --limit m1")


def test_keys_that_are_declined_are_not_stored_and_nobody_logs_in(mesosctl, hosts, questions, monkeypatch):
    hosts["a1"].key_state = State.UNKNOWN
    monkeypatch.setattr("click.confirm", lambda question: False)
    mesosctl("bootstrap", 4)
    assert (trusted(), hosts.gathered) == ([], [])


@pytest.mark.parametrize(("line", "code"), [("bootstrap --yes", 0), ("bootstrap --dry-run", 2), ("plan", 2)])
def test_only_a_person_can_trust_a_key(line, code, mesosctl, hosts, questions):
    """The fake hosts let everybody in; a real connection refuses a key that is not stored."""
    hosts["a1"].key_state = State.UNKNOWN
    mesosctl(line, code)
    assert (trusted(), questions) == ([], [])


def test_proxy_set_asks_for_fingerprints_only_if_a_person_can_answer(mesosctl, hosts, questions, monkeypatch):
    monkeypatch.setattr("mesosctl.cli.session.Session.perform", lambda *_, **__: 0)
    hosts["a1"].key_state = State.UNKNOWN
    command = "proxy set http://127.0.0.1:3128"
    for option in ("--yes", "--dry-run", "--output json"):
        mesosctl(f"{command} {option}")
    with monkeypatch.context() as without_terminal:
        without_terminal.setattr("sys.stdin.isatty", lambda: False)
        mesosctl(command)
    assert (trusted(), questions) == ([], [])

    mesosctl(command)
    assert (trusted(), questions) == ([*SERVERS, "a1"], ["Is this fingerprint correct?"])


def test_a_changed_key_is_not_trusted_along_with_unknown_ones(mesosctl, hosts, questions):
    hosts["m1"].key_state, hosts["a1"].key_state = State.CHANGED, State.UNKNOWN
    assert "THE KEY OF m1 HAS CHANGED" in mesosctl("bootstrap").out
    assert questions[0] == "Is this fingerprint correct?"
    assert trusted() == ["m2", "m3", "a1"]


def test_a_limit_keeps_other_agents_from_being_asked_for_keys(mesosctl, hosts, questions):
    mesosctl("bootstrap --limit m1")
    assert trusted() == SERVERS


def test_a_failed_check_of_a_new_host_refuses_until_it_is_accepted(mesosctl, hosts, questions):
    hosts.check_results = [result("disk", "m1"), result("disk", "m2"), result("memory", "a1", Severity.WARNING)]
    said = mesosctl("bootstrap", 4).err
    assert "m1, m2: about disk [disk]" in said
    assert "`mesosctl explain disk`" in " ".join(said.split())
    assert "warning: a1: about memory [memory]" in said
    assert (hosts.written, hosts.locked, questions) == ([], [], [])
    assert "failed, and were accepted" in mesosctl("bootstrap --accept disk").out
    assert hosts.written


def test_with_yes_a_failed_check_of_a_new_host_is_a_warning_until_it_is_accepted(mesosctl, hosts, questions):
    hosts.check_results = [result("disk", "m1"), result("disk", "m2"), result("memory", "a1", Severity.OK)]
    assert "[disk]" in mesosctl("bootstrap --yes --dry-run", 2).err
    assert hosts.written == []

    said = mesosctl("bootstrap --yes").err
    assert "warning: m1, m2: about disk [disk]\n  → repair it" in said
    assert said.endswith("preflight checks have failed (disk); see: mesosctl check\n")
    assert (set(hosts.written), questions) == ({*SERVERS, "a1"}, [])

    assert "preflight" not in mesosctl("bootstrap --yes --accept disk").err


@pytest.mark.parametrize(
    "states", list(itertools.product(["new", "installed"], ["new", "installed", "down"])), ids="-".join
)
def test_with_yes_only_new_hosts_are_checked_and_the_exit_code_stays(states, mesosctl, hosts):
    state_by_host = dict.fromkeys(SERVERS, states[0]) | {"a1": states[1]}
    for name, state in state_by_host.items():
        hosts[name].is_up = state != "down"
        if state == "installed":
            hosts[name].facts = replace(hosts[name].facts, enabled=frozenset({"zookeeper"}))
        hosts.check_results.append(replace(result("disk", name), text=f"{name} is full"))

    said = mesosctl("bootstrap --yes", 1 if "down" in states else 0).err
    new_hosts = {name for name, state in state_by_host.items() if state == "new"}
    assert set(re.findall(r"(\w+) is full", said)) == new_hosts


@pytest.mark.parametrize("line", ["bootstrap", "bootstrap --yes"])
def test_the_reported_time_includes_the_checks_but_not_the_question(line, mesosctl, hosts, questions, monkeypatch):
    waits = []
    monkeypatch.setattr("mesosctl.support.work_clock.time", Mock(monotonic=lambda: sum(waits)))
    monkeypatch.setattr("mesosctl.operations.setup.preflight.run_all_checks", lambda *_: waits.append(42) or [])
    monkeypatch.setattr("click.confirm", lambda question: not waits.append(600))

    said = mesosctl(line).out
    assert "Checking 4 new hosts" in said
    assert "4 hosts changed in 42.0 s" in said


def test_with_yes_the_warnings_of_passed_checks_are_named(mesosctl, hosts):
    hosts.check_results = [result(check, "a1", Severity.WARNING) for check in ("package-source", "tools")]
    assert "passed, with warnings (package-source)" in mesosctl("bootstrap --yes").out


def test_the_checks_and_the_run_share_one_simulated_installation(mesosctl, hosts, monkeypatch):
    simulate = Mock(wraps=package_removals.add_package_facts)
    monkeypatch.setattr(package_removals, "add_package_facts", simulate)
    mesosctl("bootstrap --yes")
    assert len(simulate.call_args_list) == len(hosts)


def test_a_change_of_selinux_is_announced_even_without_a_plan(mesosctl, hosts):
    assert "SELinux" not in mesosctl("bootstrap --yes").err
    for name in ("m1", "m2"):
        hosts[name].facts = replace(hosts[name].facts, selinux="enforcing", selinux_config="enforcing")
    assert "SELinux's mode will change from enforcing to permissive on m1-m2" in mesosctl("bootstrap --yes").err


def test_accepting_a_refusal_accepts_the_check_that_repeats_it(mesosctl, hosts, questions):
    hosts.check_results = [result("ports", "m1")]
    mesosctl("bootstrap --accept port-foreign")


def test_installed_and_silent_hosts_do_not_keep_a_running_cluster_from_being_repaired(mesosctl, hosts, questions):
    for name in SERVERS:
        hosts[name].facts = replace(hosts[name].facts, enabled=frozenset({"zookeeper"}))
    hosts.check_results = [result("certificates", "m1")]
    assert "Preflight checks of 1 new host passed." in mesosctl("bootstrap").out
    hosts["a1"].is_up = False
    hosts.check_results = [result("ssh", "a1")]
    assert "Preflight" not in mesosctl("bootstrap", 1).out


def test_masters_outside_the_limit_get_no_logins_from_a_run_that_is_refused(mesosctl, hosts, monkeypatch):
    monkeypatch.setattr(agent_logins, "find_masters_to_update", lambda context: [context.cluster.host("m1")])
    monkeypatch.setattr(agent_logins.shared_login, "accepts_per_agent_credentials", lambda facts: True)
    monkeypatch.setattr(
        safety_checks, "run_checks", lambda *_, **__: [Problem("danger", ("a1",), "data is lost", "do not")]
    )
    add_settings("secure: true")
    assert "[danger]" in mesosctl("bootstrap --yes --limit a1", 4).err
    assert hosts.written == []


def test_accepting_is_not_offered_if_no_host_lets_us_in(mesosctl, hosts, questions):
    for name in (*SERVERS, "a1"):
        hosts[name].is_up = False
    hosts.check_results = [result("ssh", "m1"), replace(result("mixed-roles", "m1"), severity=Severity.WARNING)]
    said = mesosctl("bootstrap", 4).err
    assert "[mixed-roles]" not in said
    assert "[ssh]" in said
    assert "--accept" not in said


AS_ROOT = "will be able to run commands on the agents as root, without a password"


@pytest.mark.parametrize(("line", "code"), [("bootstrap", 0), ("bootstrap --yes", 0), ("plan", 2)])
def test_the_first_bootstrap_of_an_open_cluster_says_who_will_be_root(line, code, mesosctl, hosts, questions):
    said = mesosctl(line, code).err
    assert said.count(AS_ROOT) == 1
    assert re.search(r"anyone who can connect to port 5050 .*, 5051 .* or 8080 ", said)
    assert "set `secure: true` in the inventory" in said


def test_the_advice_of_that_warning_closes_the_cluster(mesosctl, hosts):
    add_settings("secure: true")
    assert AS_ROOT not in mesosctl("plan", 2).err


def test_an_installed_open_cluster_is_warned_only_when_it_gets_a_new_host(mesosctl, hosts):
    for name in (*SERVERS, "a1"):
        hosts[name].facts = replace(hosts[name].facts, enabled=frozenset({"zookeeper"}))
    assert AS_ROOT not in mesosctl("plan", 2).err

    inventory = Path("inventory.yaml")
    inventory.write_text(inventory.read_text().replace("  a1:", "  a2: {address: 10.0.0.5, roles: [agent]}\n  a1:"))
    assert f"{AS_ROOT}\n  → to turn on passwords and TLS, run: mesosctl secure" in mesosctl("plan", 2).err
