"""The parsed source of mesosctl, for tests that must cover new code without being told of it."""

import ast
from functools import cache
from pathlib import Path

import mesosctl


@cache
def modules() -> dict[str, ast.Module]:
    """The syntax tree of each module, by the module's name."""
    home = Path(mesosctl.__file__).parent
    return {
        ".".join(path.relative_to(home.parent).with_suffix("").parts).removesuffix(".__init__"): ast.parse(
            path.read_text()
        )
        for path in sorted(home.rglob("*.py"))
    }
