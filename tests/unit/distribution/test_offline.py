"""Bundles: the file, what an inventory needs, and what a host is sent."""

import hashlib
import json
import re
import tarfile
from dataclasses import replace
from pathlib import Path
from typing import Any, cast

import pytest
from click.testing import CliRunner

from mesosctl import tasks
from mesosctl.cli.setup.bundle import bundle as command
from mesosctl.distribution.offline import contents, requirements
from mesosctl.distribution.offline.contents import BundledImage, BundleManifest, OfflineBundle, TargetSystem
from mesosctl.errors import MesosctlError, RefusedError, UsageError
from mesosctl.model import DockerSettings, Zookeeper
from mesosctl.model.distribution import MesosPackages, Tarball
from mesosctl.operations.bundles.offline import BundleSource
from mesosctl.operations.parts.services import make_start_steps
from mesosctl.operations.workflow import Step
from mesosctl.problems import Problem, Severity
from mesosctl.resources.types import Delivery, Packages
from mesosctl.tasks import Stage
from tests.unit.distribution.offline_hosts import ROCKY, STEPS, SYSTEM, Looked, cluster

INDEX = "Package: b\nVersion: 1\nFilename: ./b_1_all.deb\n\nPackage: a\nVersion: 2\nFilename: ./a_2_all.deb\n"


@pytest.fixture
def made(tmp_path: Path) -> OfflineBundle:
    files = {}
    for name, data in {
        f"{SYSTEM.folder}/Packages": INDEX.encode(),
        f"{SYSTEM.folder}/a_2_all.deb": b"a" * 700,
        f"{SYSTEM.folder}/b_1_all.deb": b"b" * 1024,
        "images/web.tar.gz": b"web",
        f"tarballs/{hashlib.sha256(b'zk').hexdigest()}": b"zk",
    }.items():
        files[name] = tmp_path / "parts" / name
        files[name].parent.mkdir(parents=True, exist_ok=True)
        files[name].write_bytes(data)
    images = (BundledImage("web:1", "images/web.tar.gz", "2026 [layer]"),)
    manifest = BundleManifest("2026-05-04 10:30 UTC", "0.2.0", "demo", systems=(SYSTEM,), images=images)
    return contents.write(tmp_path / "fleet.tar", manifest, files)


class TestTheFile:
    def test_has_what_went_in(self, made: OfflineBundle) -> None:
        found = contents.read(made.path)
        found.verify()
        assert found.manifest == made.manifest
        with found.open(f"{SYSTEM.folder}/a_2_all.deb") as content:
            assert content.read() == b"a" * 700

    def test_members_can_be_sent_as_an_archive(self, made: OfflineBundle) -> None:
        names = ["images/web.tar.gz", f"{SYSTEM.folder}/b_1_all.deb"]
        with made.archive(names) as packed, tarfile.open(fileobj=packed) as archive:
            assert archive.getnames() == names
            content = archive.extractfile(names[1])
            assert content
            assert content.read() == b"b" * 1024

    def test_a_changed_byte_is_found(self, made: OfflineBundle) -> None:
        made.path.write_bytes(made.path.read_bytes().replace(b"bbbb", b"bbxb", 1))
        with pytest.raises(RefusedError, match=r"damaged: the SHA-256 of packages/debian-12-x86_64/b_1_all.deb"):
            contents.read(made.path).verify()

    @pytest.mark.parametrize("size", [0, 100, 700, 5000])
    def test_a_file_that_was_cut_off(self, made: OfflineBundle, size: int) -> None:
        made.path.write_bytes(made.path.read_bytes()[:size])
        with pytest.raises(RefusedError, match="bundle"):
            contents.read(made.path)

    def test_another_file(self, tmp_path: Path) -> None:
        (tmp_path / "x").write_text("hosts:\n" * 1000)
        with pytest.raises(RefusedError, match="bundle"):
            contents.read(tmp_path / "x")

    def test_a_later_format(self, made: OfflineBundle) -> None:
        made.path.write_bytes(made.path.read_bytes().replace(b'"format": 1', b'"format": 3', 1))
        with pytest.raises(RefusedError, match="format 3"):
            contents.read(made.path)

    def test_a_bundle_from_before_dnf_was_supported(self, made: OfflineBundle) -> None:
        data, count = re.subn(rb',\s+"manager": "apt"', lambda found: b" " * len(found[0]), made.path.read_bytes())
        assert count == 1
        made.path.write_bytes(data)
        assert contents.read(made.path).manifest == made.manifest

    def test_nothing_half_written_stays(self, tmp_path: Path) -> None:
        manifest = BundleManifest("", "", "demo")
        with pytest.raises(MesosctlError, match="cannot be written"):
            contents.write(tmp_path / "fleet.tar", manifest, {"images/x": tmp_path / "missing"})
        assert not list(tmp_path.iterdir())


class TestRequirements:
    def test_packages_of_all_components(self) -> None:
        assert requirements.add_required_packages(cluster(), SYSTEM).components == {
            "Docker engine": ("apparmor", "docker.io", "ca-certificates"),
            "Java": ("default-jre-headless",),
            "ZooKeeper software": ("libzookeeper-java",),
            "Mesos' programs": ("python3",),
            "Time synchronisation": ("systemd-timesyncd",),
        }

    def test_no_package_where_the_inventory_has_a_tarball(self) -> None:
        zookeeper = Zookeeper(tarball=Tarball("https://mirror.example/zk.tar.gz", "0" * 64))
        assert (
            "ZooKeeper software"
            not in requirements.add_required_packages(cluster(zookeeper=zookeeper), SYSTEM).components
        )

    @pytest.mark.parametrize(
        ("changes", "system", "why"),
        [
            ({"docker": DockerSettings(source="os"), "hosts": cluster().hosts[1:]}, ROCKY, "docker.source"),
            ({"distribution": MesosPackages(("mesos",), "https://mirror.example x main")}, SYSTEM, "gpg_key"),
        ],
    )
    def test_what_no_bundle_can_have_is_refused(self, changes: dict[str, Any], system: TargetSystem, why: str) -> None:
        with pytest.raises(RefusedError, match=why):
            requirements.check_bundle_possible(cluster(**changes), [system])

    def test_a_system_that_is_not_known(self) -> None:
        with pytest.raises(UsageError, match="centos:7"):
            requirements.parse_system("centos:7", "x86_64")


def deliveries(source: BundleSource, run: Looked) -> list[Delivery]:
    first = source.wrap_steps([])[0]
    host = run.alive[0]
    return cast("list[Delivery]", list(first.resources(run.cluster, host, run.facts[host.name])))


class TestOnAHost:
    def test_gets_what_it_needs_and_lacks(self, made: OfflineBundle, monkeypatch: pytest.MonkeyPatch) -> None:
        run = Looked(monkeypatch, "h2", "missing a", "package a", "package b", "there b_1_all.deb", "image web:1")
        source = BundleSource(made.path)
        source.gather_packages(cast(Any, run), STEPS)
        (sent,) = deliveries(source, run)
        assert sent.name == "2 packages and 1 image of the bundle (0 MB)"
        with sent.files[0].open() as packed, tarfile.open(fileobj=packed) as archive:
            assert archive.getnames() == [f"{SYSTEM.folder}/a_2_all.deb", "images/web.tar.gz"]

    def test_that_has_all_gets_nothing(self, made: OfflineBundle, monkeypatch: pytest.MonkeyPatch) -> None:
        run, source = Looked(monkeypatch, "h1"), BundleSource(made.path)
        source.gather_packages(cast(Any, run), STEPS)
        assert deliveries(source, run) == []

    @pytest.mark.parametrize(("docker", "images"), [("os", ["image web:1"]), ("none", [])])
    def test_images_need_an_engine(
        self, made: OfflineBundle, docker: str, images: list[str], monkeypatch: pytest.MonkeyPatch
    ) -> None:
        run, source = Looked(monkeypatch, "h2"), BundleSource(made.path)
        run.cluster = replace(run.cluster, docker=DockerSettings(source=docker))
        source.gather_packages(cast(Any, run), STEPS)
        found = source.wrap_steps(STEPS)[-1].resources(run.cluster, run.cluster.host("h2"), run.facts["h2"])
        assert [item.id for item in found] == [*images, "cleanup of uploaded files"]

    def test_its_images_are_protected_from_pruning(self, made, monkeypatch):
        run, source = Looked(monkeypatch, "h2"), BundleSource(made.path)
        run.cluster = replace(run.cluster, tasks=replace(run.cluster.tasks, image_retention="7days"))
        images, arguments = source.wrap_steps(STEPS)[-1], (run.cluster, run.cluster.host("h2"), run.facts["h2"])
        assert images.resources(*arguments) == []  # nothing is deleted on a host that was not surveyed

        source.gather_packages(cast(Any, run), STEPS)
        _, protection, _ = images.resources(*arguments)
        assert protection.apply.startswith("docker tag web:1 mesosctl-bundle:")

    def test_the_file_is_not_needed_where_nothing_is_installed(self, monkeypatch: pytest.MonkeyPatch) -> None:
        run, source = Looked(monkeypatch, "h2"), BundleSource(Path("missing.tar"))
        source.gather_packages(cast(Any, run), make_start_steps())
        for step in source.wrap_steps([])[:1]:
            assert step.resources(run.cluster, run.alive[0], run.facts["h2"]) == []
        with pytest.raises(MesosctlError, match=r"missing\.tar"):
            source.gather_packages(cast(Any, run), STEPS)

    def test_a_repair_installs_its_packages_alone(self, made: OfflineBundle, monkeypatch: pytest.MonkeyPatch) -> None:
        run, source = Looked(monkeypatch, "h2", "missing a", "package a"), BundleSource(made.path)
        repair = Step(Stage("repair", "Repairs", ()), lambda *of: [Packages(names=("a",), manager="apt")])
        source.gather_packages(cast(Any, run), [repair])
        (sent,) = deliveries(source, run)
        assert sent.name == "1 package of the bundle (0 MB)"

    def test_a_damaged_part_is_found_before_anything_changes(
        self, made: OfflineBundle, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        made.path.write_bytes(made.path.read_bytes().replace(b"aaaa", b"aaxa", 1))
        source = BundleSource(made.path)
        source.gather_packages(cast(Any, Looked(monkeypatch, "h2")), STEPS)
        with pytest.raises(RefusedError, match="damaged"):
            source.gather_packages(cast(Any, Looked(monkeypatch, "h2", "missing a", "package a")), STEPS)

    def test_packages_come_from_the_bundle_alone(self, made: OfflineBundle) -> None:
        packages = Packages(names=("a",), manager="apt")
        step = Step(tasks.get_stage("packages"), lambda cluster, host, facts: [packages])
        parts, software, images = BundleSource(made.path).wrap_steps([step])
        (found,) = software.resources(cluster(), cluster().hosts[0], requirements.make_fresh_host_facts(SYSTEM))
        assert isinstance(found, Packages)
        assert found.local_source == "/var/lib/mesosctl/source"
        assert (parts.stage.name, images.stage.name) == ("bundle", "images")

    @pytest.mark.parametrize(
        ("lines", "system", "why"),
        [
            (["missing docker.io"], SYSTEM, r"h2: it lacks docker.io \(Docker engine\)"),
            (
                ["missing ca-certificates", "conflict a : Depends: c"],
                SYSTEM,
                "h2: it lacks ca-certificates",
            ),
            (["conflict a : Depends: c"], SYSTEM, "conflict with those on the host: a : Depends: c"),
            ([], requirements.parse_system("debian:13", "x86_64"), "for debian:12 x86_64, not debian:13 x86_64"),
        ],
    )
    def test_a_bundle_that_lacks_something(
        self, made: OfflineBundle, monkeypatch: pytest.MonkeyPatch, lines: list[str], system: TargetSystem, why: str
    ) -> None:
        source = BundleSource(made.path)
        with pytest.raises(RefusedError, match=why) as refused:
            source.gather_packages(cast(Any, Looked(monkeypatch, "h2", *lines, system=system)), STEPS)
        assert "mesosctl bundle create INVENTORY --os debian:1" in str(refused.value)
        error = Problem("package-source", ("h2",), "unreachable")
        assert source.adjust_preflight_result(error).severity is Severity.ERROR

    @pytest.mark.parametrize(
        ("system", "address", "dropped"),
        [(SYSTEM, "debian bookworm stable", 4), (ROCKY, "centos/9/$basearch/stable", 3)],
    )
    def test_repositories_go_into_the_bundle_instead(self, system: TargetSystem, address: str, dropped: int) -> None:
        mesos = MesosPackages(("mesos",), "https://mirror.example", "https://mirror.example/key")
        wanted = cluster(docker=DockerSettings(source="docker"), distribution=mesos)
        assert [each.address for each in requirements.list_extra_repositories(wanted, system)] == [
            f"{wanted.docker.repository}/linux/{address}",
            mesos.repository,
        ]
        [step] = [each for each in STEPS if each.stage.name == "packages"]
        online, offline = (
            {item.id for item in each.resources(wanted, wanted.host("h2"), requirements.make_fresh_host_facts(system))}
            for each in (step, BundleSource(Path()).wrap_steps([step])[1])
        )
        assert len(online - offline) == dropped
        assert not [name for name in offline if re.search(r"signing key|\.list$|\.repo$", name)]

    def test_a_host_that_no_bundle_is_for(self, made: OfflineBundle, monkeypatch: pytest.MonkeyPatch) -> None:
        source, rocky = BundleSource(made.path), TargetSystem("rocky:8", "", "x86_64", "", manager="dnf")
        with pytest.raises(RefusedError, match=r"h2: there are no bundles for rocky:8 x86_64") as refused:
            source.gather_packages(cast(Any, Looked(monkeypatch, "h2", system=rocky)), STEPS)
        assert "a mirror" in str(refused.value)
        error = Problem("package-source", ("h2",), "unreachable")
        assert "a mirror" in source.adjust_preflight_result(error).fix

    def test_the_preflight_check_asks_the_bundle(self, made: OfflineBundle) -> None:
        error = Problem("package-source", ("h1",), "unreachable")
        assert BundleSource(made.path).adjust_preflight_result(error).severity is Severity.OK


class TestTarballs:
    def test_come_from_the_bundle(self, made: OfflineBundle, tmp_path: Path) -> None:
        digest = hashlib.sha256(b"zk").hexdigest()
        tarball = Tarball("https://mirror.example/zk.tar.gz", digest)
        wanted = cluster(state_dir=tmp_path / "state", zookeeper=Zookeeper(tarball=tarball))
        BundleSource(made.path).provide_tarballs(wanted)
        assert (tmp_path / "state" / "downloads" / digest).read_bytes() == b"zk"

    def test_that_the_bundle_lacks_are_named(self, made: OfflineBundle, tmp_path: Path) -> None:
        tarball = Tarball("https://mirror.example/zk.tar.gz", "0" * 64)
        with pytest.raises(RefusedError, match=r"the tarball of zookeeper.tarball"):
            BundleSource(made.path).provide_tarballs(
                cluster(state_dir=tmp_path / "state", zookeeper=Zookeeper(tarball=tarball))
            )


def test_show_and_verify(made: OfflineBundle) -> None:
    run = CliRunner().invoke
    shown = run(command, ["show", str(made.path)]).output
    assert "debian:12 x86_64: 2 packages" in shown
    assert "image web:1" in shown
    document = json.loads(run(command, ["show", str(made.path), "-o", "json"]).output)
    assert document["images"][0]["name"] == "web:1"
    assert "is complete: 5 files" in run(command, ["verify", str(made.path)]).output
