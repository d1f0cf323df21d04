"""Logins as companies set them up: one-time codes, Kerberos, control connections and keys that need a touch."""

import os
import re
import shutil
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.ansible.inventory import AnsibleInventory
from mesosctl.inventory.load import load_inventory
from mesosctl.model.ssh import SshClient
from mesosctl.operations.access.host_trust import find_hosts_without_keys, trust_hosts
from mesosctl.transport import LoginMethod, TransportError
from mesosctl.transport.bastions import share_bastions
from mesosctl.transport.host_key_scan import State, scan
from mesosctl.transport.logins import login_answers
from mesosctl.transport.logins.prompts import share_prompts
from mesosctl.transport.ssh import SingleKeyTransport, SshTransport, TransportWithoutClusterKey
from tests.helpers import processes
from tests.helpers.ports import free_port
from tests.helpers.waiting import eventually
from tests.integration.company_logins import CODE_PROMPT, CODES, get_ticket, kerberos_realm, make_sshd_with_codes
from tests.integration.sshd import SSHD, make_cluster, make_key, secret, user
from tests.integration.transports import client, failure, key, make_sshd, output, ssh_agent, transport, typing

__all__ = ["client", "key", "make_sshd", "transport"]  # fixtures

pytestmark = pytest.mark.skipif(os.geteuid() != 0 or SSHD is None, reason="needs root and openssh-server")

USER, PASSWORD = "mctl-company", "pass word"
PROMPT = CODE_PROMPT.format(user=USER)


@pytest.fixture(scope="module", autouse=True)
def account():
    with user(USER, PASSWORD):
        yield


@pytest.fixture
def with_codes(tmp_path, key):
    """Start servers that ask for one-time codes."""
    servers = []

    def make(name="codes", **how):
        servers.append(make_sshd_with_codes(tmp_path / name, key, USER, **how))
        return servers[-1]

    yield make
    for server in servers:
        server.stop()


def count_logins(server):
    return len(re.findall(r"^Accepted \S+ for ", server.log, re.MULTILINE))


def count_wrong_answers(server):
    return server.log.count("PAM: Authentication failure") + server.log.count("Failed password")


def trust(tmp_path, server):
    with (tmp_path / "state/known_hosts").open("a") as file:
        file.write(f"[127.0.0.1]:{server.port} {server.public_key}\n")


def encrypt_copy(key, copy):
    shutil.copy(key, copy)
    subprocess.run(["ssh-keygen", "-q", "-p", "-a", "1", "-N", "open sesame", "-f", copy], check=True)
    return copy


def list_ssh_processes(parent):
    return [pid for pid in processes.descendants(parent) if processes.read(pid, "comm").strip() == "ssh"]


@pytest.mark.usefixtures("client")
class TestOneTimeCodes:
    def test_each_login_asks_in_the_servers_words(self, transport, with_codes, key):
        server = with_codes()
        host = server.host("h", user=USER, key=key, password=secret(PASSWORD))
        with typing(*CODES[:2]) as asked:
            assert transport().connect(host).login_method is LoginMethod.SECOND_FACTOR
            assert output(transport(), host) == [USER]
        assert asked == [f"({USER}@h) {PROMPT}"] * 2
        assert (count_logins(server), count_wrong_answers(server)) == (2, 0)

    def test_a_typo_is_asked_again_and_a_used_code_is_not_sent(self, transport, with_codes, key):
        server = with_codes()
        host = server.host("h", user=USER, key=key)
        with typing("000000", CODES[0], CODES[0], CODES[1]) as asked:
            assert output(transport(), host) == output(transport(), host) == [USER]
        assert asked[1].startswith("That was not accepted.")
        assert asked[3].startswith("That code has been used.")
        assert count_wrong_answers(server) == 1

    def test_without_a_terminal_nothing_is_sent_and_nothing_is_repeated(self, transport, with_codes, key):
        server = with_codes()
        host = server.host("h", user=USER, key=key, password=secret(PASSWORD))
        with share_prompts(None):
            error = failure(transport(), host)
            assert failure(transport(), host).what == error.what
        assert error.cause == "authentication"
        assert PROMPT in error.what
        assert f"ssh -fNM -p {server.port} -l {USER} 127.0.0.1`" in error.fix
        assert (server.log.count("Partial publickey"), count_wrong_answers(server)) == (1, 0)

    @pytest.mark.parametrize(
        ("modules", "typed"),
        [
            ("password code", (PASSWORD, CODES[0], CODES[0])),
            ("code password", (CODES[0], PASSWORD, CODES[0], PASSWORD)),
        ],
    )
    def test_password_and_code(self, transport, with_codes, modules, typed):
        servers = [with_codes(name, modules=modules, methods="any") for name in ("h1", "h2")]
        with typing(*typed):
            for server in servers:
                assert output(transport(), server.host(server.folder.name, user=USER)) == [USER]
        assert [(count_logins(server), count_wrong_answers(server)) for server in servers] == [(1, 0)] * 2

    def test_a_mistyped_code_does_not_rule_out_the_password(self, transport, with_codes):
        server = with_codes(modules="password code", methods="keyboard-interactive")
        with typing(PASSWORD, "000000", PASSWORD, CODES[0]):
            assert output(transport(), server.host("h", user=USER)) == [USER]

    def test_an_exempt_account_needs_no_terminal(self, transport, with_codes, key):
        assert output(transport(), with_codes(modules="nothing").host("h", user=USER, key=key)) == [USER]

    @pytest.mark.slow
    def test_hosts_take_turns_and_reconnect_after_a_long_wait(self, transport, with_codes, key, monkeypatch):
        monkeypatch.setattr(login_answers, "MAX_TURN_WAIT_SECONDS", 0.3)
        servers = [with_codes(name) for name in ("h1", "h2", "h3")]
        asking = []

        def terminal(prompt, is_interrupted):
            asking.append(prompt)
            eventually(lambda: all("Postponed keyboard-interactive" in server.log for server in servers))
            eventually(lambda: sum(map(count_logins, servers)) == len(asking) - 1)
            return CODES[0]

        with share_prompts(terminal), ThreadPoolExecutor() as pool:
            shared = transport()
            list(pool.map(lambda server: shared.connect(server.host(server.folder.name, user=USER, key=key)), servers))
        assert sorted(asking) == [f"({USER}@{name}) {PROMPT}" for name in ("h1", "h2", "h3")]

    def test_a_bastion_asks_once_for_the_scan_and_all_hosts(self, transport, with_codes, make_sshd, key, tmp_path):
        bastion, target = with_codes(), make_sshd("target")
        trust(tmp_path, bastion)
        hosts = [target.host(name, key=key, jump=f"{USER}@127.0.0.1:{bastion.port}") for name in ("h1", "h2")]
        with typing(CODES[0]), share_bastions():
            assert {found.state for found in scan(make_cluster(tmp_path / "state", *hosts), hosts)} == {State.KNOWN}
            assert [output(transport(), host) for host in hosts] == [["root"]] * 2
        assert count_logins(bastion) == 1

    def test_an_unknown_bastion_gets_no_code(self, transport, with_codes, make_sshd, key, tmp_path):
        host = make_sshd("target").host("h", key=key, jump=f"{USER}@127.0.0.1:{with_codes().port}")
        with typing():
            findings = scan(make_cluster(tmp_path / "state", host), [host])
        assert [found.state for found in findings] == [State.UNKNOWN, State.UNREACHABLE]

    def test_a_chain_of_bastions_is_trusted_with_one_code_each(self, transport, with_codes, make_sshd, key, tmp_path):
        bastions, target = [with_codes("outer"), with_codes("inner")], make_sshd("target")
        outer, inner = (f"{USER}@127.0.0.1:{bastion.port}" for bastion in bastions)
        path = tmp_path / "inventory.yaml"
        path.write_text(
            "hosts: {h: {address: 127.0.0.1, roles: [zookeeper, master, agent]}}\n"
            f"ssh: {{port: {target.port}, key: {key}, jump: '{outer},{inner}'}}\n"
        )
        rounds = []

        def confirm(plan):
            rounds.append(([decision.server.host for decision in plan.decisions], len(asked)))

        cluster = load_inventory(path)
        with typing(CODES[0], CODES[0]) as asked, share_bastions():
            assert trust_hosts(cluster, cluster.hosts, confirm=confirm, replace=[inner]).trusts_all
            cluster = load_inventory(path)
            with closing(SshTransport(cluster)) as trusting:
                assert output(trusting, cluster.hosts[0]) == ["root"]
        assert rounds == [([outer], 0), ([inner], 1), (["h"], 2)]
        assert find_hosts_without_keys(cluster, cluster.hosts) == []

        path.write_text(path.read_text().replace(outer, f"127.0.0.1:{free_port()}"))
        cluster = load_inventory(path)
        assert find_hosts_without_keys(cluster, cluster.hosts) == list(cluster.hosts), "the new bastion is unknown"

    def test_a_code_completes_the_proof_of_a_key_but_cannot_replace_it(self, transport, with_codes, key, tmp_path):
        host = with_codes().host("h", user=USER)
        either = with_codes("either", methods="publickey keyboard-interactive").host("either", user=USER)
        cluster = make_cluster(tmp_path / "state", host)
        with typing(CODES[0]), closing(SingleKeyTransport(cluster, key)) as proof:
            proof.connect(host)
        with typing(), closing(SingleKeyTransport(cluster, make_key(tmp_path / "other"))) as proof:
            assert failure(proof, either).cause == "authentication"


@pytest.mark.usefixtures("client")
class TestKeys:
    @pytest.mark.slow
    def test_only_the_accepted_key_is_confirmed_however_long_that_takes(self, transport, make_sshd, key, tmp_path):
        confirm = tmp_path / "confirm"
        confirm.write_text(f"#!/bin/sh\necho >>{tmp_path}/confirmations\nsleep 3\n")
        confirm.chmod(0o700)
        (tmp_path / "home/.ssh/config").write_text(f"IdentityAgent {tmp_path}/agent\n")
        others = [make_key(tmp_path / f"other{number}") for number in range(2)]
        with ssh_agent(tmp_path / "agent", *others, key, confirm_with=confirm):
            assert output(transport(), make_sshd("one").host("h", connect_timeout=2)) == ["root"]
        assert (tmp_path / "confirmations").read_text() == "\n"

    @pytest.mark.parametrize("is_in_agent", [True, False])
    def test_the_configured_key_comes_before_the_agents(self, transport, make_sshd, key, tmp_path, is_in_agent):
        server = make_sshd("one", options="LogLevel VERBOSE")
        configured = encrypt_copy(key, tmp_path / "locked") if is_in_agent else key
        (tmp_path / "home/.ssh/config").write_text(f"IdentityAgent {tmp_path}/agent\n")
        with ssh_agent(tmp_path / "agent", make_key(tmp_path / "other"), *[key] * is_in_agent):
            assert output(transport(), server.host("h", key=configured)) == ["root"]
        assert "Failed publickey" not in server.log

    def test_the_agents_keys_follow_a_refused_key_and_precede_the_password(self, transport, make_sshd, key, tmp_path):
        server = make_sshd("one")
        host = server.host("h", key=make_key(tmp_path / "other"), password=secret("outdated"))
        (tmp_path / "home/.ssh/config").write_text(f"IdentityAgent {tmp_path}/agent\n")
        with ssh_agent(tmp_path / "agent", key):
            assert output(transport(), host) == ["root"]
        assert count_wrong_answers(server) == 0

    def test_a_refused_key_in_the_agent_needs_no_passphrase(self, transport, make_sshd, tmp_path):
        other = make_key(tmp_path / "other")
        host = make_sshd("one").host("h", user=USER, key=encrypt_copy(other, tmp_path / "locked"))
        (tmp_path / "home/.ssh/config").write_text(f"IdentityAgent {tmp_path}/agent\n")
        with ssh_agent(tmp_path / "agent", other):
            assert "ssh-add" not in failure(transport(), host).fix
            with typing(PASSWORD):
                assert output(transport(), host) == [USER]

    def test_an_expired_certificate_is_called_expired(self, transport, make_sshd, tmp_path):
        authority, mine = make_key(tmp_path / "authority"), make_key(tmp_path / "mine")
        host = make_sshd("one", options=f"TrustedUserCAKeys {authority}.pub").host("h", key=mine)
        sign = ["ssh-keygen", "-q", "-s", authority, "-I", "alice", "-n", "root", "-V"]
        subprocess.run([*sign, "-10m:-5m", f"{mine}.pub"], check=True)
        error = failure(transport(), host)
        assert "the certificate 'alice' expired at " in error.what
        assert error.fix.startswith("get a new SSH certificate")

    def test_a_refused_certificate_may_be_revoked_or_lack_the_principal(self, transport, make_sshd, tmp_path):
        authority, mine = make_key(tmp_path / "authority"), make_key(tmp_path / "mine")
        host = make_sshd("one", options=f"TrustedUserCAKeys {authority}.pub").host("h", key=mine)
        subprocess.run(["ssh-keygen", "-q", "-s", authority, "-I", "alice", "-n", "other", f"{mine}.pub"], check=True)
        fix = failure(transport(), host).fix
        assert "may have been revoked, may lack the principal for the user root" in fix
        assert "correct ssh." not in fix

    def test_proofs_ignore_the_keys_of_the_configuration_and_the_agent(self, transport, make_sshd, key, tmp_path):
        host = make_sshd("one").host("h")
        cluster = make_cluster(tmp_path / "state", host)
        (tmp_path / "home/.ssh/config").write_text(f"IdentityAgent {tmp_path}/agent\nIdentityFile {key}.pub\n")
        with ssh_agent(tmp_path / "agent", key):
            with closing(SingleKeyTransport(cluster, make_key(tmp_path / "other"))) as proof:
                assert failure(proof, host).cause == "authentication"
            with closing(TransportWithoutClusterKey(cluster)) as proof:
                proof.connect(host)
            (tmp_path / "state/id_ed25519").write_bytes(key.read_bytes())
            with closing(TransportWithoutClusterKey(cluster)) as proof:
                assert failure(proof, host).cause == "authentication"

    def test_a_refused_password_is_sent_once(self, transport, make_sshd):
        server = make_sshd("one")
        with share_prompts(None):
            for _ in range(3):
                assert (
                    failure(transport(), server.host("h", user=USER, password=secret("no"))).cause == "authentication"
                )
        assert count_wrong_answers(server) == 1


@pytest.mark.slow
@pytest.mark.usefixtures("client")
class TestProxyCommands:
    def test_a_waiting_command_is_shown(self, transport, make_sshd, key, tmp_path):
        server, notices = make_sshd("one"), []
        wait = f"echo Open the login page >&2; until [ -e {tmp_path}/done ]; do sleep 0.1; done"
        (tmp_path / "home/.ssh/config").write_text(f"ProxyCommand sh -c '{wait}; exec socat - TCP:%h:%p'\n")
        error = failure(transport(), server.host("h", key=key, connect_timeout=1))
        assert (error.cause, error.what.endswith("says: Open the login page")) == ("proxy-command", True)

        def follow(notice):
            notices.append(notice)
            (tmp_path / "done").touch()

        with share_prompts(lambda *_: "", follow):
            assert output(transport(), server.host("h", key=key)) == ["root"]
        assert notices == ["(h) Open the login page"]

    def test_a_command_that_passes_a_socket(self, transport, make_sshd, key, tmp_path):
        server = make_sshd("one")
        (tmp_path / "pass").write_text(
            f"import socket\npeer = socket.create_connection(('127.0.0.1', {server.port}))\n"
            "socket.send_fds(socket.socket(fileno=1), [b'x'], [peer.fileno()])\n"
        )
        (tmp_path / "home/.ssh/config").write_text(
            f"ProxyUseFdpass yes\nProxyCommand {sys.executable} {tmp_path}/pass\n"
        )
        assert output(transport(), server.host("h", key=key)) == ["root"]


class TestChoiceOfClient:
    def test_an_algorithm_that_only_openssh_has(self, transport, make_sshd, key, tmp_path):
        server = make_sshd("one", options="Ciphers chacha20-poly1305@openssh.com")
        host = server.host("h", key=key)
        assert output(transport(), host) == ["root"]
        assert failure(transport(), server.host("h", client=SshClient.PARAMIKO)).cause == "host-key-unsupported"

        unknown = server.host("h", pinned=False)
        [found] = scan(make_cluster(tmp_path / "state", unknown), [unknown])
        assert (found.state, found.key.text, count_logins(server)) == (State.UNKNOWN, server.public_key, 1)

    def test_the_configuration_cannot_weaken_the_check_of_host_keys(self, transport, make_sshd, key, tmp_path):
        (tmp_path / "home/.ssh/config").write_text("StrictHostKeyChecking no\nNoHostAuthenticationForLocalhost yes\n")
        server = make_sshd("one")
        host = server.host("h", pinned=False, key=key, client=SshClient.OPENSSH)
        assert failure(transport(), host).cause == "host-key-unknown"
        assert (
            failure(transport(), replace(host, host_keys=(make_sshd("other").public_key,))).cause == "host-key-changed"
        )
        assert "publickey" not in server.log

    def test_paramiko_reaches_the_agents_other_keys_despite_identities_only(self, transport, make_sshd, key, tmp_path):
        first, last = make_key(tmp_path / "first"), make_key(tmp_path / "last")
        host = make_sshd("one", options="MaxAuthTries 1").host("h", key=encrypt_copy(last, tmp_path / "locked"))
        (tmp_path / "home/.ssh/config").write_text(f"IdentityAgent {tmp_path}/agent\nIdentitiesOnly yes\n")
        with ssh_agent(tmp_path / "agent", first, key, last):
            assert output(transport(), host) == ["root"]

    def test_the_keychain_of_macos_comes_before_a_prompt(self, transport, make_sshd, key, tmp_path, monkeypatch):
        """A wrapper that adds the unlocked key takes the place of Apple's `ssh`."""
        wrapper, keychain = tmp_path / "ssh", Path(shutil.copy(key, tmp_path / "keychain"))
        wrapper.write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -i {keychain} "$@"\n')
        wrapper.chmod(0o700)
        host = make_sshd("one").host("h", key=encrypt_copy(key, tmp_path / "locked"))
        (tmp_path / "home/.ssh/config").write_text("IgnoreUnknown UseKeychain\nUseKeychain yes\n")
        monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
        assert failure(transport(), host).cause == "passphrase"

        monkeypatch.setattr("platform.system", lambda: "Darwin")
        with typing():
            assert output(transport(), host) == ["root"]

        keychain.unlink()
        assert failure(transport(), host).cause == "passphrase"
        with typing("open sesame"):
            assert output(transport(), host) == ["root"]

    def test_without_ssh(self, transport, make_sshd, key, monkeypatch, tmp_path):
        server = make_sshd("one")
        monkeypatch.setenv("PATH", str(tmp_path))
        assert output(transport(), server.host("h", key=key)) == ["root"]
        assert "ssh is not installed" in failure(transport(), server.host("h", client=SshClient.OPENSSH)).what

    @pytest.mark.slow
    @pytest.mark.parametrize("methods", ["gssapi-with-mic", "any"])
    def test_kerberos(self, transport, make_sshd, key, tmp_path, monkeypatch, methods):
        (tmp_path / "home/.ssh/config").write_text("GSSAPIAuthentication yes\n")
        options = f"GSSAPIAuthentication yes\nGSSAPIStrictAcceptorCheck no\nAuthenticationMethods {methods}"
        with kerberos_realm(tmp_path / "realm", USER, monkeypatch):
            server = make_sshd("one", options=options)
            fix = failure(transport(), server.host("h", user=USER)).fix
            assert "`kinit`" in fix
            # Without a ticket, Kerberos is only tried if the server allows nothing else.
            assert ("GSSAPIAuthentication" in fix) is (methods == "any")

            monkeypatch.setenv("KRB5CCNAME", f"FILE:{tmp_path}/realm/new-tickets")
            get_ticket(USER)
            host = server.host("h", user=USER, password=secret("outdated"))
            assert transport().connect(host).login_method is LoginMethod.KERBEROS
            assert count_wrong_answers(server) == 0
            assert "ssh.client" in failure(transport(), server.host("h", user=USER, client=SshClient.PARAMIKO)).fix

            trust(tmp_path, server)
            behind = make_sshd("behind").host("behind", key=key, jump=f"{USER}@127.0.0.1:{server.port}")
            assert output(transport(), behind) == ["root"]
            assert run_ssh_command(tmp_path, server.host("h", user=USER)) == USER

    @pytest.mark.parametrize(
        "ending", [*(pytest.param(name, marks=pytest.mark.slow) for name in ("close", "SIGINT")), "SIGKILL"]
    )
    def test_no_connection_is_left_behind(self, transport, make_sshd, key, tmp_path, ending):
        server = make_sshd("one")
        trust(tmp_path, server)
        (tmp_path / "inventory.yaml").write_text(
            f"masters: [127.0.0.1]\nslaves: [127.0.0.1]\nssh: {{port: {server.port}, key: {key}, client: openssh}}\n"
        )
        (tmp_path / "home/.ssh/known_hosts").write_text((tmp_path / "state/known_hosts").read_text())
        (tmp_path / "home/.ssh/config").write_text("ControlMaster auto\nControlPersist yes\n")
        wait = f"touch {tmp_path}/began; while [ ! -e {tmp_path}/end ] && echo; do sleep 0.1; done"
        command = [sys.executable, "-m", "mesosctl", "exec", "--", "sh", "-c", wait]
        environment = os.environ | {"MESOSCTL_STATE": str(tmp_path / "state")}
        with subprocess.Popen(command, cwd=tmp_path, env=environment, stdout=subprocess.DEVNULL) as process:
            try:
                eventually(lambda: (tmp_path / "began").exists() or process.poll() is not None)
                [ssh] = list_ssh_processes(process.pid)
                folder = Path(re.search(r"(/\S+/mesosctl-ssh-\w+)/log", processes.command_line(ssh))[1])
                if ending != "close":
                    process.send_signal(signal.Signals[ending])
                    process.wait(60)
            finally:
                (tmp_path / "end").touch()
        eventually(lambda: not processes.is_alive(ssh) and not folder.exists())


def run_ssh_command(tmp_path, host, arguments=("id -un",), **environment):
    """Return what the command line of `mesosctl ssh` prints, which by default is the user."""
    config = tmp_path / "home/.ssh/config"
    host = replace(host, ssh=replace(host.ssh, config=config))
    inventory = AnsibleInventory(make_cluster(tmp_path / "state", host))
    inventory.write_known_hosts()
    command = inventory.ssh_command(host, *arguments)
    return subprocess.check_output(command, text=True, env=os.environ | environment, stdin=subprocess.DEVNULL).strip()


def test_a_remote_command_applies_only_if_the_ssh_command_has_none(transport, make_sshd, key, tmp_path):
    server = make_sshd("one")
    trust(tmp_path, server)
    (tmp_path / "home/.ssh/config").write_text("RemoteCommand echo configured\n")
    host = server.host("h", key=key, jump=f"127.0.0.1:{server.port}")
    assert run_ssh_command(tmp_path, host, ["-e", "none", "id", "-un"]) == "root"
    assert run_ssh_command(tmp_path, host, ["-e", "none"]) == "configured"


def make_askpass(tmp_path, code):
    script = tmp_path / f"type-{code}"
    script.write_text(f"#!/bin/sh\necho {code}\n")
    script.chmod(0o700)
    return {"SSH_ASKPASS": str(script), "SSH_ASKPASS_REQUIRE": "force"}


@contextmanager
def control_connection(tmp_path, tmp_path_factory, server, key, *, name="%C"):
    """Open a control connection with the first code, as the advice for a missing terminal says."""
    config = tmp_path / "home/.ssh/config"
    config.write_text(
        f"ControlPath {tmp_path_factory.mktemp('c')}/{name}\nIdentityFile {key}\n"
        f"UserKnownHostsFile {tmp_path}/state/known_hosts\n"
    )
    trust(tmp_path, server)
    ssh = ["ssh", "-F", config, "-p", str(server.port), "-l", USER, "127.0.0.1"]
    subprocess.run([*ssh, "-fNM"], check=True, env=os.environ | make_askpass(tmp_path, CODES[0]))
    try:
        yield
    finally:
        still_open = subprocess.run([*ssh, "-O", "exit"], capture_output=True).returncode == 0
    assert still_open


class TestControlConnections:
    def test_it_is_reused_and_proves_no_key(self, transport, with_codes, make_sshd, key, tmp_path, tmp_path_factory):
        server = with_codes()
        host = server.host("h", user=USER)
        with control_connection(tmp_path, tmp_path_factory, server, key, name="%r@%h:%p"):
            shared = transport()
            connection = shared.connect(host)
            assert connection.login_method is LoginMethod.SHARED_CONNECTION
            assert output(shared, host) == [USER]
            assert connection.connect_anew().run("true", print, timeout=30).exit_status == 0
            assert connection.open_tcp_channel("127.0.0.1", server.port).recv(4) == b"SSH-"
            with pytest.raises(Exception, match="refused"):
                connection.open_tcp_channel("127.0.0.1", free_port())

            behind = make_sshd("behind").host("behind", key=key, jump=f"{USER}@127.0.0.1:{server.port}")
            assert output(shared, behind) == ["root"]
            assert len(scan(make_cluster(tmp_path / "state", behind), [behind])) == 2, "the bastion's key is listed"
            assert run_ssh_command(tmp_path, host) == USER
            variables = AnsibleInventory(make_cluster(tmp_path / "state", host)).build_host_variables(host)
            assert f"/{USER}@127.0.0.1:{server.port}" in variables["ansible_ssh_common_args"]

            with closing(SingleKeyTransport(make_cluster(tmp_path / "state"), make_key(tmp_path / "other"))) as proof:
                assert failure(proof, host).cause == "authentication"
            assert (
                failure(transport(), server.host("h", user=USER, client=SshClient.PARAMIKO)).cause == "authentication"
            )

            with pytest.raises(TransportError, match="interrupted"):
                connection.run("echo; sleep 30", lambda line: shared.interrupt(), timeout=60)
            shared.close()
        assert count_logins(server) == 1

    @pytest.mark.slow
    @pytest.mark.parametrize("name", ["%h:%p", "%r@%h", "%r:%p"])
    def test_an_ambiguous_path_is_not_used(self, transport, with_codes, key, tmp_path, tmp_path_factory, name):
        server = with_codes()
        with control_connection(tmp_path, tmp_path_factory, server, key, name=name):
            assert PROMPT in failure(transport(), server.host("h", user=USER)).what

    def test_the_ssh_command_lets_a_bastion_ask(self, transport, with_codes, make_sshd, key, tmp_path):
        bastion = with_codes()
        trust(tmp_path, bastion)
        (tmp_path / "home/.ssh/config").write_text(
            f"Host gate\n HostName 127.0.0.1\n Port {bastion.port}\n User {USER}"
        )
        host = make_sshd("behind").host("h", key=key, jump="gate")
        assert run_ssh_command(tmp_path, host, **make_askpass(tmp_path, CODES[0])) == "root"
