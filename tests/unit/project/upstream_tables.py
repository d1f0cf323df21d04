"""Reads and checks the tables that map another project's tests to ours."""

import ast
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from tests.helpers.repository.imports import statements

TESTS = Path(__file__).parents[2]
STATUSES = {"covered", "not applicable", "open"}


@dataclass(frozen=True)
class Row:
    file: str
    case: str
    status: str
    detail: str


def rows(table: Path) -> list[Row]:
    lines = [line for line in table.read_text().splitlines() if line and not line.startswith("#")]
    for line in lines:
        assert line.count("\t") == 3, f"{table.name}: four columns, separated by tabs, in {line!r}"
    return [Row(*line.split("\t")) for line in lines]


@cache
def functions(path: str) -> frozenset[str]:
    """The functions and methods of one of our test modules."""
    tree = ast.parse((TESTS / path).read_text())
    return frozenset(
        node.name for node in statements(tree.body) if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
    )


def check_table(table: Path) -> None:
    """A table names tests that are there, and a reason for what has none."""
    for row in rows(table):
        assert row.status in STATUSES, row
        assert row.detail, row
        for name in row.detail.split() if row.status == "covered" else ():
            path, _, function = name.partition("::")
            assert (TESTS / path).is_file(), name
            assert function in functions(path), name
