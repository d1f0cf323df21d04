"""The life of a cluster with a genuine build of Apache Mesos. Each test continues where the one before has ended."""

from __future__ import annotations

from pathlib import Path

import pytest

from mesosctl.distribution import bundled
from mesosctl.lab import ImageKind, Lab
from tests.cluster import apache_data, apache_differences, apache_docker, apache_secrets, by_hand
from tests.cluster.apache import AGENTS, BY_HAND, SPARE, TARBALL, with_apache_mesos, with_bundled_runtime
from tests.cluster.conftest import Cluster
from tests.conftest import LabFactory
from tests.waiting import eventually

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
    return with_apache_mesos(hosts, tmp_path_factory.mktemp("apache"))


def task_ids(cluster: Cluster) -> set[str]:
    return {task["id"] for task in cluster.report("tasks")["tasks"]}


def add_the_spare(cluster: Cluster) -> None:
    added = {"address": cluster.lab.host(SPARE).address, "roles": ["agent"]}
    cluster.edit(lambda document: document["hosts"].update({SPARE: added}))
    cluster.mesosctl("hosts", "trust", "--yes")


def test_a_new_cluster_passes_its_checks(cluster: Cluster) -> None:
    assert "libmesos" in cluster.sh("h1", "cat /proc/$(systemctl show -p MainPID --value mesos-master)/maps")
    assert cluster.broken() == set()
    cluster.mesosctl("plan")


def test_apps_move_in_from_the_bundled_runtime(cluster: Cluster, tmp_path: Path) -> None:
    old = with_bundled_runtime(cluster.lab, tmp_path)
    apache_data.outgrow(cluster, apache_data.back_up_the_old_cluster(old))
    old.mesosctl("reset", "--data", "--yes-really", "old")


def test_exec_enters_docker_tasks_and_nodes_shows_use(cluster: Cluster) -> None:
    apache_data.enter_and_measure(cluster)


def test_a_volume_is_exported_and_imported(cluster: Cluster) -> None:
    apache_data.export_and_import(cluster)


def test_a_backup_restores_volumes(cluster: Cluster) -> None:
    apache_data.back_up_and_restore(cluster)


def test_a_volume_grows(cluster: Cluster) -> None:
    apache_data.grow(cluster)


def test_secrets_reach_tasks_and_no_log(cluster: Cluster) -> None:
    apache_secrets.deliver_to_a_pod(cluster)
    assert apache_secrets.leaks(cluster) == set()
    apache_secrets.deliver_to_commands(cluster)
    assert apache_secrets.leaks(cluster) == apache_secrets.LEAKS_OF_COMMANDS


def test_the_advice_for_a_graceful_stop_works(cluster: Cluster) -> None:
    apache_differences.stop_gracefully(cluster)


def test_the_advice_for_the_owner_of_a_volume_works(cluster: Cluster) -> None:
    apache_differences.own_a_volume(cluster, AGENTS)


def test_an_app_that_cannot_get_its_secret_is_not_scaled_up(cluster: Cluster) -> None:
    apache_differences.scale_without_a_secret(cluster)


def test_a_job_shows_only_its_own_output(cluster: Cluster) -> None:
    apache_differences.run_a_job(cluster)


def test_a_restart_of_docker_leaves_no_container_behind(cluster: Cluster) -> None:
    apache_docker.restart_docker(cluster, AGENTS, "nginx")


def test_tasks_outlive_a_killed_leader(cluster: Cluster) -> None:
    before, (leader,) = task_ids(cluster), cluster.green_status()["masters"]["leaders"]
    cluster.kill(leader, "mesos-master")
    eventually(lambda: cluster.green_status()["masters"]["leaders"] != [leader])
    assert task_ids(cluster) == before != set()


def test_an_agent_is_added_and_removed_with_its_data(cluster: Cluster) -> None:
    add_the_spare(cluster)
    cluster.mesosctl("bootstrap", "--yes")
    assert cluster.green_status()["masters"]["agents"] == len(AGENTS) + 1
    apache_data.remove_an_agent(cluster, SPARE)
    assert cluster.green_status()["masters"]["agents"] == len(AGENTS)


def test_a_removed_agent_could_be_added_again(cluster: Cluster) -> None:
    without_it = cluster.inventory.read_text()
    add_the_spare(cluster)
    try:
        cluster.mesosctl("plan", expect=2)
    finally:
        cluster.inventory.write_text(without_it)


def test_tasks_outlive_a_rotation(cluster: Cluster) -> None:
    before = task_ids(cluster)
    cluster.mesosctl("secure", "--rotate", "--yes", "--accept", "lost-authority")
    cluster.green_status()
    assert task_ids(cluster) == before != set()
    cluster.mesosctl("app", "restart", apache_secrets.APP["id"])
    cluster.mesosctl("doctor")


def test_tasks_outlive_a_takeover(hosts: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    marathon = bundled.ensure_bundle(by_hand.HOST, tmp_path / "bundles").path.read_bytes()
    done = hosts.exec(BY_HAND, ["sh", "-c", BESIDE_THE_TARBALL], stdin=marathon)
    assert done.returncode == 0, done.stderr
    by_hand.take_over(by_hand.set_up(hosts, BY_HAND, Path(TARBALL), tmp_path, monkeypatch), BY_HAND)
