"""What Marathon concludes from ports that refuse connections: a slow start, or a VIP without a server."""

from __future__ import annotations

import pytest

from mesosctl.runtime.marathon.core.effects import ProbeResult, Purpose
from mesosctl.runtime.marathon.core.port_checks import LISTEN_SECONDS
from mesosctl.shared.marathon_model.answers.release import find_release_failure
from tests.helpers.runtime.marathon_core import World

REFUSED = ProbeResult(connected=False, refused=True)
SILENT = ProbeResult(connected=False)
BROKEN = ProbeResult(connected=True, status=500)
HUNG_UP = ProbeResult(connected=True, hung_up=True)
VIP = {"labels": {"VIP_0": "/web:80"}}
ON_THE_HOST = {"portDefinitions": [{"port": 0, **VIP}]}
MAPPED = {
    "networks": [{"mode": "container/bridge"}],
    "container": {"type": "DOCKER", "docker": {"image": "web"}, "portMappings": [{"containerPort": 80, **VIP}]},
}


class Site(World):
    def __init__(self, **fields):
        super().__init__()
        self.marathon.note_names()
        self.put({"id": "web", "cmd": "serve", "cpus": 0.1, "mem": 32, **fields})
        for task in self.offer():
            self.status(task.task_id.value)
        self.port_probes = 0

    def diagnosis_after(self, seconds, result):
        for _ in range(int(seconds)):
            self.marathon.note_names()
            probes, self.effects.probes = self.effects.probes, []
            for probe in probes:
                self.port_probes += probe.purpose is Purpose.PORT
                self.marathon.handle_probe_result(probe, result)
            self.clock.advance(1)
            diagnosis = self.marathon.diagnose(self.marathon.apps["/web"])
        return diagnosis


@pytest.mark.parametrize("protocol", ["HTTP", "MESOS_HTTP"])
def test_an_open_port_does_not_shorten_the_grace_period(protocol):
    site = Site(healthChecks=[{"protocol": protocol, "path": "/", "intervalSeconds": 5}])
    assert not find_release_failure(site.diagnosis_after(100, REFUSED).symptoms)
    assert not find_release_failure(site.diagnosis_after(200, BROKEN).symptoms)
    assert find_release_failure(site.diagnosis_after(21, BROKEN).symptoms)


def test_a_port_that_never_opens_fails_after_the_grace_period():
    site = Site(healthChecks=[{"protocol": "MESOS_TCP", "intervalSeconds": 5}])
    assert not find_release_failure(site.diagnosis_after(300, REFUSED).symptoms)
    assert find_release_failure(site.diagnosis_after(21, REFUSED).symptoms)


@pytest.mark.parametrize(
    ("fields", "result", "cause"),
    [
        (ON_THE_HOST, REFUSED, "port-closed"),
        (MAPPED, HUNG_UP, "port-closed"),
        (ON_THE_HOST, HUNG_UP, ""),
        (MAPPED, SILENT, ""),
    ],
)
def test_an_app_is_unserved_while_its_vip_is_refused(fields, result, cause):
    site = Site(**fields)
    assert site.diagnosis_after(LISTEN_SECONDS - 1, result).status == "running"
    assert site.diagnosis_after(5, result).cause == cause
    assert site.diagnosis_after(10, BROKEN).status == "running"


@pytest.mark.parametrize("fields", [{}, ON_THE_HOST])
def test_a_working_instance_gets_one_connection(fields):
    site = Site(instances=5, **fields)
    site.diagnosis_after(100, BROKEN)
    assert site.port_probes == 5


def test_the_history_says_why_a_deployment_was_cancelled():
    site = Site(healthChecks=[{"path": "/", "intervalSeconds": 5}])
    site.marathon.cancel(site.diagnosis_after(10, BROKEN).deploying.id)
    assert "deployment cancelled: no health check has passed on a1: HTTP status 500" in str(
        site.marathon.history.get_history("/web")
    )
