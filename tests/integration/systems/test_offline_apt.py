"""The packages of a bundle: apt fetches them from a signed repository, and installs them from the bundle's own."""

import base64
import gzip
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from mesosctl.distribution import debian
from mesosctl.distribution.offline import apt, requirements
from mesosctl.distribution.offline.apt import AptRoot
from mesosctl.engine.scripts import render_script
from mesosctl.errors import MesosctlError
from tests.helpers.sites.repositories import deb, served, sign_debs

DIRECT = 'Acquire::http::Proxy "DIRECT";\n'
SYSTEM = requirements.parse_system("debian:12", "x86_64")


@pytest.fixture(autouse=True)
def source(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Point apt at a signed repository with the packages app, lib and other; app needs lib."""
    repository = tmp_path / "repository"
    deb(repository, "app", "1:2.0", "lib (>= 1)")
    deb(repository, "lib", "1.5")
    deb(repository, "other", "1")
    sign_debs(repository)
    with served(repository) as address:
        sources_list = f"deb [signed-by={repository}/key.gpg] {address} ./\n"
        monkeypatch.setattr(apt, "make_sources_list", lambda system: sources_list)
        monkeypatch.setattr(debian, "read_download_settings", lambda: DIRECT)
        yield


def test_packages_come_with_their_dependencies(tmp_path: Path) -> None:
    root = AptRoot(tmp_path / "root", SYSTEM)
    root.update()
    assert {each.file for each in root.find_missing_downloads(["app"])} == {"app_1%3a2.0_all.deb", "lib_1.5_all.deb"}
    root.fetch(["app"], lambda arrived: None)
    assert root.find_missing_downloads(["app"]) == set()
    files = root.build_repository()
    assert list(files) == ["Packages", "app_2.0_all.deb", "lib_1.5_all.deb"]

    # as a host does it
    place = tmp_path / "host"
    place.mkdir()
    for name, path in files.items():
        (place / name).write_bytes(path.read_bytes())
    index = base64.b64encode(gzip.compress(files["Packages"].read_bytes())).decode()
    program = (
        render_script("operations/bundles/offline.sh", {"folder": str(place), "index": index})
        + 'package_source apt "$folder" "$index"\n'
    )
    subprocess.run(["sh", "-e"], input=program, text=True, check=True, capture_output=True)
    install = ["apt-get", "-c", place / "apt.conf", "--simulate", "install", "app"]
    told = subprocess.run(install, text=True, check=True, capture_output=True).stdout
    assert [line.split()[1] for line in told.splitlines() if line.startswith("Inst")] == ["lib", "app"]
    download = [*install[:3], "--print-uris", "install", "other"]
    assert subprocess.run(download, capture_output=True).returncode, "a package of another source"


def test_a_repository_that_was_changed_is_refused(tmp_path: Path) -> None:
    index = tmp_path / "repository/Packages"
    index.write_text(index.read_text().replace("1.5", "1.6"))
    with pytest.raises(MesosctlError, match="apt cannot get the packages"):
        AptRoot(tmp_path / "root", SYSTEM).update()


def test_only_what_the_lists_have_gets_into_a_bundle(tmp_path: Path) -> None:
    root = AptRoot(tmp_path / "root", SYSTEM)
    root.update()
    root.fetch(["app"], lambda arrived: None)
    archives = tmp_path / "root/var/cache/apt/archives"
    (archives / "app_1%3a1.9_all.deb").write_bytes(b"of an interrupted run, before the update")
    assert list(root.build_repository()) == ["Packages", "app_2.0_all.deb", "lib_1.5_all.deb"]

    (archives / "lib_1.5_all.deb").write_bytes(b"damaged")
    with pytest.raises(MesosctlError, match=r"lib_1\.5_all\.deb: the file is damaged"):
        root.build_repository()
    assert root.find_missing_downloads(["app"])


def test_a_package_that_is_not_there_is_named(tmp_path: Path) -> None:
    root = AptRoot(tmp_path / "root", SYSTEM)
    root.update()
    with pytest.raises(MesosctlError, match="Unable to locate package nothing"):
        root.find_missing_downloads(["nothing"])
