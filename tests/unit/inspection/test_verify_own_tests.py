"""What `verify` reports about a user's own tests. No test here contacts a host."""

import json
import xml.etree.ElementTree as Xml
from pathlib import Path

import pytest

from tests.helpers.toolkit.fake_hosts import FakeHosts
from tests.helpers.toolkit.without_defaults import with_defaults_off

PASSWORD = "Zq7XvK2wJ9pLm4RtY8bNc3HdF6gSx5Ue"
INVENTORY = with_defaults_off("""\
name: demo
hosts:
  m1: {address: 10.0.0.1, roles: [zookeeper, master, marathon]}
  a1: {address: 10.0.0.4, roles: [agent]}
proxy: {http: 'http://10.0.0.9:3128', username: anna, password: 'env:PROXY_PASSWORD'}
""")


@pytest.fixture(autouse=True)
def hosts(cli, monkeypatch):
    hosts = FakeHosts(monkeypatch)
    monkeypatch.setattr("mesosctl.verify.fixtures.Fixtures._connect_to", lambda _, node: hosts._reach(node.name))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PROXY_PASSWORD", PASSWORD)
    Path("inventory.yaml").write_text(INVENTORY)
    return hosts


def write_modules(**modules):
    """Write modules into the folder `site`. Each test needs other names, because Python caches modules."""
    Path("site").mkdir()
    for name, text in modules.items():
        Path(f"site/{name}.py").write_text(text)


LEAKING_TESTS = r"""
import os
from dataclasses import dataclass
from pytest import skip
import pytest

WORD = os.environ["PROXY_PASSWORD"]
URL = f"zk://mesos:{WORD}@10.0.0.1:2181/mesos"

@dataclass
class Login:
    text: str

def test_shortened(): assert WORD == "old"
def test_url(): assert URL == "zk://x"
def test_bytes(): assert (URL * 3).encode() == b"zk://x"
def test_same_beginning(): assert "x" * 50 + WORD + "a" == "x" * 50 + WORD + "b"
def test_nearly_the_secret(): assert WORD == WORD[:-1] + "!"
def test_contained(): assert URL not in f"{'x' * 50} {URL}"
def test_long_value(): assert ("x" * 114 + WORD + "x" * 300).isdigit()
def test_long_line(): assert ("x" * 170 + WORD + "x" * 300).isdigit()
def test_nested(): assert {"a": ["x" * 108 + WORD + "x" * 300], "port": 1} == {"a": [], "port": 2}
def test_object(): assert Login((URL * 3).encode()) == Login(b"")
def test_piece(): raise ValueError(WORD[3:20])
def test_skipped(): skip(URL)
def test_file(): assert f"port=1\n{URL}\n" == f"port=2\n{URL}\n"

@pytest.mark.parametrize("value", [WORD, URL])
def test_parameter(value): ...
"""


def test_no_piece_of_a_secret_is_reported(cli):
    write_modules(test_leaks=LEAKING_TESTS)
    screen = cli("verify --suite site -k test_leaks -v --junit report.xml", 1).out
    reported = screen + Path("report.xml").read_text()

    pieces = [PASSWORD[start : start + 3] for start in range(len(PASSWORD) - 2)]
    assert [piece for piece in pieces if piece in reported] == []
    assert "2 passed, 12 failed, 1 not applicable" in screen
    for explanation in ("assert '********' == 'old'", "+ port=1", "{'port': 1} != {'port': 2}", "[********]"):
        assert explanation in screen


UNMATCHED_TESTS = """
import pytest
from mesosctl.model import Role
from mesosctl.verify.checks import check

testinfra_hosts = ["m1"]

def test_runs(host): ...
@check(Role.INGRESS)
@pytest.mark.parametrize("port", [80, 443])
def test_ingress(host, port): ...
@check(Role.AGENT)
def test_agent(host): ...
@check(when=lambda cluster: False)
def test_never(host): ...
@check(Role.MASTER)
def test_without_host(cluster): ...
"""


def test_tests_that_cannot_run_are_listed_with_their_reason(cli):
    write_modules(
        test_gone_import="from pytest import importorskip\nimportorskip('absent')",
        test_gone_empty="testinfra_hosts = []\ndef test_a(host): ...",
        test_gone_roles=UNMATCHED_TESTS,
    )
    expected = {
        "site/test_gone_import.py": "could not import 'absent': No module named 'absent'",
        "site/test_gone_empty.py::test_a": "testinfra_hosts is empty",
        "site/test_gone_roles.py::test_ingress": "no host has the role ingress",
        "site/test_gone_roles.py::test_agent": "no host in testinfra_hosts has the role agent",
        "site/test_gone_roles.py::test_never": "the condition `when` of its @check is false for this cluster",
        "site/test_gone_roles.py::test_without_host": (
            "its @check needs once=True, because the test takes neither `host` nor `node`"
        ),
    }

    screen = cli("verify --suite site -k test_gone --junit report.xml").out
    cases = [case for case in Xml.parse("report.xml").iter("testcase") if case.get("name").startswith("site/")]
    assert sorted((case.get("name"), case.find("skipped").get("message")) for case in cases) == sorted(expected.items())
    for name, reason in expected.items():
        assert f"{name}: {reason}" in screen

    assert "::" not in cli("verify --suite site -k test_runs").out


FAILING_TESTS = """
import pytest

@pytest.fixture
def scratch():
    yield
    raise RuntimeError("cannot clean up")

def test_teardown(scratch): ...
def test_bare(cluster):
    assert cluster.name.isdigit()
"""


def test_a_failure_is_one_case_with_a_telling_message_and_no_advice_to_bootstrap(cli):
    write_modules(test_failing=FAILING_TESTS)
    assert "mesosctl plan" not in cli("verify --suite site -k test_failing --junit report.xml", 1).out

    teardown, bare = Xml.parse("report.xml").findall("*/testcase[@classname='demo.cluster.failing']")
    assert teardown.find("failure").get("message") == "in teardown: RuntimeError: cannot clean up"
    assert bare.find("failure").get("message").startswith("assert False, where False = ")

    assert "mesosctl plan" in cli("verify -k managed_files", 1).out


def test_the_files_of_an_unreachable_host_are_listed_as_not_checked(cli, hosts):
    hosts["a1"].is_up = False
    omission = json.loads(cli("verify -k managed_files -o json", 1).out)["not_checked"][-1]
    assert omission == {"chapter": "Managed files", "reason": "the host could not be reached", "hosts": ["a1"]}


def test_on_accepts_the_name_of_a_host(cli):
    write_modules(
        test_by_name="def test_known(on, cluster): assert on('m1') is on(cluster.host('m1'))\n"
        "def test_unknown(on): on('m9')\n"
    )
    screen = cli("verify --suite site -k test_by_name", 1).out
    assert "1 passed, 1 failed" in screen
    assert "the inventory has no host 'm9'" in screen
