"""How many programs, requests and rounds the checks of `verify` need."""

import subprocess
from functools import partial

import pytest

from mesosctl.model import Cluster, Host, Role
from mesosctl.transport import Completed
from mesosctl.transport.http.client import HttpAnswer
from mesosctl.verify import rounds, services
from mesosctl.verify.accounts import look_up_login_account
from mesosctl.verify.backend import Backend, SuiteHost
from mesosctl.verify.commands import CommandOutput, run_together
from mesosctl.verify.host_names import resolve_node_names
from mesosctl.verify.http import ask_leading_master

NODES = tuple(Host(name=f"h{n}", address=f"127.0.0.{n}", roles=frozenset({Role.MASTER})) for n in range(100))
FAKE_GETENT = """
timeout() { shift; "$@"; }
getent() {
    shift
    status=0
    for name; do
        if [ "$name" = h60 ]; then status=2; else echo "127.0.0.${name#h} STREAM $name"; echo "::1 RAW "; fi
    done
    return $status
}
"""


class LocalHost:
    """Runs the commands of checks in a shell of this machine, after a prelude that can define fake programs."""

    def __init__(self, prelude="", shell="sh"):
        self.prelude, self.shell = prelude, shell
        self.sent = []
        self.errors = ""
        self.rounds = rounds.Rounds(self.send)
        self.host = SuiteHost(Backend("h", self.rounds.run_command))

    def send(self, commands):
        self.sent.append([command.text for command in commands])
        return dict(zip(commands, run_together(self, "h", self.sent[-1]), strict=True))

    def run(self, program, on_line, *, timeout):
        done = subprocess.run([self.shell], input=f"{self.prelude}\n{program}", capture_output=True, text=True)
        self.errors += done.stderr
        for line in done.stdout.splitlines():
            on_line(line)
        return Completed(done.returncode, done.stderr)


@pytest.fixture(autouse=True)
def wait_for_every_check(monkeypatch):
    monkeypatch.setattr(rounds, "STRAGGLER_SECONDS", 60)


def test_a_round_starts_one_program_of_its_own():
    local = LocalHost('exec 9>&2; cat() { echo cat >&9; }; base64() { echo base64 >&9; command base64 "$@"; }')
    assert run_together(local, "h", ["echo a"] * 20) == [(0, b"a\n", b"")] * 20
    assert local.errors == "base64\n"


@pytest.mark.parametrize("shell", ["dash", "bash"])
def test_a_nul_does_not_shift_the_results_of_a_round(shell):
    outputs = run_together(LocalHost(shell=shell), "h", [r"printf 'a\0:\377'; printf 'b\0.' >&2", "exit 3"])
    assert outputs == [(0, b"a:\xff", b"b."), (3, b"", b"")]


@pytest.mark.parametrize("shell", ["dash", "bash"])
def test_a_users_test_reads_binary_data(shell):
    answer = LocalHost(shell=shell).host.run(r"printf 'a\0\377\n'; printf '\0b' >&2; exit 3")
    assert (answer.rc, answer.stdout_bytes, answer.stderr_bytes) == (3, b"a\0\xff\n", b"\0b")


def test_the_parts_of_a_check_share_their_rounds():
    local = LocalHost()

    def echo_letters(word):
        return "".join(local.host.check_output(f"echo {letter}") for letter in word)

    def check():
        assert rounds.map_in_same_rounds(echo_letters, ["ab", "c", ""]) == ["ab", "c", ""]
        echo_letters("d")
        rounds.map_in_same_rounds(pytest.fail, ["first", "second"])

    split, plain = local.rounds.run_checks([check, partial(echo_letters, "xyz")])
    assert (str(split.error), plain.error) == ("first", None)
    assert ["".join(sorted(text[-1] for text in texts)) for texts in local.sent] == ["acx", "by", "dz"]


@pytest.mark.parametrize(("count", "commands"), [(60, 1), (100, 4)])
def test_names_are_looked_up_one_by_one_only_if_one_is_unknown(count, commands):
    local = LocalHost(FAKE_GETENT)
    addresses = list(resolve_node_names(local.host, NODES[:count]))
    assert addresses == [(node, set() if node.name == "h60" else {node.address, "::1"}) for node in NODES[:count]]
    assert len(local.sent) == commands


@pytest.mark.parametrize(("sudo_user", "name", "exists"), [("", "root", True), ("no one", "no one", False)])
def test_one_command_finds_the_account_of_the_login(sudo_user, name, exists):
    local = LocalHost(f"SUDO_USER='{sudo_user}'")
    found_name, account = look_up_login_account(local.host, "root")
    assert (found_name, bool(account), len(local.sent)) == (name, exists, 1)


def test_a_unit_is_read_once():
    outputs = [CommandOutput(0, b"Restart=no\nLimitNOFILE=64\nActiveState=failed\nIsEnabled=masked\n", b"")]
    host = SuiteHost(Backend("h", lambda *_: outputs.pop()))

    with pytest.raises(AssertionError, match="its unit is failed"):
        services.assert_running(host, "a")
    with pytest.raises(AssertionError, match="its unit is masked"):
        services.assert_starts_at_boot(host, "a")
    with pytest.raises(AssertionError, match="Restart= is no"):
        services.assert_restarts_on_exit(host, "a")
    with pytest.raises(AssertionError, match="it may open 64 files"):
        services.assert_open_files_limit(host, "a", 65)


def test_the_leader_is_asked_right_after_a_redirect(tmp_path):
    cluster = Cluster(name="c", hosts=NODES[:5], path=tmp_path / "i.yaml", state_dir=tmp_path)
    asked = []

    def ask(node, role, path):
        asked.append(node.name)
        return HttpAnswer(200 if node.name == "h4" else 307, {"location": "//127.0.0.4:5050/slaves"}, b"")

    assert ask_leading_master(ask, cluster, "/slaves").status == 200
    assert asked == ["h0", "h4"]
