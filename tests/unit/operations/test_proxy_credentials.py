"""Commands ask for the proxy's credentials or do without them, and `proxy unset` offers to edit the inventory."""

import base64
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.proxy import ProxyFiles
from mesosctl.inspection.proxy import proxy_trial
from mesosctl.inventory.load import load_inventory
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.verify.proxy_results import run_proxy_test
from tests.helpers.toolkit.fake_hosts import FakeHosts
from tests.unit.cli.command_line import INVENTORY

FILE = Path("inventory.yaml")
PASSWORD = "typed-password"
SHORT = "proxy: http://proxy:3128/\n"
LONG = """\
proxy:
  http: http://proxy:3128/
  https: http://proxy:3128/
  username: anna
  password: env:PROXY_PASSWORD
"""


@pytest.fixture
def hosts(cli, monkeypatch):
    monkeypatch.delenv("PROXY_PASSWORD", raising=False)
    return FakeHosts(monkeypatch)


@pytest.fixture(autouse=True)
def logins(hosts, monkeypatch):
    """Whether the proxy has accepted each login so far. It admits only anna with her password."""
    results = []

    def ask(run, stage, body, *, hosts):
        is_right = base64.b64encode(f"anna:{PASSWORD}".encode()).decode() in body(hosts[0])
        results.extend([is_right] * len(hosts))
        answer = PrintedValues("-")
        answer.add_line(f"- trial 0 {'503' if is_right else '407 Basic'}")
        return {host.name: answer for host in hosts}

    monkeypatch.setattr(proxy_trial, "ask", ask)
    return results


@pytest.fixture
def operator(monkeypatch):
    """Somebody at the terminal, who types `answers` and confirms every plan."""
    person = SimpleNamespace(answers=[], removes_proxy=True)
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("mesosctl.cli.keyboard.is_attended", lambda: True)
    monkeypatch.setattr("click.prompt", lambda *_, **__: person.answers.pop(0))
    monkeypatch.setattr("click.confirm", lambda question: person.removes_proxy or "Remove the proxy" not in question)
    yield person
    assert person.answers == [], "some questions were not asked"


@pytest.mark.parametrize(
    ("proxy", "command", "answers"),
    [
        (LONG, "bootstrap", [PASSWORD]),
        (LONG, "proxy set", ["typo", "anna", PASSWORD]),
        (SHORT, "bootstrap", ["anna", PASSWORD]),
        ("", "proxy set http://anna@proxy:3128", [PASSWORD]),
        ("", "proxy set proxy:3128", ["anna", PASSWORD]),
    ],
)
def test_a_typed_password_reaches_the_hosts_and_no_local_file(cli, hosts, operator, proxy, command, answers):
    FILE.write_text(INVENTORY + proxy)
    operator.answers = list(answers)

    printed = cli(command)

    assert f"anna:{PASSWORD}@proxy" in hosts["a1"].resources["file /etc/mesosctl-proxy.sh"].content
    assert FILE.read_text() == INVENTORY + LONG
    assert PASSWORD not in printed.out + printed.err
    assert not [path for path in Path().rglob("*") if path.is_file() and PASSWORD.encode() in path.read_bytes()]


def test_three_wrong_passwords_end_the_command(cli, hosts, operator, logins):
    operator.answers = ["wrong-1", "anna", "wrong-2", "anna", "wrong-3"]
    cli("proxy set http://anna@proxy:3128", 4)
    assert (logins, hosts.written, FILE.read_text()) == ([False] * 3, [], INVENTORY)


def test_a_wrong_password_in_a_variable_is_not_asked_for_again(cli, operator, logins, monkeypatch):
    FILE.write_text(INVENTORY + LONG)
    monkeypatch.setenv("PROXY_PASSWORD", "outdated")
    cli("proxy set", 4)
    assert logins == [False]


@pytest.mark.parametrize(
    ("proxy", "command", "code", "advice"),
    [
        (LONG, "bootstrap -y", 3, "export PROXY_PASSWORD="),
        (SHORT, "proxy set -y", 4, "requires a login"),
        ("", "proxy set http://anna@proxy:3128 -y", 64, "env:PROXY_PASSWORD"),
        ("", "proxy set http://anna:secret@proxy:3128 -y", 64, "proxy set http://anna@proxy:3128/"),
    ],
)
def test_nothing_is_asked_without_a_terminal(cli, hosts, proxy, command, code, advice):
    FILE.write_text(INVENTORY + proxy)
    assert advice in " ".join(cli(command, code).err.split())
    assert (hosts.written, FILE.read_text()) == ([], INVENTORY + proxy)


@pytest.mark.parametrize(
    ("options", "agrees", "code", "left"),
    [("", True, 0, ""), ("", False, 0, LONG), ("-y", True, 0, LONG), ("-n", True, 2, LONG), ("-l a1", True, 0, LONG)],
)
def test_unset_needs_no_password_and_edits_only_on_request(cli, operator, options, agrees, code, left):
    FILE.write_text(INVENTORY + LONG)
    operator.removes_proxy = agrees
    cli(f"proxy unset {options}", code)
    assert FILE.read_text() == INVENTORY + left


def test_unset_offers_the_edit_once_no_host_has_the_proxy(cli, hosts, operator):
    FILE.write_text(INVENTORY + SHORT)
    hosts["a1"].is_up = False
    cli("proxy unset", 1)
    assert FILE.read_text() == INVENTORY + SHORT

    hosts["a1"].is_up = True
    assert "back to what they were" in cli("proxy unset -y").out
    assert "no longer has a proxy" in "".join(cli("proxy unset"))
    assert FILE.read_text() == INVENTORY


@pytest.mark.parametrize(("server", "is_tested"), [("proxy", True), ("another", False)])
def test_the_hosts_lend_their_password_only_for_the_same_proxy(hosts, logins, server, is_tested):
    FILE.write_text(INVENTORY + LONG)
    settings = ProxyFiles(settings=f"export http_proxy=http://anna:{PASSWORD}@{server}:3128/")
    hosts["a1"].facts = replace(hosts["a1"].facts, proxy_files=settings)
    cluster = resolve_cluster(load_inventory(FILE, uses_proxy=False))

    result = run_proxy_test(cluster, cluster.hosts, parallel=4)["m1"]

    assert logins == [True] * 4 * is_tested
    assert result.omission == ("" if is_tested else "the proxy's password (env:PROXY_PASSWORD) is not available")


@pytest.mark.parametrize(
    ("command", "code"), [("bootstrap", 0), ("proxy set", 0), ("proxy set --yes", 0), ("proxy set --dry-run", 2)]
)
def test_an_older_no_proxy_is_adopted_only_if_the_operator_agrees(cli, hosts, operator, monkeypatch, command, code):
    FILE.write_text(INVENTORY + LONG)
    monkeypatch.setenv("PROXY_PASSWORD", PASSWORD)
    older = ProxyFiles(docker={"/etc/systemd/system/docker.service.d/http-proxy.conf": "Environment=NO_PROXY=wiki"})
    hosts["a1"].facts = replace(hosts["a1"].facts, proxy_files=older)

    cli(command, code)

    is_asked = "--" not in command
    assert ("wiki" in FILE.read_text()) == is_asked
    if code == 0:
        assert ("wiki" in hosts["a1"].resources["file /etc/profile.d/proxy.sh"].content) == is_asked


@pytest.mark.parametrize("command", ["bootstrap", "proxy set", "proxy unset"])
def test_the_hosts_notes_are_shown_before_the_question(cli, operator, monkeypatch, command):
    FILE.write_text(INVENTORY + LONG)
    monkeypatch.setenv("PROXY_PASSWORD", PASSWORD)
    events = []
    monkeypatch.setattr("mesosctl.cli.output.summary.show_notes", lambda *_, **__: events.append("notes"))
    monkeypatch.setattr("mesosctl.cli.questions.confirm", lambda *_: events.append("question"))
    cli(command)
    assert events == ["notes", "question"]
