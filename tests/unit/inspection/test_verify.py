"""How the suite of `verify` is spread over hosts and processes; what it finds on real hosts is in tests/cluster."""

import base64
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import closing
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from mesosctl.errors import MesosctlError, UsageError
from mesosctl.model import Cluster, FirewallMode, Host, ProxyUrl, Role, Secret, SelinuxMode
from mesosctl.transport import Completed, TransportError
from mesosctl.transport.pool import share_logins
from mesosctl.transport.ssh import SshTransport
from mesosctl.verify import rounds
from mesosctl.verify.commands import CommandOutput
from mesosctl.verify.host_specs import select_hosts
from mesosctl.verify.process_pool import ProcessPool
from mesosctl.verify.results import FAILED, NOT_APPLICABLE, VerifyResult
from mesosctl.verify.run import Selection, run
from tests.helpers import processes
from tests.helpers.waiting import eventually

MASTERS = tuple(
    Host(name=name, address="192.0.2.1", roles=frozenset({Role.ZOOKEEPER, Role.MASTER}), zookeeper_id=number)
    for number, name in enumerate(("m1", "m2", "m3"), 1)
)
HOSTS = (*MASTERS, Host(name="a1", address="192.0.2.2", roles=frozenset({Role.AGENT})))
UNREACHABLE = "m2"


def count_commands(program: str) -> int:
    return len(re.findall(r"(?m)(?:^| \| )queue ", program))


class Mute:
    """A host on which every command fails."""

    def run(self, program: str, on_line: Callable[[str], None], *, timeout: float) -> Completed:
        nonce = program.partition("'%s\\n' '")[2].partition(" ")[0]
        failures = base64.b64encode(b":1\0.\0" * count_commands(program)).decode()
        for line in (f"{nonce} begin", failures, "", f"{nonce} end 0"):
            on_line(line)
        return Completed(0, "no")

    def duplicate(self) -> Mute:
        return self

    def close(self) -> None: ...


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Cluster:
    def connect(self: SshTransport, host: Host) -> Mute:
        if host.name == UNREACHABLE:
            raise TransportError("refused", "nobody listens", host=host.name)
        return Mute()

    monkeypatch.setattr(SshTransport, "connect", connect)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    return Cluster(name="c", hosts=HOSTS, path=tmp_path / "i.yaml", state_dir=tmp_path, selinux=SelinuxMode.UNMANAGED)


def look(cluster: Cluster, selection: Selection, parallel: int = 4) -> dict[str, VerifyResult]:
    found: list[VerifyResult] = []
    run(cluster, selection, parallel=parallel, tell=found.append)
    assert len({finding.host for finding in found}) == len(found)
    return {finding.host: finding for finding in found}


def looked_at(finding: VerifyResult) -> set[str]:
    return {outcome.test for outcome in finding.outcomes}


def test_each_host_has_its_promises_and_the_cluster_is_last(cluster: Cluster) -> None:
    found = look(cluster, Selection(HOSTS))
    assert set(found) == {"m1", "m2", "m3", "a1", "cluster"}
    assert list(found)[-1] == "cluster"
    assert looked_at(found["m1"]) == looked_at(found["m3"]) > {"test_names", "test_master_runs", "test_zookeeper_id"}
    assert looked_at(found["a1"]) > {"test_names", "test_agent_runs"}
    assert not {"test_master_runs", "test_one_leading_master"} & looked_at(found["a1"])
    assert "test_one_leading_master" in looked_at(found["cluster"])
    assert {each.host for each in found["m1"].outcomes} == {"m1"}
    assert FAILED in {each.status for each in found["m1"].outcomes}


def test_a_host_gets_one_login_and_its_commands_in_a_few_round_trips(cluster, monkeypatch) -> None:
    logins, round_trips = [], []

    class Counting(Mute):
        def run(self, program, on_line, *, timeout):
            if commands := count_commands(program):
                round_trips.append(commands)
            return super().run(program, on_line, timeout=timeout)

    monkeypatch.setattr(SshTransport, "connect", lambda _, host: logins.append(host.name) or Counting())
    monkeypatch.setattr(rounds, "STRAGGLER_SECONDS", 60)
    with share_logins():
        found = look(cluster, Selection(HOSTS[:1]))

    assert len(found["m1"].outcomes) > 20
    assert len(round_trips) <= 2
    assert 10 < sum(round_trips) <= 15
    assert logins.count("m1") == 1


def test_checks_need_as_many_rounds_as_the_longest_has_commands(monkeypatch) -> None:
    monkeypatch.setattr(rounds, "STRAGGLER_SECONDS", 60)
    sent = []

    def send(commands):
        sent.append(sorted(command.text for command in commands))
        return {command: CommandOutput(0, command.text.encode(), b"") for command in commands}

    def check(texts):
        for text in texts:
            assert batches.run_command("m1", text).stdout == text.encode()

    batches = rounds.Rounds(send)
    checks = [partial(check, texts) for texts in ("abc", "ad", "e", "")]
    *passed, failed = batches.run_checks([*checks, pytest.fail])

    assert sent == [["a", "e"], ["b", "d"], ["c"]]
    assert [check.error for check in passed] == [None] * 4
    assert isinstance(failed.error, pytest.fail.Exception)


def test_a_refused_login_is_not_reported_as_a_lost_quorum(cluster, monkeypatch) -> None:
    def connect(self: SshTransport, host: Host) -> Mute:
        raise TransportError("authentication", "no login", host=host.name)

    monkeypatch.setattr(SshTransport, "connect", connect)
    found = look(cluster, Selection(HOSTS, keyword_expression="one_zookeeper_leads or one_leading_master"))
    assert ["no login" in outcome.message for outcome in found["cluster"].outcomes] == [True, True]


def test_a_host_that_cannot_be_asked(cluster: Cluster) -> None:
    found = look(cluster, Selection(HOSTS), parallel=1)
    assert [host for host, finding in found.items() if finding.failure] == [UNREACHABLE]
    assert found[UNREACHABLE].failure
    assert found[UNREACHABLE].failure.cause == "refused"


def test_a_part_of_the_hosts_is_no_cluster(cluster: Cluster) -> None:
    assert set(look(cluster, Selection(HOSTS[:2]))) == {"m1", "m2"}


def test_a_host_of_which_nothing_is_asked_is_left_alone(cluster: Cluster) -> None:
    assert set(look(cluster, Selection(HOSTS, Role.AGENT))) == {"a1", "cluster"}
    assert {
        host: looked_at(each)
        for host, each in look(cluster, Selection(HOSTS, keyword_expression="names and a1")).items()
    } == {"a1": {"test_names"}}
    assert look(cluster, Selection(HOSTS, keyword_expression="nothing_of_the_kind")) == {}


def test_the_users_own_options_for_pytest_deselect_no_check(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTEST_ADDOPTS", "-m smoke --cov")
    assert looked_at(look(cluster, Selection(HOSTS, keyword_expression="names and a1"))["a1"]) == {"test_names"}


@pytest.mark.parametrize(
    ("cause", "status", "message"),
    [
        ("timeout", NOT_APPLICABLE, "m1, m2, m3 cannot be reached by SSH either"),
        ("authentication", FAILED, "no connection to m1:2181"),
    ],
)
def test_halted_servers_are_not_blamed_on_a_firewall(cluster, monkeypatch, cause, status, message) -> None:
    def connect(self: SshTransport, host: Host) -> Mute:
        if host in MASTERS:
            raise TransportError(cause, "no login", host=host.name)
        return Mute()

    monkeypatch.setattr(SshTransport, "connect", connect)
    found = look(
        replace(cluster, firewall=FirewallMode.MANAGED), Selection(HOSTS[3:], keyword_expression="firewalls_let")
    )

    [outcome] = found["a1"].outcomes
    assert outcome.status == status
    assert outcome.message.startswith(message)


def test_checks_that_need_a_missing_proxy_password_are_skipped(cluster: Cluster) -> None:
    proxy = replace(cluster.proxy, http=ProxyUrl("http", "192.0.2.9", 3128), username="anna")
    cluster = replace(cluster, proxy=replace(proxy, password=Secret("env:X", None)))

    [outcome] = look(cluster, Selection(HOSTS[3:], keyword_expression="test_agent_proxy"))["a1"].outcomes
    assert (outcome.status, outcome.message) == (NOT_APPLICABLE, "the proxy's password (env:X) is not available")


def test_a_bad_expression(cluster: Cluster) -> None:
    with pytest.raises(UsageError, match="not OR"):
        look(cluster, Selection(HOSTS, keyword_expression="and ("))


def map_forked(items, work, size):
    with closing(ProcessPool(lambda item, _: work(item), None, size=size, private_channels={})) as pool:
        yield from pool.map(items)


def test_work_is_done_in_copies_of_this_process_so_many_at_a_time(tmp_path: Path) -> None:
    def work(item: int) -> tuple[int, int, int]:
        mine = tmp_path / str(item)
        mine.touch()
        time.sleep(0.05)
        at_work = len(list(tmp_path.iterdir()))
        mine.unlink()
        return item, os.getpid(), at_work

    found = list(map_forked(range(7), work, 3))
    assert sorted(item for item, _, _ in found) == list(range(7))
    assert len({process for _, process, _ in found} | {os.getpid()}) == 8
    assert max(at_work for _, _, at_work in found) <= 3


def test_a_process_that_is_killed_is_missed() -> None:
    def work(item: str) -> str:
        if item == "b":
            signal.raise_signal(signal.SIGKILL)
        return item

    with pytest.raises(MesosctlError, match="the process for b ended with -9"):
        list(map_forked(["a", "b", "c"], work, 1))


def test_running_workers_are_killed_with_the_iterator(tmp_path: Path) -> None:
    def work(item: str) -> int:
        if item == "slow":
            (tmp_path / "pid").write_text(str(os.getpid()))
            time.sleep(600)
        eventually((tmp_path / "pid").read_text)
        return 0

    found = map_forked(["slow", "quick"], work, 2)
    next(found)
    found.close()  # type: ignore[attr-defined]
    assert not processes.read(int((tmp_path / "pid").read_text()), "stat"), "not even a zombie is left"


OWN_TESTS = """
import pytest
from mesosctl.model import Role
from mesosctl.verify.checks import check

def test_everywhere(host, node, cluster):
    assert host.check_output("true") == node.name
@check(Role.AGENT)
def test_agents(host):
    "Agents have a disk"
def test_once(cluster):
    assert cluster.name == "c"
"""


def test_a_folder_of_own_tests_runs_with_the_suite(cluster: Cluster, tmp_path: Path) -> None:
    (tmp_path / "test_disks.py").write_text(OWN_TESTS)
    found = look(cluster, Selection(cluster.hosts, keyword_expression="test_disks", folders=(tmp_path,)))
    assert looked_at(found["m1"]) == {"test_everywhere"}
    assert looked_at(found["a1"]) == {"test_everywhere", "test_agents"}
    assert looked_at(found["cluster"]) == {"test_once"}
    assert {(each.chapter, each.promise) for each in found["a1"].outcomes} == {
        ("disks", "test_everywhere"),
        ("disks", "Agents have a disk"),
    }


def write_suite(folder: Path, name: str, text: str) -> Selection:
    """Return the selection of a module's tests. Each test needs another name, because Python caches modules."""
    (folder / f"{name}.py").write_text(text)
    return Selection(HOSTS, keyword_expression=name, folders=(folder,))


SITE_TESTS = """
import pytest

testinfra_hosts = ["ssh://root@m1:22"]

@pytest.mark.parametrize("name", ["socat", "absent"])
def test_packages(node, name):
    "Our packages are installed"
    assert name.startswith("s")

def test_settings(node, cluster):
    assert {"word": cluster.proxy.password.reveal(), "port": 1} == {"word": "", "port": 2}
"""


def test_own_tests_have_a_name_for_each_case_and_pytests_explanation(cluster: Cluster, tmp_path: Path) -> None:
    cluster = replace(cluster, proxy=replace(cluster.proxy, password=Secret("env:X", "not-for-output")))
    found = look(cluster, write_suite(tmp_path, "test_site", SITE_TESTS))
    assert set(found) == {"m1"}

    present, absent, settings = found["m1"].outcomes
    assert (present.test, present.promise) == ("test_packages[socat]", "Our packages are installed [socat]")
    assert (absent.test, absent.status, present.details) == ("test_packages[absent]", FAILED, "")
    assert "test_site.py:9: in test_packages" in absent.details
    assert "'absent'.startswith" in absent.details

    assert "{'port': 1} != {'port': 2}" in settings.details
    assert "not-for-output" not in settings.message + settings.details


def test_hosts_are_named_as_for_testinfra(cluster: Cluster) -> None:
    def select(*specs: str) -> list[str]:
        return [host.name for host in select_hosts(cluster, specs, source="--hosts")]

    assert select("paramiko://192.0.2.2?sudo=true", "m3") == ["m3", "a1"]
    assert select("ansible://zookeeper") == select("m*") == ["m1", "m2", "m3"]
    assert select("ansible://all") == ["m1", "m2", "m3", "a1"]
    for unknown in ("m9", "local://", "ingress"):
        with pytest.raises(UsageError, match="no host of the inventory matches"):
            select(unknown)


@pytest.mark.parametrize(
    ("name", "text", "message"),
    [
        ("misnamed", "def test_fails(host): assert False", "the folder has no tests"),
        ("test_nowhere", "testinfra_hosts = []\ndef test_a(host): ...", "none of the folder's tests applies"),
        ("test_stranger", "testinfra_hosts = ['m9']\ndef test_a(host): ...", "test_stranger.py: no host .* 'm9'"),
        ("conftest", "import no_such_module", r"(?s)--suite cannot be loaded.*conftest\.py.*no_such_module"),
        ("conftest", "from pytest import importorskip\nimportorskip('absent')", "conftest skips itself: .*'absent'"),
    ],
)
def test_a_folder_that_yields_no_test_is_an_error(cluster, tmp_path, name, text, message) -> None:
    with pytest.raises(MesosctlError, match=message):
        look(cluster, replace(write_suite(tmp_path, name, text), keyword_expression=""))


def test_a_folder_whose_tests_are_deselected_is_no_error(cluster: Cluster, tmp_path: Path) -> None:
    selection = replace(write_suite(tmp_path, "test_other", "def test_a(host): ..."), keyword_expression="names and a1")
    assert looked_at(look(cluster, selection)["a1"]) == {"test_names"}


def test_the_tests_of_mesosctl_itself_are_refused(cluster: Cluster) -> None:
    with pytest.raises(UsageError, match="the tests of mesosctl itself"):
        look(cluster, Selection(HOSTS, folders=(Path(__file__).parents[2],)))


def test_a_test_run_of_ones_own_has_the_suite_and_its_fixtures(tmp_path: Path) -> None:
    (tmp_path / "inventory.yaml").write_text(
        "{name: c, hosts: {a: {address: 192.0.2.1, roles: [zookeeper]}, b: {address: 192.0.2.2, roles: [zookeeper]}}}"
    )
    (tmp_path / "test_disks.py").write_text("def test_everywhere(host): ...\ndef test_plain(tmp_path): ...\n")
    command = [sys.executable, "-m", "pytest", "-p", "mesosctl.verify.plugin", "-p", "no:cacheprovider"]
    options = ["--hosts=a", "--collect-only", "-q", "--pyargs", "mesosctl.verify.suite", "test_disks.py"]
    done = subprocess.run([*command, *options], cwd=tmp_path, capture_output=True, text=True)
    found = set(re.findall(r"::(\S+)", done.stdout))
    assert {"test_everywhere[a]", "test_plain", "test_zookeeper_runs[a]"} <= found, done.stdout + done.stderr
    assert not {"test_one_zookeeper_leads", "test_everywhere[b]"} & found
