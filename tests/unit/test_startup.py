"""`mesosctl validate` and `app list` start quickly. Nearly all of their time is imports, so these are limited."""

import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from mesosctl.inventory.initial import initial, targets
from mesosctl.inventory.load import load_inventory
from mesosctl.security import vault
from tests.bench.startup import inventory

OWN_MODULES = 48
OF_TASKS = {"mesosctl.tasks", "mesosctl.tasks.ports"}
OF_TASKS |= {"mesosctl.tasks.sections.ingress", "mesosctl.tasks.sections.monitoring"}
PACKAGES = {"cli", "errors", "inventory", "model", "settings", "support", "tasks"}
LIBRARIES = {"base64", "binascii", "click", "copy", "dataclasses", "encodings", "ipaddress", "struct", "yaml"}
"""Beyond those that click and pathlib import. Python's built-in and private modules are not counted."""
APP_LIST_PACKAGES = {"cli", "clients", "definitions", "errors", "inspection", "shared", "support"}
APP_LIST_PACKAGES |= {"inventory", "transport"}
APP_LIST_MODULES = 39
HEAVY_LIBRARIES = {"asyncio", "concurrent", "cryptography", "jinja2", "paramiko", "subprocess", "yaml"}

PROGRAM = """
import sys, click, pathlib, locale, importlib
before = {*sys.modules, *sys.builtin_module_names}
from mesosctl.cli import main
try:
    main(sys.argv[1:])
finally:
    print(*(name for name, module in sys.modules.items() if name not in before and getattr(module, "__file__", "")))
"""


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


def imported_by_app_list(*arguments: str) -> set[str]:
    """The modules that `app list` has loaded when it finds that nothing listens."""
    command = [sys.executable, "-c", PROGRAM, "app", "list", *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)
    assert "nothing is listening on this port" in done.stderr
    return set(done.stdout.split())


@pytest.fixture
def closed_port() -> Iterator[int]:
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield bound.getsockname()[1]


def test_app_list_imports_only_a_client_of_marathon(closed_port: int) -> None:
    """If this fails, import the new module inside the function that needs it."""
    imported = imported_by_app_list("--marathon", f"http://127.0.0.1:{closed_port}")
    own = {name for name in imported if name.startswith("mesosctl.")}
    assert {name.split(".")[1] for name in own} <= APP_LIST_PACKAGES
    assert len(own) <= APP_LIST_MODULES
    assert not {name.partition(".")[0] for name in imported} & HEAVY_LIBRARIES


def test_app_list_adds_only_what_reads_an_inventory(tmp_path: Path, closed_port: int) -> None:
    file = tmp_path / "inventory.yaml"
    host = "{address: 127.0.0.1, roles: [zookeeper, master, marathon, agent], zookeeper_id: 1}"
    file.write_text(f"name: one\nhosts: {{h1: {host}}}\nmarathon: {{port: {closed_port}}}\n")
    imported = imported_by_app_list("-i", str(file))
    own = {name for name in imported if name.startswith("mesosctl.")}
    assert {name.split(".")[1] for name in own} <= PACKAGES | APP_LIST_PACKAGES
    assert {name for name in own if name.startswith("mesosctl.tasks")} <= OF_TASKS
    assert {name.partition(".")[0] for name in imported} & HEAVY_LIBRARIES == {"yaml"}


def test_app_list_of_a_secured_cluster_loads_no_library_for_certificates(
    tmp_path: Path, closed_port: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.delenv("MESOSCTL_STATE", raising=False)
    file = tmp_path / "inventory.yaml"
    file.write_text(initial("one", targets(["127.0.0.1"]), secure=True) + f"marathon: {{port: {closed_port}}}\n")
    vault.keep(load_inventory(file))
    imported = imported_by_app_list("-i", str(file))
    assert {name.partition(".")[0] for name in imported} & HEAVY_LIBRARIES == {"yaml"}
    assert {name for name in imported if name.startswith("mesosctl.tasks")} <= OF_TASKS
