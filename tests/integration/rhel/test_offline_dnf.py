"""The rpms of a bundle: dnf resolves and fetches them, and only signed ones are accepted."""

import tarfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from mesosctl.distribution.offline import requirements
from mesosctl.distribution.offline.dnf import DnfRoot
from mesosctl.errors import MesosctlError
from tests.helpers.sites.repositories import needs_dnf, rpm_repository, served

pytestmark = [pytest.mark.slow, needs_dnf]

LIB = "a-library-with-a-name-that-is-so-long-that-dnf-wraps-the-row-of-its-table"
LAX = "gpgcheck=0\nskip_if_unavailable=1\n"
FILES = [f"{LIB}-1.5-1.noarch.rpm", "app-2-1.noarch.rpm"]


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    folder = tmp_path_factory.mktemp("site")
    app = f"Epoch: 1\nRequires: {LIB}\nRecommends: other"
    rpm_repository(folder / "9", {"app-2": app, f"{LIB}-1.5": "", "other-1": "", "broken-1": "Requires: lost"})
    rpm_repository(folder / "unsigned", {"app-2": ""}, signed=False)
    with served(folder) as address:
        yield address


def updated(folder: Path, server: str, path: str = "$releasever", key: str = "9", arch: str = "x86_64") -> DnfRoot:
    file = folder / "test.repo"
    file.write_text(f"[test]\nbaseurl={server}/{path}\ngpgkey={server}/{key}/key.asc\n{LAX}")
    root = DnfRoot(folder / "some parts", requirements.parse_system("rocky:9", arch), [file])
    root.update()
    return root


def fetched(root: DnfRoot, package: str = "app") -> dict[str, Path]:
    root.fetch([package], lambda arrived: None)
    return root.build_repository()


@pytest.mark.parametrize("arch", ["x86_64", "aarch64"])
def test_packages_come_with_dependencies_and_keys(server: str, tmp_path: Path, arch: str) -> None:
    root = updated(tmp_path, server, arch=arch)
    assert sorted(each.file for each in root.find_missing_downloads(["app"])) == FILES
    files = fetched(root)
    assert list(files) == ["index.tar", *FILES]
    assert root.find_missing_downloads(["app"]) == set()
    with tarfile.open(files["index.tar"]) as index:
        assert {"repodata/repomd.xml", "repodata/keys.asc"} <= set(index.getnames())


def test_continues_after_an_interruption(server: str, tmp_path: Path) -> None:
    root = updated(tmp_path, server)
    fetched(root, "other")
    lib, app = map(fetched(root).__getitem__, FILES)
    whole, written = app.read_bytes(), lib.stat().st_mtime_ns
    app.write_bytes(whole[:-20])
    assert list(fetched(updated(tmp_path, server))) == ["index.tar", *FILES]
    assert (app.read_bytes(), lib.stat().st_mtime_ns) == (whole, written)


def test_rejects_a_wrong_key_even_after_a_run_with_the_right_one(server: str, tmp_path: Path) -> None:
    fetched(updated(tmp_path, server))
    with pytest.raises(MesosctlError, match=r"(?s)GPG check FAILED.*check the repository's key"):
        fetched(updated(tmp_path, server, key="unsigned"))


def test_rejects_unsigned_packages(server: str, tmp_path: Path) -> None:
    with pytest.raises(MesosctlError, match="is not signed"):
        fetched(updated(tmp_path, server, "unsigned"))


def test_rejects_a_damaged_download(server: str, tmp_path: Path) -> None:
    root = updated(tmp_path, server)
    app = fetched(root)[FILES[1]]
    app.write_bytes(app.read_bytes()[:-20])
    with pytest.raises(MesosctlError, match="signature is not valid"):
        root.build_repository()


@pytest.mark.parametrize(("name", "why"), [("nothing", "match: nothing"), ("broken", "nothing provides lost")])
def test_names_a_missing_package(server: str, tmp_path: Path, name: str, why: str) -> None:
    with pytest.raises(MesosctlError, match=why):
        updated(tmp_path, server).find_missing_downloads(["app", name])


def test_variables_in_addresses(server: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(MesosctlError, match=r"(?s)404.*DNF_VAR_name"):
        updated(tmp_path, server, "$contentdir")
    monkeypatch.setenv("DNF_VAR_contentdir", "9")
    assert updated(tmp_path, server, "$contentdir").find_missing_downloads(["app"])
