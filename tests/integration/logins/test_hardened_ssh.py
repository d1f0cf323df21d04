"""Hardened settings of a real sshd and sudo on this machine: they work, or the message has the line that helps."""

import os
import re
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from mesosctl.ansible.inventory import AnsibleInventory
from mesosctl.model import Host
from mesosctl.model.ssh import SshClient
from mesosctl.transport.host_key_scan import State, scan
from tests.integration.sshd import SSHD, Sshd, make_cluster, make_key, user
from tests.integration.transports import Open, client, failure, key, make_sshd, output, refusal, transport

__all__ = ["client", "key", "make_sshd", "transport"]

pytestmark = pytest.mark.skipif(os.geteuid() != 0 or SSHD is None, reason="needs root and openssh-server")

MakeSshd = Callable[..., Sshd]


def public(private: Path) -> str:
    return Path(f"{private}.pub").read_text()


def sign(authority: Path, private: Path, options: str) -> Path:
    subprocess.run(["ssh-keygen", "-q", "-s", authority, "-I", "test", *options.split(), f"{private}.pub"], check=True)
    return Path(f"{private}-cert.pub")


def reconfigure(server: Sshd, first_lines: str) -> None:
    server.stop()
    server.options = f"{first_lines}\n{server.options}"
    server.start()


def openssh_logs_in(state: Path, host: Host) -> bool:
    """Whether the command line of `mesosctl ssh` and Ansible works."""
    inventory = AnsibleInventory(make_cluster(state, host))
    inventory.write_known_hosts()
    return subprocess.run([*inventory.ssh_command(host), "true"], stdin=subprocess.DEVNULL).returncode == 0


def test_curve25519_works_under_its_standard_name(transport: Open, make_sshd: MakeSshd, key: Path) -> None:
    server = make_sshd("one", options="KexAlgorithms sntrup761x25519-sha512@openssh.com,curve25519-sha256")
    host = server.host("h", key=key)
    assert output(transport(host), host) == ["root"]


@pytest.mark.parametrize(
    "lines",
    [
        ["KexAlgorithms sntrup761x25519-sha512@openssh.com"],
        ["Ciphers chacha20-poly1305@openssh.com", "MACs umac-128-etm@openssh.com"],
    ],
)
def test_the_advised_lines_let_mesosctl_in(transport: Open, make_sshd: MakeSshd, key: Path, lines: list[str]) -> None:
    server = make_sshd("one", options="\n".join(lines))
    assert output(transport(), server.host("h", key=key)) == ["root"], "OpenSSH has these algorithms"
    host = server.host("h", key=key, client=SshClient.PARAMIKO)
    error = failure(transport(host), host)
    assert error.cause == "host-key-unsupported"
    for keyword, offered in map(str.split, lines):
        assert f"{keyword}: the host offers {offered}, mesosctl offers " in error.what
    reconfigure(server, "\n".join(re.findall("`(.*?)`", error.fix or "")))
    assert output(transport(host), host) == ["root"]


@pytest.fixture
def agent(transport: Open, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    socket = tmp_path / "agent"
    with subprocess.Popen(["ssh-agent", "-D", "-a", socket], stdout=subprocess.PIPE) as process:
        assert process.stdout
        process.stdout.readline()
        monkeypatch.setenv("SSH_AUTH_SOCK", str(socket))
        yield
        process.terminate()


@pytest.mark.usefixtures("agent", "client")
@pytest.mark.parametrize("kind", ["rsa", "ecdsa", "ed25519"])
def test_a_certificate_in_the_agent_logs_in(transport: Open, make_sshd: MakeSshd, tmp_path: Path, kind: str) -> None:
    authority, private = make_key(tmp_path / "authority"), make_key(tmp_path / "user", kind=kind)
    sign(authority, private, "-n root")
    subprocess.run(["ssh-add", "-q", private], check=True)
    host = make_sshd("one", options=f"TrustedUserCAKeys {authority}.pub").host("h")
    assert output(transport(host), host) == ["root"]


@pytest.mark.usefixtures("client")
@pytest.mark.parametrize("kind", ["rsa", "ecdsa", "ed25519"])
def test_an_authority_vouches_for_a_host(
    transport: Open, make_sshd: MakeSshd, key: Path, tmp_path: Path, kind: str
) -> None:
    authority, server = make_key(tmp_path / "authority", kind=kind), make_sshd("one", host_key=kind)
    reconfigure(server, f"HostCertificate {sign(authority, server.key, '-h -n 127.0.0.1')}")
    (tmp_path / "home/.ssh/known_hosts").write_text(f"@cert-authority 127.0.0.* {public(authority)}")
    host = server.host("h", pinned=False, key=key)
    assert output(transport(host), host) == ["root"]
    assert openssh_logs_in(tmp_path / "state", host)
    (finding,) = scan(make_cluster(tmp_path / "state", host), [host])
    assert (finding.state, finding.key and finding.key.text) == (State.KNOWN, server.public_key)


@pytest.mark.usefixtures("client")
@pytest.mark.parametrize(
    ("options", "known_hosts", "reason"),
    [
        ("-h -n other.example", "@cert-authority * {authority}", "is for other.example, not 127.0.0.1"),
        ("-h -V 20200101:20200102", "@cert-authority * {authority}", "has expired"),
        ("-h -V +1d:+2d", "@cert-authority * {authority}", "is not valid yet"),
        ("-h", "@cert-authority * {other}", "another CA"),
        ("-h", "@cert-authority * {authority}@revoked 127.0.0.1 {authority}", "revoked CA"),
        ("-h", "@cert-authority * {authority}@revoked * {host}", "marks as revoked"),
        ("-h", "@cert-authority *.example {authority}", "is not known"),
        ("-h", "* {authority}", "CHANGED"),
        ("", "@cert-authority * {host}", "presents no certificate"),
    ],
)
def test_a_certificate_that_proves_nothing_is_refused(
    transport: Open, make_sshd: MakeSshd, key: Path, tmp_path: Path, options: str, known_hosts: str, reason: str
) -> None:
    authority, server = make_key(tmp_path / "authority"), make_sshd("one")
    if options:
        reconfigure(server, f"HostCertificate {sign(authority, server.key, options)}")
    lines = known_hosts.format(authority=public(authority), other=public(key), host=public(server.key))
    (tmp_path / "home/.ssh/known_hosts").write_text(lines)
    assert reason in failure(transport(), server.host("h", pinned=False, key=key)).what


@pytest.mark.usefixtures("client")
@pytest.mark.parametrize("block", ["Host 127.0.0.1", "Match final host 127.0.0.1"])
def test_a_key_is_found_under_its_alias_in_the_configured_file(
    transport: Open, make_sshd: MakeSshd, key: Path, tmp_path: Path, block: str
) -> None:
    server, config = make_sshd("one"), tmp_path / "config"
    config.write_text(f"{block}\n  HostKeyAlias Web-1\n  UserKnownHostsFile {tmp_path}/absent {tmp_path}/known\n")
    host = server.host("h", pinned=False, key=key, config=config)
    (tmp_path / "known").write_text(f"web-1 {public(key)}")
    assert failure(transport(host), host).cause == "host-key-changed"
    (tmp_path / "known").write_text(f"web-1 {server.public_key}\n")
    assert output(transport(host), host) == ["root"]
    assert openssh_logs_in(tmp_path / "state", host)


def test_noexec_of_sudo_is_named_with_the_line_that_lifts_it(transport: Open, make_sshd: MakeSshd, key: Path) -> None:
    with user("mesosctl-noexec", "unused", "Defaults:USER noexec\nUSER ALL=(ALL) NOPASSWD: ALL") as name:
        host = make_sshd("one").host("h", key=key, user=name, sudo=True)
        error = refusal(transport, host)
        assert error.cause == "sudo-refused"
        with Path(f"/etc/sudoers.d/{name}").open("a") as rules:
            rules.write(re.findall("`(.*?)`", error.fix or "")[0] + "\n")
        assert output(transport(host), host) == ["root"]
