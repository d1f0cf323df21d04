"""The tables of Apache Mesos' own tests (tests/data/mesos-tests.d): complete, and true as far as a program can tell."""

from pathlib import Path

import pytest

from tests.unit.project.upstream_tables import TESTS, check_table, rows

TABLES = sorted((TESTS / "data/mesos-tests.d").glob("*.tsv"))


@pytest.mark.parametrize("table", TABLES, ids=lambda table: table.stem)
def test_a_table_names_tests_that_are_there(table: Path) -> None:
    check_table(table)


def test_every_case_has_one_status() -> None:
    wanted = {tuple(line.split("\t")) for line in (TESTS / "data/mesos-tests.tsv").read_text().splitlines()}
    found: dict[tuple[str, str], set[str]] = {}
    for table in TABLES:
        for row in rows(table):
            found.setdefault((row.file, row.case), set()).add(row.status)
    assert not wanted - found.keys()
    assert {case: statuses for case, statuses in found.items() if len(statuses) > 1} == {}
    files = {file for file, _ in wanted}
    assert {case for case in found if case[0] in files} == wanted
