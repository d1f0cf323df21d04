"""Everything that other programs on a bare host can notice of an installation, and of its reset, is declared.

This also finds what our packages do by themselves.
"""

from pathlib import Path

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind, Release
from mesosctl.model import Role
from tests.cluster.labs import initialized
from tests.cluster.systems.site_work import add_work, collect_playbook_refusals, parse_refusals
from tests.conftest import temporary_lab
from tests.helpers.sites import lab_proxy
from tests.helpers.sites.host_differences import find_undeclared

pytestmark = [pytest.mark.hosts, pytest.mark.slow, pytest.mark.timeout(1800)]

ALL_ROLES = " ".join(role for role in Role if role is not Role.NAMES)  # every agent gets that one by itself
READ_STATE = Path(__file__).with_name("host_state.sh").read_text()
SETTINGS = {
    "monitoring": {"alerts": {"webhooks": ["http://127.0.0.1:9/"]}},  # Alertmanager runs only if it has a receiver
    "task_ports": {"private": "always"},
}


@pytest.mark.parametrize("release", Release)
def test_every_difference_is_declared(state_home, tmp_path, release):
    with (
        temporary_lab(release.value, 1, ImageKind.PLAIN, release) as lab,
        lab_proxy.running(lab.host("h1").address, tmp_path / "proxy") as proxy,
    ):
        lab_proxy.cut_off(lab)
        cluster = initialized(lab, {"h1": ALL_ROLES}, tmp_path / "inventory.yaml", "--domain", "*.apps.example")
        cluster.edit(lambda document: document.update(SETTINGS, proxy=proxy.url))

        def read_state(name):
            state = cluster.sh("h1", READ_STATE)
            (tmp_path / name).write_text(state)
            return set(state.splitlines())

        bare = read_state("bare")
        cluster.mesosctl("bootstrap", "--yes")
        cluster.mesosctl("start-cluster")
        running = read_state("running")
        cluster.mesosctl("reset", "--data", "--yes-really", lab.name)
        reset = read_state("reset")

    assert "sysctl: net/ipv4/ip_forward:0" in bare - running
    assert find_undeclared(bare, running, after_reset=False) == []
    assert find_undeclared(bare, reset, after_reset=True) == []


def test_the_sites_services_containers_and_firewall_are_refused_or_stay_as_they_are(state_home, tmp_path):
    roles = {"h1": "zookeeper master marathon agent monitoring", "h2": "agent", "h3": "agent"}
    with temporary_lab("site", 3, ImageKind.PLAIN) as lab:
        cluster = initialized(lab, roles, tmp_path / "inventory.yaml")
        add_work(cluster, "h1", "add_own_services", "add_bind", "add_limits")
        add_work(cluster, "h2", "add_retired_container")
        add_work(cluster, "h3", "add_replaceable_services", "add_firewalld", "add_unsaved_settings")

        def read_states():
            return {host: set(cluster.sh(host, READ_STATE).splitlines()) for host in roles}

        def list_undeclared(before, *, after_reset):
            after = read_states()
            lines = {host: find_undeclared(before[host], after[host], after_reset=after_reset) for host in roles}
            return [f"{host} {line}" for host in roles for line in lines[host]]

        untouched = read_states()
        message = cluster.mesosctl("bootstrap", "--yes", expect=ExitCode.REFUSED).stderr
        refusals = parse_refusals(message)
        assert [(host, id) for host, id, _ in refusals] == [
            *[("h3", "service-foreign")] * 3,
            ("h2", "docker-dormant"),
            ("h3", "firewall-unsaved"),
        ]
        assert "old containers: retired (port 8081) [" in message
        assert {id for _, id, _ in collect_playbook_refusals(cluster)} == {id for _, id, _ in refusals}
        assert read_states() == untouched

        add_work(cluster, "h3", "move_replaceable_services")
        for host, _, command in refusals[3:]:
            cluster.sh(host, command)
        before = read_states()

        cluster.mesosctl("bootstrap", "--yes")
        cluster.mesosctl("start-cluster")
        cluster.mesosctl("plan")
        assert list_undeclared(before, after_reset=False) == []
        assert cluster.sh("h1", "su - ops -c 'ulimit -Hu'").strip() == "90000"

        cluster.mesosctl("reset", "--data", "--yes-really", lab.name)
        assert list_undeclared(before, after_reset=True) == []


def test_services_under_other_names_are_refused_and_their_settings_start_nothing(state_home, tmp_path):
    with temporary_lab("renamed", 1, ImageKind.PLAIN) as lab:
        cluster = initialized(lab, {"h1": "zookeeper master marathon agent"}, tmp_path / "inventory.yaml")
        add_work(cluster, "h1", "add_renamed_services")
        message = cluster.mesosctl("bootstrap", "--yes", expect=ExitCode.REFUSED).stderr
        for path in ("/usr/sbin/haproxy", "/run/containerd/containerd.sock", "/etc/unbound/unbound.conf"):
            assert f"{path} [service-foreign]" in " ".join(message.split())

        add_work(cluster, "h1", "move_renamed_services")
        for _ in ("on a new host", "with the settings that the packages have left"):
            cluster.mesosctl("bootstrap", "--yes")
            cluster.mesosctl("start-cluster")
            cluster.mesosctl("plan")
            cluster.sh("h1", "test ! -e /run/edge.sock && systemctl is-active edge && ! systemctl is-enabled haproxy")
            cluster.mesosctl("reset", "--data", "--yes-really", lab.name)
