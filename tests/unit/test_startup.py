"""`mesosctl validate` starts quickly. Nearly all of its time is imports, so their number is what is limited."""

import subprocess
import sys
from pathlib import Path

from tests.bench.startup import inventory

OWN_MODULES = 40
OF_TASKS = {"mesosctl.tasks", "mesosctl.tasks.ports", "mesosctl.tasks.monitoring", "mesosctl.tasks.monitoring.settings"}
PACKAGES = {"cli", "errors", "frozen", "inventory", "model", "settings", "tasks", "text"}
LIBRARIES = {"base64", "binascii", "click", "copy", "dataclasses", "encodings", "ipaddress", "struct", "yaml"}
"""Beyond those that click and pathlib import. Python's built-in and private modules are not counted."""

PROGRAM = """
import sys, click, pathlib, locale, importlib
before = {*sys.modules, *sys.builtin_module_names}
from mesosctl.cli import main
try:
    main(sys.argv[1:])
finally:
    print(*(name for name, module in sys.modules.items() if name not in before and getattr(module, "__file__", "")))
"""


def test_the_transport_does_not_import_what_invoke_needs_for_tests() -> None:
    program = (
        "import sys, mesosctl.transport.ssh; assert not {'asyncio', 'unittest'} & sys.modules.keys();"
        "from unittest.mock import Mock; assert Mock()"
    )
    subprocess.run([sys.executable, "-c", program], check=True, timeout=60)


def test_validate_imports_only_what_reads_an_inventory(tmp_path: Path) -> None:
    file = tmp_path / "inventory.yaml"
    file.write_text(inventory(5))
    command = [sys.executable, "-c", PROGRAM, "validate", str(file)]
    done = subprocess.run(command, capture_output=True, text=True, check=True, timeout=60)
    imported = done.stdout.splitlines()[-1].split()
    own = {name for name in imported if name.startswith("mesosctl.")}
    assert {name.split(".")[1] for name in own} <= PACKAGES
    assert {name for name in own if name.startswith("mesosctl.tasks")} <= OF_TASKS
    assert len(own) <= OWN_MODULES
    libraries = {name.partition(".")[0] for name in imported if not name.startswith(("_", "mesosctl"))}
    assert libraries <= LIBRARIES
