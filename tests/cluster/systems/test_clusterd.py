"""Installs and takes over a fake Clusterd: a package with its name and layout around the bundled runtime."""

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from mesosctl.distribution import bundled
from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.by_hand import ACCEPTED, HOST
from tests.cluster.conftest import Cluster
from tests.cluster.labs import cluster_on
from tests.conftest import temporary_lab
from tests.helpers.sites.repositories import sign_debs
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.slow

MIRROR = "http://127.0.0.1:8900"
RELEASE = "usr/lib/fake-clusterd"
CONTROL = """Package: aventer-mesos
Version: 1.11.0-0.9.0.debian12
Architecture: all
Maintainer: test
Description: a fake Clusterd
"""
WRAPPER = """#!/bin/sh
program=mesos-$1
set --
for file in /etc/$program/*; do set -- "$@" "--${file##*/}=$(cat "$file")"; done
exec /usr/bin/$program "$@"
"""
UNIT = "[Service]\nExecStart=/usr/bin/mesos-init-wrapper {}\nKillMode=process\n[Install]\nWantedBy=multi-user.target\n"
PROGRAM = """#!/bin/sh
# This comment tells mesosctl which runtime's data to expect: mesosctl.runtime
if [ "$1" = --help ]; then
    echo "--agent_subsystems=VALUE, such as container_exec"
    exit
fi
if [ -e /run/fake-fails ]; then
    echo "E20261230 18:59:41.271016  4436 main.cpp:591] EXIT with status 1: simulated failure" >&2
    echo "I20261230 18:59:41.271094  4437 process.cpp:935] a routine line" >&2
    exit 1
fi
echo "$MESOS_agent_subsystems" >/run/fake-{role}-subsystems
if [ -n "$MESOS_agent_subsystems" ]; then
    for root in /sys/fs/cgroup /sys/fs/cgroup/systemd /sys/fs/cgroup/unified; do
        [ ! -e $root/cgroup.procs ] || {{ mkdir -p $root/fake-agent && echo $$ >$root/fake-agent/cgroup.procs; }}
    done
fi
unset MESOS_agent_subsystems
exec /{release}/sbin/mesos-{role} "$@"
"""
"""Like Clusterd's programs, it has the year in its log lines.

Like those of version 0.10.0, it knows `container_exec`, which makes the agent leave the cgroup of its systemd unit.
"""
EXECUTOR_LINE = "I20261230 18:59:41.271016  4436 executor.cpp:740] Forked command at 4440"
BY_HAND = """set -e
apt-get install --yes /srv/mirror/Debian/*.deb
mkdir -p /etc/mesos-master /etc/mesos-agent
echo /var/lib/mesos >/etc/mesos-master/work_dir
echo /srv/agent >/etc/mesos-agent/work_dir
echo {address}:5050 >/etc/mesos-agent/master
systemctl daemon-reload
systemctl enable --now mesos-master mesos-agent
"""


def mirror(folder: Path) -> bytes:
    """The maker's server with the fake, as a tar archive."""
    root, repository = folder / "package", folder / "mirror/Debian"
    (root / RELEASE).mkdir(parents=True)
    repository.mkdir(parents=True)
    release = bundled.ensure_bundle(HOST, folder / "bundles").path
    subprocess.run(["tar", "-xzf", release, "-C", root / RELEASE, "--strip-components=1"], check=True)
    files = {"DEBIAN/control": CONTROL, "usr/bin/mesos-init-wrapper": WRAPPER}
    for role in ("master", "agent"):
        files[f"usr/bin/mesos-{role}"] = PROGRAM.format(role=role, release=RELEASE)
        files[f"usr/lib/systemd/system/mesos-{role}.service"] = UNIT.format(role)
    for name, content in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(content)
        (root / name).chmod(0o755 if name.startswith("usr/bin") else 0o644)
    subprocess.run(["dpkg-deb", "-Znone", "--build", root, repository], check=True, capture_output=True)
    sign_debs(repository, "dists/bookworm", "main/binary-amd64/Packages")
    return subprocess.check_output(["tar", "-c", "-C", folder, "mirror"])


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    archive = mirror(tmp_path)
    with temporary_lab("clusterd", 1, ImageKind.BAKED) as lab:
        assert lab.exec("h1", ["tar", "-x", "-C", "/srv"], stdin=archive).returncode == 0
        yield cluster_on(lab, {"h1": "zookeeper master marathon agent"}, tmp_path / "inventory.yaml")


def test_it_is_installed_from_a_mirror_and_removed(cluster: Cluster) -> None:
    cluster.sh("h1", "systemd-run python3 -m http.server --bind 127.0.0.1 --directory /srv/mirror 8900")
    cluster.sh("h1", """echo 'Acquire::http::Proxy::127.0.0.1 "DIRECT";' >/etc/apt/apt.conf.d/95mirror""")
    distribution = {"name": "clusterd", "mirror": MIRROR, "gpg_key": f"{MIRROR}/Debian/key.asc"}
    flags = {"agent": {"flags": {"cleanup_log_files": 7}}}
    cluster.edit(lambda document: document.update(distribution=distribution, mesos=flags))
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("plan")  # once the fake has run, its data are not those of Clusterd

    cluster.sh("h1", "touch /run/fake-fails")
    failure = cluster.mesosctl("start-cluster", expect=ExitCode.FAILED)
    assert re.search(r"^[^]\n]*: simulated failure", failure.stdout + failure.stderr, re.MULTILINE)
    cluster.sh("h1", "rm /run/fake-fails")

    cluster.mesosctl("start-cluster")
    assert cluster.sh("h1", "cat /run/fake-agent-subsystems") == "container_exec\n"
    cluster.mesosctl("app", "run", "--id", "/sleep", "--cmd", "exec sleep 100000")
    assert "Forked" not in cluster.mesosctl("job", "run", "--cmd", f"echo '{EXECUTOR_LINE}' >&2").stderr
    assert "mesos-foreign" not in cluster.mesosctl("plan", expect=ExitCode.REFUSED).stderr
    cluster.sh("h1", f"echo '{EXECUTOR_LINE}' >>/var/log/mesos/mesos-agent.INFO")
    assert "18:59:41.271 I executor.cpp:740]" in cluster.mesosctl("logs", "mesos-agent", "--lines", "9999").stdout
    assert cluster.broken() == set()
    cluster.mesosctl("reset", "--data", "--yes-really", cluster.lab.name)
    assert cluster.sh("h1", "find /usr/bin /usr/sbin /etc/apt -name 'mesos-*' -o -name mesos.list") == ""


def test_it_is_taken_over(cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    address = cluster.lab.host("h1").address
    cluster.sh("h1", BY_HAND.format(address=address))
    eventually(lambda: cluster.sh("h1", "readlink /srv/agent/meta/slaves/latest || :"))
    registered = cluster.sh("h1", "readlink /srv/agent/meta/slaves/latest")
    ssh = tmp_path / "home/.ssh"
    ssh.mkdir(parents=True, mode=0o700)
    (ssh / "id_ed25519").symlink_to(cluster.lab.key)
    (ssh / "known_hosts").symlink_to(cluster.lab.state.known_hosts)
    monkeypatch.setenv("HOME", str(ssh.parent))
    cluster.inventory.unlink()

    cluster.mesosctl("init", "--from", address, "--output", str(cluster.inventory))
    cluster.mesosctl("bootstrap", "--yes", *ACCEPTED)
    eventually(lambda: bool(cluster.status()["green"]))
    assert "/usr/local/sbin/mesos-service" in cluster.sh("h1", "systemctl show -p ExecStart mesos-agent")
    assert "MESOS_quiet" in cluster.sh("h1", "cat /proc/$(systemctl show -p MainPID --value mesos-agent)/environ")
    assert cluster.sh("h1", "readlink /srv/agent/meta/slaves/latest") == registered
    cluster.mesosctl("plan")
