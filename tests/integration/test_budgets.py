"""The benchmark's run stays as cheap for a host as it is. `tests.bench.budgets` has the same for a real cluster."""

from pathlib import Path

import pytest

from tests.bench import client
from tests.bench.budgets import Cost, counting
from tests.bench.targets import Targets, inventory, is_possible

BUDGET = Cost(processes=36, sessions=1, round_trips=2, sent=100_000)
"""Of an agent that has nothing to change."""


@pytest.mark.skipif(not is_possible(), reason="needs root and mount namespaces")
def test_a_run_without_changes_stays_within_its_budget(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with Targets(tmp_path, 2) as targets:
        master, agent = hosts = targets.list
        file = tmp_path / "inventory.yaml"
        file.write_text(inventory([h.name for h in hosts], master.port, [h.host_key for h in hosts], targets.key))
        assert client.main(str(file)) == 0
        with counting({host.name: host.process.pid for host in hosts}) as costs:
            assert client.main(str(file)) == 0
    assert capsys.readouterr().out.endswith("changed 0 failed 0\n")
    cost = costs[agent.name]
    assert cost.programs["sha256sum"], "the host's processes were not seen"
    assert cost.within(BUDGET), cost
