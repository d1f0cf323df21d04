"""The oldest versions that pyproject.toml allows are new enough: for every module, and for a part of the tests."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

SOURCE = Path(__file__).parents[2]
UV = Path(sys.executable).with_name("uv")

IMPORT_ALL = """
import importlib, pkgutil, mesosctl
for module in pkgutil.walk_packages(mesosctl.__path__, "mesosctl."):
    if not module.name.endswith("__main__") and not module.name.startswith("mesosctl.ansible"):
        importlib.import_module(module.name)
"""
TESTS = (
    "tests/integration/test_transport.py::TestSudo::test_with_password",  # paramiko, fabric
    "tests/integration/test_transport.py::TestSudo::test_put",
    "tests/unit/servers/test_http_files.py",  # aiohttp
    "tests/unit/protocol/test_protocol_codec.py",  # msgspec, protobuf
    "tests/unit/coordination/test_coordination_session.py",  # kazoo
)


def test_the_oldest_versions_allowed(tmp_path: Path) -> None:
    python = tmp_path / "bin" / "python"

    def run(*command: str | Path) -> None:
        done = subprocess.run(command, cwd=SOURCE, capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr

    run(UV, "venv", "--python", sys.executable, tmp_path)
    run(UV, "pip", "install", "--python", python, "--resolution=lowest-direct", "--requirements=pyproject.toml")
    run(UV, "pip", "install", "--python", python, "pytest-timeout")
    run(python, "-c", IMPORT_ALL)
    run(python, "-m", "pytest", "--noconftest", "-p", "no:cacheprovider", *TESTS)
