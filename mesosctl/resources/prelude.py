"""Selects the shell functions that a program calls. Each program carries its own copy, so it gets no others.

The functions that check a host are in this package's `.sh` files, and those that change it are in `changes/`.
"""

import functools
import importlib.resources
from collections.abc import Iterable

from mesosctl.resources.shell_syntax import Piece, parse_script, without_comments, without_indentation


def build_prelude(scripts: Iterable[str], *, write: bool) -> str:
    """Return the prelude's variables, and the functions that the scripts call, directly or through other functions.

    Without `write`, the functions that change a host are left out, even if a script calls them.
    """
    functions = _load_functions(write=write)
    called = {name for script in scripts for piece in parse_script(script) for name in piece.calls}
    statements = "".join(piece.text for piece in _parse_folder(".") if not piece.function)
    return statements + define_functions(frozenset(called & functions.keys()), write=write)


@functools.cache
def define_functions(names: frozenset[str], *, write: bool = False) -> str:
    """Return the definitions of these functions, and of those that they call in turn."""
    functions = _load_functions(write=write)
    needed = names.union(*(functions.keys() & functions[name].calls for name in names))
    if needed != names:
        return define_functions(needed, write=write)
    return "".join(piece.text for name, piece in functions.items() if name in needed)


@functools.cache
def _load_functions(*, write: bool) -> dict[str, Piece]:
    """Return the functions that a real run or a dry run may be sent, by name."""
    pieces = _parse_folder(".") + (_parse_folder("changes") if write else ())
    functions = {piece.function: piece for piece in pieces if piece.function}
    if not write:
        # It shares trees.sh with its checks, because other scripts include that file as a whole.
        del functions["delete_tree"]
    return functions


@functools.cache
def _parse_folder(folder: str) -> tuple[Piece, ...]:
    files = sorted(importlib.resources.files("mesosctl.resources").joinpath(folder).iterdir(), key=str)
    text = "".join(file.read_text() for file in files if file.name.endswith(".sh"))
    return parse_script(without_indentation(without_comments(text)))
