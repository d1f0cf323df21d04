"""A first installation makes systemd reload its units only a few times, and still leaves it with a current view."""

import re

import pytest

from mesosctl.lab import ImageKind, Release
from tests.cluster.labs import initialized
from tests.conftest import temporary_lab

pytestmark = [pytest.mark.hosts, pytest.mark.slow, pytest.mark.timeout(1800)]

ROLES = {"h1": "zookeeper master marathon agent ingress"}
SERVICES = "zookeeper mesos-master mesos-names mesos-agent marathon mesos-ingress"
MOST_RELOADS = 14
"""Half of them are made by the OS packages."""


def count_reloads(cluster) -> int:
    return len(re.findall(r"(?m)^Reloading\.+$", cluster.sh("h1", "journalctl --sync; journalctl -o cat _PID=1")))


def show(cluster, name: str, units: str) -> list[str]:
    return cluster.sh("h1", f"systemctl show --value -p {name} {units}").split()


def install(cluster) -> None:
    cluster.mesosctl("bootstrap", "--yes")
    assert cluster.changed("bootstrap", "--yes") == []
    assert set(show(cluster, "NeedDaemonReload", f"ssh {SERVICES}")) == {"no"}
    assert cluster.sh("h1", "find /opt/mesos*/ -path '*/marathon/__pycache__/program.*'"), "it was not compiled"

    cluster.mesosctl("start-cluster")
    assert show(cluster, "WantedBy", SERVICES).count("multi-user.target") == len(SERVICES.split())
    assert show(cluster, "UnitFileState", "unbound haproxy") == ["disabled"] * 2
    assert show(cluster, "ActiveState", "unbound haproxy") == ["inactive"] * 2
    assert "Started" not in cluster.sh("h1", "journalctl -u unbound")


@pytest.mark.parametrize("release", Release)
def test_a_bare_host_reloads_seldom(state_home, tmp_path, release):
    with temporary_lab(str(release), 1, ImageKind.PLAIN, release) as lab:
        cluster = initialized(lab, ROLES, tmp_path / "inventory.yaml")
        before = count_reloads(cluster)
        install(cluster)
        assert 0 < count_reloads(cluster) - before <= MOST_RELOADS


def test_a_host_with_drop_ins_and_without_python(state_home, tmp_path):
    with temporary_lab("drop-ins", 1, ImageKind.PLAIN) as lab:
        cluster = initialized(lab, ROLES, tmp_path / "inventory.yaml")
        cluster.sh(
            "h1",
            """
            apt-get -y purge 'python3*' 'libpython3*'
            cd /etc/systemd/system && mkdir marathon.service.d cron.service.d
            printf '[Service]\\nNice=3\\n' >marathon.service.d/site.conf
            printf '[Unit]\\nAfter=mesos-ingress.service\\n' >cron.service.d/site.conf
            systemctl daemon-reload
            """,
        )
        install(cluster)
        assert cluster.sh("h1", f"ps -o nice= {show(cluster, 'MainPID', 'marathon')[0]}").strip() == "3"
