"""An uninstallation deletes only the task accounts that mesosctl created and that own no volume."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.inventory.load import read_bytes
from mesosctl.resources.types import Command
from mesosctl.tasks.mesos import task_user

INVENTORY = b"""
name: c
hardening: {task_user: tasks}
hosts: {h1: {address: 10.0.0.1, zookeeper_id: 1, roles: [zookeeper, master, agent]}}
"""
COMMENTS = {"tasks": "", "shop": task_user.GROUP_ACCOUNT, "bank": task_user.GROUP_ACCOUNT, "ann": "Ann"}
PROGRAMS = {
    # An ordinary user cannot give files away, so a file's name stands for its owner.
    "find": f'exec {shutil.which("find")} $(echo "$@" | sed s/-user/-name/)',
    "userdel": 'echo "$@"',
    "id": "true",
    "recorded": "true",
    "forget": "true",
}


def uninstall(folder):
    """Revert the accounts of an agent that works in `folder/work`. Return the arguments of each call of userdel."""
    (folder / "passwd").write_text("".join(f"{name}:x:1:1:{text}:/:/bin/sh\n" for name, text in COMMENTS.items()))
    for name, script in PROGRAMS.items():
        (folder / name).write_text(f"#!/bin/sh\n{script}\n")
        (folder / name).chmod(0o755)

    cluster = read_bytes(INVENTORY, Path("inventory.yaml")).cluster
    (host,) = cluster.hosts
    resources = task_user.resources(cluster, host, make_typical_facts("debian"))
    commands = [resource for resource in resources if isinstance(resource, Command)]
    script = "\n".join(f"if {command.revert_if}; then {command.revert}; fi" for command in commands)
    script = script.replace("/etc/passwd", "passwd").replace(cluster.agent(host).work_dir, "work")

    environment = {"PATH": f"{folder}:{os.environ['PATH']}"}
    return subprocess.check_output(["sh", "-c", script], cwd=folder, env=environment, text=True).splitlines()


@pytest.mark.parametrize("is_linked", [False, True])
@pytest.mark.parametrize(
    ("owners", "deleted"),
    [([], ["tasks", "shop", "bank"]), (["shop"], ["tasks", "bank"]), (["tasks", "shop", "bank"], [])],
)
def test_an_account_stays_while_it_owns_a_volume(tmp_path, owners, deleted, is_linked):
    if is_linked:
        (tmp_path / "disk").mkdir()
        (tmp_path / "work").symlink_to("disk")
    for owner in owners:
        (tmp_path / "work/volumes/roles/db" / owner).mkdir(parents=True)

    assert uninstall(tmp_path) == deleted
