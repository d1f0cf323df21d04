"""What a source file imports, for the tests of the design."""

import ast
from functools import cache

from tests.helpers.repository.toolkit_source import parse_file


def statements(body):
    """All statements, at any depth. `ast.walk` would also visit every expression, which takes much longer."""
    for node in body:
        yield node
        for block in ("body", "orelse", "finalbody", "handlers", "cases"):
            yield from statements(getattr(node, block, ()))


@cache
def imports_of(path):
    """The full name of everything that a file imports, also inside functions and for types alone."""
    names = []
    for node in statements(parse_file(path).body):
        if isinstance(node, ast.Import):
            names += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            assert not node.level, f"{path} has a relative import, which these tests cannot follow"
            names += [f"{node.module}.{alias.name}" for alias in node.names]
    return tuple(names)


SHARED = {"shared"}
"""Used by both the toolkit and the runtime."""


def _names_outside_annotations(node):
    if isinstance(node, ast.Name):
        yield node.id
    annotations = (getattr(node, "annotation", None), getattr(node, "returns", None))
    for child in ast.iter_child_nodes(node):
        if child not in annotations:
            yield from _names_outside_annotations(child)


def modules_imported(path):
    """The modules that a file imports when it runs, also lazily. A lazy import for annotations alone never runs."""
    tree = parse_file(path)
    used = set(_names_outside_annotations(tree))
    body = [
        node
        for node in tree.body
        if not getattr(node, "is_lazy", False) or any((alias.asname or alias.name) in used for alias in node.names)
    ]
    for node in statements(body):
        if isinstance(node, ast.ImportFrom) and node.module:
            yield from (node.module, *(f"{node.module}.{each.name}" for each in node.names))
