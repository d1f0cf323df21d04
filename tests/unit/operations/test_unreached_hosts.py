"""An operation shows the hosts that it could not reach before it asks, and leaves them alone even if they return."""

from pathlib import Path

import pytest

from mesosctl.operations import runner
from tests.unit.operations.every_operation import cluster, hosts, master, mesosctl

__all__ = ["hosts", "master", "mesosctl"]  # fixtures

SET_PROXY = "proxy set http://192.0.2.8:3128"


@pytest.fixture
def before_question(mesosctl, hosts, monkeypatch, capsys):
    """The warnings before each question. All hosts return while the operator thinks, and the operator agrees."""
    printed = []

    def confirm(*_, **__):
        printed.append(" ".join(capsys.readouterr().err.split()))
        for host in hosts.values():
            host.is_up = True

    mesosctl("hosts trust")
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("mesosctl.cli.questions.confirm", confirm)
    return printed


@pytest.mark.parametrize("line", ["bootstrap", SET_PROXY, "proxy unset", "reset --data", "stop-cluster"])
def test_a_host_that_returns_during_the_question_is_not_changed(line, mesosctl, hosts, before_question):
    if line.startswith("reset"):
        mesosctl("bootstrap -y")
        hosts.written.clear()
    hosts["a1"].is_up = False

    mesosctl(line, 1)

    [printed] = before_question
    assert "1 host could not be reached, and will not be changed: a1: unreachable: no route to host" in printed
    assert set(hosts.written) == {"m1", "m2", "m3"}
    assert hosts.locked == []


def test_a_host_that_is_lost_after_the_survey_is_not_changed(mesosctl, hosts, before_question, monkeypatch):
    check_plan = runner._check_plan

    def lose_host_and_check(*arguments):
        hosts["a1"].is_up = False
        return check_plan(*arguments)

    monkeypatch.setattr(runner, "_check_plan", lose_host_and_check)
    mesosctl("proxy unset", 1)

    assert "will not be changed: a1: unreachable" in before_question[0]
    assert set(hosts.written) == {"m1", "m2", "m3"}
    assert hosts.locked == []


@pytest.mark.parametrize("line", [SET_PROXY, f"{SET_PROXY} -y", "proxy unset", "reset", "stop-cluster"])
def test_nothing_is_asked_or_written_if_no_host_answers(line, mesosctl, hosts, before_question):
    inventory = Path("inventory.yaml").read_text()
    for host in cluster().hosts:
        hosts[host.name].is_up = False

    printed = mesosctl(line, 1)

    assert "no route to host" in printed.out + printed.err
    assert (before_question, hosts.written, Path("inventory.yaml").read_text()) == ([], [], inventory)
