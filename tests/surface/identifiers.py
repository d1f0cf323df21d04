"""The ids that programs read in documents or pass to `--accept`, collected from the places that define them.

Those of problems are declared. The others are recognised by the names of classes and constants, so that code can move.
"""

import ast
from collections.abc import Iterator
from pathlib import Path

import mesosctl
from mesosctl.problems.catalogue import DECLARATIONS
from mesosctl.problems.ids import IdKind
from tests.helpers.repository.toolkit_source import list_nodes, parse_file

KINDS = {IdKind.PREFLIGHT: "check", IdKind.REFUSAL: "refusal", IdKind.MISTAKE: "refusal"}
"""How the record names the kinds of declared ids. All others are causes."""
CALLS = {"stage": ("Stage",)}
"""By kind of id: the classes and functions that take one as their first argument."""
VARIABLES = {"status": ("PASSED", "FAILED", "NOT_APPLICABLE", "RESULTS_BY_EXIT_CODE")}
"""By kind of id: the variables that are set to one, or to a table whose rows begin with one."""
ENUMS = ("Status", "EnsembleVerdict", "Severity", "State", "Way")
"""Their values are the words for a status."""
WORDS = ("auto", "follower", "leader", "missing")
"""Promised too, but defined in no one place, so any use counts."""


def identifiers() -> Iterator[str]:
    """A line `id KIND ID` for each, and `promise NAME` for each acceptance check."""
    for row in DECLARATIONS:
        yield from (f"id {KINDS.get(row.kind, 'cause')} {id}" for id in (*row.ids, *row.aliases))
    root = Path(mesosctl.__file__).parent
    for path in sorted(root.rglob("*.py")):
        if path.relative_to(root).parts[0] != "runtime":
            yield from defined_in(parse_file(path))


def defined_in(tree: ast.Module) -> Iterator[str]:
    for node in list_nodes(tree):
        match node:
            case ast.Call(func=ast.Name(id=name) | ast.Attribute(attr=name), args=args, keywords=keywords):
                for value in args[:1] or [each.value for each in keywords if each.arg in ("id", "name", "cause")]:
                    yield from _lines(CALLS, name, value)
            case ast.Assign(targets=[ast.Tuple(elts=targets)], value=ast.Tuple(elts=values)):
                for target, value in zip(targets, values, strict=False):
                    yield from _lines(VARIABLES, ast.unparse(target), value)
            case ast.Assign(targets=[ast.Tuple(elts=[target, *_])], value=value):
                yield from _lines(VARIABLES, ast.unparse(target), value)
            case ast.Assign(targets=[target], value=value) | ast.AnnAssign(target=target, value=ast.expr() as value):
                yield from _lines(VARIABLES, ast.unparse(target), value)
            case ast.ClassDef(name=name, bases=[ast.Name(id="StrEnum")], body=body) if name in ENUMS:
                members = (each.value for each in body if isinstance(each, ast.Assign))
                yield from (f"id status {word}" for member in members for word in _words(member))
            case ast.Constant(value=str(word)) if word in WORDS:
                yield f"id word {word}"
            case ast.FunctionDef(name=name) if name.startswith("test_"):
                yield f"promise {name}"


def _lines(table: dict[str, tuple[str, ...]], name: str, value: ast.expr) -> Iterator[str]:
    return (f"id {kind} {word}" for kind, names in table.items() if name in names for word in _words(value))


def _words(value: ast.expr) -> Iterator[str]:
    """The ids that an expression can stand for."""
    match value:
        case ast.Constant(value=str(word)) if word:
            yield word
        case ast.IfExp(body=first, orelse=second) | ast.BoolOp(values=[first, second]):
            yield from (*_words(first), *_words(second))
        case ast.Tuple(elts=[ast.Tuple(), *_] as rows) | ast.Dict(values=rows):
            yield from (word for row in rows for word in _words(row))
        case ast.Tuple(elts=[first, *_]):
            yield from _words(first)
