"""The Python programs inside the toolkit's shell code run on whatever Python a host has, even before the bootstrap."""

import ast
import re
from pathlib import Path

PACKAGE = Path(__file__).parents[3] / "mesosctl"
INLINE_PROGRAM = re.compile(r"""python3?"? (?:-[A-Za-z] )*-c '([^']+)'""")


def test_inline_programs_have_old_syntax_and_their_imports_exist():
    files = [*PACKAGE.rglob("*.sh"), *PACKAGE.rglob("*.py")]
    programs = [(file.name, code) for file in files for code in INLINE_PROGRAM.findall(file.read_text())]
    assert {"offline.sh", "probe_task.sh", "shells.py", "interpreter.py"} <= {name for name, _ in programs}

    for name, code in programs:
        tree = ast.parse(code, name, feature_version=(3, 7))  # the oldest that the parser knows
        imports = [node for node in tree.body if isinstance(node, ast.Import | ast.ImportFrom)]
        exec(compile(ast.Module(imports, []), name, "exec"), {})
