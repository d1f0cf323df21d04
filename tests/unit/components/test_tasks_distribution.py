"""What each distribution puts on a host, and that the links into a release can be laid, moved and taken away."""

import io
import re
import subprocess
import tarfile
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Bundle, MesosPackages, MesosTarball
from mesosctl.resources.program import APPLY, PLAN, Mode, compile_program
from mesosctl.resources.types import Archive, Command, File, FileReverted, Link, Packages, Resource
from mesosctl.tasks import safety_checks
from mesosctl.tasks.marathon import configuration as marathon
from mesosctl.tasks.mesos import package as mesos_package
from mesosctl.tasks.mesos import sbin, start_scripts
from mesosctl.tasks.mesos.flags import agent_flags, master_flags
from mesosctl.tasks.mesos.python import platform_of
from mesosctl.tasks.system import java
from tests.helpers.tiers import needs

AGENT = Host(name="a", address="10.0.0.1", roles=frozenset({Role.AGENT}))
CLUSTER = Cluster(name="c", hosts=(AGENT,), path=Path("inventory.yaml"), state_dir=Path("state"))
DEBIAN, REDHAT = make_typical_facts("debian"), make_typical_facts("redhat")


def kinds(cluster: Cluster, family: str = "debian") -> dict[type[Resource], Resource]:
    """By type, without the start scripts."""
    scripts = start_scripts.install_scripts(cluster.mesos.prefix)
    found = mesos_package.resources(cluster, AGENT, make_typical_facts(family))
    return {type(item): item for item in found if item not in scripts}


def test_the_bundle_of_the_hosts_platform() -> None:
    platform = platform_of(AGENT, DEBIAN)
    assert platform
    found = kinds(replace(CLUSTER, bundles={platform: Bundle(Path("b.tar.gz"), "a" * 64)}))
    warm_up = "lib/mesosctl/bin/python3 -I -m mesosctl.runtime.precompile mesos-agent"
    assert found[Archive] == Archive(
        source=Path("b.tar.gz"), sha256="a" * 64, path=f"/opt/mesos/{'a' * 12}", warm_up=warm_up
    )
    assert found[Link] == Link(path="/opt/mesos/current", target="a" * 12, notify=("mesos-agent",)), (
        "and what runs is restarted"
    )


def test_a_tarball_is_installed_the_same_way() -> None:
    found = kinds(replace(CLUSTER, distribution=MesosTarball("/srv/mesos.tar.gz", "b" * 64)))
    assert found[Archive].source == Path("/srv/mesos.tar.gz")
    assert found[Archive].path == f"/opt/mesos/mesos-{'b' * 8}"
    assert isinstance(found[Packages], Packages)
    assert "libsvn1" in found[Packages].names, "what libmesos loads"
    assert found[File] == File(path="/etc/ld.so.conf.d/mesos.conf", content="/usr/local/lib\n"), "and who finds it"


def test_packages_of_a_repository() -> None:
    source = MesosPackages(("mesos=1.11.0-2",), "https://mirror.example/mesos bookworm main")
    apt = kinds(replace(CLUSTER, distribution=source))
    assert isinstance(apt[File], File)
    assert apt[File].content.endswith("\ndeb https://mirror.example/mesos bookworm main\n")
    assert isinstance(apt[Packages], Packages)
    assert apt[Packages].names == ("mesos=1.11.0-2",)
    assert isinstance(apt[FileReverted], FileReverted)
    assert apt[FileReverted].path == "/opt/mesos/current"
    dnf = kinds(replace(CLUSTER, distribution=replace(source, repository="https://mirror.example/el9")), "redhat")
    assert isinstance(dnf[File], File)
    assert "baseurl=https://mirror.example/el9\n" in dnf[File].content
    assert "gpgcheck" not in dnf[File].content, "the host's own setting"


def test_packages_signed_with_a_key_of_their_own() -> None:
    source = MesosPackages(("mesos",), "https://mirror.example/mesos bookworm main", "https://mirror.example/key.asc")
    apt = kinds(replace(CLUSTER, distribution=source))
    assert isinstance(apt[File], File)
    key = re.search(r"^deb \[signed-by=(/etc/apt/keyrings/mesos-\w+\.asc)\] https://", apt[File].content, re.MULTILINE)
    assert key
    dnf = kinds(replace(CLUSTER, distribution=replace(source, repository="https://mirror.example/el9")), "redhat")
    assert isinstance(dnf[File], File)
    assert dnf[File].content.endswith("\ngpgcheck=1\ngpgkey=https://mirror.example/key.asc\n")


def test_nothing_is_put_over_what_is_preinstalled() -> None:
    found = kinds(replace(CLUSTER, distribution="preinstalled"))
    assert not {Archive, Link, Packages, File} & found.keys()


def test_a_host_without_python_is_refused() -> None:
    old = replace(DEBIAN, os_version="11", pythons=(("/usr/bin/python3.9", "3.9.2"),))
    [refusal] = safety_checks.find_refusals(CLUSTER, {"a": old})
    assert (refusal.id, refusal.where) == ("mesos-python", "a")
    assert safety_checks.find_refusals(replace(CLUSTER, distribution="preinstalled"), {"a": old}) == []
    assert safety_checks.find_refusals(CLUSTER, {"a": REDHAT}) == []


@pytest.mark.parametrize(
    ("kernel", "ids"),
    [("3.10.0-1160.el7.x86_64", ["mesos-kernel"]), ("4.9.0", ["mesos-kernel"]), ("4.18.0-553.el8_10", []), ("", [])],
)
def test_the_bundled_agent_is_refused_on_an_old_kernel(kernel: str, ids: list[str]) -> None:
    facts = {"a": replace(DEBIAN, kernel=kernel)}
    assert [refusal.id for refusal in safety_checks.find_refusals(CLUSTER, facts)] == ids
    assert safety_checks.find_refusals(replace(CLUSTER, distribution="preinstalled"), facts) == []


class Prefix:
    """A prefix and releases in a folder of the test's, and the component's own command on them."""

    def __init__(self, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.folder, self.home, self.prefix = folder, folder / "opt", folder / "local"
        monkeypatch.setattr(mesos_package, "CURRENT", str(self.home / "current"))
        monkeypatch.setattr(mesos_package, "MESOS", mesos_package.MESOS._replace(source=str(self.home / "current")))
        (self.prefix / "sbin").mkdir(parents=True)

    def release(self, name: str, *programs: str) -> None:
        for program in programs:
            path = self.home / name / program
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(name)
        (self.home / "current").unlink(missing_ok=True)
        (self.home / "current").symlink_to(name)

    def run(self, mode: Mode) -> str:
        [command] = [item for item in self.links_of(CLUSTER) if isinstance(item, Command)]
        return self.statuses([command], mode)[0]

    def links_of(self, cluster: Cluster) -> list[Resource]:
        mesos = replace(cluster.mesos, prefix=str(self.prefix))
        return mesos_package.link_programs(replace(cluster, mesos=mesos), AGENT, DEBIAN)

    def statuses(self, resources: list[Resource], mode: Mode) -> list[str]:
        """What came of each resource."""
        program = compile_program(resources, mode, nonce="n", step_timeout=9)
        program = program.replace("/var/lib/mesosctl", str(self.folder / "state"))
        done = subprocess.run(["dash"], input=program, capture_output=True, text=True, check=False)
        last = {words[1]: words[2] for line in done.stdout.splitlines() if len(words := line.split()) > 2}
        return [last[str(index)] for index in range(len(resources))]

    def links(self) -> set[str]:
        return {str(path.relative_to(self.prefix)) for path in self.prefix.rglob("*") if path.is_symlink()}


@pytest.fixture
def place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Prefix:
    return Prefix(tmp_path, monkeypatch)


def test_links_follow_the_release(place: Prefix) -> None:
    (place.prefix / "sbin" / "other").symlink_to("/bin/true")
    place.release(
        "one", "sbin/mesos-master", "sbin/unrelated", "libexec/mesos/x", "etc/mesos/a.template", "lib/libmesos.so"
    )
    assert place.run(PLAN) == "pending"
    assert place.run(APPLY) == "changed"
    assert place.run(APPLY) == "ok"
    own = {"sbin/mesos-master", "libexec/mesos", "etc/mesos/a.template", "lib/libmesos.so"}
    assert place.links() == {"sbin/other", *own}
    place.release("two", "sbin/mesos-master", "bin/mesos")
    assert place.run(APPLY) == "changed"
    assert place.links() == {"sbin/other", "sbin/mesos-master", "bin/mesos"}
    assert (place.prefix / "sbin" / "mesos-master").read_text() == "two"
    assert place.run(Mode(write=True, revert=True)) == "changed"
    assert place.links() == {"sbin/other"}
    assert place.run(Mode(write=True, revert=True)) == "ok"
    assert {path.name for path in place.prefix.iterdir()} == {"sbin"}, "folders that were made are gone too"


def test_a_program_that_is_there_already_stops_it(place: Prefix) -> None:
    (place.prefix / "sbin" / "mesos-master").write_text("the operator's own")
    place.release("one", "sbin/mesos-master")
    assert place.run(APPLY) == "failed"
    assert (place.prefix / "sbin" / "mesos-master").read_text() == "the operator's own"


def test_programs_in_bin_get_links_in_sbin_and_only_those_are_removed(place: Prefix) -> None:
    (place.prefix / "bin").mkdir()
    for name in ("mesos-master", "mesos-agent"):
        (place.prefix / "bin" / name).write_text(name)
    (place.prefix / "sbin/mesos-master").symlink_to("../bin/mesos-master")
    linked, removal = sbin.link_programs(str(place.prefix)), sbin.build_link_removal(str(place.prefix))
    assert [place.statuses([linked], APPLY) for _ in range(2)] == [["changed"], ["ok"]]
    assert (place.prefix / "sbin/mesos-agent").read_text() == "mesos-agent"
    assert [place.statuses([removal], Mode(write=True, revert=True)) for _ in range(2)] == [["changed"], ["ok"]]
    assert place.links() == {"sbin/mesos-master"}


@pytest.mark.needs(needs.ROOT)
def test_apaches_start_scripts_are_replaced_and_return(place: Prefix) -> None:
    """They would leave it to systemd to start again what they have stopped."""
    own = place.prefix / "sbin/mesos-stop-cluster.sh"
    own.write_text("killall")
    place.release("one", "sbin/mesos-master", "sbin/mesos-daemon.sh", "sbin/mesos-stop-cluster.sh")
    tarball = MesosTarball("/srv/mesos.tar.gz", "b" * 64)
    found = [item for item in place.links_of(replace(CLUSTER, distribution=tarball)) if "libraries" not in item.id]
    found.remove(sbin.link_programs(str(place.prefix)))
    assert set(place.statuses(found, APPLY)) == {"changed"}
    assert set(place.statuses(found, APPLY)) == {"ok"}
    assert place.links() == {"sbin/mesos-master"}
    daemon = place.prefix / "sbin/mesos-daemon.sh"
    assert 'systemctl stop "$program.service"' in daemon.read_text()
    said = subprocess.run([str(daemon)], capture_output=True, text=True)
    assert said.stderr.startswith("usage: "), "it finds what the scripts share"
    assert "mesos-stop-masters.sh" in own.read_text()
    assert set(place.statuses(found, Mode(write=True, revert=True))) == {"changed"}
    assert [path.name for path in place.prefix.rglob("*")] == ["sbin", own.name]
    assert own.read_text() == "killall"


def test_apaches_start_scripts_give_way_to_the_bundled_runtime(tmp_path: Path) -> None:
    """Also if it comes in a tarball."""
    program = tarfile.TarInfo("mesos/sbin/mesos-master")
    text = b"exec python3 -m mesosctl.runtime.master"
    program.size = len(text)
    with tarfile.open(tmp_path / "own.tar.gz", "w:gz") as archive:
        archive.addfile(program, io.BytesIO(text))
    for distribution in ("bundled", MesosTarball(str(tmp_path / "own.tar.gz"), "b" * 64)):
        found = mesos_package.link_programs(replace(CLUSTER, distribution=distribution), AGENT, DEBIAN)
        assert FileReverted(path="/usr/local/sbin/mesos-daemon.sh") in found
        assert not [item for item in found if isinstance(item, File)]


def test_a_build_for_another_prefix_finds_its_own_files() -> None:
    cluster = replace(CLUSTER, distribution=MesosTarball("/srv/mesos.tar.gz", "b" * 64))
    assert agent_flags(cluster, AGENT)["launcher_dir"] == "/usr/local/libexec/mesos"
    assert master_flags(cluster, AGENT)["webui_dir"] == "/usr/local/share/mesos/webui"
    assert "launcher_dir" not in agent_flags(CLUSTER, AGENT)


def not_found(name: str) -> str:
    """As ldd says it of a library, and of a version of one."""
    if name.startswith("lib"):
        return f"\t{name} => not found"
    return f"mesos-agent: /lib/libc.so.6: version `{name}' not found (required by mesos-agent)"


@pytest.mark.parametrize("missing", [[], ["libsvn_subr-1.so.0", "libapr-1.so.0"], ["GLIBC_2.38"]])
def test_all_missing_libraries_are_named_at_once(missing: list[str], tmp_path: Path) -> None:
    ldd = tmp_path / "ldd"
    lines = "\n".join(["\tlibc.so.6 => /lib/libc.so.6 (0x1)", *map(not_found, missing)])
    ldd.write_text(f"#!/bin/sh\ncat <<'END'\n{lines}\nEND\n")
    (tmp_path / "ldconfig").write_text("#!/bin/sh\n")
    for program in tmp_path.iterdir():
        program.chmod(0o755)
    found = mesos_package.resources(replace(CLUSTER, distribution="preinstalled"), AGENT, DEBIAN)
    [libraries] = [item for item in found if isinstance(item, Command) and item.name == "libraries of Mesos"]
    environment = {"PATH": f"{tmp_path}:/usr/bin:/bin"}
    assert subprocess.run(["sh", "-c", libraries.check], env=environment).returncode == bool(missing)
    said = subprocess.run(["sh", "-c", libraries.apply], env=environment, capture_output=True, text=True)
    assert said.returncode == bool(missing), "the linker may only have to look again"
    assert " ".join(sorted(missing)) in said.stdout


def test_a_tarball_supplies_only_the_libraries_that_the_system_lacks(tmp_path: Path) -> None:
    release, prefix = tmp_path / "release", tmp_path / "prefix"
    for folder in (release, prefix):
        (folder / "lib").mkdir(parents=True)
    for name in ("libmesos.so", "libssl.so.1", "libcrypto.so.1", "libz.so.1"):
        (release / "lib" / name).touch()
    system = f"""ldconfig() {{ :; }}; parents() {{ :; }}
    ldd() {{
        for name in libssl.so.1 libcrypto.so.1; do
            [ -e {prefix}/lib/$name ] || {{ echo "$name => not found"; return; }}
        done
    }}
    """
    tarball = MesosTarball("mesos.tar.gz", "a" * 64)
    cluster = replace(CLUSTER, distribution=tarball, mesos=replace(CLUSTER.mesos, prefix=str(prefix)))
    links, _, libraries, *_ = mesos_package.link_programs(cluster, AGENT, DEBIAN)
    assert isinstance(links, Command)
    assert isinstance(libraries, Command)
    for script in (links.apply, libraries.apply, links.check, libraries.check):
        subprocess.run(["sh", "-c", system + script.replace(mesos_package.CURRENT, str(release))], check=True)
    assert {path.name for path in (prefix / "lib").iterdir()} == {"libmesos.so", "libssl.so.1", "libcrypto.so.1"}


class TestMarathonBesideApacheMesos:
    HOST = Host(name="m", address="10.0.0.2", roles=frozenset({Role.MARATHON}))
    BUNDLE = Bundle(Path("ours.tar.gz"), "c" * 64, "1.0")

    def resources(self, distribution: str | MesosTarball, present: str = "") -> list[Resource]:
        facts = replace(DEBIAN, mesos=replace(DEBIAN.mesos, preinstalled_runtimes={"marathon": present}))
        platform = platform_of(self.HOST, facts)
        assert platform
        cluster = replace(CLUSTER, hosts=(self.HOST,), distribution=distribution, bundles={platform: self.BUNDLE})
        return [
            *mesos_package.resources(cluster, self.HOST, facts),
            *marathon.resources(cluster, self.HOST, facts),
            *java.resources(cluster, self.HOST, facts),
        ]

    @pytest.mark.parametrize("distribution", ["preinstalled", MesosTarball("/srv/mesos.tar.gz", "b" * 64)])
    def test_the_bundled_one_is_installed(self, distribution: str | MesosTarball) -> None:
        found = self.resources(distribution)
        assert Link(path="/opt/mesos/marathon", target=self.BUNDLE.name, notify=("marathon",)) in found
        assert "programs of /opt/mesos/marathon/marathon in /usr/local/marathon" in {item.id for item in found}
        assert not any("jre" in item.id for item in found)
        [script] = [item for item in found if isinstance(item, File) and item.path.endswith("/start-marathon")]
        assert "--apache_mesos" in script.content, "these agents run images in pods"

    def test_apaches_own_is_used(self) -> None:
        found = self.resources("preinstalled", "apache")
        assert not any("/opt/mesos/marathon" in item.id for item in found)
        assert any("jre" in item.id for item in found)
        [script] = [item for item in found if isinstance(item, File) and item.path.endswith("/start-marathon")]
        assert "/usr/local/marathon/bin/marathon" in script.content, "there is no bin/start since Marathon 1.5"
        assert "--apache_mesos" not in script.content, "Apache's Marathon does not start with an unknown flag"

    def test_apaches_own_loads_the_library_of_the_prefix(self) -> None:
        cluster = replace(CLUSTER, distribution="preinstalled", mesos=replace(CLUSTER.mesos, prefix="/usr"))
        for given, path in ((None, "/usr/lib/libmesos.so"), ("/usr/lib64/libmesos.so", "/usr/lib64/libmesos.so")):
            chosen = replace(cluster, marathon=replace(cluster.marathon, native_library=given))
            [script] = [
                item
                for item in marathon.resources(chosen, self.HOST, DEBIAN)
                if isinstance(item, File) and item.path.endswith("/start-marathon")
            ]
            assert f"\nexport MESOS_NATIVE_JAVA_LIBRARY={path}\n" in script.content
