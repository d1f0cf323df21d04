"""Runs the Ansible roles against a lab."""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

lazy from tests.cluster.conftest import Cluster

ROLES = Path(__file__).parents[2] / "roles"
BIN = Path(sys.executable).parent
PLAIN = {"ANSIBLE_NOCOLOR": "1", "NO_COLOR": "1", "LC_ALL": "C.UTF-8"}
"""No colours; Ansible refuses to work in a locale that is not UTF-8."""


def run(
    command: list[str], folder: Path, environment: dict[str, str], *, works: bool = True, programs: Path = BIN
) -> str:
    """Run a command and return what it prints. The folder `programs` comes first in its PATH."""
    done = subprocess.run(
        command,
        cwd=folder,
        env={**environment, **PLAIN, "PATH": f"{programs}:{os.environ['PATH']}"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        stdin=subprocess.DEVNULL,
        timeout=800,
    )
    assert (done.returncode == 0) is works, done.stdout
    return done.stdout


def play(cluster: Cluster, *arguments: str, playbook: str = "site.yml") -> dict[str, int]:
    """Run a playbook and return `count_changes` of its output."""
    return count_changes(run_playbook(cluster, *arguments, playbook=playbook))


def run_playbook(cluster: Cluster, *arguments: str, playbook: str = "site.yml", works: bool = True) -> str:
    """Run a playbook, and return what it prints."""
    command = cluster.command(str(BIN / "ansible-playbook"), playbook, *arguments)
    with tempfile.TemporaryDirectory() as sockets:  # below a site's home, their paths would be too long
        environment = cluster.environment() | {"ANSIBLE_SSH_CONTROL_PATH_DIR": sockets}
        return run(command, ROLES, environment, works=works)


def count_changes(screen: str) -> dict[str, int]:
    """Return how many tasks changed something on each host, according to a playbook's recap."""
    return {
        host: int(changed) for host, changed in re.findall(r"^(\S+) +: ok=\d+ +changed=(\d+)", screen, re.MULTILINE)
    }
