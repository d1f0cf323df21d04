"""`verify` reports the result of the proxy test, and tries a wrong password from only one host."""

import json
from pathlib import Path

import pytest

from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.proxy import proxy_trial
from mesosctl.verify.results import FAILED, NOT_APPLICABLE, PASSED
from tests.helpers.toolkit.fake_hosts import FakeHosts
from tests.helpers.toolkit.without_defaults import with_defaults_off

INVENTORY = with_defaults_off("""\
name: demo
hosts:
  m1: {address: 192.0.2.1, roles: [zookeeper, master, marathon]}
  a1: {address: 192.0.2.4, roles: [agent]}
proxy: {http: 'http://proxy.invalid:3128', username: anna, password: 'env:PROXY_PASSWORD'}
""")


@pytest.fixture
def verify(cli, monkeypatch):
    """Run the proxy's check with a proxy that gives this answer. Return each host's status, and who asked the proxy."""
    hosts = FakeHosts(monkeypatch)
    monkeypatch.setattr("mesosctl.verify.fixtures.Fixtures._connect_to", lambda _, node: hosts._reach(node.name))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PROXY_PASSWORD", "secret")
    Path("inventory.yaml").write_text(INVENTORY)

    def run(answer, exit_code):
        asked_by = []

        def ask(run, stage, body, *, hosts):
            asked_by.extend(host.name for host in hosts)
            printed = PrintedValues("-")
            printed.add_line(f"- trial 0 {answer}")
            return {host.name: printed for host in hosts}

        monkeypatch.setattr(proxy_trial, "ask", ask)
        checks = json.loads(cli("verify -k is_usable -o json", exit_code).out)["promises"]
        return sorted(check["status"] for check in checks), asked_by

    return run


@pytest.mark.parametrize("answer", ["407 Negotiate", "plain", "error refused"])
def test_verify_fails_for_a_proxy_that_the_tools_cannot_use(verify, answer):
    assert verify(answer, 1) == ([FAILED, FAILED], ["m1", "a1"])


@pytest.mark.parametrize("answer", ["503", "403"])
def test_verify_passes_without_internet(verify, answer):
    assert verify(answer, 0) == ([PASSED, PASSED], ["m1", "a1"])


def test_verify_tries_a_wrong_password_from_one_host(verify):
    assert verify("407 Basic", 1) == (sorted([FAILED, NOT_APPLICABLE]), ["m1"])


def test_verify_does_not_try_a_missing_password(verify, monkeypatch):
    monkeypatch.delenv("PROXY_PASSWORD")
    statuses, asked_by = verify("503", 0)
    assert (statuses, asked_by) == ([NOT_APPLICABLE, NOT_APPLICABLE], [])
