"""`proxy.ca` on the control machine: the inventory's file, and downloads through a Squid that intercepts TLS."""

import hashlib
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from urllib.parse import quote

import pytest

from mesosctl.distribution import tarball, trust
from mesosctl.errors import MesosctlError
from mesosctl.inventory.load import load_inventory
from mesosctl.model import Cluster, Proxy
from mesosctl.model.distribution import Tarball
from tests.helpers.sites import proxies


def with_ca(folder: Path, content: str) -> Cluster:
    (folder / "given.pem").write_text(content)
    (folder / "inventory.yaml").write_text(
        "name: c\nproxy: {ca: given.pem}\n"
        "hosts: {h1: {address: 127.0.0.1, roles: [zookeeper, master, agent], zookeeper_id: 1}}\n"
    )
    return load_inventory(folder / "inventory.yaml")


def test_only_the_certificates_of_the_file_are_taken(tmp_path: Path) -> None:
    first, second = (proxies.certificate(tmp_path, name).read_text() for name in ("first", "second"))
    content = (tmp_path / "first.key").read_text() + first.replace("\n", "\r\n") + "subject=second\n" + second + first
    assert with_ca(tmp_path, content).proxy.authorities == (first, second)


@pytest.mark.parametrize("body", ["AAAA", "A", "ü", None])
def test_a_file_without_a_valid_certificate_is_refused(tmp_path: Path, body: str | None) -> None:
    content = f"-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n" if body else "text"
    with pytest.raises(MesosctlError, match="has invalid content"):
        with_ca(tmp_path, content)


@pytest.fixture
def intercepted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[tuple[Cluster, proxies.Site]]:
    with proxies.squid() as squid, proxies.site(tmp_path) as site:
        login = f"{proxies.USER}:{quote(proxies.PASSWORD, safe='')}"
        for name in ("https_proxy", "HTTPS_PROXY"):
            monkeypatch.setenv(name, f"http://{login}@{squid.url.host}:{squid.url.port}")
        monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))
        yield with_ca(tmp_path, squid.ca.read_text()), site


def test_downloads_trust_the_authority(intercepted: tuple[Cluster, proxies.Site], tmp_path: Path) -> None:
    cluster, site = intercepted
    (site.folder / "a.tar.gz").write_bytes(b"release")
    release = Tarball(location=f"{site.url}a.tar.gz", sha256=hashlib.sha256(b"release").hexdigest())
    declared = tarball.DeclaredTarball(release, "location", "sha256")
    with pytest.raises(MesosctlError, match="CERTIFICATE_VERIFY_FAILED"):
        tarball.ensure_one(replace(cluster, proxy=Proxy()), declared)
    assert tarball.ensure_one(cluster, declared).read_bytes() == b"release"

    pip = [sys.executable, "-m", "pip", "--disable-pip-version-check", "download", "--retries=0"]
    pip += ["--no-index", f"--find-links={site.url}wheels/", "none"]
    for authorities in ((), cluster.proxy.authorities):
        subprocess.run(pip, env=trust.pip_environment(authorities, tmp_path), capture_output=True, check=False)
        assert ("/wheels/" in site.paths) is bool(authorities)
