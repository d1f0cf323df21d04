"""The transport against real sshd, sudo and ssh-agent processes on this machine."""

import io
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.model import NODE_KEY, Hardening, Host, Secret
from mesosctl.model.ssh import SshClient
from mesosctl.model.state import ClusterState
from mesosctl.resources.program import assemble_program
from mesosctl.transport import LoginMethod, TransportError
from mesosctl.transport.logins import own_login
from mesosctl.transport.ssh import SingleKeyTransport, SshConnection, SshTransport, TransportWithoutClusterKey
from tests.helpers import processes
from tests.helpers.ports import free_port
from tests.helpers.waiting import eventually
from tests.integration.sshd import SSHD, Sshd, etc_locked, make_cluster, make_key, secret, user
from tests.integration.transports import (
    Open,
    client,
    failure,
    key,
    make_sshd,
    output,
    refusal,
    ssh_agent,
    transport,
    typing,
)

__all__ = ["client", "key", "make_sshd", "transport"]  # fixtures

pytestmark = [
    pytest.mark.skipif(os.geteuid() != 0 or SSHD is None, reason="needs root and openssh-server"),
    pytest.mark.usefixtures("client"),
]


@pytest.fixture(scope="module")
def sshd(tmp_path_factory: pytest.TempPathFactory, key: Path) -> Iterator[Sshd]:
    server = Sshd(tmp_path_factory.mktemp("sshd"), key)
    yield server
    server.stop()


class TestTypedSecrets:
    def test_one_password_serves_all_hosts_and_sudo(self, transport: Open, sshd: Sshd, users: None) -> None:
        hosts = [sshd.host(f"h{number}", user="mctl-asks", sudo=True) for number in range(3)]
        assert "--ask-password" in failure(transport(), hosts[0]).fix
        with typing("typo", "se cret"), ThreadPoolExecutor() as pool:
            assert list(pool.map(lambda host: output(transport(), host), hosts)) == [["root"]] * 3

    def test_a_hosts_own_password_serves_its_login_and_sudo(self, transport: Open, sshd: Sshd) -> None:
        log_start = len(sshd.log)
        first, second = (sshd.host(name, user="mctl-own", sudo=True) for name in ("h1", "h2"))
        with user("mctl-own", "one", "USER ALL=(ALL) ALL"), typing("one", "two") as asked:
            assert output(transport(), first) == ["root"]
            with etc_locked():
                subprocess.run(["chpasswd"], input=b"mctl-own:two", check=True)
            assert output(transport(), second) == output(transport(), second) == ["root"]
        assert asked[1].endswith("another password (Enter skips it).\nPassword of mctl-own@h2")
        assert sshd.log.count("Failed password for mctl-own", log_start) == 1

    def test_a_host_that_refuses_the_inventorys_password_asks(self, transport: Open, sshd: Sshd, users: None) -> None:
        host = sshd.host("h", user="mctl-asks", sudo=True, password=secret("shared"))
        with typing("se cret"):
            assert output(transport(), host) == output(transport(), host) == ["root"]

    def test_sudo_is_restarted_if_it_allows_only_one_try(self, transport: Open, sshd: Sshd, key: Path) -> None:
        host = sshd.host("h", user="mctl-once", key=key, sudo=True, sudo_password=secret("shared"))
        with user("mctl-once", "own", "USER ALL=(ALL) ALL\nDefaults:USER passwd_tries=1"), typing("own"):
            assert output(transport(), host) == output(transport(), host) == ["root"]

    def test_sudo_is_asked_again_after_a_typo(self, transport: Open, sshd: Sshd, key: Path, users: None) -> None:
        host = sshd.host("h", user="mctl-asks", key=key, sudo=True)
        with typing("typo", "se cret") as asked:
            assert output(transport(), host) == output(transport(), host) == ["root"]
        assert asked[0] == "Sudo password of mctl-asks@h"

    @pytest.mark.parametrize(("attempts", "connections"), [(6, 2), (4, 2), (3, 3), (1, 3)])
    def test_keys_do_not_use_up_the_attempts_of_the_password(
        self,
        transport: Open,
        make_sshd: Callable[..., Sshd],
        users: None,
        tmp_path: Path,
        monkeypatch: pytest.MonkeyPatch,
        attempts: int,
        connections: int,
    ) -> None:
        """Two keys are both in the agent and in ~/.ssh, and the cluster has a third."""
        server = make_sshd("one", options=f"MaxAuthTries {attempts}\nLogLevel VERBOSE")
        keys = [make_key(tmp_path / "home/.ssh" / name) for name in ("id_ed25519", "id_ecdsa")]
        operator_key = ClusterState(tmp_path / "state").operator_key
        operator_key.parent.mkdir(exist_ok=True)
        make_key(operator_key)
        monkeypatch.setenv("SSH_AUTH_SOCK", str(tmp_path / "agent"))
        host = server.host("h", user="mctl-free")

        with ssh_agent(tmp_path / "agent", *keys), typing("pw"):
            assert output(transport(), host) == ["mctl-free"]

        refused = re.findall(r"Failed publickey .* port (\d+) .*(SHA256:\S+)", server.log)
        assert len({fingerprint for _, fingerprint in refused}) == len(refused) > 0
        assert len(set(re.findall(r"for mctl-free from \S+ port (\d+)", server.log))) <= connections

    def test_a_typed_password_proves_no_key(self, transport: Open, sshd: Sshd, users: None, tmp_path: Path) -> None:
        host = sshd.host("h", user="mctl-free")
        with typing("pw"):
            output(transport(), host)
            only_key = SingleKeyTransport(make_cluster(tmp_path / "state", host), make_key(tmp_path / "other"))
            assert failure(only_key, host).cause == "authentication"

    def test_a_default_key_with_a_passphrase(self, transport: Open, sshd: Sshd, key: Path, tmp_path: Path) -> None:
        locked = shutil.copy(key, tmp_path / "home/.ssh/id_ed25519")
        subprocess.run(["ssh-keygen", "-q", "-p", "-a", "1", "-N", "open sesame", "-f", locked], check=True)
        host = sshd.host("h")
        assert "`ssh-add`" in failure(transport(), host).fix
        assert output(transport(), sshd.host("h", passphrase=secret("open sesame"))) == ["root"]
        with typing("typo", "open sesame"):
            assert output(transport(), host) == output(transport(), host) == ["root"]

    def test_a_password_without_a_value_matters_only_if_needed(self, transport: Open, sshd: Sshd, key: Path) -> None:
        unset = Secret("env:UNSET", None)
        assert output(transport(), sshd.host("h", key=key, password=unset, passphrase=unset)) == ["root"]
        assert "(env:UNSET) has no value" in failure(transport(), sshd.host("h", password=unset)).what


class TestLogin:
    def test_root_with_a_key(self, transport: Open, sshd: Sshd, key: Path) -> None:
        host = sshd.host("h", key=key)
        assert output(transport(host), host) == ["root"]

    def test_the_connection_reports_its_method(self, transport: Open, sshd: Sshd, key: Path, users: None) -> None:
        assert transport().connect(sshd.host("h", key=key)).login_method is LoginMethod.KEY
        with_password = sshd.host("h", user="mctl-free", password=secret("pw"))
        assert transport().connect(with_password).login_method is LoginMethod.PASSWORD

    def test_key_of_the_cluster(self, transport: Open, sshd: Sshd, key: Path, tmp_path: Path) -> None:
        shutil.copy(key, tmp_path / "state/id_ed25519")
        host = sshd.host("h")
        assert output(transport(host), host) == ["root"]

    def test_default_key_of_the_user(self, transport: Open, sshd: Sshd, key: Path, tmp_path: Path) -> None:
        shutil.copy(key, tmp_path / "home/.ssh/id_ed25519")
        host = sshd.host("h")
        assert output(transport(host), host) == ["root"]

    def test_rsa_key(self, transport: Open, make_sshd: Callable[..., Sshd], tmp_path: Path) -> None:
        rsa = make_key(tmp_path / "rsa", kind="rsa")
        server = make_sshd("one", host_key="rsa")
        (server.folder / "authorized").write_text((tmp_path / "rsa.pub").read_text())
        host = server.host("h", key=rsa)
        assert output(transport(host), host) == ["root"]

    def test_encrypted_key(self, transport: Open, make_sshd: Callable[..., Sshd], tmp_path: Path) -> None:
        locked = make_key(tmp_path / "locked", passphrase="open sesame")
        server = make_sshd("one")
        (server.folder / "authorized").write_text((tmp_path / "locked.pub").read_text())
        host = server.host("h", key=locked, passphrase=secret("open sesame"))
        assert output(transport(host), host) == ["root"]
        error = failure(transport(host), server.host("h", key=locked))
        assert error.cause == "passphrase"
        assert str(locked) in error.what
        error = failure(transport(host), server.host("h", key=locked, passphrase=secret("sesame closed")))
        assert error.cause == "passphrase"
        assert "sesame closed" not in str(error)

    def test_agent(
        self, transport: Open, sshd: Sshd, key: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        others = [make_key(tmp_path / f"other{number}") for number in range(4)]
        with ssh_agent(tmp_path / "agent", *others, key):
            monkeypatch.setenv("SSH_AUTH_SOCK", str(tmp_path / "agent"))
            host = sshd.host("h")
            one = transport(host)
            with ThreadPoolExecutor(16) as pool:
                results = list(pool.map(lambda _: output(one, host), range(32)))
        assert results == [["root"]] * 32

    def test_password(self, transport: Open, sshd: Sshd) -> None:
        with user("mctl-login", "pass word'\"$") as name:
            host = sshd.host("h", user=name, password=secret("pass word'\"$"))
            assert output(transport(host), host) == [name]
            error = failure(transport(host), sshd.host("h", user=name, password=secret("wrong")))
            assert error.cause == "authentication"
            assert "tried: password" in error.what
            assert "the server allows: publickey, password" in error.what
            assert "wrong" not in str(error)

    def test_password_that_is_asked_interactively(self, transport: Open, make_sshd: Callable[..., Sshd]) -> None:
        server = make_sshd("one", options="UsePAM yes\nKbdInteractiveAuthentication yes\nPasswordAuthentication no")
        with user("mctl-login", "pass word") as name:
            host = server.host("h", user=name, password=secret("pass word"))
            assert output(transport(host), host) == [name]

    def test_key_and_password_together(self, transport: Open, make_sshd: Callable[..., Sshd], key: Path) -> None:
        server = make_sshd("one", options="AuthenticationMethods publickey,password")
        with user("mctl-login", "pass word") as name:
            host = server.host("h", user=name, key=key, password=secret("pass word"))
            assert output(transport(host), host) == [name]
            assert failure(transport(host), server.host("h", user=name, key=key)).cause == "authentication"

    def test_refused_key(self, transport: Open, sshd: Sshd, tmp_path: Path) -> None:
        other = make_key(tmp_path / "other")
        error = failure(transport(), sshd.host("h", key=other))
        assert error.cause == "authentication"
        assert f"tried: key {other}" in error.what
        assert "the server allows: publickey, password" in error.what

    def test_nothing_to_try(self, transport: Open, sshd: Sshd, tmp_path: Path) -> None:
        error = failure(transport(), sshd.host("h", key=tmp_path / "missing"))
        assert error.cause == "authentication"
        assert f"the key file {tmp_path}/missing does not exist" in error.what

    def test_server_that_hangs_up_after_too_many_keys(
        self, transport: Open, make_sshd: Callable[..., Sshd], tmp_path: Path
    ) -> None:
        server = make_sshd("one", options="MaxAuthTries 1")
        make_key(tmp_path / "home/.ssh/id_ed25519")
        error = failure(transport(), server.host("h", key=make_key(tmp_path / "other"), password=secret("x")))
        assert error.cause == "authentication"
        assert "disconnected" in error.what

    def test_the_password_or_a_later_key_gets_a_second_connection(
        self, transport: Open, make_sshd: Callable[..., Sshd], key: Path, tmp_path: Path, client: SshClient
    ) -> None:
        server = make_sshd("one", options="MaxAuthTries 2")
        for name in ("id_ed25519", "id_ecdsa"):
            make_key(tmp_path / "home/.ssh" / name)
        with user("mctl-login", "pw") as name:
            assert output(transport(), server.host("h", user=name, password=secret("pw"))) == [name]
        shutil.copy(key, tmp_path / "home/.ssh/id_rsa")
        if client is SshClient.OPENSSH:
            assert "set ssh.key" in failure(transport(), server.host("h")).fix, "ssh cannot skip the refused keys"
        else:
            assert output(transport(), server.host("h")) == ["root"]

    def test_the_nodes_key_of_a_master_comes_last_and_only_if_it_opens_a_shell(
        self, transport: Open, make_sshd: Callable[..., Sshd], key: Path, tmp_path: Path, client: SshClient
    ) -> None:
        """0.5.0 named it in root's ~/.ssh/config."""
        server, home = make_sshd("one"), tmp_path / "home"
        node_key, host = make_key(home / NODE_KEY), server.host("h")
        with (server.folder / "authorized").open("a") as authorized:
            authorized.write(f'command="echo no shell" {Path(f"{node_key}.pub").read_text()}')
        block = f"# BEGIN mesosctl nodes\nHost 127.0.0.1\n IdentityFile {node_key}\nHost *\n# END mesosctl nodes\n"
        # OpenSSH offers every key in the configuration, as it does on the command line.
        (home / ".ssh/config").write_text("" if client is SshClient.OPENSSH else block)
        cluster = make_cluster(tmp_path / "state")

        transport().connect(host).close()
        for without in (
            SshTransport(replace(cluster, hardening=Hardening(restrict_node_key=True))),
            TransportWithoutClusterKey(cluster),
        ):
            assert "there is no usable key" in failure(without, host).what

        shutil.copy(key, home / ".ssh/id_rsa")
        assert output(transport(), host) == ["root"]

    def test_advice_for_a_login_to_this_machine_works_as_printed(
        self, transport: Open, make_sshd: Callable[..., Sshd], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        server = make_sshd("one", options=f"AuthorizedKeysFile {tmp_path}/home/.ssh/authorized_keys")
        host = server.host("h")
        assert "ssh-keygen" not in failure(transport(), host).fix, "another machine may be behind this port"

        shutil.copy(f"{server.key}.pub", tmp_path / "ssh_host_ed25519_key.pub")
        monkeypatch.setattr(own_login, "HOST_KEY_FOLDER", tmp_path)
        for count in (2, 1):  # the second time, the key exists
            commands = [line for line in failure(transport(), host).fix.splitlines() if "ssh-keygen" in line]
            assert len(commands) == count
            subprocess.run(["sh", "-ec", "\n".join(commands)], check=True, stdin=subprocess.DEVNULL)
            assert output(transport(), host) == ["root"]
            (tmp_path / "home/.ssh/authorized_keys").unlink()

    def test_alias_of_ssh_config(self, transport: Open, sshd: Sshd, key: Path, tmp_path: Path) -> None:
        (tmp_path / "home/.ssh/config").write_text("Include extra/*\n")
        (tmp_path / "home/.ssh/extra").mkdir()
        (tmp_path / "home/.ssh/extra/lab").write_text(
            f"Host box\n  HostName 127.0.0.1\n  Port {sshd.port}\n  User root\n  IdentityFile {key}\n"
        )
        host = Host(name="h", address="box", roles=frozenset(), host_keys=(sshd.public_key,))
        assert output(transport(host), host) == ["root"]


class TestOpenSshConfiguration:
    """What ~/.ssh/config says beyond names."""

    def test_proxy_command(self, transport: Open, sshd: Sshd, key: Path, tmp_path: Path) -> None:
        connect = f"{sys.executable} {tmp_path}/carry %h %p"
        (tmp_path / "carry").write_text(CARRY)
        (tmp_path / "home/.ssh/config").write_text(
            f"Host box\n  HostName 127.0.0.1\n  ProxyCommand {connect}  # by way of it\n  IdentityFile {key}\n"
        )
        host = replace(sshd.host("h"), address="box")
        one = transport(host)
        assert output(one, host, "seq 100000")[-1] == "100000"
        assert (tmp_path / "carried").read_text() == f"127.0.0.1 {sshd.port}\n"

        def carriers() -> list[int]:
            return [pid for pid in processes.children(os.getpid()) if "carry" in processes.command_line(pid)]

        connection = one.connect(host)
        processes.kill(*carriers(), number=signal.SIGINT)
        assert connection.run("true", print, timeout=30).exit_status == 0, "Ctrl-C is not for the program"
        one.close()
        eventually(lambda: not carriers())

    def test_proxy_command_that_fails(self, transport: Open, sshd: Sshd, key: Path, tmp_path: Path) -> None:
        (tmp_path / "home/.ssh/config").write_text("ProxyCommand echo no way to %h >&2; exit 1\n")
        error = failure(transport(), sshd.host("h", key=key))
        assert error.cause == "proxy-command"
        assert "no way to 127.0.0.1" in error.what

    @pytest.mark.parametrize("where", ["file", "agent", "beside"])
    def test_certificate(self, transport: Open, make_sshd: Callable[..., Sshd], tmp_path: Path, where: str) -> None:
        """The server knows the authority alone; IdentityAgent names the agent."""
        authority, mine = make_key(tmp_path / "authority"), make_key(tmp_path / "mine", kind="rsa")
        sign = ["ssh-keygen", "-q", "-s", authority, "-I", "me", "-n", "root", f"{mine}.pub"]
        subprocess.run(sign, check=True, capture_output=True)
        server = make_sshd("one", options=f"TrustedUserCAKeys {authority}.pub")
        (server.folder / "authorized").write_text("")
        config = tmp_path / "home/.ssh/config"
        host = server.host("h")
        if where == "beside":
            config.write_text(f"IdentityFile {mine}\n")
            assert transport(host).connect(host).login_method is LoginMethod.CERTIFICATE
            return
        certificate = (tmp_path / "mine-cert.pub").rename(tmp_path / "elsewhere.pub")
        if where == "file":
            config.write_text(f"IdentityFile {mine}\nCertificateFile {certificate}\n")
            assert output(transport(host), host) == ["root"]
            return
        with ssh_agent(tmp_path / "agent", make_key(tmp_path / "other"), mine):
            mine.unlink()
            config.write_text(f"IdentityAgent {tmp_path}/agent\nCertificateFile {certificate}\n")
            assert transport(host).connect(host).login_method is LoginMethod.CERTIFICATE
            config.write_text(f"IdentityAgent none\nCertificateFile {certificate}\n")
            assert failure(transport(host), host).cause == "authentication"
        config.write_text(f"IdentityAgent {tmp_path}/gone\nCertificateFile {tmp_path}/none\n")
        error = failure(transport(host), host)
        assert f"no SSH agent answers at {tmp_path}/gone" in error.what
        assert f"certificate {tmp_path}/none cannot be read" in error.what

    def test_public_half_of_a_key_in_the_agent(
        self, transport: Open, make_sshd: Callable[..., Sshd], key: Path, tmp_path: Path
    ) -> None:
        """With it, an agent full of keys does not use up the attempts."""
        server = make_sshd("one", options="MaxAuthTries 2")
        others = [make_key(tmp_path / f"other{number}") for number in range(4)]
        host = server.host("h")
        with ssh_agent(tmp_path / "agent", *others, key):
            config = f"IdentityAgent {tmp_path}/agent\n"
            (tmp_path / "home/.ssh/config").write_text(config)
            error = failure(transport(host), host)
            assert "disconnected" in error.what
            assert "set ssh.key" in error.fix
            (tmp_path / "home/.ssh/config").write_text(f"{config}IdentityFile {key}.pub\n")
            assert output(transport(host), host) == ["root"]


CARRY = """\
import socket, sys, threading
print(*sys.argv[1:], file=open(sys.argv[0].removesuffix("carry") + "carried", "w"))
peer = socket.create_connection((sys.argv[1], int(sys.argv[2])))
def back():
    while data := peer.recv(65536):
        sys.stdout.buffer.write(data)
        sys.stdout.buffer.flush()
threading.Thread(target=back, daemon=True).start()
while data := sys.stdin.buffer.raw.read(65536):
    peer.sendall(data)
"""


@pytest.fixture(scope="module")
def users() -> Iterator[None]:
    with (
        user("mctl-free", "pw", "USER ALL=(ALL) NOPASSWD: ALL"),
        user("mctl-asks", "se cret", "USER ALL=(ALL) ALL\nDefaults:USER use_pty"),
        user("mctl-tty", "pw", "USER ALL=(ALL) NOPASSWD: ALL\nDefaults:USER requiretty"),
        user("mctl-none", "pw"),
    ):
        yield


class TestSudo:
    def test_without_password(self, transport: Open, sshd: Sshd, key: Path, users: None) -> None:
        host = sshd.host("h", user="mctl-free", key=key, sudo=True)
        assert output(transport(host), host, "id -un; echo $HOME") == ["root", "/root"]

    def test_user_of_ssh_config(self, transport: Open, sshd: Sshd, key: Path, users: None, tmp_path: Path) -> None:
        config = tmp_path / "home/.ssh/config"
        config.write_text("User mctl-free\n")
        host = sshd.host("h", key=key)
        assert output(transport(host), host) == ["root"]
        config.write_text("User mctl-asks\n")
        with pytest.raises(TransportError, match="sudo asks for the password of mctl-asks"):
            output(transport(host), host)

    def test_with_password(self, transport: Open, sshd: Sshd, key: Path, users: None) -> None:
        host = sshd.host("h", user="mctl-asks", key=key, sudo=True, sudo_password=secret("se cret"))
        assert output(transport(host), host) == ["root"]

    def test_large_program_through_sudo(self, transport: Open, sshd: Sshd, key: Path, users: None) -> None:
        host = sshd.host("h", user="mctl-asks", key=key, sudo=True, sudo_password=secret("se cret"))
        assert output(transport(host), host, "echo begin\n" + "# padding line\n" * 200_000 + "echo end") == [
            "begin",
            "end",
        ]

    def test_wrong_password(self, transport: Open, sshd: Sshd, key: Path, users: None) -> None:
        host = sshd.host("h", user="mctl-asks", key=key, sudo=True, sudo_password=secret("wrong"))
        with pytest.raises(TransportError) as caught:
            output(transport(host), host)
        assert caught.value.cause == "sudo-password"
        assert "wrong" not in str(caught.value)

    def test_missing_password(self, transport: Open, sshd: Sshd, key: Path, users: None) -> None:
        host = sshd.host("h", user="mctl-asks", key=key, sudo=True)
        with pytest.raises(TransportError, match="none is given") as caught:
            output(transport(host), host)
        assert caught.value.cause == "sudo-password"

    def test_requiretty(self, transport: Open, sshd: Sshd, key: Path, users: None) -> None:
        host = sshd.host("h", user="mctl-tty", key=key, sudo=True)
        with pytest.raises(TransportError, match="requiretty") as caught:
            output(transport(host), host)
        assert caught.value.cause == "sudo-refused"

    def test_user_who_may_not(self, transport: Open, sshd: Sshd, key: Path, users: None) -> None:
        host = sshd.host("h", user="mctl-none", key=key, sudo=True, sudo_password=secret("pw"))
        with pytest.raises(TransportError, match="not in the sudoers file") as caught:
            output(transport(host), host)
        assert caught.value.cause == "sudo-refused"

    def test_password_is_not_executed_where_none_is_asked_for(
        self, transport: Open, sshd: Sshd, key: Path, users: None, tmp_path: Path
    ) -> None:
        trap = f"touch {tmp_path}/leaked"
        host = sshd.host("h", user="mctl-free", key=key, sudo=True, sudo_password=secret(trap))
        assert output(transport(host), host, "cat </dev/null; id -un") == ["root"]
        assert not (tmp_path / "leaked").exists()

    def test_put(self, transport: Open, sshd: Sshd, key: Path, users: None, tmp_path: Path) -> None:
        host = sshd.host("h", user="mctl-asks", key=key, sudo=True, sudo_password=secret("se cret"))
        content = os.urandom(3_000_000)
        target = tmp_path / "with space 'and quote"
        transport(host).connect(host).put(io.BytesIO(content), str(target), timeout=30)
        assert target.read_bytes() == content
        assert (target.stat().st_mode & 0o777, target.stat().st_uid) == (0o600, 0)


class TestLoginShell:
    @pytest.mark.parametrize("shell", ["tcsh", "fish"])
    def test_any(self, transport: Open, sshd: Sshd, key: Path, shell: str) -> None:
        found = shutil.which(shell)
        assert found, f"{shell} is not installed"
        with user("mctl-shell", "se cret", "USER ALL=(ALL) ALL", login_shell=found) as name:
            for file in (".cshrc", ".config/fish/config.fish"):
                Path(f"/home/{name}/{file}").parent.mkdir(parents=True, exist_ok=True)
                Path(f"/home/{name}/{file}").write_text("echo a greeting\n")
            target = Path(f"/home/{name}/it's a \\ !name $HOME")
            for sudo, expected in ((False, name), (True, "root")):
                host = sshd.host("h", user=name, key=key, sudo=sudo, sudo_password=secret("se cret"))
                one = transport(host)
                assert output(one, host) == [expected]
                one.connect(host).put(io.BytesIO(expected.encode()), str(target), timeout=30)
                assert target.read_text() == expected

    def test_forced_command(self, transport: Open, make_sshd: Callable[..., Sshd], key: Path) -> None:
        server = make_sshd("one")
        said = 'Please login as the user \\"ops\\" rather than the user \\"root\\".'
        (server.folder / "authorized").write_text(
            f"command=\"echo '{said}';echo;exit 142\" {key.with_name('operator.pub').read_text()}"
        )
        error = refusal(transport, server.host("h", key=key))
        assert error.cause == "wrong-user"
        assert 'the host says: Please login as the user "ops"' in error.what
        assert error.fix == "set ssh.user: ops and ssh.sudo: true in the inventory"

    def test_the_echo_of_a_forced_command_is_not_shown(
        self, transport: Open, make_sshd: Callable[..., Sshd], key: Path
    ) -> None:
        server = make_sshd("one")
        forced = f'command="cat" {key.with_name("operator.pub").read_text()}'
        (server.folder / "authorized").write_text(forced)
        error = refusal(transport, server.host("h", key=key), "echo a secret\n" * 5000)
        assert error.cause == "no-shell"
        assert "secret" not in str(error)

    def test_nologin(self, transport: Open, sshd: Sshd, key: Path) -> None:
        with user("mctl-shell", "pw", login_shell="/usr/sbin/nologin") as name:
            error = refusal(transport, sshd.host("h", user=name, key=key, sudo=True))
        assert error.cause == "no-shell"
        assert "This account is currently not available" in error.what
        assert "set ssh.user" in (error.fix or "")

    @pytest.mark.parametrize(("change", "cause"), [("-d0", "password-expired"), ("-E0", "account-expired")])
    def test_expired(self, transport: Open, make_sshd: Callable[..., Sshd], key: Path, change: str, cause: str) -> None:
        server = make_sshd("one", options="UsePAM yes")
        with user("mctl-shell", "pw") as name:
            with etc_locked():
                subprocess.run(["chage", change, name], check=True)
            error = refusal(transport, server.host("h", user=name, key=key))
        assert error.cause == cause
        assert "the host says: " in error.what
        assert name in (error.fix or "")


class TestSessions:
    """MaxSessions of sshd_config(5)."""

    def test_one_at_a_time(self, transport: Open, make_sshd: Callable[..., Sshd], key: Path) -> None:
        host = make_sshd("one", options="MaxSessions 1").host("h", key=key)
        connection = transport(host).connect(host)
        lines: list[str] = []
        for number in range(20):
            connection.run(f"echo {number}", lines.append, timeout=30)
        assert lines == [str(number) for number in range(20)]

    def test_a_daemon_holds_the_only_one(self, transport: Open, make_sshd: Callable[..., Sshd], key: Path) -> None:
        host = make_sshd("one", options="MaxSessions 1").host("h", key=key)
        connection = transport(host).connect(host)
        lines: list[str] = []
        connection.run("sleep 30 & echo $!", lines.append, timeout=30)
        connection.run(f"kill -0 {lines[0]} && echo still there", lines.append, timeout=30)
        assert lines[1:] == ["still there"]

    def test_none(self, transport: Open, make_sshd: Callable[..., Sshd], key: Path) -> None:
        error = refusal(transport, make_sshd("one", options="MaxSessions 0").host("h", key=key))
        assert error.cause == "no-shell"
        assert "MaxSessions" in (error.fix or "")


class TestSharedShell:
    """Programs that end with `; exit`. $PPID names the login."""

    def output(self, connection: SshConnection, program: str) -> list[str]:
        lines: list[str] = []
        assert connection.run(f"{program}; exit\n", lines.append, timeout=30).exit_status == 0
        return lines

    def test_programs_share_a_login_and_nothing_else(self, transport: Open, sshd: Sshd, key: Path) -> None:
        host = sshd.host("h", key=key)
        connection = transport(host).connect(host)
        [login] = self.output(connection, "export leak=1; cd /proc; printf $PPID")
        assert self.output(connection, "echo $PPID$leak; [ $PWD != /proc ]") == [login]
        connection.log_out()
        assert self.output(connection, "echo $PPID") != [login]

    def test_through_sudo(self, transport: Open, sshd: Sshd, key: Path, users: None) -> None:
        host = sshd.host("h", user="mctl-asks", key=key, sudo=True, sudo_password=secret("se cret"))
        connection = transport(host).connect(host)
        first = self.output(connection, "id -u; echo $PPID")
        assert first[0] == "0"
        assert self.output(connection, "id -u; echo $PPID") == first

    def test_a_wait_behind_sudo_ends_with_the_connection(
        self, transport: Open, sshd: Sshd, key: Path, users: None
    ) -> None:
        host = sshd.host("h", user="mctl-asks", key=key, sudo=True, sudo_password=secret("se cret"))
        shared, lines = transport(host), list[str]()

        def hang_up(line: str) -> None:
            lines.append(line)
            shared.interrupt()

        program = assemble_program(["echo $$\n_out=$(while :; do sleep 0.1; done)\n"], nonce="N", write=False)
        with pytest.raises(TransportError):
            shared.connect(host).run(program, hang_up, timeout=30)
        eventually(lambda: not processes.is_alive(int(lines[0])))

    def test_what_follows_a_syntax_error_is_not_run(self, transport: Open, sshd: Sshd, key: Path) -> None:
        host = sshd.host("h", key=key)
        connection = transport(host).connect(host)
        lines: list[str] = []
        assert connection.run("fi\n" + "echo rest\n" * 9000 + ":; exit\n", lines.append, timeout=30).exit_status == 2
        assert lines + self.output(connection, "echo next") == ["next"]

    def test_a_shell_that_the_host_has_ended_is_replaced(self, transport: Open, sshd: Sshd, key: Path) -> None:
        host = sshd.host("h", key=key)
        connection = transport(host).connect(host)
        [login] = self.output(connection, "echo $PPID")
        processes.kill(int(login))
        assert self.output(connection, "echo once") == ["once"]

    def test_it_gives_way_to_other_sessions(
        self, transport: Open, make_sshd: Callable[..., Sshd], key: Path, tmp_path: Path
    ) -> None:
        host = make_sshd("one", options="MaxSessions 1").host("h", key=key)
        connection = transport(host).connect(host)
        self.output(connection, ":")
        connection.put(io.BytesIO(b"sent"), str(tmp_path / "file"), timeout=30)
        assert self.output(connection, f"cat {tmp_path}/file") == ["sent"]

    def test_a_forced_command_that_reads_its_input_is_named(
        self, transport: Open, make_sshd: Callable[..., Sshd], key: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr("mesosctl.transport.sessions.shell.START_TIMEOUT_SECONDS", 0.2)
        host = make_sshd("forced", options="ForceCommand cat").host("h", key=key)
        with pytest.raises(TransportError) as caught:
            self.output(transport(host).connect(host), "echo hello")
        assert caught.value.cause == "no-shell"


class TestHostKeys:
    def test_unknown(self, transport: Open, sshd: Sshd, key: Path) -> None:
        error = failure(transport(), sshd.host("h", pinned=False, key=key))
        assert error.cause == "host-key-unknown"
        assert fingerprint(sshd) in error.what
        assert error.fix is not None
        assert "mesosctl hosts trust" in error.fix
        assert f"127.0.0.1 port {sshd.port}" in error.what

    @pytest.mark.parametrize("file", ["state/known_hosts", "home/.ssh/known_hosts"])
    def test_known_from_a_file(self, transport: Open, sshd: Sshd, key: Path, tmp_path: Path, file: str) -> None:
        (tmp_path / file).write_text(f"[127.0.0.1]:{sshd.port} {sshd.public_key}\n")
        host = sshd.host("h", pinned=False, key=key)
        assert output(transport(host), host) == ["root"]

    def test_hashed_by_openssh(self, transport: Open, sshd: Sshd, key: Path, tmp_path: Path) -> None:
        file = tmp_path / "home/.ssh/known_hosts"
        file.write_text(f"[127.0.0.1]:{sshd.port} {sshd.public_key}\n")
        subprocess.run(["ssh-keygen", "-q", "-H", "-f", file], check=True, capture_output=True)
        assert "127.0.0.1" not in file.read_text()
        host = sshd.host("h", pinned=False, key=key)
        assert output(transport(host), host) == ["root"]

    def test_changed(
        self, transport: Open, sshd: Sshd, make_sshd: Callable[..., Sshd], key: Path, tmp_path: Path
    ) -> None:
        other = make_sshd("other")
        file = tmp_path / "home/.ssh/known_hosts"
        file.write_text(f"# comment\n[127.0.0.1]:{sshd.port} {other.public_key}\n")
        error = failure(transport(), sshd.host("h", pinned=False, key=key))
        assert error.cause == "host-key-changed"
        assert fingerprint(sshd) in error.what
        assert fingerprint(other) in error.what
        assert f"{file} line 2" in error.what

    def test_key_of_another_type_counts_as_changed(
        self, transport: Open, sshd: Sshd, make_sshd: Callable[..., Sshd], key: Path
    ) -> None:
        other = make_sshd("other", host_key="ecdsa")
        host = Host(name="h", address="127.0.0.1", roles=frozenset(), ssh=sshd.host("h", key=key).ssh)
        host = Host(name="h", address="127.0.0.1", roles=frozenset(), ssh=host.ssh, host_keys=(other.public_key,))
        assert failure(transport(), host).cause == "host-key-changed"

    def test_negotiates_the_stored_type(
        self, transport: Open, make_sshd: Callable[..., Sshd], key: Path, tmp_path: Path
    ) -> None:
        rsa = make_key(tmp_path / "rsa", kind="rsa")
        server = make_sshd("one", options=f"HostKey {rsa}")
        stored = (tmp_path / "rsa.pub").read_text()
        host = Host(
            name="h", address="127.0.0.1", roles=frozenset(), ssh=server.host("h", key=key).ssh, host_keys=(stored,)
        )
        assert output(transport(host), host) == ["root"]

    def test_pinned_key_wins_over_the_users_file(
        self, transport: Open, sshd: Sshd, make_sshd: Callable[..., Sshd], key: Path, tmp_path: Path
    ) -> None:
        (tmp_path / "home/.ssh/known_hosts").write_text(f"[127.0.0.1]:{sshd.port} {sshd.public_key}\n")
        host = Host(
            name="h",
            address="127.0.0.1",
            roles=frozenset(),
            ssh=sshd.host("h", key=key).ssh,
            host_keys=(make_sshd("other").public_key,),
        )
        assert failure(transport(), host).cause == "host-key-changed"

    def test_revoked(self, transport: Open, sshd: Sshd, key: Path, tmp_path: Path) -> None:
        (tmp_path / "home/.ssh/known_hosts").write_text(f"@revoked * {sshd.public_key}\n")
        error = failure(transport(), sshd.host("h", key=key))
        assert error.cause == "host-key-changed"
        assert "revoked" in error.what

    def test_sha1_only(self, transport: Open, make_sshd: Callable[..., Sshd], key: Path) -> None:
        server = make_sshd("one", host_key="rsa", options="HostKeyAlgorithms ssh-rsa")
        error = failure(transport(), server.host("h", key=key))
        assert error.cause == "host-key-unsupported"
        assert "SHA-1" in error.what


class TestBastion:
    def test_chain(self, transport: Open, make_sshd: Callable[..., Sshd], key: Path, tmp_path: Path) -> None:
        first, second, target = (make_sshd(name) for name in ("first", "second", "target"))
        known = "".join(f"[127.0.0.1]:{server.port} {server.public_key}\n" for server in (first, second))
        (tmp_path / "state/known_hosts").write_text(known)
        jump = f"root@127.0.0.1:{first.port}, 127.0.0.1:{second.port}"
        hosts = [target.host(f"h{number}", key=key, jump=jump) for number in range(8)]
        one = transport(*hosts)
        with ThreadPoolExecutor(8) as pool:
            assert list(pool.map(lambda host: output(one, host), hosts)) == [["root"]] * 8
        assert first.log.count("Accepted publickey") == 1, "the connection to the bastion is shared"
        assert target.log.count("Accepted publickey") == 8

    @pytest.mark.parametrize("state", ["unknown", "changed"])
    def test_untrusted_bastion(
        self, transport: Open, sshd: Sshd, make_sshd: Callable[..., Sshd], key: Path, tmp_path: Path, state: str
    ) -> None:
        bastion = make_sshd("bastion")
        if state == "changed":
            (tmp_path / "state/known_hosts").write_text(f"[127.0.0.1]:{bastion.port} {sshd.public_key}\n")
        error = failure(transport(), sshd.host("h", key=key, jump=f"127.0.0.1:{bastion.port}"))
        assert error.cause == f"host-key-{state}"
        assert f"bastion 127.0.0.1:{bastion.port}" in error.what
        assert "Accepted" not in bastion.log

    def test_refused_behind_the_bastion(
        self, transport: Open, sshd: Sshd, key: Path, tmp_path: Path, make_sshd: Callable[..., Sshd]
    ) -> None:
        (tmp_path / "state/known_hosts").write_text(f"[127.0.0.1]:{sshd.port} {sshd.public_key}\n")
        gone = make_sshd("gone")
        gone.stop()
        error = failure(transport(), gone.host("h", key=key, jump=f"127.0.0.1:{sshd.port}"))
        assert error.cause in ("refused", "unreachable"), "OpenSSH does not always tell them apart"
        assert f"127.0.0.1 port {gone.port}" in error.what

    def test_comes_back_after_the_bastion_died(
        self, transport: Open, sshd: Sshd, key: Path, tmp_path: Path, make_sshd: Callable[..., Sshd]
    ) -> None:
        bastion = make_sshd("bastion")
        (tmp_path / "state/known_hosts").write_text(f"[127.0.0.1]:{bastion.port} {bastion.public_key}\n")
        host = sshd.host("h", key=key, jump=f"127.0.0.1:{bastion.port}")
        one = transport(host)
        assert output(one, host) == ["root"]
        bastion.stop()
        bastion.start()
        eventually(lambda: not any(login.result().connection.is_connected for login in one._bastions._logins.values()))
        assert output(one, host) == ["root"]


class TestUnreachable:
    def test_refused(self, transport: Open, key: Path) -> None:
        port = free_port()
        error = failure(transport(), Host(name="h", address="127.0.0.1", roles=frozenset(), ssh=ssh(port, key)))
        assert error.cause == "refused"
        assert f"127.0.0.1 port {port}" in error.what

    def test_unresolvable(self, transport: Open, key: Path) -> None:
        error = failure(transport(), Host(name="h", address="no-such.invalid", roles=frozenset(), ssh=ssh(22, key)))
        assert error.cause == "unresolvable"
        assert "no-such.invalid" in error.what

    @pytest.mark.timeout(60)
    def test_name_service_that_does_not_answer(
        self, transport: Open, key: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        answered = threading.Event()

        def stall(address: str, port: int, family: int, kind: int, protocol: int, flags: int) -> list[object]:
            if flags & socket.AI_NUMERICHOST:
                raise socket.gaierror(socket.EAI_NONAME, "no number")
            answered.wait()
            return []

        monkeypatch.setattr(socket, "getaddrinfo", stall)
        host = Host(name="h", address="some.name", roles=frozenset(), ssh=ssh(22, key))
        try:
            assert failure(transport(), host).cause == "unresolvable"
        finally:
            answered.set()

    def test_unreachable(self, transport: Open, key: Path) -> None:
        error = failure(transport(), Host(name="h", address="255.255.255.255", roles=frozenset(), ssh=ssh(22, key)))
        assert error.cause == "unreachable"

    @pytest.mark.timeout(60)
    def test_server_that_never_speaks(self, transport: Open, key: Path) -> None:
        with socket.create_server(("127.0.0.1", 0)) as silent:
            port = silent.getsockname()[1]
            error = failure(transport(), Host(name="h", address="127.0.0.1", roles=frozenset(), ssh=ssh(port, key)))
            assert error.cause == "timeout"

    def test_no_connection_at_all(self, transport: Open, key: Path) -> None:
        with full_socket() as port:
            error = failure(transport(), Host(name="h", address="127.0.0.1", roles=frozenset(), ssh=ssh(port, key)))
            assert error.cause == "timeout"
            assert "within 1 s" in error.what

    @pytest.mark.parametrize(
        "greeting",
        [b"", b"HTTP/1.1 400 Bad Request\r\n\r\n", bytes(range(256)) * 16],
        ids=["nothing", "http", "binary"],
    )
    def test_something_else_answers(self, transport: Open, key: Path, greeting: bytes) -> None:
        with socket.create_server(("127.0.0.1", 0)) as server:

            def answer() -> None:
                peer, _ = server.accept()
                peer.sendall(greeting)
                peer.close()

            threading.Thread(target=answer, daemon=True).start()
            host = Host(
                name="h", address="127.0.0.1", roles=frozenset(), ssh=ssh(server.getsockname()[1], key, timeout=60)
            )
            assert failure(transport(), host).cause == "connection-lost"


class TestRun:
    def test_result(self, transport: Open, sshd: Sshd, key: Path) -> None:
        host = sshd.host("h", key=key)
        lines: list[str] = []
        done = transport(host).connect(host).run("echo out; echo err >&2; exit 7", lines.append, timeout=30)
        assert (done.exit_status, done.errors, lines) == (7, "err\n", ["out"])

    def test_lines_come_as_they_happen(self, transport: Open, sshd: Sshd, key: Path, tmp_path: Path) -> None:
        """The program continues only when its first line has arrived."""
        host, gate = sshd.host("h", key=key), tmp_path / "gate"
        program = f"printf 'a\\nb'; until [ -e {gate} ]; do sleep 0.05; done; echo c; printf d"
        lines: list[str] = []

        def note(line: str) -> None:
            lines.append(line)
            gate.touch()

        transport(host).connect(host).run(program, note, timeout=30)
        assert lines == ["a", "bc", "d"]

    def test_output_while_the_program_is_still_sent(self, transport: Open, sshd: Sshd, key: Path) -> None:
        """Both directions are full at once: more than a window of program, and more than a window of output first."""
        host = sshd.host("h", key=key)
        padding = "#" * 99 + "\n"
        program = "seq 600000\nseq 600000 >&2\n" + padding * 30_000 + "echo end\n"
        lines = output(transport(host), host, program)
        assert len(lines) == 600_001
        assert lines[-1] == "end"

    def test_many_errors(self, transport: Open, sshd: Sshd, key: Path) -> None:
        host = sshd.host("h", key=key)
        done = transport(host).connect(host).run("seq 1000000 >&2; echo last >&2", print, timeout=60)
        assert done.errors.endswith("1000000\nlast\n")
        assert len(done.errors) == 4096

    def test_large_output(self, transport: Open, sshd: Sshd, key: Path) -> None:
        host = sshd.host("h", key=key)
        assert (
            len(output(transport(host), host, "yes 0123456789012345678901234567890123456789 | head -n 1000000"))
            == 1_000_000
        )

    def test_one_long_line(self, transport: Open, sshd: Sshd, key: Path) -> None:
        host = sshd.host("h", key=key)
        (line,) = output(transport(host), host, "head -c 20000000 /dev/zero | tr '\\0' x")
        assert len(line) == 20_000_000

    def test_noise_of_a_login_shell(self, transport: Open, make_sshd: Callable[..., Sshd], key: Path) -> None:
        with user("mctl-noise", "pw", "USER ALL=(ALL) NOPASSWD: ALL") as name:
            Path(f"/home/{name}/.bashrc").write_text("echo noise; echo more noise >&2; seq 200000\n")
            server = make_sshd("one", options="Banner /etc/passwd\nPrintMotd yes\nSetEnv SHLVL=0")
            host = server.host("h", user=name, key=key, sudo=True)
            assert output(transport(host), host) == ["root"]

    def test_undecodable_output(self, transport: Open, sshd: Sshd, key: Path) -> None:
        host = sshd.host("h", key=key)
        assert output(transport(host), host, "printf '\\377\\n'") == ["\ufffd"]

    def test_several_runs_on_one_connection(self, transport: Open, sshd: Sshd, key: Path) -> None:
        host = sshd.host("h", key=key)
        connection = transport(host).connect(host)
        for number in range(20):
            lines: list[str] = []
            assert connection.run(f"echo {number}", lines.append, timeout=30).exit_status == 0
            assert lines == [str(number)]

    def test_daemon_that_keeps_the_output_open(self, transport: Open, sshd: Sshd, key: Path) -> None:
        host = sshd.host("h", key=key)
        assert output(transport(host), host, "sleep 60 & echo started", timeout=30) == ["started"]

    def test_timeout(self, transport: Open, sshd: Sshd, key: Path) -> None:
        host = sshd.host("h", key=key)
        connection = transport(host).connect(host)
        with pytest.raises(TransportError) as caught:
            connection.run("sleep 60; echo done", print, timeout=1)
        assert caught.value.cause == "timeout"
        assert connection.run("true", print, timeout=30).exit_status == 0, "the connection is still good"

    def test_failing_callback(self, transport: Open, sshd: Sshd, key: Path) -> None:
        host = sshd.host("h", key=key)
        connection = transport(host).connect(host)

        def fail(line: str) -> None:
            raise ZeroDivisionError

        with pytest.raises(ZeroDivisionError):
            connection.run("echo x; sleep 30", fail, timeout=30)
        assert connection.run("true", print, timeout=30).exit_status == 0

    def test_killed_shell(self, transport: Open, sshd: Sshd, key: Path) -> None:
        host = sshd.host("h", key=key)
        with pytest.raises(TransportError) as caught:
            transport(host).connect(host).run("kill -9 $$", print, timeout=30)
        assert caught.value.cause == "shell"


class TestLoss:
    def test_sshd_killed(self, transport: Open, make_sshd: Callable[..., Sshd], key: Path) -> None:
        server = make_sshd("one")
        host = server.host("h", key=key)
        connection = transport(host).connect(host)
        threading.Timer(0.5, server.stop).start()
        with pytest.raises(TransportError) as caught:
            connection.run("sleep 60", print, timeout=30)
        assert caught.value.cause == "connection-lost"
        with pytest.raises(TransportError) as caught:
            connection.run("true", print, timeout=60)
        assert caught.value.cause == "connection-lost"

    @pytest.mark.parametrize("program", ["sleep 30", "# padding\n" * 3_000_000], ids=["waiting", "sending"])
    def test_host_gone_silent(
        self,
        transport: Open,
        make_sshd: Callable[..., Sshd],
        key: Path,
        monkeypatch: pytest.MonkeyPatch,
        program: str,
    ) -> None:
        shorten_silence_limits(monkeypatch, ping_after=0.5, lost_after=2.0)
        server = make_sshd("one")
        host = server.host("h", key=key)
        connection = transport(host).connect(host)
        server.signal_sessions(signal.SIGSTOP)
        try:
            with pytest.raises(TransportError) as caught:
                connection.run(program, print, timeout=60)
        finally:
            server.signal_sessions(signal.SIGCONT)
        assert caught.value.cause == "connection-lost"

    def test_silent_program_on_a_live_host(
        self, transport: Open, sshd: Sshd, key: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        shorten_silence_limits(monkeypatch, ping_after=1.0, lost_after=3.0)
        host = sshd.host("h", key=key)
        assert output(transport(host), host, "sleep 4.5; echo done") == ["done"]


def shorten_silence_limits(monkeypatch: pytest.MonkeyPatch, *, ping_after: float, lost_after: float) -> None:
    for module in ("paramiko.session", "openssh.command", "sockets"):
        monkeypatch.setattr(f"mesosctl.transport.{module}.PING_AFTER_SECONDS", ping_after)
        monkeypatch.setattr(f"mesosctl.transport.{module}.STALL_SECONDS", lost_after)


class TestPut:
    def test_large_file(self, transport: Open, sshd: Sshd, key: Path, tmp_path: Path) -> None:
        host = sshd.host("h", key=key)
        content = os.urandom(1 << 20) * 40
        target = tmp_path / "target"
        target.write_text("old")
        transport(host).connect(host).put(io.BytesIO(content), str(target), timeout=60)
        assert target.read_bytes() == content
        assert target.stat().st_mode & 0o777 == 0o600

    def test_impossible_path(self, transport: Open, sshd: Sshd, key: Path, tmp_path: Path) -> None:
        host = sshd.host("h", key=key)
        with pytest.raises(TransportError, match="could not be written") as caught:
            transport(host).connect(host).put(io.BytesIO(b"x" * 5_000_000), f"{tmp_path}/no/such", timeout=60)
        assert caught.value.cause == "shell"

    def test_full_disk(self, transport: Open, sshd: Sshd, key: Path, tmp_path: Path) -> None:
        (tmp_path / "small").mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m", "none", tmp_path / "small"], check=True)
        try:
            host = sshd.host("h", key=key)
            with pytest.raises(TransportError) as caught:
                transport(host).connect(host).put(io.BytesIO(b"x" * 3_000_000), f"{tmp_path}/small/f", timeout=60)
            assert caught.value.cause == "no-space"
            assert list((tmp_path / "small").iterdir()) == []
        finally:
            subprocess.run(["umount", tmp_path / "small"], check=True)

    def test_cut_off_transfer_leaves_the_old_file(
        self, transport: Open, make_sshd: Callable[..., Sshd], key: Path, tmp_path: Path
    ) -> None:
        server = make_sshd("one")
        host = server.host("h", key=key)
        target = tmp_path / "target"
        target.write_text("old")
        connection = transport(host).connect(host)

        class Cut(io.BytesIO):
            def read(self, size: int | None = -1, /) -> bytes:
                if self.tell() > 1_000_000:
                    server.signal_sessions(signal.SIGKILL)
                return super().read(size)

        with pytest.raises(TransportError) as caught:
            connection.put(Cut(b"x" * 5_000_000), str(target), timeout=60)
        assert caught.value.cause == "connection-lost"
        eventually(lambda: [path.name for path in tmp_path.iterdir() if path.name.startswith("target")] == ["target"])
        assert target.read_text() == "old"


class TestInterrupt:
    def test_running_program(self, transport: Open, sshd: Sshd, key: Path) -> None:
        host = sshd.host("h", key=key)
        one = transport(host)
        connection = one.connect(host)
        assert_interrupted(one, lambda: connection.run("sleep 30", print, timeout=60))
        with pytest.raises(TransportError) as caught:
            one.connect(host)
        assert caught.value.cause == "interrupted"

    def test_dialling(self, transport: Open, key: Path) -> None:
        with full_socket() as port:
            host = Host(name="h", address="127.0.0.1", roles=frozenset(), ssh=ssh(port, key, timeout=30))
            one = transport(host)
            assert_interrupted(one, lambda: one.connect(host))

    def test_logging_in(self, transport: Open, key: Path) -> None:
        with socket.create_server(("127.0.0.1", 0)) as silent:
            port = silent.getsockname()[1]
            host = Host(name="h", address="127.0.0.1", roles=frozenset(), ssh=ssh(port, key, timeout=30))
            one = transport(host)
            assert_interrupted(one, lambda: one.connect(host))


class TestMany:
    def test_a_hundred_hosts(self, transport: Open, sshd: Sshd, key: Path) -> None:
        with user("mctl-many", "pw") as name:
            Path(f"/home/{name}/.bashrc").unlink()  # a hundred shells at once need not be slower than they are
            hosts = [sshd.host(f"h{number}", user=name, key=key, connect_timeout=120) for number in range(100)]
            one = transport(*hosts)
            with ThreadPoolExecutor(100) as pool:
                results = list(pool.map(lambda host: output(one, host, f"echo {host.name}", 120), hosts))
        assert results == [[host.name] for host in hosts]

    def test_idle_connections_cost_nothing(self, transport: Open, sshd: Sshd, key: Path) -> None:
        hosts = [sshd.host(f"h{number}", key=key) for number in range(50)]
        one = transport(*hosts)
        others = set(threading.enumerate())
        with ThreadPoolExecutor(16) as pool:
            connections = list(pool.map(one.connect, hosts))
        threads = set(threading.enumerate()) - others
        assert len(threads) >= len(connections) == 50
        before = wakeups(threads)
        time.sleep(2)
        assert wakeups(threads) - before <= 2 * len(connections), "polling would wake each of them 20 times"


def wakeups(threads: set[threading.Thread]) -> int:
    """How often these threads have gone to sleep or been preempted (proc(5))."""
    statuses = [Path(f"/proc/self/task/{thread.native_id}/status").read_text() for thread in threads]
    return sum(int(line.split()[1]) for status in statuses for line in status.splitlines() if "ctxt_switches" in line)


def assert_interrupted(transport: SshTransport, work: Callable[[], object]) -> None:
    caught: list[TransportError] = []

    def blocked() -> None:
        try:
            work()
        except TransportError as error:
            caught.append(error)

    thread = threading.Thread(target=blocked, daemon=True)
    thread.start()
    time.sleep(0.7)
    assert thread.is_alive()
    transport.interrupt()
    thread.join(20)
    assert [error.cause for error in caught] == ["interrupted"]


def ssh(port: int, key: Path, timeout: float = 1.0):  # type: ignore[no-untyped-def]
    from mesosctl.model import Ssh

    return Ssh(port=port, key=key, connect_timeout=timeout)


class full_socket:
    """A port whose backlog is full: connecting to it gets no answer."""

    def __enter__(self) -> int:
        self._server = socket.socket()
        self._server.bind(("127.0.0.1", 0))
        self._server.listen(0)
        address = self._server.getsockname()
        self._fillers = [socket.socket() for _ in range(4)]
        for filler in self._fillers:
            filler.setblocking(False)
            filler.connect_ex(address)
        time.sleep(0.1)
        port: int = address[1]
        return port

    def __exit__(self, *exception: object) -> None:
        for sock in [*self._fillers, self._server]:
            sock.close()


def fingerprint(server: Sshd) -> str:
    shown = subprocess.run(["ssh-keygen", "-l", "-f", server.key], check=True, capture_output=True, text=True)
    return shown.stdout.split()[1]
