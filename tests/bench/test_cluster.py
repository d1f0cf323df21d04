"""The benchmark on lab hosts, at its smallest size. Nothing is asserted on time."""

import json
from pathlib import Path

import pytest

from tests.bench import cluster
from tests.bench.cluster import Row, Spent
from tests.bench.commands import report
from tests.bench.commands.runner import Cost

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


@pytest.mark.parametrize(("seconds", "growth"), [(3, "1.0"), (20, "10.0"), (400 / 3, "100.0")])
def test_growth_from_3_to_20_hosts_is_given_for_ten_times_the_size(seconds: float, growth: str) -> None:
    small = Cost(client=1, servers=2, megabytes=50, size=3)
    large = Cost(client=1, servers=seconds - 1, megabytes=50, size=20)
    assert report.format_table({1: {"plan": small}, 10: {"plan": large}}).split()[-1] == growth
