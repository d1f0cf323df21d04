"""A running cluster of 0.11.0 is refused, and the commands in the refusal take it through 0.12.0 to this release."""

import os
import subprocess

import pytest

from mesosctl import __version__
from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.conftest import Cluster
from tests.cluster.labs import initialize, released
from tests.cluster.workload import Workload
from tests.conftest import temporary_lab

pytestmark = [pytest.mark.hosts, pytest.mark.slow, pytest.mark.timeout(1800)]

ROLES = {"h1": "zookeeper master marathon agent", "h2": "agent"}
LIST_FILES = "find /etc /opt /usr/local /var/lib/mesosctl -type f -printf '%p %T@\\n' | sort | sha256sum"


def list_versions(cluster):
    return {cluster.sh(host, "readlink /opt/mesos/current").partition("-")[0] for host in ROLES}


def read_steps(cluster):
    """Return the commands that the refusal of an upgrade prints."""
    refusal = cluster.mesosctl("upgrade", "--yes", expect=ExitCode.REFUSED).stderr
    print(refusal)
    assert "[old-release]" in refusal
    return [line.strip() for line in refusal.splitlines() if line.startswith(" " * 6)]


def type_line(cluster, line):
    """Type a line on a terminal, and agree to its question. pipx installs into the inventory's folder."""
    folder = cluster.inventory.parent
    environment = cluster.environment() | {
        "PIPX_HOME": str(folder / "pipx"),
        "PIPX_BIN_DIR": str(folder / "bin"),
        "PATH": f"{folder / 'bin'}:{os.environ['PATH']}",
        "PAGER": "cat",
    }
    for name in ("PYTHONPATH", "MESOSCTL_INVENTORY", "CI"):
        environment.pop(name, None)

    on_terminal = ["script", "--quiet", "--return", "--command", line, "/dev/null"]
    done = subprocess.run(on_terminal, env=environment, cwd=folder, input="y\n", capture_output=True, text=True)
    assert done.returncode == 0, f"`{line}` ended with {done.returncode}:\n{done.stdout}"


def test_the_steps_of_the_refusal_lose_no_task(state_home, tmp_path, monkeypatch):
    monkeypatch.setenv("PASSPHRASE", "correct horse")
    with temporary_lab("oldest", len(ROLES), ImageKind.BAKED) as hosts:
        cluster = Cluster(hosts, tmp_path / "inventory.yaml")
        previous = initialize(released(cluster, "0.11.0", tmp_path), ROLES)
        previous.mesosctl("bootstrap", "--yes")
        previous.mesosctl("start-cluster")

        with Workload(previous).surviving():
            files = [cluster.sh(host, LIST_FILES) for host in ROLES]
            steps = read_steps(cluster)
            for command in ("bootstrap", "secure --rotate", "restart marathon"):
                refused = cluster.mesosctl(*command.split(), "--yes", expect=ExitCode.REFUSED)
                assert "runs version 0.11.0" in refused.stderr
            cluster.green_status()
            backup = ("backup", str(tmp_path / "cluster.backup"), "--passphrase", "env:PASSPHRASE", "--yes")
            assert "was written, but lacks the volumes" in cluster.mesosctl(*backup, expect=ExitCode.FAILED).stderr
            assert [cluster.sh(host, LIST_FILES) for host in ROLES] == files

            for line in steps:
                if "--finalize" in line:
                    assert read_steps(cluster) == steps, "the hosts still keep 0.11.0 for a rollback"
                type_line(cluster, line)
            assert list_versions(cluster) == {"0.12.0"}

            cluster.mesosctl("upgrade", "--yes")
            cluster.mesosctl("upgrade", "--finalize", "--yes")
            assert list_versions(cluster) == {__version__}
            cluster.green_status()
        cluster.mesosctl("plan")
