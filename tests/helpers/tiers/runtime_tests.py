"""Prints the unit tests that `make test-runtime` runs on the hosts' Python: those that do not import the toolkit."""

import ast
import functools
import sys
from pathlib import Path

CAN_IMPORT_TOOLKIT = sys.version_info >= (3, 15)
FOLDERS = ("agent", "balancing", "coordination", "executors", "marathon", "master", "protocol", "servers", "simulation")
"""The folders of tests/unit that test the runtime. pyproject.toml makes ruff check them for the hosts' Python."""
ROOT = Path(__file__).parents[3]
SHIPPED = ("mesosctl/__init__.py", "mesosctl/runtime", "mesosctl/shared")


@functools.cache
def list_imported_files(path: Path) -> set[Path]:
    """Return the files of this repository that a file imports, also inside functions."""
    names = set()
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Import):
            names |= {alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom):
            names |= {node.module, *(f"{node.module}.{alias.name}" for alias in node.names)}

    candidates = (ROOT / (name.replace(".", "/") + end) for name in names for end in (".py", "/__init__.py"))
    return {file for file in candidates if file.is_file()}


def imports_toolkit(test: Path) -> bool:
    """Return whether a test module imports the toolkit, itself or through its helpers."""
    seen, pending = {test, ROOT / "tests/conftest.py"}, [test]
    while pending:
        for file in list_imported_files(pending.pop()) - seen:
            seen.add(file)
            if file.is_relative_to(ROOT / "tests"):
                pending.append(file)
            elif not any(file.is_relative_to(ROOT / part) for part in SHIPPED):
                return True
    return False


def main() -> None:
    tests = sorted(path for folder in FOLDERS for path in (ROOT / "tests/unit" / folder).rglob("test_*.py"))
    left_out = [path for path in tests if imports_toolkit(path)]
    print("Left to make test, because they import the toolkit:", *(path.stem for path in left_out), file=sys.stderr)
    print(*(path.relative_to(ROOT) for path in tests if path not in left_out))


if __name__ == "__main__":
    main()
