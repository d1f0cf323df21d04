"""Hosts with an ordinary past are not refused, and work through an installation, a reboot and a reset."""

import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from mesosctl.lab import ImageKind
from tests.cluster.conftest import page
from tests.cluster.labs import initialized
from tests.cluster.systems.site_work import add_work, reboot
from tests.conftest import temporary_lab
from tests.helpers.waiting import eventually

pytestmark = [pytest.mark.hosts, pytest.mark.slow, pytest.mark.timeout(2400)]

ROLES = {"h1": "zookeeper master marathon agent", **dict.fromkeys(("h2", "h3", "h4", "h5"), "agent")}
SITES = {
    "first": ("add_java_with_options", "add_vpn_routes", "add_idle_libvirt", "add_purged_docker", "add_podman"),
    "second": (
        "add_holds",
        "add_firewalld",
        "hide_processes",
        "add_unconfigured_package",
        "add_dropping_forward_chain",
    ),
}
"""The function of `site_work.sh` that prepares each host."""


@pytest.mark.parametrize("site", SITES)
def test_an_ordinary_host_is_not_refused(state_home, tmp_path, site):
    with temporary_lab(site, len(ROLES), ImageKind.PLAIN) as lab:
        cluster = initialized(lab, ROLES, tmp_path / "inventory.yaml")
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda host, work: add_work(cluster, host, work), ROLES, SITES[site]))

        def assert_podman_answers():
            if "add_podman" in SITES[site]:
                eventually(lambda: "podman" in page(f"http://{cluster.entry('h5')}:8082"))

        assert_podman_answers()
        said = " ".join(cluster.mesosctl("check").stdout.split())
        advice = re.findall(r"h5: the forward chain forward .*?`(.*?)`", said)
        assert len(advice) == said.count("the forward chain") == SITES[site].count("add_dropping_forward_chain")
        for command in advice:
            cluster.sh("h5", command)
            assert "the forward chain" not in cluster.mesosctl("check").stdout

        cluster.mesosctl("bootstrap", "--yes")
        cluster.mesosctl("start-cluster")
        cluster.mesosctl("doctor")
        assert_podman_answers()

        reboot(cluster, *ROLES)
        cluster.green_status()
        cluster.mesosctl("plan")
        assert_podman_answers()

        cluster.mesosctl("reset", "--data", "--yes-really", lab.name)
        assert_podman_answers()
        for host in ROLES:
            cluster.sh(host, "! test -e /etc/systemd/system/docker.service.d/mesosctl-bridges.conf")
