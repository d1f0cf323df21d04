"""The benchmark on lab hosts, at its smallest size. Nothing is asserted on time."""

import json
from pathlib import Path

import pytest

from tests.bench import cluster, per_host
from tests.bench.cluster import Row, Spent

pytestmark = pytest.mark.slow


def test_a_ratio_is_the_median_of_those_within_each_round() -> None:
    def spent(*walls: float) -> list[Spent]:
        return [Spent(wall=wall, client_cpu=1, hosts_cpu=2) for wall in walls]

    row = Row("work", "floor", goal=3.5, samples=spent(2, 30, 8), floors=spent(1, 10, 1))
    assert cluster.line(row) == "| work | 8.0 | floor | 1.0 | 3.00 | 3.5 | 1.0 (1.0) | 2.0 (2.0) |"


@pytest.mark.usefixtures("make_lab")  # so that it is scheduled with the other tests on hosts
def test_every_row_has_a_sample_and_a_floor(tmp_path: Path) -> None:
    samples = tmp_path / "samples.json"
    cluster.main(["--hosts", "5", "--bare-hosts", "1", "--rounds", "1", "--json", str(samples)])
    rows = json.loads(samples.read_text())
    assert [(len(row["samples"]), len(row["floors"])) for row in rows] == [(1, 1)] * 10
    assert all(row["samples"][0]["hosts_cpu"] > 0 for row in rows)


def test_the_cost_for_each_host_leaves_out_the_idle_cost() -> None:
    cost = per_host.Cost(wall=10, client=1, hosts=[3, 3, 3, 1, 2]).subtract_idle([0.1, 0.1, 0.1, 0.05, 0.05])
    assert per_host.format_row("work", cost) == "| 5 | work | 10.0 | 200 | 1200 | 1000 |"
