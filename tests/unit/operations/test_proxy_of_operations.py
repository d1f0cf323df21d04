"""What all operations have to do with the proxy: its password, its trial, and the restarts that follow from it."""

from pathlib import Path

import pytest

from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.proxy import proxy_trial
from mesosctl.resources.reader import ResultReader
from tests.unit.operations.every_operation import hosts, master, mesosctl

__all__ = ["hosts", "master", "mesosctl"]

PROXY = "proxy: {https: 'http://proxy:3128', username: anna, password: 'env:PROXY_PASSWORD'}\n"
USERS_OF_THE_PROXY = """\
ingress: {acme: {accept_terms: true, email: ops@example.com, domains: ['*.example.com']}}
monitoring: {alerts: {webhooks: ['https://hooks.example.com/']}}
"""
DEPARTURES = ["remove a1 -y", "remove a1 --force -y", "replace a1 a2=192.0.2.9 -y"]


@pytest.fixture
def inventory(mesosctl, monkeypatch):
    monkeypatch.delenv("PROXY_PASSWORD", raising=False)
    path = Path("inventory.yaml")
    path.write_text(path.read_text() + PROXY)
    return path


@pytest.mark.parametrize(
    "line",
    [
        "start-cluster",
        "stop-cluster -y",
        "restart zookeeper -y",
        "keys push",
        "selinux set -y",
        "exec -- true",
        "status",
        "proxy unset -y",
        "doctor --no-probe",
    ],
)
def test_commands_that_do_not_use_the_password_run_without_it(mesosctl, inventory, line):
    text = inventory.read_text().replace("roles: [agent]", "roles: [agent, ingress, monitoring]")
    inventory.write_text(text + USERS_OF_THE_PROXY)

    # Fake hosts run no services and no commands, so some of these fail. An invalid inventory would exit with 3.
    fails = line in ("start-cluster", "exec -- true", "status", "doctor --no-probe")
    printed = mesosctl(line, int(fails))
    assert "PROXY_PASSWORD is not set" not in printed.out + printed.err


@pytest.mark.parametrize("line", ["bootstrap -y", "proxy set -y", "remove a1 -y", "patch -y", "validate"])
def test_the_others_stop_before_they_contact_a_host(mesosctl, hosts, inventory, line):
    printed = mesosctl(line, 3)
    assert "PROXY_PASSWORD is not set" in printed.out + printed.err
    assert hosts.gathered == []


@pytest.mark.parametrize("line", [*DEPARTURES, "secure -y"])
def test_no_operation_writes_a_login_that_the_proxy_refuses(mesosctl, hosts, inventory, monkeypatch, line):
    asked_by = []

    def refuse(run, stage, body, *, hosts):
        asked_by.extend(hosts)
        answer = PrintedValues("-")
        answer.add_line("- trial 0 407 Basic")
        return {host.name: answer for host in hosts}

    monkeypatch.setenv("PROXY_PASSWORD", "expired")
    monkeypatch.setattr(proxy_trial, "ask", refuse)

    assert "[proxy-login]" in mesosctl(line, 4).err
    assert (len(asked_by), hosts.written) == (1, [])


@pytest.mark.parametrize("line", DEPARTURES)
def test_the_plan_of_a_departure_lists_the_restarts_on_the_other_hosts(mesosctl, monkeypatch, line):
    read = ResultReader.read_line

    def with_restarting_masters(reader, line):
        nonce, index, *status = line.split(" ")
        if status == ["pending"] and reader.resources[int(index)].id == "service mesos-master":
            read(reader, f"{nonce} {index} does restart")
        read(reader, line)

    monkeypatch.setattr(ResultReader, "read_line", with_restarting_masters)
    assert "mesos-master will restart on m1-m3" in mesosctl(line).out
