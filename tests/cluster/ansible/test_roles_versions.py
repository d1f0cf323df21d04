"""The roles work with the newest ansible-core, whichever that is today, and with the lowest allowed one."""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest
import yaml

from mesosctl.lab import ImageKind
from tests.cluster.labs import cluster_of
from tests.cluster.playbooks import BIN, ROLES, count_changes, run
from tests.helpers import leaks

pytestmark = pytest.mark.slow

SOURCE = ROLES.parent
GROUPS = ("zookeeper", "mesos_master", "mesos_agent", "marathon")


def choose_newest():
    python = os.environ.get("MESOSCTL_TESTS_NEWEST_PYTHON")
    if not python:
        pytest.skip("needs the path of the newest Python in MESOSCTL_TESTS_NEWEST_PYTHON, which `make test-slow` sets")
    return python, "ansible-core"


def choose_lowest():
    (lowest,) = re.findall(r'"ansible-core>=([\d.]+)"', (SOURCE / "pyproject.toml").read_text())
    return sys.executable, f"ansible-core=={lowest}"


@pytest.fixture(params=[choose_newest, choose_lowest], ids=["newest", "lowest"])
def ansible_bin(request, tmp_path_factory):
    """The programs of a new virtual environment with mesosctl and that release of ansible-core."""
    python, requirement = request.param()
    venv = tmp_path_factory.mktemp("venv")
    subprocess.run([BIN / "uv", "venv", "--python", python, venv], check=True)
    subprocess.run([BIN / "uv", "pip", "install", "--python", venv, "--editable", SOURCE, requirement], check=True)

    print(run(["ansible-playbook", "--version"], venv, dict(os.environ), programs=venv / "bin"))
    return venv / "bin"


def write_ansible_inventory(site, path):
    """The host's address comes from Ansible's facts, because gathering those takes private calls of its own."""
    variables = {
        "ansible_host": site.lab.hosts[0].address,
        "ansible_user": "root",
        "ansible_ssh_private_key_file": str(site.lab.key),
        "ansible_ssh_common_args": f"-o UserKnownHostsFile={path.parent}/known -o StrictHostKeyChecking=accept-new",
        "mesosctl_host": {"address": "{{ ansible_facts.eth0.ipv4.address }}"},
        "mesosctl_cluster": {"name": f"{site.lab.name}-ansible"},
    }
    groups = {group: {"hosts": {"h1": {}}} for group in GROUPS}
    path.write_text(yaml.safe_dump({"all": {"vars": variables, "children": groups}}))


def test_the_site_playbook_installs_a_host_and_then_changes_nothing(ansible_bin, make_lab, tmp_path, request):
    with (
        cluster_of(make_lab, request.node.callspec.id, {"h1": "agent"}, ImageKind.BAKED, tmp_path) as site,
        tempfile.TemporaryDirectory() as sockets,  # the next lab's host may get the same address
    ):
        site.inventory.unlink()
        write_ansible_inventory(site, tmp_path / "hosts.yml")
        environment = site.environment() | {
            "ANSIBLE_INVENTORY_ENABLED": "yaml",
            "ANSIBLE_ACTION_PLUGINS": str(SOURCE / "plugins/action"),
            "ANSIBLE_SSH_CONTROL_PATH_DIR": sockets,
        }

        def run_playbook(*arguments):
            command = ["ansible-playbook", "-i", str(tmp_path / "hosts.yml"), *arguments]
            return run(command, ROLES, environment, programs=ansible_bin)

        assert count_changes(run_playbook("site.yml", "--check"))["h1"] > 5

        installation = run_playbook("site.yml", "--diff", "-vvvv")
        assert count_changes(installation)["h1"] > 5
        leaks.assert_no_secret(installation, Path(os.environ["XDG_STATE_HOME"], "mesosctl", f"{site.lab.name}-ansible"))

        second_run = run_playbook("site.yml")
        assert count_changes(second_run) == {"h1": 0}
        assert "DEPRECATION WARNING" not in second_run

        task = {"mesosctl_inventory": {"path": str(site.inventory)}}
        (tmp_path / "export.yml").write_text(yaml.safe_dump([{"hosts": "all", "gather_facts": False, "tasks": [task]}]))
        run_playbook(str(tmp_path / "export.yml"))
        site.mesosctl("hosts", "trust", "--yes")
        site.mesosctl("plan")
        site.green_status()
