"""The benchmark's run stays as cheap for a host as it is. `tests.bench.budgets` has the same for a real cluster."""

from dataclasses import fields, replace
from pathlib import Path

import pytest

from mesosctl.engine.run import Run
from mesosctl.facts import Facts
from mesosctl.facts.docker_start import DockerStartFacts
from mesosctl.facts.extras import ALL_SKIPPABLE, Skippable, mark_not_gathered
from mesosctl.inventory.load import load_inventory
from mesosctl.model import Cluster
from mesosctl.transport.pool import open_transport
from tests.bench import client, payload
from tests.bench.budgets import Cost, counting
from tests.bench.targets import Targets, inventory, is_possible

BUDGETS = {
    2 * payload.RESOURCES: Cost(processes=67, sessions=1, round_trips=2, sent=88_000),
    0: Cost(processes=28, sessions=1, round_trips=2, sent=88_000),
}
"""What the first and the second run cost an agent, by the number of changes on both hosts."""


@pytest.mark.skipif(not is_possible(), reason="needs root and mount namespaces")
def test_the_first_and_the_second_run_stay_within_budget(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with Targets(tmp_path, 2) as targets:
        _, agent = hosts = targets.list
        file = write_inventory(targets)
        for changes, budget in BUDGETS.items():
            with counting({host.name: host.process.pid for host in hosts}) as costs:
                assert client.main(str(file)) == 0
            assert capsys.readouterr().out.endswith(f"changed {changes} failed 0\n")
            cost = costs[agent.name]
            assert cost.programs["sha256sum"], "the host's processes were not seen"
            assert cost.within(budget), cost


@pytest.mark.skipif(not is_possible(), reason="needs root and mount namespaces")
def test_skipping_a_group_of_facts_changes_no_other_fact(tmp_path: Path) -> None:
    with Targets(tmp_path, 2) as targets:
        cluster = load_inventory(write_inventory(targets))
        complete = gather_from_agent(cluster, frozenset())
        for skipped in (ALL_SKIPPABLE, *(frozenset({group}) for group in Skippable)):
            # A dictionary compares identical placeholders without using them.
            assert list_stable_facts(gather_from_agent(cluster, skipped)) == list_stable_facts(
                mark_not_gathered(complete, *skipped)
            )


def write_inventory(targets: Targets) -> Path:
    hosts, file = targets.list, targets.folder / "inventory.yaml"
    file.write_text(inventory([h.name for h in hosts], hosts[0].port, [h.host_key for h in hosts], targets.key))
    return file


def gather_from_agent(cluster: Cluster, skipped: frozenset[Skippable]) -> Facts:
    with Run(cluster, open_transport(cluster), action="test", hosts=[cluster.host("h2")], skipped_facts=skipped) as run:
        run.gather()
    return run.facts["h2"]


def list_stable_facts(facts: Facts) -> dict[str, object]:
    """Leave out the clock, and the interfaces, bridges and sockets that a target shares with other tests."""
    changing = ("clock", "clock_uncertainty", "network", "firewall", "ownership")
    if type(facts.docker_start) is DockerStartFacts:  # a skipped group has a placeholder
        shared = ("bridges", "busy_bridges", "filters_bridges", "routes", "always_forwards", "forward_rules")
        facts = replace(facts, docker_start=replace(facts.docker_start, **dict.fromkeys(shared)))
    return {field.name: getattr(facts, field.name) for field in fields(facts) if field.name not in changing}
