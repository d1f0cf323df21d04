"""Bundles for the RHEL family: systems, repositories, dnf's table, and what a host is sent."""

from dataclasses import replace
from pathlib import Path
from typing import Any, cast

import pytest

from mesosctl.distribution.offline import contents, dnf, requirements
from mesosctl.distribution.offline.contents import BundleManifest
from mesosctl.distribution.offline.create import BundleMaker
from mesosctl.distribution.offline.root import SignedRepository
from mesosctl.errors import RefusedError, UsageError
from mesosctl.operations.bundles.offline import BundleSource
from tests.unit.distribution.offline_hosts import ROCKY, STEPS, Looked, cluster

TABLE = """\
 Package           Arch    Version          Repository       Size
==================================================================
Installing:
 docker-ce         x86_64  3:27.0-1.el9     mesosctl-bundle  1.5 M
     replacing  docker-engine.x86_64 1.13-1.el9
Upgrading:
 java-17-openjdk-headless
                   x86_64  1:17.0.9+9-2.el9_4
                                            mesosctl-bundle  512
Removing dependent packages:
 old               noarch  1-1              @System          2 k
Skipping packages with broken dependencies:
 docker-ce         x86_64  3:28.0-1.el9     mesosctl-bundle  2 M

Transaction Summary
"""
RPMS = ["docker-ce-27.0-1.el9.x86_64.rpm", "java-17-openjdk-headless-17.0.9+9-2.el9_4.x86_64.rpm"]


def test_reads_the_table_of_dnf() -> None:
    assert dict(dnf.parse_transaction_table(TABLE)) == {RPMS[0]: 1572864, RPMS[1]: 512, "old-1-1.noarch.rpm": 2048}


def test_minor_releases_share_a_bundle() -> None:
    facts = replace(requirements.make_fresh_host_facts(ROCKY), os_version="9.4")
    assert requirements.detect_system(facts) == requirements.parse_system("rocky:9.6", "x86_64") == ROCKY


@pytest.mark.parametrize("change", [{"os_version": "8.10"}, {"os_version": "10.0"}, {"package_manager": "yum"}])
def test_untested_systems_are_refused(change: dict[str, Any]) -> None:
    with pytest.raises(RefusedError, match="no bundles for rocky"):
        requirements.check_bundle_possible(
            cluster(), [requirements.detect_system(replace(requirements.make_fresh_host_facts(ROCKY), **change))]
        )


@pytest.mark.parametrize(
    ("names", "files", "why"),
    [
        (["rocky:9"], [], "--repo FILE"),
        (["debian:12"], [Path("a.repo")], "--repo applies only to the RHEL family"),
        (["rocky:9", "rhel:9"], [Path("a.repo")], "not rhel:9 and rocky:9"),
    ],
)
def test_repo_files_belong_to_one_system(names: list[str], files: list[Path], why: str, tmp_path: Path) -> None:
    systems = [requirements.parse_system(name, "x86_64") for name in names]
    with pytest.raises(UsageError, match=why):
        BundleMaker(cluster(), systems, [], tmp_path, files).prepare(lambda *progress: None)


def test_repositories_require_signatures(tmp_path: Path) -> None:
    (tmp_path / "a.repo").write_text("[base]\ngpgcheck=0\ngpgkey=file:///on/a/host/KEY\n[debug]\nenabled=0\n")
    (tmp_path / "KEY").touch()
    found = dnf.read_repositories([tmp_path / "a.repo"], [SignedRepository("docker", "address", "key")])
    assert [(found[name]["gpgcheck"], found[name]["gpgkey"]) for name in found.sections()] == [
        ("1", f"file://{tmp_path}/KEY"),
        ("1", "key"),
    ]


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("<html>", "not a valid repository file"),
        ("[a]\nenabled=0", "no repository is enabled"),
        ("[a]\nname=a", "has no key"),
        ("[a]\ngpgkey=file:///on/a/host/KEY", "copy it from a host"),
    ],
)
def test_rejects_unusable_repo_files(text: str, why: str, tmp_path: Path) -> None:
    (tmp_path / "a.repo").write_text(text)
    with pytest.raises(RefusedError, match=why):
        dnf.read_repositories([tmp_path / "a.repo"], [])


def test_names_missing_programs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "a.repo").write_text("[a]\ngpgkey=key")
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(RefusedError, match="lacks: dnf, rpm, createrepo_c"):
        dnf.DnfRoot(tmp_path, ROCKY, [tmp_path / "a.repo"])


@pytest.fixture
def source(tmp_path: Path) -> BundleSource:
    (tmp_path / "part").touch()
    files = {f"{ROCKY.folder}/{name}": tmp_path / "part" for name in (ROCKY.index, "other-1-1.noarch.rpm", *RPMS)}
    manifest = BundleManifest(
        "", "", "demo", (requirements.add_required_packages(cluster(), ROCKY, ["other"]),), format=2
    )
    return BundleSource(contents.write(tmp_path / "fleet.tar", manifest, files).path)


def test_a_host_gets_what_its_dnf_chose(source: BundleSource, monkeypatch: pytest.MonkeyPatch) -> None:
    run = Looked(monkeypatch, "h2", *(f"table {line}" for line in TABLE.splitlines()), system=ROCKY)
    source.gather_packages(cast(Any, run), STEPS)
    assert source.needs["h2"].packages == RPMS


@pytest.mark.parametrize(("line", "why"), [("unknown docker-ce", "lacks docker-ce"), ("conflict a", "--package NAME")])
def test_a_bundle_that_does_not_fit(source: BundleSource, monkeypatch: pytest.MonkeyPatch, line: str, why: str) -> None:
    with pytest.raises(RefusedError, match=f"(?s){why}.*--os rocky:9 --repo FILE --package other"):
        source.gather_packages(cast(Any, Looked(monkeypatch, "h2", line, system=ROCKY)), STEPS)
