"""Hosts that reach nothing but each other get a cluster from a bundle, and everything that they need later, too."""

import json
import shutil
from contextlib import ExitStack
from pathlib import Path

import pytest

from mesosctl.distribution.offline import contents
from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind, Lab, Release
from tests.cluster.conftest import Cluster
from tests.cluster.labs import cluster_of, cluster_on
from tests.cluster.offline_app import app_file
from tests.conftest import temporary_lab
from tests.helpers.sites.repositories import deb, run, served, sign_debs
from tests.helpers.tiers.demo import get

ROLES = {"h1": "zookeeper master marathon", "h2": "agent"}
UPDATE = ["timeout", "5", "apt-get", "-o", "APT::Update::Error-Mode=any", "update"]
SYSTEMS = {Release.BOOKWORM: "debian:12", Release.TRIXIE: "debian:13"}


def cut_off(cluster: Cluster) -> None:
    """What the hosts send beyond their own network vanishes, as behind a firewall."""
    for host in cluster.lab.hosts:
        network = f"{host.address.rpartition('.')[0]}.0/24"
        cluster.sh(host.name, f"iptables -A OUTPUT ! -d {network} ! -o lo -j DROP")
        assert cluster.lab.exec(host.name, UPDATE).returncode


@pytest.mark.slow
@pytest.mark.parametrize("release", SYSTEMS)
def test_from_bare_hosts_to_an_app(
    release: Release, state_home: None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with ExitStack() as stack:

        def make_lab(name: str, hosts: int, kind: ImageKind) -> Lab:
            return stack.enter_context(temporary_lab(name, hosts, kind, release))

        cluster = stack.enter_context(cluster_of(make_lab, "offline", ROLES, ImageKind.PLAIN, tmp_path))
        cut_off(cluster)
        app = str(app_file(cluster, tmp_path, monkeypatch))

        bundle = tmp_path / "fleet.tar"
        system = SYSTEMS[release]
        cluster.mesosctl("bundle", "create", "--os", system, "--app", app, "-o", str(bundle), "-y")
        assert [each.name for each in contents.read(bundle).manifest.images] == [
            json.loads(Path(app).read_text())["container"]["docker"]["image"]
        ]
        cluster.mesosctl("bootstrap", "--bundle", str(bundle), "--yes")
        assert cluster.changed("bootstrap", "--bundle", str(bundle), "--yes") == []

        # from now on, no command needs the option
        cluster.edit(lambda document: document.update(bundle=bundle.name))
        cluster.mesosctl("start-cluster")
        cluster.mesosctl("app", "run", app)
        [task] = json.loads(get(f"http://{cluster.lab.host('h1').address}:8080/v2/apps/nginx/tasks"))["tasks"]
        assert "nginx" in get(f"http://{cluster.lab.host('h2').address}:{task['ports'][0]}")
        cluster.mesosctl("check")


@pytest.mark.slow
def test_docker_and_mesos_from_their_repositories(state_home: None, tmp_path: Path) -> None:
    """docker-ce is Debian's engine under that name; the other packages have no content."""
    docker, mesos = tmp_path / "linux/debian", tmp_path / "mesos"
    for name in ("docker-ce-cli", "containerd.io"):
        deb(docker, name, "5:27.0")
    run(["apt-get", "download", "docker.io"], cwd=tmp_path)
    run(["dpkg-deb", "--raw-extract", *tmp_path.glob("docker.io_*.deb"), tmp_path / "engine"])
    run(["sed", "-i", "s/^Package: .*/Package: docker-ce/; /^Conflicts:/d", tmp_path / "engine/DEBIAN/control"])
    run(["dpkg-deb", "-Zgzip", "-z1", "--build", tmp_path / "engine", docker])
    for version in ("1.11", "1.12"):
        deb(mesos, "mesos", version, "socat")
    sign_debs(docker, "dists/bookworm", "stable/binary-amd64/Packages")
    sign_debs(mesos)
    shutil.copy(mesos / "key.asc", docker / "gpg")
    with temporary_lab("debs", 1, ImageKind.PLAIN) as lab, served(tmp_path) as server:
        cluster = cluster_on(lab, {"h1": "zookeeper master marathon agent"}, tmp_path / "inventory.yaml")
        cut_off(cluster)
        packages = {
            "packages": ["mesos=1.11"],
            "repository": f"{server}/mesos ./",
            "gpg_key": f"{server}/mesos/key.gpg",
        }
        settings = {"docker": {"source": "docker", "repository": server}, "distribution": packages}
        cluster.edit(lambda document: document.update(settings, bundle="fleet.tar"))
        assert "NO_PUBKEY" in cluster.mesosctl("bundle", "create", "--yes", expect=ExitCode.FAILED).stderr
        shutil.copy(docker / "key.asc", docker / "gpg")
        cluster.mesosctl("bundle", "create", "--yes")

        sources = "find /etc/apt -type f -exec sha256sum {} + | sort"
        before = cluster.sh("h1", sources)
        cluster.mesosctl("bootstrap", "--yes", "--limit", "prepare,packages")
        assert cluster.sh("h1", "dpkg-query -W -f '${Version} ' docker-ce-cli mesos") == "5:27.0 1.11 "
        assert cluster.sh("h1", sources) == before
        assert cluster.changed("bootstrap", "--yes", "--limit", "prepare,packages") == []
