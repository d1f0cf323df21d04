"""Completion, `validate` and the `app` commands start quickly. Their time is imports, so heavy ones are banned."""

import os
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from mesosctl.cli import COMMANDS
from mesosctl.inventory.initial import generate_inventory, parse_given_hosts
from mesosctl.inventory.load import load_inventory
from mesosctl.security import vault
from tests.helpers.sites.open_inventory import format_open_inventory

CHECKOUT = Path(__file__).parents[3]
HEAVY_LIBRARIES = {"aiohttp", "asyncio", "concurrent", "cryptography", "fabric", "google.protobuf", "jinja2", "kazoo"}
HEAVY_LIBRARIES |= {"paramiko", "pytest", "subprocess", "yaml"}
HEAVY_PACKAGES = {f"mesosctl.{name}" for name in ("engine", "operations", "resources", "runtime", "tasks.components")}
HEAVY_PACKAGES |= {"mesosctl.apps.operations"}
HEAVY = HEAVY_LIBRARIES | HEAVY_PACKAGES
"""If a test finds one of these, import it with `lazy import`."""

PROGRAM = """
import sys, click, pathlib, locale, importlib
before = {*sys.modules, *sys.builtin_module_names}
from mesosctl.cli import main
try:
    main(sys.argv[1:])
finally:
    print(*(name for name, module in sys.modules.items() if name not in before and getattr(module, "__file__", "")))
"""


def test_validate_imports_nothing_heavy_but_yaml(tmp_path: Path) -> None:
    file = tmp_path / "inventory.yaml"
    file.write_text("name: five\nmasters: [10.0.0.1-3]\nagents: [10.0.0.4-5]\n" + format_open_inventory({}))
    command = [sys.executable, "-c", PROGRAM, "validate", str(file)]
    done = subprocess.run(command, capture_output=True, text=True, check=True, timeout=60)
    imported = set(done.stdout.splitlines()[-1].split())
    assert imported & (HEAVY | {"rich", "ssl"}) == {"yaml"}


def test_completing_a_name_imports_no_command() -> None:
    variables = {"_MESOSCTL_COMPLETE": "zsh_complete", "COMP_WORDS": "mesosctl ", "COMP_CWORD": "1"}
    command = [sys.executable, "-c", PROGRAM]
    done = subprocess.run(command, env=os.environ | variables, capture_output=True, text=True, check=True, timeout=60)
    *completions, imported = done.stdout.splitlines()
    assert {*COMMANDS, COMMANDS["app"][1]} <= set(completions)
    assert {name for name in imported.split() if name.startswith("mesosctl.")} == {"mesosctl.cli", "mesosctl.errors"}


@pytest.mark.parametrize(
    ("line", "allowed"), [("scale web 2", set()), ("restart web", set()), ("apply examples/nginx.json", {"yaml"})]
)
def test_a_change_of_an_app_imports_nothing_for_hosts(line: str, allowed: set[str], closed_port: int) -> None:
    imported = imported_by_app(*line.split(), "--marathon", f"http://127.0.0.1:{closed_port}")
    assert imported & HEAVY == {"mesosctl.apps.operations", *allowed}
    assert not imported & {"mesosctl.model.cluster", "mesosctl.tasks", "mesosctl.facts", "rich"}


def imported_by_app(*arguments: str) -> set[str]:
    """The modules that an `app` command has loaded when it finds that nothing listens."""
    command = [sys.executable, "-c", PROGRAM, "app", *arguments]
    done = subprocess.run(command, cwd=CHECKOUT, capture_output=True, text=True, check=False, timeout=60)
    assert "nothing is listening on this port" in done.stderr
    return set(done.stdout.split())


@pytest.fixture
def closed_port() -> Iterator[int]:
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield bound.getsockname()[1]


def test_app_list_imports_nothing_heavy(closed_port: int) -> None:
    imported = imported_by_app("list", "--marathon", f"http://127.0.0.1:{closed_port}")
    assert not imported & HEAVY
    assert "mesosctl.model" not in imported


def test_app_list_adds_only_yaml_to_read_an_inventory(tmp_path: Path, closed_port: int) -> None:
    file = tmp_path / "inventory.yaml"
    host = "{address: 127.0.0.1, roles: [zookeeper, master, marathon, agent], zookeeper_id: 1}"
    file.write_text(f"name: one\nsecure: false\nhosts: {{h1: {host}}}\nmarathon: {{port: {closed_port}}}\n")
    imported = imported_by_app("list", "-i", str(file))
    assert imported & HEAVY == {"yaml"}


def test_app_list_of_a_secured_cluster_loads_no_library_for_certificates(
    tmp_path: Path, closed_port: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.delenv("MESOSCTL_STATE", raising=False)
    file = tmp_path / "inventory.yaml"
    file.write_text(
        generate_inventory("one", parse_given_hosts(["127.0.0.1"]), secure=True)
        + f"marathon: {{port: {closed_port}}}\n"
    )
    vault.store_vault(load_inventory(file))
    imported = imported_by_app("list", "-i", str(file))
    assert imported & HEAVY == {"yaml"}
