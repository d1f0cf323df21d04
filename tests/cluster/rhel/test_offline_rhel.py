"""Bundles on the stand-in for the RHEL family (`mock_host.py`). The host reaches no repository."""

import json
import shutil
import tarfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from mesosctl.distribution.offline import contents
from mesosctl.errors import ExitCode
from tests.cluster.conftest import Cluster
from tests.cluster.labs import cluster_on
from tests.cluster.offline_app import app_file
from tests.cluster.rhel.mock_host import REPOSITORY, RPMS, mirror_zookeeper, rhel_lab
from tests.cluster.rhel.rhel_packages import ENGINE, SSH_VERSIONS, TOOLS, packages, write
from tests.helpers.sites.repositories import needs_dnf, rpm_repository, served
from tests.helpers.tiers.demo import get
from tests.helpers.waiting import eventually

pytestmark = [pytest.mark.slow, needs_dnf]

SOURCES = "find /etc/yum.repos.d /etc/dnf /etc/pki -type f -exec sha256sum {} + | sort"
CREATE = ("bundle", "create", "--repo", "rocky.repo", "--package", "python3.11")
"""Release 9.3 has no python3.12."""


@pytest.fixture
def server(tmp_path: Path) -> Iterator[str]:
    with served(tmp_path / "site") as address:
        yield address


@pytest.fixture
def cluster(state_home: None, server: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Cluster]:
    """One host with all roles. The working directory has copies of its repository file and key."""
    monkeypatch.chdir(tmp_path)
    with rhel_lab("rpms", 1) as lab:
        cluster = cluster_on(lab, {"h1": "zookeeper master marathon agent"}, tmp_path / "inventory.yaml")
        host, site = lab.hosts[0], tmp_path / "site"
        lab.docker.run("cp", f"{host.container}:{RPMS}", str(site))
        cluster.sh("h1", f"rm -r {RPMS}; iptables -A OUTPUT ! -d {host.address}/24 -o eth0 -j DROP")
        (site / "linux/centos/9/x86_64").mkdir(parents=True)
        (site / "docker").rename(site / "linux/centos/9/x86_64/stable")
        shutil.copy(site / "keys/docker", site / "linux/centos/gpg")
        shutil.copy(site / "keys/rocky", "RPM-GPG-KEY-Rocky-9")
        repository = REPOSITORY.format(server=server.removeprefix("http://"))
        Path("rocky.repo").write_text(repository)
        write(cluster, "/etc/yum.repos.d/rocky.repo", repository)
        cluster.sh("h1", "! dnf -q makecache")
        cluster.code = tmp_path
        mirror_zookeeper(site, cluster.code)
        settings = {"docker": {"repository": server}, "zookeeper": {"mirror": server}, "selinux": "disabled"}
        cluster.edit(lambda document: document.update(settings, bundle="fleet.tar"))
        yield cluster


def test_from_a_bare_host_to_an_app(cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    app, before = str(app_file(cluster, tmp_path, monkeypatch)), cluster.sh("h1", SOURCES)
    said = cluster.mesosctl(*CREATE, "--dry-run", expect=ExitCode.CHANGES_PENDING).stdout
    assert "rocky:9 x86_64: 15 packages to download" in said
    assert not list(tmp_path.glob("fleet.tar*"))
    with monkeypatch.context() as other_machine:
        other_machine.setenv("XDG_STATE_HOME", str(tmp_path / "elsewhere"))
        cluster.mesosctl(*CREATE, "--os", "rocky:9", "--app", app, "--yes")
    shutil.rmtree(tmp_path / "site")

    cluster.mesosctl("check")
    cluster.mesosctl("plan", expect=ExitCode.CHANGES_PENDING)
    cluster.mesosctl("bootstrap", "--bundle", "fleet.tar", "--yes")
    assert packages(cluster) == sorted([*ENGINE, *TOOLS, "java-17-openjdk-headless", "python3.11"])
    assert cluster.sh("h1", SSH_VERSIONS) == "3.5.1 9.9 "
    assert cluster.sh("h1", SOURCES) == before
    assert cluster.changed("bootstrap", "--yes") == []

    cluster.mesosctl("start-cluster")
    cluster.mesosctl("app", "run", app)
    address = cluster.lab.host("h1").address
    [task] = json.loads(get(f"http://{address}:8080/v2/apps/nginx/tasks"))["tasks"]
    assert "nginx" in get(f"http://{address}:{task['ports'][0]}")
    eventually(lambda: not cluster.broken(), 180)

    cluster.mesosctl("reset", "--yes-really", cluster.lab.name)
    assert packages(cluster) == []


def test_mesos_from_a_repository_on_a_host_with_older_packages(cluster: Cluster, server: str, tmp_path: Path) -> None:
    old = {"lib-1": "", "tool-1": "Requires: lib = 1", "legacy-1": ""}
    new = {"lib-2": "", "tool-2": "Requires: lib = 2", "mesos-1.11": "Requires: lib >= 2\nObsoletes: legacy"}
    rpm_repository(tmp_path / "old", old)
    rpm_repository(tmp_path / "site/mesos", {**new, "mesos-1.12": ""})
    cluster.lab.docker.run("cp", "old/noarch", f"{cluster.lab.hosts[0].container}:/root/old")
    before = cluster.sh("h1", f"rpm --install --nosignature /root/old/*.rpm && {SOURCES}")

    def refusal() -> str:
        return cluster.mesosctl("plan", expect=ExitCode.REFUSED).stderr

    cluster.mesosctl(*CREATE, "--yes")
    mesos = {"packages": ["mesos-1.11"], "repository": f"{server}/mesos", "gpg_key": f"{server}/mesos/key.asc"}
    cluster.edit(lambda document: document.update(distribution=mesos))
    assert "h1: it lacks mesos-1.11" in refusal()
    cluster.mesosctl(*CREATE, "--yes")
    said = refusal()
    assert "tool-1-1.noarch requires lib = 1" in said
    assert "--package NAME" in said
    cluster.mesosctl(*CREATE, "--package", "tool", "--yes")
    assert "--accept package-removal:legacy" in refusal()

    install = ("bootstrap", "--yes", "--limit", "packages", "--accept", "package-removal:legacy")
    with_key(tmp_path / "fleet.tar", tmp_path / "old/key.asc", tmp_path / "wrong.tar")
    assert "GPG check FAILED" in cluster.mesosctl(*install, "--bundle", "wrong.tar", expect=ExitCode.FAILED).stdout
    cluster.mesosctl(*install)
    assert cluster.sh("h1", "rpm -q --qf '%{VERSION} ' mesos lib tool") == "1.11 2 2 "
    assert cluster.sh("h1", SOURCES) == before


def with_key(bundle: Path, key: Path, copy: Path) -> None:
    """Copy a bundle, with another key in place of those that signed its rpms."""
    manifest, parts = contents.read(bundle).manifest, copy.with_suffix("")
    shutil.unpack_archive(bundle, parts)
    [system] = manifest.systems
    with tarfile.open(parts / system.folder / system.index, "a") as index:
        index.add(key, "repodata/keys.asc")
    contents.write(copy, manifest, {name: parts / name for name in manifest.files})
