"""A command numbers its stages from 1 to the last, without gaps, however many runs it makes."""

import re

import pytest

from tests.unit.operations.every_operation import hosts, master, mesosctl, prepare

__all__ = ["hosts", "master", "mesosctl"]  # fixtures


def assert_counts_once(screen, *, has_total):
    positions = re.findall(r"(?:, s|\bS)tage (\d+)(?: of (\d+))?", screen)
    assert len(positions) > 1
    assert [int(number) for number, _ in positions] == list(range(1, len(positions) + 1))
    assert {int(total) for _, total in positions if total} == ({len(positions)} if has_total else set())


def test_a_single_run_ends_at_its_total(mesosctl):
    for line in ("bootstrap -y", "bootstrap -y", "bootstrap -y -v", "stop-cluster -y", "reset --yes-really demo"):
        screen = mesosctl(line).out
        assert_counts_once(screen, has_total=True)
        assert "stage 1 of" in screen.lower()


@pytest.mark.parametrize(("line", "has_total"), [("secure --rotate -y", False), ("remove a1 -y", True)])
def test_several_runs_share_one_count(mesosctl, line, has_total):
    prepare(line)
    assert_counts_once(mesosctl(line).out, has_total=has_total)
