"""A command numbers its stages once, however many runs it makes, and prints only those that change something."""

import re

import pytest

from tests.unit.operations.every_operation import hosts, master, mesosctl, prepare

__all__ = ["hosts", "master", "mesosctl"]  # fixtures


def assert_counts_once(screen, *, has_total):
    positions = re.findall(r"(?:, s|\bS)tage (\d+)(?: of (\d+))?", screen)
    numbers = [int(number) for number, _ in positions]
    totals = {int(total) for _, total in positions if total}
    assert len(numbers) > 1
    assert numbers == sorted(set(numbers))
    assert len(totals) == has_total
    assert all(total >= numbers[-1] for total in totals)


def test_a_single_run_has_a_total(mesosctl):
    for line in ("bootstrap -y", "bootstrap -y -v", "stop-cluster -y", "reset --yes-really demo"):
        assert_counts_once(mesosctl(line).out, has_total=True)


@pytest.mark.parametrize(("line", "has_total"), [("secure --rotate -y", False), ("remove a1 -y", True)])
def test_several_runs_share_one_count(mesosctl, line, has_total):
    prepare(line)
    assert_counts_once(mesosctl(line).out, has_total=has_total)
