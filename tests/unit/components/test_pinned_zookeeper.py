"""The release of ZooKeeper for systems without a package: who gets it, and how it reaches the control machine."""

import hashlib
import threading
from collections.abc import Iterator
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from mesosctl.distribution import tarball
from mesosctl.distribution.offline import requirements
from mesosctl.distribution.offline.create import BundleMaker
from mesosctl.errors import MesosctlError
from mesosctl.facts import make_typical_facts
from mesosctl.facts.zookeeper import ZooKeeperFacts
from mesosctl.model import Cluster, Host, Proxy, ProxyUrl, Role, Secret, Zookeeper
from mesosctl.model.distribution import Tarball
from mesosctl.operations.upgrade import choice
from mesosctl.operations.upgrade.package_versions import HostPackages
from mesosctl.tasks.safety_checks import software
from mesosctl.tasks.zookeeper import package
from tests.helpers.ports import free_port

ROCKY = make_typical_facts("redhat")
CONTENT = b"stands for the release"
PATH = f"/zookeeper-{package.PINNED_VERSION}/apache-zookeeper-{package.PINNED_VERSION}-bin.tar.gz"


class Server(HTTPServer):
    """Answers every request with CONTENT, as a mirror or as a proxy."""

    requests: list[tuple[str, str | None]]


@pytest.fixture
def server(monkeypatch: pytest.MonkeyPatch) -> Iterator[Server]:
    for name in ("http_proxy", "https_proxy", "no_proxy"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            server.requests.append((self.path, self.headers["Proxy-Authorization"]))
            self.send_response(200)
            self.end_headers()
            self.wfile.write(CONTENT)

        def log_message(self, format: str, *args: object) -> None: ...

    with Server(("127.0.0.1", 0), Handler) as server:
        server.requests = []
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def genuine(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(package, "PINNED_SHA256", hashlib.sha256(CONTENT).hexdigest())


def cluster(folder: Path, port: int, proxy_port: int = 0) -> Cluster:
    """Its mirror is on loopback, at an address that `no_proxy` does not contain."""
    hosts = (Host(name="z", address="10.0.0.1", roles=frozenset({Role.ZOOKEEPER}), zookeeper_id=1),)
    proxy = Proxy(http=ProxyUrl("http", "127.0.0.1", proxy_port), username="anna", password=Secret("env:P", "p@ss"))
    return Cluster(
        name="c",
        path=folder / "inventory.yaml",
        state_dir=folder,
        hosts=hosts,
        zookeeper=Zookeeper(mirror=f"http://127.0.0.2:{port}" if proxy_port else f"http://127.0.0.1:{port}"),
        proxy=proxy if proxy_port else Proxy(),
    )


@pytest.mark.usefixtures("genuine")
def test_is_downloaded_once(server: Server, tmp_path: Path) -> None:
    declared = cluster(tmp_path, server.server_port)
    for _ in range(2):
        tarball.ensure_pinned(declared, {"z": ROCKY})
    assert server.requests == [(PATH, None)]
    assert package.locate_tarball(declared, package.get_pinned_tarball(declared)).read_bytes() == CONTENT


def test_is_not_needed_with_a_package_a_tarball_or_once_installed(tmp_path: Path) -> None:
    declared = cluster(tmp_path, 1)
    installed = replace(ROCKY, releases=frozenset({(package.HOME, package.PINNED_SHA256)}))
    assert tarball.list_needed_pinned(declared, [make_typical_facts("debian"), installed]) == []
    own = replace(declared, zookeeper=Zookeeper(tarball=Tarball("zk.tar.gz", "0" * 64)))
    assert tarball.list_needed_pinned(own, [ROCKY]) == []
    assert package.choose_tarball(own, ROCKY) == own.zookeeper.tarball


def test_another_file_is_rejected_and_not_kept(server: Server, tmp_path: Path) -> None:
    with pytest.raises(MesosctlError, match=f"(?s){package.PINNED_SHA256}.*zookeeper.mirror"):
        tarball.ensure_pinned(cluster(tmp_path, server.server_port), {"z": ROCKY})
    assert list((tmp_path / "downloads").iterdir()) == []


@pytest.mark.usefixtures("genuine")
def test_comes_through_the_inventorys_proxy(server: Server, tmp_path: Path) -> None:
    port = free_port()
    tarball.ensure_pinned(cluster(tmp_path, port, server.server_port), {"z": ROCKY})
    assert server.requests == [(f"http://127.0.0.2:{port}{PATH}", "Basic YW5uYTpwQHNz")]


@pytest.mark.usefixtures("server")
def test_the_error_names_both_routes_and_the_way_out(tmp_path: Path) -> None:
    with pytest.raises(MesosctlError, match=r"(?s)refused \(through the inventory's proxy\); .*refused.*sha256: "):
        tarball.ensure_pinned(cluster(tmp_path, free_port(), free_port()), {"z": ROCKY})


@pytest.mark.parametrize(("system", "count"), [("rocky:9", 1), ("debian:12", 0), ("ubuntu:26.04", 0)])
def test_is_part_of_bundles_for_systems_without_a_package(tmp_path: Path, system: str, count: int) -> None:
    maker = BundleMaker(cluster(tmp_path, 1), [requirements.parse_system(system, "x86_64")], (), tmp_path)
    assert len(maker.list_tarballs()) == count


@pytest.mark.parametrize(
    ("installed", "refused"),
    [
        (ZooKeeperFacts(), []),
        (ZooKeeperFacts(config="read", ours=True, version="3.9.3"), []),
        (ZooKeeperFacts(config="read", version=package.PINNED_VERSION), []),
        (ZooKeeperFacts(config="read", version="3.4.14"), ["zookeeper-package"]),
    ],
)
def test_does_not_replace_a_foreign_server_unasked(
    tmp_path: Path, installed: ZooKeeperFacts, refused: list[str]
) -> None:
    refusals = software.find_refusals(cluster(tmp_path, 1), {"z": replace(ROCKY, zookeeper=installed)})
    assert [refusal.id for refusal in refusals] == refused


def test_is_the_only_version_that_an_upgrade_can_choose_without_a_package() -> None:
    choice.refuse_unavailable({"z": HostPackages()}, {"zookeeper": package.PINNED_VERSION})
    with pytest.raises(MesosctlError, match=r"no zookeeper 3\.8\.4"):
        choice.refuse_unavailable({"z": HostPackages()}, {"zookeeper": "3.8.4"})
