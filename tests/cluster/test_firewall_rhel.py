"""The stand-in of Rocky Linux (`rhel.py`) with firewalld on, from `init` to a healthy app."""

from __future__ import annotations

import hashlib
from pathlib import Path
from typing import Any

import pytest

from tests.cluster import proxy_site, zookeeper_release
from tests.cluster.labs import initialized
from tests.cluster.rhel import rhel_lab, serve
from tests.cluster.test_rhel import REPOSITORY, write

pytestmark = pytest.mark.slow

OPENSSL = "Name: openssl\nVersion: 3\nRelease: 1\nSummary: x\nLicense: x\nBuildArch: noarch\n%description\n%files\n"
"""A secured cluster needs this package. The host has Debian's program, of which rpm knows nothing."""


def test_from_init_to_a_healthy_app(state_home: None, tmp_path: Path) -> None:
    """The inventory only gains the key for the login, and the local mirrors."""
    for name in ("site", "release"):
        (tmp_path / name).mkdir()
    release = zookeeper_release.make(tmp_path / "release")
    with rhel_lab("rhel-firewall", 1, firewalld=True) as lab, proxy_site.site(lab, tmp_path / "site") as site:
        cluster = initialized(lab, {"h1": "zookeeper master marathon agent"}, tmp_path / "inventory.yaml")
        serve(lab, site)
        server = f"{site.outside}:{site.web_port}"
        write(cluster, "/etc/yum.repos.d/rocky.repo", REPOSITORY.format(server=server))
        write(cluster, "/tmp/openssl.spec", OPENSSL)
        cluster.sh("h1", "cd /tmp && rpmbuild -bb -D '_topdir /tmp/rpm' openssl.spec && rpm -i rpm/RPMS/noarch/*.rpm")

        def use_mirrors(document: dict[str, Any]) -> None:
            digest = hashlib.sha256(release.read_bytes()).hexdigest()
            document["docker"] = {"repository": f"http://{server}/docker"}
            document["zookeeper"] = {"tarball": {"location": str(release), "sha256": digest}}

        cluster.edit(use_mirrors)
        assert cluster.sh("h1", "systemctl start firewalld && firewall-cmd --state") == "running\n"
        assert "h1 firewalld: open 5050, 5051, 8080, 31000-32000 for everybody" in cluster.changed("bootstrap", "--yes")
        cluster.mesosctl("start-cluster")
        app = tmp_path / "web.json"
        app.write_text(cluster.mesosctl("example", "web").stdout)
        cluster.mesosctl("app", "run", str(app))
        cluster.mesosctl("plan")
