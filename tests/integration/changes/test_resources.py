"""Every kind of resource on a real host, as its program does it: set, set again, drift, take back, fail.

The programs run in both shells that `sh` is on the supported systems.
"""

import dataclasses
import hashlib
import io
import itertools
import subprocess
import tarfile
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import pytest

from mesosctl.engine import rolling
from mesosctl.engine.failure_causes import classify_failure
from mesosctl.engine.scripts import TELL, render_script
from mesosctl.facts import make_typical_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.package_sources import SourceFacts
from mesosctl.inspection import package_sources
from mesosctl.lab import Lab
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.report import Status
from mesosctl.operations.upgrade.package_versions import HostPackages, PackageVersion, parse_answer
from mesosctl.resources.program import (
    APPLY,
    PACKAGE_BY_CONFFILE,
    PLAN,
    RESTARTS,
    Lock,
    Mode,
    assemble_program,
    compile_program,
)
from mesosctl.resources.reader import ResultReader
from mesosctl.resources.types import (
    Account,
    Archive,
    Block,
    Command,
    Directory,
    File,
    FileReverted,
    Link,
    PackageProgram,
    Packages,
    PackageVersions,
    Resource,
    Service,
    ServiceRemoved,
    SettingLine,
)
from mesosctl.tasks.common import former_version
from mesosctl.tasks.packages import balancers

REVERT = Mode(write=True, revert=True)
NONCE = "f00dcafe"
AWKWARD = 'it\'s a "test" with $HOME `id` \\n %s \\\\ ~ * ü 日\n\ttab\n\nno newline at the end'


@dataclasses.dataclass(frozen=True)
class Box:
    """The host under test, and the shell that stands for sh."""

    lab: Lab
    shell: str

    def run(self, resources: Sequence[Resource], mode: Mode, **options: object) -> ResultReader:
        arguments = {"nonce": NONCE, "step_timeout": 300, **options}
        return self.program(compile_program(resources, mode, **arguments), resources, mode)  # type: ignore[arg-type]

    def program(self, text: str, resources: Sequence[Resource], mode: Mode) -> ResultReader:
        done = self.lab.exec("h1", [self.shell, "-s"], stdin=text.encode())
        reader = ResultReader(resources, NONCE, mask=str)
        for line in done.stdout.decode().splitlines():
            reader.read_line(line)
        assert reader.failed or reader.locked or reader.complete, done.stderr.decode()
        assert not done.stderr or reader.failed, done.stderr.decode()
        return reader

    def stream(self, resources: Sequence[Resource], mode: Mode, started: Callable[[int, str], None]) -> None:
        """Run a program that must succeed, and tell of its steps as they begin."""
        reader = ResultReader(resources, NONCE, mask=str, started=started)
        command = self.lab.docker.command("exec", "-i", self.lab.host("h1").container, self.shell, "-s")
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
            assert process.stdin
            assert process.stdout
            process.stdin.write(compile_program(resources, mode, nonce=NONCE, step_timeout=300))
            process.stdin.close()
            for line in process.stdout:
                reader.read_line(line.rstrip("\n"))
        assert reader.complete, reader.failed

    def statuses(self, resources: Sequence[Resource], mode: Mode, **options: object) -> list[str]:
        reader = self.run(resources, mode, **options)
        assert reader.failed is None, reader.failed
        return [str(reader.results[index].status) for index in range(len(resources))]

    def sh(self, script: str) -> str:
        done = self.lab.exec("h1", ["sh", "-c", script])
        assert done.returncode == 0, done.stderr.decode()
        return done.stdout.decode()

    def snapshot(self, folder: str) -> str:
        return self.sh(
            f"cd {folder} && find . -printf '%y %m %u:%g %p %l\\n' | sort; find . -type f | sort | xargs -r sha256sum"
        )


@pytest.fixture(params=["dash", "bash"])
def box(request: pytest.FixtureRequest, plain_host: Lab) -> Box:
    box = Box(plain_host, request.param)
    box.sh("rm -rf /srv/t /var/lib/mesosctl /run/mesosctl.lock; mkdir /srv/t")
    return box


def example(base: str = "/srv/t") -> list[Resource]:
    return [
        Directory(path=f"{base}/conf", mode="0750", owner="daemon", group="daemon"),
        File(path=f"{base}/conf/new", content=AWKWARD, mode="0640", group="daemon"),
        File(path=f"{base}/there", content="ours\n", mode="0600"),
        File(path=f"{base}/deep/er/file", content="", mode="0644"),
        Block(path=f"{base}/shared", name="proxy", content="a = 'b'\n$c"),
        Block(path=f"{base}/fresh", name="proxy", content="only us"),
        SettingLine(path=f"{base}/setting", key="SELINUX", value="permissive"),
        Link(path=f"{base}/link", target=f"{base}/there"),
        Command(
            name="a marker",
            check=f"test -e {base}/marker",
            apply=f"touch {base}/marker",
            revert=f"rm {base}/marker",
        ),
    ]


def prepare(box: Box) -> str:
    box.sh(
        "cd /srv/t; printf 'theirs\\n' >there; chmod 0604 there; chown daemon there;"
        "printf 'first\\nlast' >shared; chmod 0664 shared; printf '# c\\nSELINUX = enforcing\\nSELINUX=x\\n' >setting"
    )
    return box.snapshot("/srv/t")


def test_files_are_read_again_after_an_earlier_resource_has_changed_them(box: Box) -> None:
    first, second = (File(path=f"/srv/t/{name}", content="ours") for name in ("first", "second"))
    box.run([first, second], APPLY)
    spoil = Command(name="spoil", check="[ -e /srv/t/done ]", apply="echo theirs >/srv/t/second && : >/srv/t/done")
    assert box.statuses([first, spoil, second], APPLY) == ["ok", "changed", "changed"]
    assert box.statuses([first, spoil, second], APPLY) == ["ok"] * 3


def test_set_again_and_take_back(box: Box) -> None:
    before = prepare(box)
    wanted = example()
    assert box.statuses(wanted, PLAN) == ["pending"] * len(wanted)
    assert box.snapshot("/srv/t") == before, "a dry run writes nothing"
    assert box.sh("ls /var/lib").count("mesosctl") == 0

    assert box.statuses(wanted, APPLY) == ["changed"] * len(wanted)
    assert box.statuses(wanted, APPLY) == ["ok"] * len(wanted)
    assert box.statuses(wanted, PLAN) == ["ok"] * len(wanted)
    assert box.sh("cat /srv/t/conf/new") == AWKWARD
    assert box.sh("stat -c '%a %U:%G' /srv/t/conf /srv/t/conf/new /srv/t/there /srv/t/shared").split("\n")[:4] == [
        "750 daemon:daemon",
        "640 root:daemon",
        "600 root:root",
        "664 root:root",
    ]
    assert box.sh("cat /srv/t/shared") == ("first\nlast\n# BEGIN mesosctl proxy\na = 'b'\n$c\n# END mesosctl proxy\n")
    assert box.sh("cat /srv/t/setting") == "# c\nSELINUX=permissive\nSELINUX=x\n"
    assert box.sh("find /srv/t -name '*mesosctl-new*'") == ""

    assert box.statuses(wanted, dataclasses.replace(REVERT, write=False)) == ["pending"] * len(wanted)
    # the folder went with its last file
    assert box.statuses(wanted, REVERT) == ["ok"] + ["changed"] * (len(wanted) - 1)
    assert box.snapshot("/srv/t") == before
    assert set(box.statuses(wanted, REVERT)) == {"ok"}


def test_drift_is_seen_with_a_diff_and_put_right(box: Box) -> None:
    prepare(box)
    wanted = example()
    box.run(wanted, APPLY)
    box.sh("cd /srv/t; echo hand >>there; chmod 0777 conf/new; sed -i s/only/ONLY/ fresh; rm link; ln -s /x link")
    plan = box.run(wanted, PLAN)
    pending = {plan.resources[i].id for i, result in plan.results.items() if result.status is Status.PENDING}
    assert pending == {"file /srv/t/there", "file /srv/t/conf/new", "block proxy in /srv/t/fresh", "link /srv/t/link"}
    assert plan.results[2].diff.splitlines()[2:] == ["@@ -1,2 +1 @@", " ours", "-hand"]
    assert "+only us" in plan.results[5].diff.splitlines()
    assert plan.results[1].message == "mode and owner 777 root:daemon become 640 root:daemon"
    assert box.statuses(wanted, APPLY).count("changed") == 4
    assert box.statuses(wanted, PLAN) == ["ok"] * len(wanted)


def test_notes_of_a_later_release_are_left_alone(box: Box) -> None:
    """And so is everything else: not even the lock is taken."""
    box.sh("mkdir -p /var/lib/mesosctl; echo 3 >/var/lib/mesosctl/format")
    before = box.snapshot("/var/lib/mesosctl"), box.snapshot("/srv/t")
    lock = Lock(run="r1", control_machine="c1", seconds=60, owner="me")
    for mode, options in ((PLAN, {}), (APPLY, {"lock": lock}), (REVERT, {"lock": lock})):
        found = box.run(example(), mode, **options)
        assert found.locked == "/var/lib/mesosctl is in format 3, which this release of mesosctl does not support"
    assert (box.snapshot("/var/lib/mesosctl"), box.snapshot("/srv/t")) == before
    box.sh("[ ! -e /run/mesosctl.lock ]")


def test_the_host_logs_what_a_run_changes(box: Box) -> None:
    prepare(box)
    wanted = [
        File(path="/srv/t/there", content="it's ours\n"),
        Command(name="it's a marker", check="false", apply="false"),
    ]
    first = Lock(run="r1", control_machine="c1", seconds=60, owner="anna@c1", action="bootstrap")
    assert box.run(wanted, APPLY, lock=first).failed
    box.run(wanted[:1], APPLY, lock=dataclasses.replace(first, run="r2"), unlock=True)
    box.run(wanted[:1], REVERT, lock=dataclasses.replace(first, run="r3", action="reset"), unlock=True)
    lines = [line.split("\t") for line in box.sh("cat /var/lib/mesosctl/changes").splitlines()]
    assert [line[1:] for line in lines] == [
        ["r1", "anna@c1", "bootstrap", "file /srv/t/there"],
        ["r3", "anna@c1", "reset", "file /srv/t/there"],
    ]
    assert abs(int(lines[0][0]) - time.time()) < 3600
    assert box.sh("stat -c %a /var/lib/mesosctl/changes") == "600\n"


def test_foreign_lines_stay_when_a_block_changes_or_goes(box: Box) -> None:
    box.sh("printf 'one\\n' >/srv/t/shared")
    block = Block(path="/srv/t/shared", name="keys", content="ssh-ed25519 AAAA/+= me|you")
    box.run([block], APPLY)
    box.sh("echo two >>/srv/t/shared")
    box.run([dataclasses.replace(block, content="other")], APPLY)
    assert box.sh("cat /srv/t/shared") == "one\ntwo\n# BEGIN mesosctl keys\nother\n# END mesosctl keys\n"
    assert box.statuses([dataclasses.replace(block, content="")], APPLY) == ["changed"]
    assert box.sh("cat /srv/t/shared") == "one\ntwo\n"


def test_a_block_for_one_user_closes_the_file_until_it_goes(box: Box) -> None:
    box.sh("printf 'theirs\n' >/srv/t/shared; chmod 0664 /srv/t/shared")
    before = box.snapshot("/srv/t")
    block = Block(path="/srv/t/shared", name="proxy", content="secret", mode="0600")
    assert box.statuses([block], APPLY) == ["changed"]
    assert box.sh("stat -c %a /srv/t/shared") == "600\n"
    box.sh("chmod 0640 /srv/t/shared")
    assert box.run([block], PLAN).results[0].message == "mode 640"
    assert box.statuses([block], APPLY) == ["changed"]
    assert box.statuses([block], PLAN) == ["ok"]
    assert box.statuses([dataclasses.replace(block, content="")], APPLY) == ["changed"]
    assert box.snapshot("/srv/t") == before


def test_a_block_without_its_end_is_left_alone(box: Box) -> None:
    block = Block(path="/srv/t/shared", name="keys", content="x")
    box.run([block], APPLY)
    box.sh("sed -i '/END/d' /srv/t/shared; echo precious >>/srv/t/shared")
    reader = box.run([block], APPLY)
    assert reader.failed
    assert "directly below mesosctl's lines" in reader.failed.message
    assert "precious" in box.sh("cat /srv/t/shared")


def test_files_that_are_no_longer_declared_are_restored(box: Box) -> None:
    prepare(box)
    box.run(example(), APPLY)
    gone = [
        FileReverted(path="/srv/t/there"),
        FileReverted(path="/srv/t/deep/er/file"),
        FileReverted(path="/srv/t/never"),
    ]
    assert box.statuses(gone, APPLY) == ["changed", "changed", "ok"]
    assert box.sh("cat /srv/t/there; stat -c %a /srv/t/there") == "theirs\n604\n"
    assert box.sh("ls /srv/t").count("deep") == 0


def test_a_symbolic_link_is_written_through(box: Box) -> None:
    box.sh("cd /srv/t; mkdir real; echo old >real/file; ln -s real/file alias")
    box.run([File(path="/srv/t/alias", content="new\n")], APPLY)
    assert box.sh("readlink /srv/t/alias; cat /srv/t/real/file") == "real/file\nnew\n"


def test_a_link_to_a_device_is_replaced_and_the_device_is_left_alone(box: Box) -> None:
    box.sh("cd /srv/t; mknod -m 666 null c 1 3; for name in file empty block; do ln -s null $name; done")
    wanted = [
        File(path="/srv/t/file", content="new\n"),
        File(path="/srv/t/empty", content=""),
        Block(path="/srv/t/block", name="test", content="new\n"),
    ]
    assert box.statuses(wanted, APPLY) == ["changed"] * 3
    assert box.statuses(wanted, APPLY) == ["ok"] * 3
    assert box.sh("cd /srv/t; stat -c '%F %a' null; find . -type l") == "character special file 666\n"
    assert box.statuses(wanted, REVERT) == ["changed"] * 3
    assert box.sh("ls -A /srv/t") == "null\n"


def test_the_first_failure_ends_the_host_and_names_itself(box: Box) -> None:
    box.sh("mkdir -p /srv/t/folder")
    wanted = [
        File(path="/srv/t/a", content="a"),
        File(path="/srv/t/folder", content="not a file"),
        File(path="/srv/t/b", content="b"),
    ]
    reader = box.run(wanted, APPLY)
    assert reader.failed
    assert reader.failed.message == "/srv/t/folder is a directory"
    assert [result.resource for result in reader.list_skipped()] == ["file /srv/t/a", "file /srv/t/b"]
    assert box.sh("ls -A /srv/t") == "folder\n", "no temporary file is left"


def test_a_full_disk_leaves_the_old_file(box: Box) -> None:
    box.sh("mkdir /srv/t/small; mount -t tmpfs -o size=16k none /srv/t/small; echo old >/srv/t/small/file")
    try:
        reader = box.run([File(path="/srv/t/small/file", content="x" * 100_000)], APPLY)
        assert reader.failed
        assert "No space left on device" in reader.failed.message
        assert box.sh("cat /srv/t/small/file; ls -A /srv/t/small") == "old\nfile\n"
    finally:
        box.sh("umount /srv/t/small")


def test_a_cut_off_program_does_nothing(box: Box) -> None:
    text = compile_program([File(path="/srv/t/a", content="a")], APPLY, nonce=NONCE, step_timeout=5)
    done = box.lab.exec("h1", [box.shell, "-s"], stdin=text[: text.rindex("main </dev/null")].encode())
    assert done.stdout == b""
    assert box.sh("ls -A /srv/t") == ""


def test_archive(box: Box, tmp_path: Path) -> None:
    def tarball(version: str, prefix: str = "") -> Archive:
        buffer = io.BytesIO()
        with tarfile.open(fileobj=buffer, mode="w:gz") as tar:
            info = tarfile.TarInfo(f"{prefix}zk-{version}/bin/run")
            info.size = len(version)
            tar.addfile(info, io.BytesIO(version.encode()))
        digest = hashlib.sha256(buffer.getvalue()).hexdigest()
        box.sh("mkdir -p /var/lib/mesosctl/upload /var/lib/mesosctl/original /var/lib/mesosctl/dirty")
        box.lab.exec("h1", ["sh", "-c", f"cat >/var/lib/mesosctl/upload/{digest}"], stdin=buffer.getvalue())
        return Archive(source=tmp_path, sha256=digest, path="/srv/t/opt/zk", owner="daemon", group="daemon")

    first, second = tarball("1"), tarball("2", prefix="./")
    assert box.statuses([first], APPLY) == ["changed"]
    assert box.statuses([first], APPLY) == ["ok"]
    box.sh("cd /srv/t/opt/zk; mkdir bin/__pycache__; touch bin/__pycache__/run.pyc")
    assert box.run([first], PLAN).notes == []
    for edit in ("printf 9 >bin/run", "chmod o+w bin/run", "chown root bin/run", "rm bin/run"):
        box.sh(f"cd /srv/t/opt/zk; {edit}")
        assert "delete /srv/t/opt/zk/.mesosctl-archive" in box.run([first], PLAN).notes[0], edit
        box.sh("rm /srv/t/opt/zk/.mesosctl-archive")
        first = tarball("1")
        assert box.statuses([first], APPLY) == ["changed"]
        assert box.run([first], PLAN).notes == []
    # What a power cut left of a release that 0.5.0 had just unpacked.
    box.sh("find /srv/t/opt/zk -type f ! -name .mesosctl-archive -exec truncate -s 0 {} +")
    assert box.statuses([tarball("1")], APPLY) == ["changed"]
    assert box.sh("cat /srv/t/opt/zk/bin/run") == "1"
    assert box.statuses([second], APPLY) == ["changed"]
    assert box.sh("cat /srv/t/opt/zk/bin/run; stat -c %U /srv/t/opt/zk/bin/run; ls /srv/t/opt") == "2daemon\nzk\n"
    box.sh(f"echo broken >/var/lib/mesosctl/upload/{first.sha256}")
    reader = box.run([first], APPLY)
    assert reader.failed
    assert "another SHA-256" in reader.failed.message
    assert box.statuses([second], REVERT) == ["changed"]
    assert box.sh("ls -A /srv/t") == ""


def test_the_files_of_a_former_version_return(box: Box, tmp_path: Path) -> None:
    """Changed, new and removed ones, with the host's notes on them; only what has read them restarts."""

    def archive(content: str) -> Archive:
        path = tmp_path / f"{content}.tar"
        with tarfile.open(path, "w") as tar:
            (tmp_path / "program").write_text(content)
            tar.add(tmp_path / "program", "release/program")
        sha256 = hashlib.sha256(path.read_bytes()).hexdigest()
        box.lab.exec("h1", ["sh", "-c", f"cat >/var/lib/mesosctl/upload/{sha256}"], stdin=path.read_bytes())
        return Archive(source=path, sha256=sha256, path="/srv/t/programs", notify=("server",))

    box.sh("cd /srv/t && echo theirs >there && echo theirs >real && ln -s real through")
    box.sh("cd /var/lib && mkdir mesosctl && cd mesosctl && mkdir upload original dirty")
    first, second = archive("old"), archive("new")
    facts = dataclasses.replace(make_typical_facts("debian"), releases=frozenset({(first.path, first.sha256)}))
    old = [
        File(path="/srv/t/there", content="old\n", mode="0600", notify=("server",)),
        File(path="/srv/t/through", content="old\n"),
        File(path="/srv/t/deep/gone", content="old\n", notify=("agent",)),
        File(path="/srv/t/same", content="same\n", notify=("idle",)),
        Link(path="/srv/t/current", target="deep", notify=("agent", "server")),
        first,
    ]
    new = [
        File(path="/srv/t/there", content="new\n", mode="0644", notify=("server",)),
        File(path="/srv/t/through", content="new\n"),
        FileReverted(path="/srv/t/deep/gone", notify=("agent",)),
        File(path="/srv/t/same", content="same\n", notify=("idle",)),
        Link(path="/srv/t/current", target="deeper", notify=("agent", "server")),
        File(path="/srv/t/fresh/er/new", content="new\n", notify=("agent",)),
        second,
    ]
    back = former_version.make_restore_commands(["agent", "server", "idle"])

    box.statuses(old, APPLY)
    before, notes = box.snapshot("/srv/t"), sorted(box.sh("cat /var/lib/mesosctl/manifest").splitlines())
    assert box.statuses([former_version.make_save_command(new, facts, {})], APPLY) == ["changed"]
    box.statuses(new, APPLY)
    assert box.statuses([former_version.make_save_command(new, facts, {})], APPLY) == ["ok"], (
        "only what came first is kept"
    )
    box.sh("rm -f /var/lib/mesosctl/dirty/*")
    assert box.statuses(back, PLAN) == ["pending", "pending", "ok", "pending"]
    assert box.statuses(back, APPLY) == ["changed", "changed", "ok", "changed"]
    assert box.snapshot("/srv/t") == before
    assert sorted(box.sh("cat /var/lib/mesosctl/manifest").splitlines()) == notes
    assert box.sh("ls /var/lib/mesosctl/dirty").split() == ["agent", "server"]
    assert box.statuses(back, APPLY) == ["ok"] * 4
    assert box.statuses([former_version.make_discard_command()], APPLY) == ["changed"]
    assert box.statuses(back, PLAN) == ["ok"] * 4, "there is nothing to return to"


def test_account(box: Box) -> None:
    box.sh("userdel testzk 2>/dev/null || true")
    account = Account(name="testzk", home="/srv/t")
    assert box.statuses([account], PLAN) == ["pending"]
    assert box.statuses([account], APPLY) == ["changed"]
    assert box.statuses([account], APPLY) == ["ok"]
    assert box.sh("getent passwd testzk | cut -d: -f6,7; id -gn testzk") == "/srv/t:/usr/sbin/nologin\ntestzk\n"
    box.sh("userdel theirzk; groupdel theirzk; useradd -g users -M theirzk")
    box.run([Account(name="theirzk", home="/"), Directory(path="/srv/t/zk", owner="theirzk", group="theirzk")], APPLY)
    assert box.sh("stat -c %U:%G /srv/t/zk; id -gn theirzk") == "theirzk:theirzk\nusers\n"


UNIT = """[Unit]
StartLimitIntervalSec=0
[Service]
ExecStart=/bin/sh -c 'cp /srv/t/conf /srv/t/read; exec sleep 1000'
[Install]
WantedBy=multi-user.target
"""


def service_example(content: str) -> list[Resource]:
    return [
        File(path="/srv/t/conf", content=content, notify=("testd",)),
        File(path="/etc/systemd/system/testd.service", content=UNIT, notify=("testd",)),
        Service(name="testd", ready="cmp -s /srv/t/conf /srv/t/read", member="echo leader"),
    ]


def test_service_restarts_only_when_what_it_reads_changed(box: Box) -> None:
    def process() -> str:
        return box.sh("systemctl show -p MainPID --value testd")

    def is_restart_foreseen(*files: Resource) -> bool:
        return rolling.read_member_state(box.run([*files, Service(name="testd", port=1)], RESTARTS)).restarts

    try:
        assert box.statuses(service_example("1"), PLAN) == ["pending"] * 3
        assert box.statuses(service_example("1"), APPLY) == ["changed"] * 3
        first = process()
        assert box.statuses(service_example("1"), APPLY) == ["ok"] * 3
        assert process() == first
        plan = box.run(service_example("2"), PLAN)
        assert plan.results[2].message == "restart"
        assert plan.members == box.run(service_example("2"), RESTARTS).members == {2: "leader"}
        assert not is_restart_foreseen(service_example("1")[0])
        assert is_restart_foreseen(service_example("2")[0])
        # an interrupted run wrote the file and did not come to the service
        box.run(service_example("2")[:1], APPLY)
        assert is_restart_foreseen()
        assert box.statuses(service_example("2"), APPLY) == ["ok", "ok", "changed"]
        assert process() != first
        assert box.sh("cat /srv/t/read; systemctl is-enabled testd") == "2enabled\n"
        for drift, repair in (("disable", "enable"), ("stop", "start")):
            box.sh(f"systemctl {drift} testd")
            assert box.run(service_example("2"), APPLY).results[2].message == repair
        assert box.statuses(service_example("2"), REVERT) == ["changed"] * 3
        assert box.sh("systemctl is-active testd || true") == "inactive\n"
    finally:
        box.sh("systemctl stop testd 2>/dev/null; rm -f /etc/systemd/system/testd.service; systemctl daemon-reload")


def test_a_service_that_would_not_start_at_boot_is_repaired(box: Box) -> None:
    unit = File(path="/lib/systemd/system/testd.service", content=UNIT)
    service = Service(name="testd")
    repairs = {
        "systemctl mask testd": "unmask",
        "systemctl mask --now testd": "unmask and start",
        "systemctl mask --runtime --now testd": "unmask and start",
        "systemctl disable testd; systemctl enable --runtime testd": "enable",
    }
    try:
        box.run([unit, service], APPLY)
        for drift, repair in repairs.items():
            box.sh(drift)
            assert [box.run([service], mode).results[0].message for mode in (PLAN, APPLY)] == [repair, repair]
            assert box.sh("systemctl is-active testd; systemctl is-enabled testd") == "active\nenabled\n"
    finally:
        links = "/etc/systemd/system/testd.service /run/systemd/system/testd.service"
        box.sh(f"rm -f {links}; systemctl disable --now testd; systemctl disable --runtime testd; rm -f {unit.path}")
        box.sh("systemctl daemon-reload")


@pytest.mark.slow
@pytest.mark.parametrize("needs_socket", [True, False])
def test_a_masked_socket_is_unmasked_only_if_its_service_needs_it(box: Box, needs_socket: bool) -> None:
    requirement = "[Unit]\nRequires=testd.socket\n" if needs_socket else ""
    units = [
        File(path="/lib/systemd/system/testd.service", content=requirement + UNIT),
        File(path="/lib/systemd/system/testd.socket", content="[Socket]\nListenStream=/run/testd.sock\n"),
    ]
    try:
        box.run(units, APPLY)
        box.sh("systemctl enable testd; systemctl mask testd.socket")
        messages = [box.run([Service(name="testd")], mode).results[0].message for mode in (PLAN, APPLY)]
        assert messages == ["unmask and start" if needs_socket else "start"] * 2
    finally:
        box.sh("systemctl unmask testd.socket; systemctl disable --now testd.socket testd")
        box.sh("rm /lib/systemd/system/testd.*; systemctl daemon-reload")


def test_a_drop_in_is_named_and_kept(box: Box) -> None:
    folder = "/etc/systemd/system/testd.service.d"
    try:
        box.sh(f"mkdir {folder}; touch {folder}/own.conf")
        notes = box.run([Service(name="testd", only_if_installed=True)], APPLY).notes
        assert notes == [f"{folder}/own.conf is not mesosctl's, and overrides the unit"]
        assert box.sh(f"ls {folder}") == "own.conf\n"
    finally:
        box.sh(f"rm -rf {folder}")


def test_a_service_that_is_started_by_others_is_only_enabled(box: Box) -> None:
    unit = File(path="/etc/systemd/system/testd.service", content=UNIT, notify=("testd",))
    service = Service(name="testd", start=False, ready="false")
    look = "systemctl is-active testd; systemctl is-enabled testd; true"
    try:
        assert box.statuses([unit, service], PLAN) == ["pending", "pending"]
        assert box.statuses([unit, service], APPLY) == ["changed", "changed"]
        assert box.sh(look) == "inactive\nenabled\n"
        assert box.statuses([unit, service], APPLY) == ["ok", "ok"]
        box.sh("systemctl start testd")
        assert box.statuses([unit, service], APPLY) == ["ok", "ok"], "one that runs is not waited for"
        assert box.statuses([unit, service], REVERT) == ["changed", "changed"]
        assert "inactive" in box.sh(look)
    finally:
        box.sh("systemctl stop testd 2>/dev/null; rm -f /etc/systemd/system/testd.service; systemctl daemon-reload")


def test_a_service_that_is_no_longer_wanted(box: Box) -> None:
    unit = File(path="/etc/systemd/system/testd.service", content=UNIT)
    gone: list[Resource] = [ServiceRemoved(name="testd", manager="systemd"), FileReverted(path=unit.path)]
    look = "systemctl is-active testd; systemctl is-enabled testd; true"
    try:
        assert box.statuses(gone, APPLY) == ["ok", "ok"]
        box.sh(f"cat >{unit.path} <<'E'\n{UNIT}\nE\nsystemctl daemon-reload; systemctl start testd")
        assert box.statuses(gone, APPLY) == ["ok", "ok"], "one of somebody else's is left alone"
        box.sh("systemctl stop testd; rm " + unit.path)
        box.run([unit, Service(name="testd", start=False)], APPLY)
        box.sh("systemctl start testd")
        plan = box.run(gone, PLAN)
        assert [result.message for result in plan.results.values()] == ["stop and disable", "remove"]
        assert box.statuses(gone, APPLY) == ["changed", "changed"]
        assert box.sh(look).startswith("inactive\n")
        assert "enabled" not in box.sh(look)
        assert box.statuses(gone, APPLY) == ["ok", "ok"]
    finally:
        box.sh("systemctl stop testd 2>/dev/null; rm -f /etc/systemd/system/testd.service; systemctl daemon-reload")


def test_a_service_that_was_not_ready_before_a_restart_must_only_keep_running(box: Box) -> None:
    unit = File(path="/etc/systemd/system/testd.service", content=UNIT, notify=("testd",))
    ending = UNIT.replace("exec sleep", "exit 7;").replace("[Service]", "[Service]\nRestart=always\nRestartSec=1")
    service = Service(name="testd", start=False, ready="false", ready_timeout=600)
    try:
        box.run([dataclasses.replace(unit, content=UNIT + "# before\n"), service], APPLY)
        box.sh("systemctl start testd")
        assert box.statuses([unit, service], APPLY) == ["changed", "changed"]
        reader = box.run([dataclasses.replace(unit, content=ending), service], APPLY)
        assert reader.failed
        assert "the service keeps exiting" in reader.failed.message
        assert reader.failed.cause == "keeps-ending"
        assert box.run([service], PLAN).results[0].message == "restart", "it is meant to run, and still has to be"
        alone = dataclasses.replace(service, needs="true", ready_timeout=1)
        reader = box.run([dataclasses.replace(unit, content=UNIT + "# after\n"), alone], APPLY)
        assert reader.failed, "it waits for no other"
        assert reader.failed.message.startswith("not ready within 1 seconds")
        assert box.statuses([unit, service], REVERT) == ["changed", "changed"]
        assert box.sh("systemctl is-active testd || true") == "inactive\n"
    finally:
        box.sh("systemctl stop testd 2>/dev/null; rm -f /etc/systemd/system/testd.service; systemctl daemon-reload")


def test_service_that_keeps_ending_is_given_up(box: Box) -> None:
    text = UNIT.replace("exec sleep", "echo bad-luck; exit 7;").replace("[Service]", "[Service]\nRestart=always")
    wanted = [
        File(path="/etc/systemd/system/testd.service", content=text),
        Service(name="testd", ready="false", ready_timeout=600),
    ]
    try:
        reader = box.run(wanted, APPLY)
        assert reader.failed
        assert "the service keeps exiting" in reader.failed.message
        assert reader.failed.cause == "keeps-ending"
        assert "\nbad-luck" in reader.failed.message, "what it said last"
    finally:
        box.sh("systemctl stop testd 2>/dev/null; rm -f /etc/systemd/system/testd.service; systemctl daemon-reload")


def test_service_that_does_not_come_up_says_why(box: Box) -> None:
    wanted = [
        File(path="/etc/systemd/system/testd.service", content=UNIT.replace("exec sleep", "echo bad-luck; exit 7;")),
        Service(name="testd", ready="false", ready_timeout=1),
    ]
    try:
        reader = box.run(wanted, APPLY)
        assert reader.failed
        assert "not ready within 1 seconds" in reader.failed.message
        assert "bad-luck" in reader.failed.message
    finally:
        box.sh("systemctl stop testd 2>/dev/null; rm -f /etc/systemd/system/testd.service; systemctl daemon-reload")


def test_a_service_that_only_reads_is_never_started(box: Box) -> None:
    absent = Service(name="nothere", only_if_installed=True)
    assert box.statuses([absent], APPLY) == ["skipped"]
    assert box.statuses([absent], PLAN, dirty=frozenset({"nothere"})) == ["skipped"]


def test_a_service_that_only_reads_comes_back_after_a_failed_restart(box: Box) -> None:
    unit = File(path="/etc/systemd/system/testd.service", content=UNIT, notify=("testd",))
    bad = dataclasses.replace(unit, content=UNIT.replace("[Service]", "[Service]\nExecStartPre=/bin/false"))
    service = Service(name="testd", only_if_installed=True, start=False)
    try:
        box.run([unit], APPLY)
        box.sh("systemctl daemon-reload; systemctl start testd")
        assert box.run([bad, service], APPLY).failed
        assert box.run([unit, service], PLAN).results[1].message == "restart"
        assert box.statuses([unit, service], APPLY) == ["changed", "changed"]
        box.sh("systemctl is-active testd && systemctl stop testd")
        assert box.statuses([bad, service], APPLY) == ["changed", "ok"], "somebody has stopped it"
        assert box.statuses([bad], REVERT) == ["changed"]
    finally:
        box.sh("systemctl stop testd 2>/dev/null; rm -f /etc/systemd/system/testd.service; systemctl daemon-reload")


def test_packages(box: Box) -> None:
    box.sh("apt-get -y -q remove hello >/dev/null 2>&1 || true")
    package = Packages(names=("hello", "sed"), manager="apt")
    assert box.statuses([package], PLAN) == ["pending"]
    assert box.statuses([package], APPLY) == ["changed"]
    assert box.statuses([package], APPLY) == ["ok"]
    assert box.sh("hello") == "Hello, world!\n"
    version = box.sh("dpkg-query -W -f '${Version}' hello")
    assert box.statuses([Packages(names=(f"hello={version}",), manager="apt")], PLAN) == ["ok"]
    assert box.statuses([Packages(names=("hello=0.1-1",), manager="apt")], PLAN) == ["pending"]
    assert box.statuses([package], REVERT) == ["changed"]
    assert box.sh("dpkg -s sed | grep Status") == "Status: install ok installed\n", "was there before"
    reader = box.run([Packages(names=("no-such-package-at-all",), manager="apt")], APPLY)
    assert reader.failed
    assert "Unable to locate package" in reader.failed.message


def test_a_block_that_has_lost_its_first_line_is_reported(box: Box) -> None:
    block = next(resource for resource in example() if isinstance(resource, Block))
    assert box.run([block], APPLY).notes == box.run([block], PLAN).notes == []

    box.sh(f"sed -i /BEGIN/d {block.path}")
    for mode in (APPLY, REVERT):
        [note] = box.run([block], mode).notes
        assert "mesosctl's old settings above it" in note


ONE_SHELL = pytest.mark.parametrize("box", ["dash"], indirect=True)
"""For what is the package manager's work."""
OWN_SOURCE = """
mkdir -p /srv/aside /srv/t/packages && mv /etc/apt/sources.list* /var/lib/apt/lists /srv/aside
mkdir -p /etc/apt/sources.list.d /var/lib/apt/lists/partial && cd /srv/t/packages
package() {  # NAME FIELD [VERSION]
	mkdir -p $1/DEBIAN
	printf '%s\\n' "Package: $1" "Version: ${3:-1}" 'Architecture: all' 'Maintainer: x <x@e.org>' 'Description: x' \\
		"$2" >$1/DEBIAN/control
	dpkg-deb -b $1 $1-$3.deb && cat $1/DEBIAN/control - >>Packages <<END
Filename: ./$1-$3.deb
Size: $(stat -c %s $1-$3.deb)
SHA256: $(sha256sum $1-$3.deb | cut -d ' ' -f 1)

END
}
package ours 'Conflicts: theirs'
package theirs 'Section: misc'
package needy 'Depends: ours'
install -D /bin/true other/usr/sbin/other
package other 'Provides: virtual (= 1)'
echo 'deb [trusted=yes] file:/srv/t/packages ./' >/etc/apt/sources.list
apt-get update
"""


@pytest.fixture
def source(box: Box) -> Iterator[None]:
    """Packages come from a folder of the host only: `ours`, `theirs`, which excludes it, `needy`, which needs it,
    and `other`."""
    box.sh(OWN_SOURCE)
    yield
    box.sh("dpkg --purge needy other ours theirs; rm -r /etc/apt/sources.list* /var/lib/apt/lists")
    box.sh("mv /srv/aside/sources.list* /etc/apt; mv /srv/aside/lists /var/lib/apt; rmdir /srv/aside")


OURS = Packages(names=("ours",), manager="apt")
STATUS = "dpkg-query -W -f '${db:Status-Status}'"


def listed(*names: str) -> Packages:
    return Packages(names=names, manager="apt", belongs_to_site=True)


@ONE_SHELL
def test_a_listed_package_removes_nothing_and_needs_its_exact_name(box: Box, source: None) -> None:
    assert box.statuses([listed("theirs", "virtual")], APPLY) == ["changed"]
    assert box.statuses([listed("theirs", "virtual")], PLAN) == ["ok"]
    for name, message in (("ours", "would remove other packages, theirs"), ("othe.", "Unable to locate package othe.")):
        failed = box.run([dataclasses.replace(listed(name), may_remove=("theirs",))], APPLY).failed
        assert failed
        assert message in failed.message


@pytest.mark.slow
@ONE_SHELL
@pytest.mark.parametrize(("own_name", "listed_name"), list(itertools.product(("ours", "needy"), repeat=2)))
def test_a_listed_package_stays_in_every_order(box: Box, source: None, own_name: str, listed_name: str) -> None:
    own = Packages(names=(own_name,), manager="apt")
    for steps in itertools.permutations([(own, APPLY), (listed(listed_name), APPLY), (own, REVERT)]):
        for resource, mode in (*steps, (own, REVERT)):
            box.statuses([resource], mode)
        assert box.sh(f"{STATUS} {listed_name}; apt-mark showauto {listed_name}") == "installed", steps
        box.sh("apt-get -y purge needy ours; rm -r /var/lib/mesosctl")


@ONE_SHELL
def test_an_installation_removes_only_what_it_may(box: Box, source: None) -> None:
    box.sh("apt-get -y install theirs")
    for resource in (OURS, dataclasses.replace(OURS, may_remove=("another",))):
        reader = box.run([resource], APPLY)
        assert reader.failed
        assert reader.failed.message.startswith("cannot install ours: it would remove other packages, theirs")
        assert "ours" not in box.sh("cat /var/lib/mesosctl/manifest"), "a reset must not remove what others install"
    accepted = dataclasses.replace(OURS, may_remove=("theirs",))
    assert box.run([accepted], PLAN).results[0].message == "install ours and remove theirs"
    assert box.sh(f"{STATUS} theirs") == "installed"
    assert box.statuses([accepted], APPLY) == ["changed"]
    assert box.sh(f"{STATUS} ours") == "installed"


@pytest.mark.slow
@ONE_SHELL
def test_only_the_holds_that_prevent_an_installation_are_reported(box: Box, source: None) -> None:
    box.sh("apt-mark hold ours theirs")
    try:
        for name in ("ours", "needy"):
            assert "'apt-mark unhold ours'" in box.run([listed(name)], APPLY).results[0].message
        assert box.statuses([listed("other")], APPLY) == ["changed"]
    finally:
        box.sh("apt-mark unhold ours theirs")


@pytest.mark.slow
@ONE_SHELL
def test_the_repository_that_a_package_adds_is_read_before_the_next_installation(box: Box, source: None) -> None:
    box.sh("""
        cd /srv/t/packages && mkdir ../company && sed -i 's/^Version: 1/Version: 2/' ours/DEBIAN/control
        dpkg-deb -b ours ../company/ours.deb && cd ../company
        { cat ../packages/ours/DEBIAN/control; echo Filename: ./ours.deb; echo Size: $(stat -c %s ours.deb)
          echo SHA256: $(sha256sum <ours.deb | cut -d ' ' -f 1); } >Packages
        echo 'deb [trusted=yes] file:/srv/t/company ./' >/etc/apt/sources.list.d/company.list
    """)
    box.statuses([dataclasses.replace(listed("other"), notify=("apt-lists",)), listed("ours")], APPLY)
    assert box.sh("dpkg-query -W ours").split() == ["ours", "2"]


DISC_AND_DEAD_SOURCES = """
cd /srv/t/packages && mkdir ../gone
sed 's/^Version: 1/Version: 2/' Packages >../gone/Packages
echo 'deb [trusted=yes] copy:/srv/t/gone ./' >/etc/apt/sources.list.d/more.list
apt-get update && rm -r ../gone
echo 'deb [trusted=yes] cdrom:[Debian DVD 1]/ ./' >>/etc/apt/sources.list.d/more.list
sed '/^$/q; s/^Version: 1/Version: 3/' Packages >/var/lib/apt/lists/Debian%20DVD%201_._Packages
apt-cache policy ours | grep 'Candidate: 3'
"""


@ONE_SHELL
@pytest.mark.parametrize("name", ["ours", "other"], ids=["newest on the disc", "newest on the dead source"])
def test_packages_come_from_the_sources_that_work(box: Box, source: None, name: str) -> None:
    box.sh(DISC_AND_DEAD_SOURCES)
    reader = box.run([Packages(names=(name,), manager="apt")], APPLY)

    assert reader.failed is None
    assert box.sh(f"dpkg-query -W {name}").split() == [name, "1"]
    assert sorted(note.split()[3] for note in reader.notes) == ["cdrom:", "copy:/srv/t/gone"]
    assert "mesosctl" not in box.sh("ls /var/lib/apt")


@ONE_SHELL
def test_a_program_is_copied_out_of_a_package_that_stays_uninstalled(box: Box, source: None) -> None:
    program = PackageProgram(names=("other",), manager="apt", path="/srv/t/copy/other")
    failed = box.run([dataclasses.replace(program, names=("unknown",))], APPLY).failed
    assert failed
    assert failed.message.startswith("cannot download unknown")
    assert "copy" not in box.sh("ls /srv/t")

    # What an interrupted run leaves.
    box.sh("mkdir -p /srv/t/copy/download && echo half | tee /srv/t/copy/download/old.deb /srv/t/copy/other.new")
    box.sh(DISC_AND_DEAD_SOURCES)
    assert [box.statuses([program], mode) for mode in (PLAN, APPLY, APPLY)] == [["pending"], ["changed"], ["ok"]]
    assert box.sh(f"{program.path} && ls /srv/t/copy") == "other\n"
    assert box.sh("dpkg --get-selections other 2>/dev/null; ls /usr/sbin/other 2>/dev/null; true") == ""


@ONE_SHELL
def test_apt_decides_which_sources_work(box: Box, source: None) -> None:
    def ask() -> SourceFacts:
        host = Host(name="h1", address="127.0.0.1", roles=frozenset({Role.AGENT}))
        cluster = Cluster(name="c", hosts=(host,), path=Path("inventory.yaml"), state_dir=Path("state"))
        variables = package_sources.build_variables(cluster, host, make_typical_facts("debian"))
        script = render_script("inspection/package_sources.sh", variables | {"names": "sed ours unknown"})
        answer = PrintedValues("x")
        for line in box.sh(assemble_program([TELL, script], nonce="x", write=False)).splitlines():
            answer.add_line(line)
        return package_sources.parse_answer(answer)

    box.sh(DISC_AND_DEAD_SOURCES)
    more = "/etc/apt/sources.list.d/more.list"
    box.sh(f"echo 'deb http://joe:secret@127.0.0.1:1/vendor stable main' >>{more}")
    list_files = "find /var/lib/apt /var/cache/apt /var/log/apt /var/tmp -type f -printf '%p %T@\\n'"
    before = box.sh(list_files)

    sources = ask()
    assert [(result.place, result.address, bool(result.error)) for result in sources.own] == [
        ("/etc/apt/sources.list:1", "file:/srv/t/packages", False),
        (f"{more}:1", "copy:/srv/t/gone", True),
        (f"{more}:2", "cdrom://Debian DVD 1", True),
        (f"{more}:3", "http://127.0.0.1:1/vendor", True),
    ]
    assert (sources.unavailable_packages, sources.error) == (("unknown",), "")
    assert box.sh(list_files) == before

    box.sh(f"echo nonsense >{more}")
    assert f"line 1 in source list {more}" in ask().error


CONFFILE = "/etc/ours.conf"


@ONE_SHELL
@pytest.mark.parametrize(
    "resource", [Block(path=CONFFILE, name="a", content="mine"), File(path=CONFFILE, content="mine")]
)
@pytest.mark.parametrize("history", ["new", "created by 0.7", "stuck"])
def test_a_package_can_be_installed_after_its_conffile(
    box: Box, monkeypatch: pytest.MonkeyPatch, resource: Resource, history: str
) -> None:
    control = "Package: ours\nVersion: 1\nArchitecture: all\nMaintainer: x <x@e.org>\nDescription: x"
    box.sh(
        f"cd /srv/t && mkdir -p ours/DEBIAN ours/etc && echo '{control}' >ours/DEBIAN/control && "
        f"echo {CONFFILE} >ours/DEBIAN/conffiles && echo packaged >ours{CONFFILE} && dpkg-deb -b ours"
    )
    install = "dpkg -i /srv/t/ours.deb </dev/null"
    if history != "new":
        box.statuses([resource], APPLY)
    if history == "stuck":
        assert "conffile prompt" in box.sh(f"! {install} 2>&1")

    monkeypatch.setitem(PACKAGE_BY_CONFFILE, CONFFILE, "ours")
    planned = box.run([resource], PLAN).results[0]
    assert (planned.status, bool(planned.diff)) == (Status.PENDING, history == "new")
    assert box.statuses([resource], APPLY) == ["changed"]
    if history != "stuck":
        box.sh(install)
    assert box.sh(f"{STATUS} ours") == "installed"
    assert box.statuses([resource], PLAN) == ["ok"]

    assert box.statuses([resource], REVERT) == ["changed"]
    assert box.sh(f"grep -H . {CONFFILE}*; dpkg-divert --list {CONFFILE}") == f"{CONFFILE}:packaged\n"
    box.sh("dpkg --purge ours")


def early(name: str, *notify: str) -> Packages:
    return Packages(names=(name,), manager="apt", may_go_early=True, notify=notify)


def test_later_packages_share_a_transaction_and_keep_their_own_results(box: Box, source: None) -> None:
    box.sh("rm -f /var/log/apt/history.log")
    resources = [OURS, Packages(names=("needy",), manager="apt"), early("other", "testd"), early("sed")]
    assert box.statuses(resources, PLAN) == ["pending", "pending", "pending", "ok"]
    results = box.run(resources, APPLY).results
    assert [result.message for result in results.values()] == ["install ours", "install needy", "install other", ""]
    assert box.sh("sed -n 's/^Commandline.*--no-remove //p' /var/log/apt/history.log") == "ours other\nneedy\n"
    assert box.sh("ls /var/lib/mesosctl/dirty") == "testd\n"
    assert box.statuses(resources, REVERT) == ["changed", "changed", "changed", "ok"]


@ONE_SHELL
def test_a_later_package_that_cannot_be_installed_fails_its_own_resource(box: Box, source: None) -> None:
    reader = box.run([OURS, early("unknown")], APPLY)
    assert [result.status for result in reader.results.values()] == [Status.CHANGED, Status.FAILED]
    assert box.sh("grep ^package /var/lib/mesosctl/manifest") == "package ours\n"


@ONE_SHELL
def test_a_transaction_that_takes_too_long_names_all_its_packages(box: Box, source: None) -> None:
    box.sh("printf '#!/bin/sh\\nexit 124\\n' | install /dev/stdin /usr/local/bin/apt-get")  # as `timeout` ends
    failed = box.run([OURS, early("other")], APPLY, step_timeout=5).failed
    box.sh("rm /usr/local/bin/apt-get")
    assert failed
    assert failed.message.startswith("cannot install ours other within 5 seconds (--step-timeout)")
    assert "package" not in box.sh("cat /var/lib/mesosctl/manifest")


@ONE_SHELL
def test_packages_that_others_need_are_not_removed(box: Box, source: None) -> None:
    assert box.statuses([OURS], APPLY) == ["changed"]
    box.sh("apt-get -y install needy")
    assert box.run([OURS], REVERT).notes == ["ours stays, because it is needed by needy"]
    box.sh("apt-mark auto needy")  # as if it were left from other software
    assert box.statuses([OURS], REVERT) == ["changed"]


PACKAGE_WITH_UNIT = """
cd /srv/t/packages && mkdir -p ours/lib/systemd/system
printf '[Install]\\nWantedBy=multi-user.target\\n' >ours/lib/systemd/system/ours.service
dpkg-deb -b ours unit.deb && dpkg -i unit.deb
DPKG_MAINTSCRIPT_PACKAGE=ours deb-systemd-helper enable ours.service
"""


@ONE_SHELL
def test_a_package_stays_once_the_site_has_enabled_its_service(box: Box, source: None) -> None:
    both = Packages(names=("ours", "other"), manager="apt")
    box.statuses([both], APPLY)
    box.sh(PACKAGE_WITH_UNIT)
    assert box.run([both], dataclasses.replace(REVERT, write=False)).results[0].message == "remove ours other"

    box.sh("touch -d yesterday /var/lib/systemd/deb-systemd-helper-enabled/*/ours.service; systemctl reenable ours")
    reader = box.run([both], REVERT)
    box.sh("DPKG_MAINTSCRIPT_PACKAGE=ours deb-systemd-helper purge ours.service")
    assert reader.results[0].message == "remove other"
    assert reader.notes == ["ours stays installed, because ours.service has been enabled since mesosctl installed it"]
    assert "package" not in box.sh("cat /var/lib/mesosctl/manifest")


@ONE_SHELL
def test_haproxy_stays_enabled_once_the_site_has_enabled_it(box: Box) -> None:
    cluster = Cluster(name="c", hosts=(), path=Path("inventory.yaml"), state_dir=Path("state"))
    host = Host(name="h1", address="h1", roles=frozenset({Role.INGRESS}))
    haproxy = balancers.resources(cluster, host, make_typical_facts("debian"))
    box.statuses(haproxy, APPLY)
    assert box.sh("systemctl is-enabled haproxy || :") == "disabled\n"

    box.sh("touch -d yesterday /var/lib/systemd/deb-systemd-helper-enabled/*/haproxy.service; systemctl enable haproxy")
    statuses = box.statuses(haproxy, PLAN) + box.statuses(haproxy, APPLY)
    box.sh("dpkg --purge haproxy")
    assert statuses == ["ok"] * 4


@ONE_SHELL
def test_packages_get_another_version_and_others_keep_theirs(box: Box, source: None) -> None:
    def version(text: str) -> PackageVersions:
        return PackageVersions(versions=(("ours", text),), manager="apt", notify=("testd",))

    def ask() -> HostPackages:
        answer = PrintedValues("x")
        head = render_script("operations/upgrade/package_versions.sh", {"manager": "apt", "wanted": "ours="})
        for line in box.sh(assemble_program([TELL, head], nonce="x", write=False)).splitlines():
            answer.add_line(line)
        return parse_answer(answer)

    box.statuses([OURS], APPLY)
    package = "cd /srv/t/packages" + OWN_SOURCE.partition("cd /srv/t/packages")[2].partition("package ours")[0]
    box.sh(f"{package}package ours 'Section: misc' 2; package needy 'Depends: ours (= 2)' 2")
    lists = box.sh("ls -l /var/lib/apt/lists")
    offered = PackageVersion(name="ours", installed="1", wanted="2", offered=("2", "1"))
    assert ask() == HostPackages(versions=(offered,))
    assert box.sh("ls -l /var/lib/apt/lists") == lists, "the host keeps its package lists"
    assert box.sh("ls /var/lib/apt | grep mesosctl || :") == ""

    assert box.run([version("2")], PLAN).results[0].message == "ours 1 becomes 2"
    assert box.statuses([version("2")], APPLY) == ["changed"], "also if the package lists are older"
    assert box.sh("ls /var/lib/mesosctl/dirty") == "testd\n"
    assert box.statuses([version("2")], APPLY) == ["ok"]
    box.sh("apt-get -y install needy")
    failed = box.run([version("1")], APPLY).failed
    assert failed
    assert "other packages" in failed.message
    box.sh("dpkg --purge needy")
    assert box.statuses([version("1")], APPLY) == ["changed"]
    box.statuses([version("2")], APPLY)
    pinned = dataclasses.replace(OURS, names=("ours=2",))
    assert box.statuses([pinned], REVERT) == ["changed"], "it was installed here, in whatever version"
    assert "package" not in box.sh("cat /var/lib/mesosctl/manifest")


@ONE_SHELL
@pytest.mark.parametrize("path", ["/var/lib/apt/lists/lock", "/var/lib/dpkg/lock-frontend"])
def test_another_package_manager_is_waited_for(box: Box, source: None, path: str) -> None:
    """As on a host that has just booted, where apt-daily and unattended-upgrades are at work."""
    box.run([], APPLY)
    box.sh("touch /var/lib/mesosctl/dirty/apt-lists")
    hold = f"import fcntl, time; f = open('{path}', 'w'); fcntl.lockf(f, 2); print(flush=True); time.sleep(999)"
    command = box.lab.docker.command("exec", box.lab.host("h1").container, "python3", "-c", hold)
    waits = []

    def started(index: int, wait: str) -> None:
        waits.append(wait.partition(" (")[0])
        if wait.startswith("waits"):
            box.sh("pkill -f '[f]cntl.lockf'")

    with subprocess.Popen(command, stdout=subprocess.PIPE) as holder:
        assert holder.stdout
        holder.stdout.readline()
        late = box.run([OURS], APPLY, step_timeout=0).failed
        box.sh("touch /var/lib/mesosctl/dirty/apt-lists")  # that attempt may have updated the lists
        box.stream([OURS], APPLY, started)
    assert list(filter(None, waits)) == ["reading the package sources", "waits for python3"]
    assert late
    assert "another package manager has the lock: python3 (process " in late.message
    assert classify_failure("h1", late).cause == "package-lock"
    assert box.sh(f"{STATUS} ours") == "installed"


REJECTED = {
    "/etc/apt/sources.list.d/t.list": ("deb http://x", "Malformed entry"),
    "/etc/apt/apt.conf.d/99t": ('Acquire::Retries "1"', "Extra junk at end of file"),
    "/etc/sudoers.d/t": ("anna may do it", "syntax error"),
    "/etc/systemd/system/t.service": ("[Service]\nUser=root", "Service has no ExecStart"),
    "/etc/systemd/system/cron.service.d/t.conf": ("[Service]\nwords", "Missing '='"),
    "/etc/profile.d/t.sh": ("if", "yntax error"),
}
"""Files that a shared tool reads, with content that the tool rejects, and what it says."""


@pytest.mark.parametrize("path", REJECTED)
def test_a_file_that_its_tool_rejects_stays_as_it_was(box: Box, path: str) -> None:
    content, words = REJECTED[path]
    folder = path.rpartition("/")[0]
    look = f"cat {path} 2>&1; ls -A {folder} /var/lib/mesosctl/dirty; cat /var/lib/mesosctl/manifest"
    box.run([Directory(path=folder), File(path="/srv/t/first", content="1")], APPLY)
    before = box.sh(look)
    file = File(path=path, content=f"{content}\n", notify=("ssh",))
    for resource in (file, Block(path=path, name="t", content=content, notify=("ssh",))):
        reader = box.run([resource, File(path="/srv/t/last", content="2", notify=("ssh", "cron"))], APPLY)
        assert reader.failed
        assert reader.failed.resource == resource.id
        assert words in reader.failed.message
        assert path in reader.failed.message
        assert box.sh(look) == before
        assert box.sh("ls -A /srv/t") == "first\n"
    box.run([Directory(path=folder)], REVERT)


def test_two_keys_for_one_source(box: Box) -> None:
    """apt reads no source at all then, and every command of it fails."""
    line = "deb [signed-by=/etc/apt/keyrings/{}] http://192.0.2.1/debian bookworm stable\n"
    box.sh(f"echo '{line.format('theirs.gpg').strip()}' >/etc/apt/sources.list.d/theirs.list")
    try:
        reader = box.run([File(path="/etc/apt/sources.list.d/ours.list", content=line.format("ours.asc"))], APPLY)
        assert reader.failed
        assert "Conflicting values set for option Signed-By" in reader.failed.message
        box.sh("apt-get indextargets")
        box.sh("echo nonsense >/etc/apt/sources.list.d/theirs.list")
        reader = box.run([File(path="/etc/apt/sources.list.d/ours.list", content=line.format("ours.asc"))], APPLY)
        assert reader.failed is None, "the fault was there before"
        assert "theirs.list" in reader.notes[0]
    finally:
        box.sh("rm -f /etc/apt/sources.list.d/theirs.list /etc/apt/sources.list.d/ours.list")


def test_the_lock_of_a_host(box: Box) -> None:
    def lock(run: str, machine: str, seconds: int = 60) -> ResultReader:
        taken = Lock(run=run, control_machine=machine, seconds=seconds, owner="anna@c1")
        return box.run([File(path="/srv/t/a", content=run)], APPLY, lock=taken)

    assert not lock("run1", "c1").locked
    assert not lock("run1", "c1").locked, "renewed"
    other = lock("run2", "c2")
    assert "locked by anna@c1 (run run1)" in other.locked
    assert box.sh("cat /srv/t/a") == "run1"
    assert not lock("run3", "c1").locked, "left by a killed run of the same control machine"
    assert not lock("run4", "c1", seconds=-1).locked
    assert not lock("run5", "c2").locked, "expired"
    taken = Lock(run="run5", control_machine="c2", seconds=60, owner="bob@c2")
    box.run([], APPLY, lock=taken, unlock=True)
    assert box.sh("ls /run/mesosctl.lock 2>/dev/null || echo none") == "none\n"


def test_a_setting_that_changed_twice_goes_back_to_what_it_was(box: Box) -> None:
    before = prepare(box)
    for value in ("permissive", "disabled"):
        setting = SettingLine(path="/srv/t/setting", key="SELINUX", value=value)
        assert box.statuses([setting], APPLY) == ["changed"]
    assert box.statuses([setting], REVERT) == ["changed"]
    assert box.snapshot("/srv/t") == before
