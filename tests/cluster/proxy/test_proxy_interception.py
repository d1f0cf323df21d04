"""A host behind a real Squid that asks for a password and intercepts TLS."""

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.conftest import Cluster
from tests.cluster.labs import initialized
from tests.conftest import temporary_lab
from tests.helpers.sites import proxies

pytestmark = pytest.mark.slow

STORE = "ls /etc/ssl/certs /usr/local/share/ca-certificates; sort /etc/ssl/certs/ca-certificates.crt | sha256sum"
KEYSTORE = "keytool -list -cacerts -storepass changeit | grep -c mesosctl-proxy || :"
CONTROL = "Package: socat\nVersion: 9\nArchitecture: all\nMaintainer: t <t@example.org>\nDescription: a stand-in\n"
GIT = ["git", "-c", "user.name=t", "-c", "user.email=t@example.org", "-C"]


def make_files(folder: Path) -> None:
    """A file, a git repository, and an apt repository with the only package that the host lacks."""
    (folder / "file").write_text("content\n")
    subprocess.run([*GIT, folder, "init", "-q"], check=True)
    subprocess.run([*GIT, folder, "commit", "-q", "--allow-empty", "-m", "first"], check=True)
    subprocess.run([*GIT, folder, "update-server-info"], check=True)
    (folder / "socat/DEBIAN").mkdir(parents=True)
    (folder / "socat/DEBIAN/control").write_text(CONTROL)
    subprocess.run(["dpkg-deb", "--build", "socat"], cwd=folder, check=True, capture_output=True)
    digest = subprocess.check_output(["sha256sum", "socat.deb"], cwd=folder, text=True).split()[0]
    size = (folder / "socat.deb").stat().st_size
    (folder / "Packages").write_text(f"{CONTROL}Filename: socat.deb\nSize: {size}\nSHA256: {digest}\n")


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with temporary_lab("intercepted", 1, ImageKind.BAKED) as lab:
        yield initialized(lab, {"h1": "zookeeper master marathon agent"}, tmp_path_factory.mktemp("i") / "i.yaml")


@pytest.fixture(scope="module")
def site(host: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[proxies.Site]:
    """The host's only package source is behind the proxy."""
    folder = tmp_path_factory.mktemp("site")
    make_files(folder)
    gateway = host.lab.hosts[0].address.rpartition(".")[0] + ".1"
    with proxies.squid(gateway) as squid, proxies.site(folder) as site, pytest.MonkeyPatch.context() as patch:
        patch.setenv("RIGHT", proxies.PASSWORD)
        patch.setenv("WRONG", "not-the-password")
        host.inventory.with_name("ca.pem").write_text(squid.ca.read_text())
        address = str(squid.url)
        proxy = {"http": address, "https": address, "username": proxies.USER, "password": "env:RIGHT"}
        host.edit(lambda document: document.update(proxy=proxy))
        host.sh("h1", "rm -f /etc/apt/sources.list.d/*; grep -lis proxy /etc/apt/apt.conf.d/* | xargs rm -f")
        host.sh("h1", f"echo 'deb [trusted=yes] {site.url} ./' >/etc/apt/sources.list; dpkg --purge socat")
        yield site


def declare(host: Cluster, **settings: Any) -> None:
    host.edit(lambda document: document["proxy"].update(settings))


def problems(host: Cluster, expect: int) -> dict[str, str]:
    findings = host.report("check", expect=expect)["findings"]
    of_proxy = (each for each in findings if each["check"] in ("proxy", "proxy-override", "package-source"))
    return {each["check"]: each["message"] for each in of_proxy if each["severity"] != "ok"}


def test_a_host_behind_an_intercepting_proxy(host: Cluster, site: proxies.Site) -> None:
    before = host.sh("h1", STORE)
    assert "ertificate" in problems(host, ExitCode.FAILED)["package-source"]
    declare(host, ca="ca.pem")
    assert problems(host, ExitCode.OK) == {}

    declare(host, password="env:WRONG")
    assert "[proxy-login]" in host.mesosctl("bootstrap", "--yes", expect=ExitCode.REFUSED).stderr
    declare(host, password="env:RIGHT")
    assert "h1 packages socat" in host.changed("bootstrap", "--yes")
    host.mesosctl("start-cluster")
    host.mesosctl("plan")

    for command in (f"curl -fsS {site.url}file", f"wget -qO- {site.url}file"):
        assert host.sh("h1", f"bash -lc '{command}'") == "content\n"
    assert "HEAD" in host.sh("h1", f"git ls-remote {site.url}.git")
    host.sh("h1", f"docker pull {site.url.removeprefix('https://')}image || :")
    assert "/v2/image/manifests/latest" in site.paths
    assert host.sh("h1", KEYSTORE) == "1\n"
    app = {"id": "/fetch", "cmd": "cat file; sleep 999", "cpus": 0.1, "mem": 32, "fetch": [{"uri": f"{site.url}file"}]}
    host.inventory.with_name("app.json").write_text(json.dumps(app))
    host.mesosctl("app", "run", str(host.inventory.with_name("app.json")))
    assert "content" in host.mesosctl("app", "logs", "/fetch").stdout
    assert host.broken("-k", "proxy and not git_protocol") == set()

    declare(host, password="env:WRONG")
    assert set(problems(host, ExitCode.FAILED)) == {"proxy", "package-source"}
    refused = host.mesosctl("proxy", "set", "--yes", expect=ExitCode.REFUSED)
    assert "not-the-password" not in refused.stdout + refused.stderr
    declare(host, password="env:RIGHT")
    host.mesosctl("plan")

    host.sh("h1", """echo 'Acquire::http::Proxy "http://127.0.0.1:9";' >/etc/apt/apt.conf""")
    for command, code in (("plan", 0), ("proxy test", 1), ("verify -k package_manager", 1)):
        done = host.mesosctl(*command.split(), expect=code)
        assert "/etc/apt/apt.conf overrides" in done.stdout + done.stderr, command
    assert host.changed("proxy", "set", "--yes") == ["h1 disable the older proxy in /etc/apt/apt.conf:1"]

    assert "h1 service docker" in host.changed("proxy", "unset", "--yes")
    assert (host.sh("h1", STORE), host.sh("h1", KEYSTORE)) == (before, "0\n")
    host.sh("h1", "rm /etc/apt/apt.conf")


def test_a_host_without_ca_certificates_and_reset(host: Cluster, site: proxies.Site) -> None:
    host.sh("h1", "rm /usr/sbin/update-ca-certificates /etc/ssl/certs/ca-certificates.crt")
    host.mesosctl("proxy", "set", "--yes")
    host.sh("h1", f"/usr/lib/apt/apt-helper download-file {site.url}file /tmp/file")
    host.edit(lambda document: document.pop("proxy"))
    host.mesosctl("reset", "--yes-really", host.lab.name)
    ours = "-name 'mesosctl-proxy-*' -o -name .mesosctl-bundle -o -name proxy-ca -o -name ca-certificates.crt"
    assert host.sh("h1", f"find /etc/ssl /usr/local/share /var/lib {ours}") == ""
