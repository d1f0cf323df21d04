"""The tables of Marathon's own integration tests (tests/data/marathon-tests.d): true as far as a program can tell."""

from pathlib import Path

import pytest

from tests.unit.project.upstream_tables import TESTS, check_table

TABLES = sorted((TESTS / "data/marathon-tests.d").glob("*.tsv"))


@pytest.mark.parametrize("table", TABLES, ids=lambda table: table.stem)
def test_a_table_names_tests_that_are_there(table: Path) -> None:
    check_table(table)
