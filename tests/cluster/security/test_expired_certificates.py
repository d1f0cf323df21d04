"""`bootstrap` renews expired certificates of three servers, while clients that never retry use every path."""

import os
import signal
import subprocess
import sys
import time
from contextlib import contextmanager
from pathlib import Path

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from mesosctl.resources.program import STATE_DIR
from tests.cluster import background
from tests.cluster.conftest import Cluster
from tests.cluster.name_server import NameServer, gateway
from tests.cluster.traffic import PATHS, BusyCluster, Release, count_errors, format_table
from tests.conftest import temporary_lab

pytestmark = [pytest.mark.hosts, pytest.mark.slow, pytest.mark.timeout(1800)]

SERVER = "zookeeper master marathon agent"
ROLES = {"h1": SERVER, "h2": f"{SERVER} ingress", "h3": f"{SERVER} ingress"}
SERVICES = "zookeeper mesos-master mesos-agent marathon"
VALID_SECONDS = float(os.environ.get("MESOSCTL_TEST_VALID_SECONDS", "90"))
"""The services must restart and find each other within this time."""


@pytest.fixture(scope="module")
def busy(state_home, tmp_path_factory):
    folder = tmp_path_factory.mktemp("expired")
    with temporary_lab("expired", len(ROLES), ImageKind.BAKED) as hosts:
        name_server = NameServer(hosts, folder, forwards=False)
        try:
            name_server.serve({"intranet": gateway(hosts)})
            busy = BusyCluster(Cluster(hosts, folder / "inventory.yaml"), Release.THIS)
            busy.set_up(gateway(hosts), ROLES)
            yield busy
        finally:
            name_server.stop()


def list_tasks(cluster):
    return {task["id"] for task in cluster.report("tasks")["tasks"]}


def let_expire(cluster, hosts):
    """Restart the hosts' services with short-lived certificates, and wait until those expire in a working quorum."""
    end = time.time() + VALID_SECONDS
    short_lived = [sys.executable, "-m", "tests.cluster.short_certificates", str(end)]
    install = [*short_lived, "bootstrap", "--yes", "--limit=configure"]
    environment = cluster.environment() | {"MESOSCTL_TEST_REISSUE": " ".join(hosts)}
    subprocess.run(install, env=environment, cwd=Path(__file__).parents[3], check=True)
    for host in hosts:
        cluster.sh(host, f"systemctl restart --no-block {SERVICES} && cd {STATE_DIR}/dirty && rm {SERVICES}")

    time.sleep(max(0.0, end + 5 - time.time()))
    assert all(cluster.modes().values())
    assert "the certificate expired" in (advice := cluster.status_text())
    assert "stop-cluster" not in advice


@contextmanager
def expect_renewal(busy, hosts):
    """Check that the block renews the hosts' expired certificates, and that no request fails and no task ends."""
    cluster = busy.cluster
    tasks = list_tasks(cluster)
    let_expire(cluster, hosts)

    with busy.send_traffic() as attempts:
        yield
        cluster.green_status()
    print(format_table({f"renew {', '.join(hosts)}": attempts}))

    assert {attempt.path for attempt in attempts} == set(PATHS)
    assert count_errors(attempts) == {}
    assert list_tasks(cluster) == tasks
    busy.run("plan")


def test_all_have_expired(busy):
    with expect_renewal(busy, ["h1", "h2", "h3"]):
        busy.run("bootstrap --yes")


def test_a_majority_has_expired_and_the_renewal_is_interrupted(busy):
    cluster = busy.cluster
    with expect_renewal(busy, ["h1", "h2"]):
        refused = cluster.mesosctl("restart", "zookeeper", "--yes", expect=ExitCode.FAILED)
        assert "the certificate has expired on h1, h2" in refused.stdout + refused.stderr
        assert all(cluster.modes().values())

        # The first interruption leaves valid files, and processes that still use the expired certificates.
        for stage in ("zookeeper", "agents"):
            with background.start(cluster) as run:
                background.wait_for_line(run, f"^== {stage}")
                run.send_signal(signal.SIGINT)
                run.communicate()
            assert run.returncode == ExitCode.INTERRUPTED
        busy.run("bootstrap --yes")


def test_one_has_expired(busy):
    with expect_renewal(busy, ["h3"]):
        busy.run("bootstrap --yes")
