"""A command that skips some facts plans and refuses the same as with all facts."""

import re
from dataclasses import replace
from pathlib import Path
from random import Random

import pytest

from mesosctl.engine import run
from mesosctl.engine.failure_causes import make_connection_lost_error
from mesosctl.errors import ExitCode
from mesosctl.facts.docker import DockerFacts
from mesosctl.facts.extras import ALL_SKIPPABLE, Skippable, find_unused_facts
from mesosctl.facts.network import LocalNameServer, NetworkFacts
from mesosctl.inspection.check.all_checks import run_all_checks
from mesosctl.tasks import STAGES
from mesosctl.tasks.safety_checks.claims import list_bootstrap_claims
from tests.helpers.cases import sample_cases
from tests.helpers.toolkit.fake_workload import FakeWorkload
from tests.unit.cli import command_line

STAGE_NAMES = [f"stage:{stage.name}" for stage in STAGES if find_unused_facts([stage.name])]
SELECTIONS = [
    *STAGE_NAMES,
    *sample_cases(",".join(Random(seed).sample([*STAGE_NAMES, "a1", "m1"], 3)) for seed in range(10)),
]
COMMANDS = [
    *(f"bootstrap --limit {selection}" for selection in SELECTIONS),
    *("proxy set", "proxy unset", "selinux set permissive", "start-cluster", "stop-cluster", "restart agent"),
]
ODDITIES = (
    {"docker_engine": DockerFacts(path="/usr/bin/dockerd", client="docker", running=True, version="27")},
    {"docker_engine": DockerFacts(podman=True)},
    {"network": NetworkFacts(name_servers=(LocalNameServer("0.0.0.0", "dnsmasq"),))},
    {"enabled": frozenset(), "started": frozenset(), "running": frozenset()},
    {"selinux": "enforcing", "selinux_config": "enforcing"},
    {"pythons": ()},
)


@pytest.fixture
def hosts(cli, monkeypatch):
    hosts = FakeWorkload(monkeypatch).hosts
    with Path("inventory.yaml").open("a") as inventory:
        inventory.write("proxy: {http: 'http://192.0.2.9:3128'}\n")

    def add_occupants(cluster, host, facts, execute):
        """Read the facts that the real search for occupants reads."""
        assert Skippable.DOCKER.is_in(facts)
        list_bootstrap_claims(cluster, host, facts)
        return replace(facts, occupants=())

    monkeypatch.setattr("mesosctl.operations.gate.add_occupants", add_occupants)
    return hosts


def gather_all_facts(hosts, monkeypatch):
    monkeypatch.setattr(run, "gather", lambda *arguments, skipped, **options: hosts._gather(*arguments, **options))


def describe_dry_run(command):
    done = command_line.run(*command.split(), "--dry-run", "-v")
    return done.returncode, sorted(re.sub(r" +[\d.]+ ?m?s\b", "", done.stdout + done.stderr).splitlines())


@pytest.mark.parametrize("command", COMMANDS)
def test_the_plan_and_the_refusals_equal_those_with_all_facts(hosts, monkeypatch, command):
    random = Random(command)
    for host in hosts.values():
        host.facts = replace(host.facts, **random.choice(ODDITIES))

    with_fewer_facts = code, lines = describe_dry_run(command)
    assert code in (ExitCode.OK, ExitCode.CHANGES_PENDING, ExitCode.REFUSED), lines

    gather_all_facts(hosts, monkeypatch)
    assert describe_dry_run(command) == with_fewer_facts


def test_a_host_without_a_suitable_python_is_refused_as_with_all_facts(hosts, monkeypatch):
    hosts["a1"].facts = replace(hosts["a1"].facts, os_version="10", pythons=())
    with_fewer_facts = code, _ = describe_dry_run("bootstrap --limit configure")
    assert code == ExitCode.REFUSED

    gather_all_facts(hosts, monkeypatch)
    assert describe_dry_run("bootstrap --limit configure") == with_fewer_facts


def test_a_group_is_skipped_only_if_no_selected_stage_uses_it():
    assert find_unused_facts(["access"]) == ALL_SKIPPABLE
    assert find_unused_facts(["access", "prepare", "configure"]) == {Skippable.INSTALLED_PACKAGES}
    assert not find_unused_facts(["access", "a new stage"])


def test_the_preflight_of_a_new_host_needs_no_skipped_fact(cli, hosts, monkeypatch):
    hosts["a1"].facts = replace(hosts["a1"].facts, enabled=frozenset())
    monkeypatch.setattr("mesosctl.operations.setup.preflight.run_all_checks", run_all_checks)
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    assert "a1" in cli("bootstrap --limit a1,access", ExitCode.REFUSED).err  # a fake host has no memory or disk


def test_the_preflight_reports_a_host_that_stops_answering(cli, hosts, monkeypatch):
    def gather(cluster, host, execute, *, deep=False, **options):
        if deep:
            raise make_connection_lost_error(host.name)
        return hosts._gather(cluster, host, execute, **options)

    hosts["a1"].facts = replace(hosts["a1"].facts, enabled=frozenset())
    monkeypatch.setattr(run, "gather", gather)
    # Hosts that are listed by name are asked for their ordinary facts first.
    monkeypatch.setattr("mesosctl.inspection.check.deep_survey.is_address", lambda _: False)
    monkeypatch.setattr("mesosctl.operations.setup.preflight.run_all_checks", run_all_checks)
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)

    assert "--accept ssh" in cli("bootstrap --limit a1,access", ExitCode.REFUSED).err
