"""Runs the Ansible roles against a lab."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from tests.cluster.conftest import Cluster

ROLES = Path(__file__).parents[2] / "roles"
BIN = Path(sys.executable).parent
PLAIN = {"ANSIBLE_NOCOLOR": "1", "NO_COLOR": "1", "LC_ALL": "C.UTF-8"}
"""No colours; Ansible refuses to work in a locale that is not UTF-8."""


def run(command: list[str], folder: Path, environment: dict[str, str], *, works: bool = True) -> str:
    """What a command prints. It finds the programs of the virtual environment first."""
    done = subprocess.run(
        command,
        cwd=folder,
        env={**environment, **PLAIN, "PATH": f"{BIN}:{os.environ['PATH']}"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        stdin=subprocess.DEVNULL,
        timeout=800,
    )
    assert (done.returncode == 0) is works, done.stdout
    return done.stdout


def play(cluster: Cluster, *arguments: str, playbook: str = "site.yml") -> dict[str, int]:
    """How many tasks changed something, by host."""
    with tempfile.TemporaryDirectory() as sockets:  # below a site's home, their paths would be too long
        environment = cluster.environment() | {"ANSIBLE_SSH_CONTROL_PATH_DIR": sockets}
        screen = run(cluster.command("ansible-playbook", playbook, *arguments), ROLES, environment)
    return {
        host: int(changed) for host, changed in re.findall(r"^(\S+) +: ok=\d+ +changed=(\d+)", screen, re.MULTILINE)
    }
