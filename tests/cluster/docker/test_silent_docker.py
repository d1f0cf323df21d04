"""Docker's transaction with a real engine that works, does not answer, or is dead. The tests follow each other."""

from pathlib import Path

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from mesosctl.model.shared_files import DAEMON_JSON
from tests.cluster.labs import initialized
from tests.conftest import temporary_lab

pytestmark = [pytest.mark.hosts, pytest.mark.slow]

WIKI_PROCESS = "docker inspect -f '{{.State.Pid}}' site-wiki"
SETTINGS = {"log-driver": "local"}


@pytest.fixture(scope="module")
def cluster(state_home, tmp_path_factory):
    with temporary_lab("silent", 1, ImageKind.BAKED) as lab:
        inventory = tmp_path_factory.mktemp("silent") / "inventory.yaml"
        cluster = initialized(lab, {"h1": "zookeeper master marathon agent"}, inventory)
        cluster.mesosctl("bootstrap", "--yes")
        cluster.sh("h1", Path(__file__).with_name("site_units.sh").read_text())
        cluster.mesosctl("start-cluster")
        yield cluster


def apply(cluster, settings, expect=0):
    docker = {"mirrors": ["https://127.0.0.9:5000", "https://127.0.0.9:5001"], "settings": SETTINGS | settings}
    cluster.edit(lambda document: document.update(docker=docker))
    done = cluster.mesosctl("bootstrap", "--yes", expect=expect)
    return " ".join((done.stdout + done.stderr).split())


def test_a_container_survives_a_good_change_and_the_rollback_of_bad_ones(cluster):
    process = cluster.sh("h1", WIKI_PROCESS)
    cluster.edit(lambda document: document.setdefault("mesos", {}).update(master={"flags": {"offer_timeout": "5mins"}}))
    assert "checked" not in apply(cluster, {})
    text = cluster.sh("h1", f"cat {DAEMON_JSON}")

    for bad in ({"log-optz": 1}, {"default-runtime": "absent", "runtimes": {"absent": {"path": "absent-runtime"}}}):
        assert f"{DAEMON_JSON} is as it was" in apply(cluster, bad, ExitCode.FAILED)
        assert cluster.sh("h1", f"cat {DAEMON_JSON}; {WIKI_PROCESS}") == text + process


def test_an_engine_that_stops_listing_its_containers_is_not_restarted(cluster):
    engine = cluster.sh("h1", "pidof dockerd")
    wrapper = '[ $1 = ps ] && [ -e /var/lib/mesosctl/docker-settings.pending ] || exec /usr/bin/docker "$@"; exit 1'
    cluster.sh("h1", f"cd /usr/local/bin && printf '#!/bin/sh\\n%s\\n' '{wrapper}' >docker && chmod +x docker")
    assert "does not list its containers" in apply(cluster, {"log-driver": "journald"}, ExitCode.FAILED)
    assert cluster.sh("h1", "rm /usr/local/bin/docker; pidof dockerd") == engine

    apply(cluster, {"log-driver": "journald"})
    assert cluster.sh("h1", "docker info -f '{{.LoggingDriver}}'").strip() == "journald"


def test_reset_works_with_a_dead_engine(cluster):
    cluster.sh("h1", "systemctl stop docker.socket docker && ln -sf /bin/false $(command -v dockerd)")
    cluster.mesosctl("reset", "--data", "--yes-really", cluster.lab.name)
    cluster.sh("h1", f"! grep -s log-driver {DAEMON_JSON} && [ ! -e /var/lib/mesosctl/docker-settings ]")
