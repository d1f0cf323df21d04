"""The check that ends each scenario on hosts finds broken units in a real systemd, and passes those that recovered."""

import pytest

from tests.cluster.control_machines import sh
from tests.helpers.sites import unit_health
from tests.helpers.waiting import eventually

UNITS = "/run/systemd/system"
SERVICE = "mesos-example.service"
CRASH = "/bin/sh -c 'echo out of luck; sleep 0.3; exit 7'"


@pytest.fixture
def lab(plain_host):
    yield plain_host
    sh(plain_host, "h1", f"systemctl stop '*-example.*'; rm -f {UNITS}/*-example.*; systemctl daemon-reload")
    sh(plain_host, "h1", "systemctl reset-failed '*-example.*'")


def start_unit(lab, name, *lines):
    text = "\n".join(["[Unit]", "StartLimitIntervalSec=0", *lines, ""])
    sh(lab, "h1", f"cat >{UNITS}/{name} && systemctl daemon-reload && systemctl start --no-block {name}", text.encode())


def wait_for_property(lab, name, line):
    eventually(lambda: line in lab.exec("h1", ["systemctl", "show", name]).stdout.decode().splitlines())


def start_failing_service(lab, name):
    start_unit(lab, name, "[Service]", f"ExecStart={CRASH}")
    wait_for_property(lab, name, "SubState=failed")


def test_a_failed_service_is_reported_with_its_journal(lab):
    start_failing_service(lab, SERVICE)
    sh(lab, "h1", "journalctl --sync")

    with pytest.raises(AssertionError, match=f"(?s)h1: {SERVICE} has failed.*status=7"):
        unit_health.assert_healthy(lab)


def test_a_failed_unit_of_another_type_is_reported(lab):
    sh(lab, "h1", f"cat >{UNITS}/{SERVICE}", b"[Service]\nExecStart=/bin/true\n")
    start_unit(lab, "mesos-example.socket", "[Socket]", "ListenStream=/run/example", "ExecStartPre=/bin/false")
    wait_for_property(lab, "mesos-example.socket", "SubState=failed")

    with pytest.raises(AssertionError, match=r"h1: mesos-example\.socket has failed"):
        unit_health.assert_healthy(lab)


@pytest.mark.parametrize("command", [CRASH, "/bin/true"], ids=["crash", "clean-exit"])
def test_a_restart_loop_is_reported(lab, command):
    start_unit(lab, SERVICE, "[Service]", f"ExecStart={command}", "Restart=always")
    eventually(lambda: int(lab.exec("h1", ["systemctl", "show", "--value", "-p", "NRestarts", SERVICE]).stdout))

    with pytest.raises(AssertionError, match=f"h1: {SERVICE} keeps restarting"):
        unit_health.assert_healthy(lab)


def test_a_service_that_was_killed_several_times_passes(lab, monkeypatch):
    monkeypatch.setattr(unit_health, "STABLE_SECONDS", 1)
    start_unit(lab, SERVICE, "[Service]", "ExecStart=/bin/sleep infinity", "Restart=always")
    for restarts in range(unit_health.LOOP_RESTARTS + 1):
        wait_for_property(lab, SERVICE, f"NRestarts={restarts}")
        wait_for_property(lab, SERVICE, "SubState=running")
        sh(lab, "h1", f"systemctl kill --kill-whom=main --signal=KILL {SERVICE}")

    unit_health.assert_healthy(lab)


def test_removed_units_and_those_of_others_pass(lab):
    start_failing_service(lab, "site-example.service")
    start_failing_service(lab, SERVICE)
    sh(lab, "h1", f"rm {UNITS}/{SERVICE}")

    unit_health.assert_healthy(lab)


def test_an_exemption_lasts_for_one_check(lab):
    start_failing_service(lab, SERVICE)
    unit_health.exempt_hosts(lab, "h1", reason="its service fails on purpose")

    unit_health.assert_healthy(lab)
    with pytest.raises(AssertionError, match="has failed"):
        unit_health.assert_healthy(lab)
