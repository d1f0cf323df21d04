"""The `host` of `mesosctl verify` answers like testinfra's own SSH backend, when both log in to the same sshd."""

import os
import tempfile
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import pytest
import testinfra
from testinfra.host import Host
from testinfra.modules import modules

from mesosctl.transport.ssh import SshTransport
from mesosctl.verify.backend import Backend, SuiteHost
from mesosctl.verify.commands import run_binary_safe, run_together
from tests.integration.sshd import Sshd, make_cluster, make_key

EVERY_BYTE = bytes(range(256))


@dataclass(frozen=True)
class Site:
    ours: Host
    theirs: Host
    sshd: Sshd
    folder: Path
    """Has files to look at; every user can enter it."""

    def path(self, name: str) -> str:
        return str(self.folder / name)


@pytest.fixture(scope="module")
def folder() -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        folder.chmod(0o755)
        (folder / "binary").write_bytes(EVERY_BYTE)
        (folder / "café menu").write_bytes("crème\r\nbrûlée\r\n".encode())
        (folder / "private").touch(0o600)
        (folder / "link").symlink_to(folder / "binary")
        yield folder


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory, folder: Path) -> Iterator[Site]:
    home = tmp_path_factory.mktemp("backends")
    key = make_key(home / "key")
    sshd = Sshd(home / "sshd", key, options="SetEnv SHLVL=2 LANG=C.UTF-8")
    (home / "known_hosts").write_text(f"[127.0.0.1]:{sshd.port} {sshd.public_key}\n")
    (home / "config").write_text(
        f"IdentityFile {key}\nUserKnownHostsFile {home}/known_hosts\nControlPath {folder}/.control\n"
    )
    theirs = testinfra.get_host(f"ssh://root@127.0.0.1:{sshd.port}", ssh_config=str(home / "config"))

    node = sshd.host("h1", key=key)
    with closing(SshTransport(make_cluster(home, node))) as transport:
        connection = transport.connect(node)
        run = partial(run_binary_safe, lambda command: run_together(connection, node.name, [command])[0])
        ours = SuiteHost(Backend(node.name, run))
        ours.backend.set_host(ours)
        yield Site(ours, theirs, sshd, folder)
    sshd.stop()


def test_sudo_changes_the_user(site: Site) -> None:
    for host in (site.theirs, site.ours):
        with host.sudo("nobody"):
            assert host.user().name == "nobody"
            assert host.run("test -r %s", site.path("private")).failed
            with pytest.raises(RuntimeError, match="Permission denied"):
                _ = host.file(site.path("private")).content
        assert host.run("test -r %s", site.path("private")).succeeded


def test_sudo_can_be_nested(site: Site) -> None:
    for host in (site.theirs, site.ours):
        with host.sudo(), host.sudo("daemon"):
            assert host.check_output("echo %s $(id -un)", "100% it's") == "100% it's daemon"


def test_an_unknown_user_runs_nothing(site: Site) -> None:
    for host in (site.theirs, site.ours):
        with host.sudo("no-such-user"):
            answer = host.run("echo ran")
        assert (answer.rc, answer.stdout) == (1, "")


def test_root_needs_no_sudo(site: Site) -> None:
    with site.ours.sudo():
        command = site.ours.backend.get_command("id -un")
    assert site.ours.check_output(f"sudo() {{ return 127; }}; {command}") == "root"


@pytest.mark.parametrize(
    "command",
    [
        "true",
        "printf 'no newline'; printf 'nor here' >&2",
        r"printf '\n\nout\n\n'; printf '\n\nerrors\n\n' >&2; exit 3",
        "cat BINARY; cat BINARY >&2",
        "seq 20000; seq 20000 >&2",
        "cat <<END\n$HOME\nEND",
        "pwd; umask # a comment",
        "exec ls /proc/self/fd",
    ],
)
def test_a_command_has_the_same_result(site: Site, command: str) -> None:
    ours, theirs = (host.run(command.replace("BINARY", site.path("binary"))) for host in (site.ours, site.theirs))
    assert (ours.rc, ours.command) == (theirs.rc, theirs.command)
    assert (ours.stdout_bytes, ours.stderr_bytes) == (theirs.stdout_bytes, theirs.stderr_bytes)


def test_a_command_leaves_nothing_to_the_next(site: Site) -> None:
    for host in (site.theirs, site.ours):
        host.run("cd /; export LEFT=over; set -e; exec >/dev/null")
        assert host.check_output('false; echo "$LEFT$PWD"') == str(Path("~root").expanduser())


def attributes(thing: object, names: str) -> dict[str, object]:
    return {name: getattr(thing, name) for name in names.split()}


QUESTIONS: dict[str, Callable[[Host, Site], object]] = {
    "addr": lambda host, _: attributes(host.addr("localhost"), "is_resolvable ipv4_addresses"),
    "command": lambda host, site: (host.command("exit 7").rc, host.check_output("cat %s", site.path("café menu"))),
    "environment": lambda host, _: {name: host.environment()[name] for name in ("HOME", "USER", "LANG")},
    "file": lambda host, site: (
        attributes(host.file(site.path("link")), "exists is_symlink linked_to user mode size sha256sum content"),
        host.file(site.path("café menu")).content_string,
        host.file(site.path("café menu")).contains("^cr.me"),
        host.file(site.path("missing")).exists,
        host.file(str(site.folder)).listdir(),
    ),
    "group": lambda host, _: attributes(host.group("root"), "exists gid members"),
    "interface": lambda host, _: (host.interface("lo").exists, "127.0.0.1" in host.interface("lo").addresses),
    "mount_point": lambda host, _: attributes(host.mount_point("/proc"), "exists filesystem options"),
    "package": lambda host, _: (host.package("sudo").version, host.package("no-such-package").is_installed),
    "process": lambda host, _: attributes(host.process.get(pid=os.getpid()), "user comm ppid"),
    "service": lambda host, _: (type(host.service("ssh")).__name__, host.service("no-such-service").is_running),
    "socket": lambda host, site: host.socket(f"tcp://127.0.0.1:{site.sshd.port}").is_listening,
    "sysctl": lambda host, _: host.sysctl("kernel.osrelease"),
    "system_info": lambda host, _: attributes(host.system_info, "type distribution release codename arch"),
    "user": lambda host, _: attributes(host.user("nobody"), "exists uid groups home shell expiration_date"),
}
NOT_COMPARED = {
    *("ansible", "salt"),  # have backends of their own
    *("block_device", "docker", "facter", "iptables", "pip", "podman", "puppet_resource", "supervisor"),
}
"""Modules that need a program or a device which this machine may lack. Like the others, they only call `host.run`."""


@pytest.mark.parametrize("module", QUESTIONS)
def test_a_module_gives_the_same_answers(site: Site, module: str) -> None:
    assert QUESTIONS[module](site.ours, site) == QUESTIONS[module](site.theirs, site)


def test_no_module_is_forgotten() -> None:
    assert set(modules) == {"sudo", *QUESTIONS, *NOT_COMPARED}
