"""Draws a sample from the mutants that cosmic-ray can make of the safety code."""

import ast
import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from random import Random

from cosmic_ray.ast import ast_nodes, get_ast
from cosmic_ray.mutating import mutate_code
from cosmic_ray.plugins import get_operator, operator_names

from tests.mutation.targets import list_targets

_PLAUSIBLE_OPERATOR = re.compile(
    r"core/(AddNot|Replace\w+With\w+|NumberReplacer|ExceptionReplacer|ZeroIterationForLoop"
    r"|ReplaceUnaryOperator_Delete_\w+"
    r"|ReplaceComparisonOperator_(Eq_NotEq|NotEq_Eq|Is_IsNot|IsNot_Is|Lt_LtE|LtE_Lt|Gt_GtE|GtE_Gt|[LG]tE?_NotEq)"
    r"|ReplaceBinaryOperator_(Add_Sub|Sub_Add|Div_Mul|FloorDiv_Mul|BitOr_BitAnd|BitAnd_BitOr))"
)
"""Matches the mistakes that a programmer could make. Others, such as `<<` for `+`, would mostly just crash."""
_TEXT_CALL = re.compile(r"log\.\w+|.*\.(note|warn)|list_some")
_TEXT_FUNCTION = re.compile(r"_?(advise|describe|explain|format|suggest)(_\w+)?")


@dataclass(frozen=True)
class Mutant:
    path: Path
    line: int
    operator: str
    occurrence: int
    """Counts the places in the file at which the operator applies."""

    def __str__(self) -> str:
        return f"{self.path}:{self.line} {self.operator.removeprefix('core/')} #{self.occurrence}"

    def mutate(self, source: str) -> str:
        return _mutate_source(source, self.operator, self.occurrence)


@cache
def _mutate_source(source: str, operator: str, occurrence: int) -> str:
    return mutate_code(source, get_operator(operator)(), occurrence)


def shuffle_mutants(seed: int) -> list[Mutant]:
    """Return all mutants in a random order. An edit of one file does not reorder the mutants of the others."""
    mutants = [mutant for path in list_targets() for mutant in _list_mutants(path)]
    return sorted(mutants, key=lambda one: Random(f"{seed} {one.path} {one.operator} {one.occurrence}").random())


def _list_mutants(path: Path) -> Iterator[Mutant]:
    source = path.read_text()
    nodes = list(ast_nodes(get_ast(source)))
    left_out = [
        ((node.lineno, node.col_offset), (node.end_lineno, node.end_col_offset))
        for parent in ast.walk(ast.parse(source))
        for node in _list_parts_without_decisions(parent)
    ]
    for name in filter(_PLAUSIBLE_OPERATOR.fullmatch, operator_names()):
        operator = get_operator(name)()
        starts = [start for node in nodes for start, _ in operator.mutation_positions(node)]
        for occurrence, start in enumerate(starts):
            if not any(first <= start < last for first, last in left_out):
                yield Mutant(path, start[0], name, occurrence)


def _list_parts_without_decisions(node: ast.AST) -> list[ast.AST]:
    """Return the node if it only makes a text or logs, or else its annotations and decorators."""
    match node:
        case ast.JoinedStr():
            return [node]
        case ast.IfExp() if _is_text(node.body) and _is_text(node.orelse):
            return [node]
        case ast.Call() if _TEXT_CALL.fullmatch(ast.unparse(node.func)):
            return [node]
        case ast.FunctionDef() if _TEXT_FUNCTION.fullmatch(node.name):
            return [node]
    annotations = [getattr(node, "annotation", None), getattr(node, "returns", None)]
    return [*filter(None, annotations), *getattr(node, "decorator_list", ())]


def _is_text(node: ast.AST) -> bool:
    """Return whether the node is a string, except an empty one, which often stands for "no fault"."""
    if isinstance(node, ast.Constant):
        return isinstance(node.value, str) and node.value != ""
    return isinstance(node, ast.JoinedStr)
