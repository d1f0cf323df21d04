"""The parsed source of mesosctl, for tests that must cover new code without being told of it."""

import ast
import gc
from functools import cache
from pathlib import Path

import mesosctl

HOME = Path(mesosctl.__file__).parent


@cache
def parse_file(path: Path) -> ast.Module:
    """Return a file's syntax tree. Tests share it, so they must not change it."""
    tree = ast.parse(path.read_text())
    gc.freeze()  # The trees are never freed, so searching their millions of objects for garbage would be wasted.
    return tree


@cache
def list_nodes(tree: ast.AST) -> tuple[ast.AST, ...]:
    """Return all nodes of a tree. Walking it takes as long as parsing it."""
    return tuple(ast.walk(tree))


@cache
def modules() -> dict[str, ast.Module]:
    """The syntax tree of each module, by the module's name."""
    return {
        ".".join(path.relative_to(HOME.parent).with_suffix("").parts).removesuffix(".__init__"): parse_file(path)
        for path in sorted(HOME.rglob("*.py"))
    }
