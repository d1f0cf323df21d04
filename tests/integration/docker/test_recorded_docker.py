"""Today's scripts read the records about daemon.json that each release has left, also in the middle of a change."""

import json

import pytest

from mesosctl.engine.gather import gather
from mesosctl.resources.program import PLAN
from mesosctl.tasks.docker.daemon_state import DaemonState, read_state
from tests.helpers.recordings import recorded
from tests.helpers.releases import COMMITS, LAST_RELEASE
from tests.helpers.tiers.needs import HOSTS
from tests.integration.site_edits.docker_host import DockerHost

pytestmark = pytest.mark.needs(HOSTS)

FINISHED, INTERRUPTED = "docker-host.json.gz", "docker-pending-host.json.gz"
MIRRORS = ["https://127.0.0.9:5000"]
REGISTRIES = ["registry.example:5000"]
DECLARED = {"insecure-registries": REGISTRIES, "log-driver": "journald"}
RELEASES = [
    pytest.param(commit, marks=() if commit == COMMITS[LAST_RELEASE] else pytest.mark.slow)
    for commit in recorded.releases(FINISHED)
]


@pytest.fixture(params=RELEASES)
def release(request):
    return request.param


@pytest.fixture(params=[FINISHED, INTERRUPTED])
def host(request, release, tmp_path):
    host = DockerHost(tmp_path)
    recorded.unpack(release, request.param, tmp_path)
    assert ("docker-settings.pending" in list_records(host)) == (request.param == INTERRUPTED)
    host.write("/run/loaded", json.dumps(host.read_settings()))
    return host


def list_records(host):
    return [file.name for file in host.locate("/var/lib/mesosctl").glob("docker-*") if file.is_file()]


def test_the_last_accepted_state_is_found(host):
    cluster = host.load_cluster()
    state = read_state(gather(cluster, cluster.hosts[0], host.execute).docker_engine)
    assert state == DaemonState(
        settings=DECLARED | {"registry-mirrors": MIRRORS, "live-restore": True},
        declared={
            "insecure-registries": {"before": None, "after": REGISTRIES},
            "log-driver": {"before": "local", "after": "journald"},
        },
        mirrors=MIRRORS,
        live_restore="on",
        is_created=True,
    )


def test_bootstrap_leaves_nothing_of_an_interrupted_change(host):
    host.docker_settings = DECLARED
    host.run("bootstrap")
    assert host.read_settings().items() >= DECLARED.items()
    assert "log-opts" not in host.read_settings()
    assert host.apply(host.plan("bootstrap"), PLAN) == []


def test_reset_brings_back_the_setting_of_the_site(host):
    host.run("reset")
    assert host.read_settings() == {"log-driver": "local"}
    assert list_records(host) == []
