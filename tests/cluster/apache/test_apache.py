"""The life of a cluster with a genuine build of Apache Mesos. Each test continues where the one before has ended."""

import hashlib
import os
from pathlib import Path

import pytest

from mesosctl import lab
from mesosctl.distribution import bundled
from mesosctl.lab import ImageKind, Lab
from tests.cluster import by_hand
from tests.cluster.apache.apache_scenario import Scenario
from tests.cluster.apache.clusters import BY_HAND, start_cluster, start_old_cluster
from tests.cluster.conftest import Cluster
from tests.conftest import LabFactory

TARBALL = os.environ.get("MESOSCTL_TESTS_TARBALL", "")
NO_TARBALL = "needs a build of Apache Mesos with TLS for Debian 12: set MESOSCTL_TESTS_TARBALL to its tarball"

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not TARBALL, reason=NO_TARBALL)]

BESIDE_THE_TARBALL = """set -e
mkdir -p /srv/bundled /usr/local/etc/mesos /etc/systemd/system/mesos-slave.service.d
tar -xz -C /srv/bundled --strip-components=1 --no-same-owner
ln -s /srv/bundled/marathon /usr/local/marathon
printf '[Service]\\nEnvironment=MESOS_launcher_dir=/usr/local/libexec/mesos\\n' \
    >/etc/systemd/system/mesos-slave.service.d/prefix.conf
apt-get update
apt-get install --yes --no-install-recommends libsvn1 libsasl2-modules
"""


@pytest.fixture(scope="module")
def hosts(make_lab: LabFactory) -> Lab:
    return make_lab("apache", 5, ImageKind.BAKED)


@pytest.fixture(scope="module")
def cluster(hosts: Lab, tmp_path_factory: pytest.TempPathFactory) -> Cluster:
    tarball = Path(TARBALL).resolve()
    distribution = {"tarball": str(tarball), "sha256": hashlib.sha256(tarball.read_bytes()).hexdigest()}
    started = start_cluster(hosts, tmp_path_factory.mktemp("apache"), distribution=distribution)
    lab.load(hosts, "nginx")
    return started


@pytest.fixture
def old_cluster(hosts: Lab, tmp_path: Path) -> Cluster:
    started = start_old_cluster(hosts, tmp_path)
    lab.load(hosts, "nginx")
    return started


class TestScenario(Scenario):
    pass


def test_tasks_outlive_a_takeover(hosts: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    marathon = bundled.ensure_bundle(by_hand.HOST, tmp_path / "bundles").path.read_bytes()
    done = hosts.exec(BY_HAND, ["sh", "-c", BESIDE_THE_TARBALL], stdin=marathon)
    assert done.returncode == 0, done.stderr
    by_hand.take_over(by_hand.set_up(hosts, BY_HAND, Path(TARBALL), tmp_path, monkeypatch), BY_HAND)
    assert hosts.exec(BY_HAND, ["systemctl", "is-enabled", "mesos-slave"]).stdout == b"disabled\n"
