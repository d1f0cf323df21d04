"""The days after the Ansible roles have installed five hosts: nothing to do, drift, a lost host, a change."""

from __future__ import annotations

import threading
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import quote

from mesosctl.model.state import state_home
from tests.cluster.conftest import PASSWORD, Cluster, srvr_mode, with_status
from tests.cluster.playbooks import play
from tests.waiting import eventually, is_listening

SERVERS = ("h1", "h2", "h3")


def test_the_roles_leave_a_cluster_that_works(cluster: Cluster) -> None:
    assert sorted(cluster.modes().values()) == ["follower", "follower", "leader"]
    assert [srvr_mode(cluster.lab.host(agent).address) for agent in ("h4", "h5")] == ["", ""], "no ZooKeeper on agents"
    cluster.green_status()
    cluster.mesosctl("verify")


def test_mesosctl_finds_nothing_to_change_after_the_roles(cluster: Cluster) -> None:
    cluster.mesosctl("plan")


def test_dry_wet_dry(cluster: Cluster) -> None:
    cluster.edit(lambda document: document.update(limits={"nofile": 70000}))
    pending = with_status(cluster.report("plan", expect=2), "pending")
    limits = {f"h{number} file /etc/security/limits.d/mesosctl.conf" for number in range(1, 6)}
    assert limits < set(pending)
    assert sorted(cluster.changed("bootstrap", "--yes")) == sorted(pending)
    assert with_status(cluster.report("plan"), "pending") == []


def test_a_hand_edited_file_is_seen_and_put_back(cluster: Cluster) -> None:
    before = cluster.sh("h2", "cat /etc/wgetrc /usr/local/etc/mesos/mesos-master-env.sh")
    cluster.sh("h2", "echo '# by hand' >>/usr/local/etc/mesos/mesos-master-env.sh; sed -i '/^http_proxy/d' /etc/wgetrc")
    screen = cluster.mesosctl("plan", expect=2).stdout
    assert "-# by hand" in screen
    assert PASSWORD not in screen
    assert quote(PASSWORD, safe="") not in screen, "which is how wgetrc spells it"
    put_back = cluster.changed("bootstrap", "--yes")
    assert sorted(put_back) == [
        "h2 block proxy in /etc/wgetrc",
        "h2 file /usr/local/etc/mesos/mesos-master-env.sh",
        "h2 service mesos-master",
    ]
    assert cluster.sh("h2", "cat /etc/wgetrc /usr/local/etc/mesos/mesos-master-env.sh") == before
    cluster.mesosctl("plan", expect=0)


def test_the_proxys_password_is_nowhere_in_the_control_machines_state(cluster: Cluster) -> None:
    for path in state_home().rglob("*"):
        if path.is_file():
            text = path.read_bytes()
            assert PASSWORD.encode() not in text, path
            assert quote(PASSWORD, safe="").encode() not in text, path


def test_data_survive_the_loss_of_the_leader(cluster: Cluster) -> None:
    with cluster.client() as zookeeper:
        zookeeper.ensure_path("/test")
        zookeeper.create("/test/kept", b"before the power cut")
        leader = cluster.leader()
        cluster.lab.stop(leader)
        try:
            eventually(lambda: sorted(cluster.modes().values()) == ["", "follower", "leader"])
            value, _ = zookeeper.retry(zookeeper.get, "/test/kept")
            assert value == b"before the power cut"
            # Unlike `create`, this can be repeated if the answer is lost.
            zookeeper.retry(zookeeper.ensure_path, "/test/written-by-two-of-three")
            status = cluster.mesosctl("status", expect=1)
            assert leader in status.stdout
        finally:
            cluster.lab.start(leader)
        eventually(lambda: sorted(cluster.modes().values()) == ["follower", "follower", "leader"])
        cluster.mesosctl("start-cluster")  # waits for all of it
        assert cluster.changed("bootstrap", "--yes") == [], "what a reboot needs was in place"


def test_a_changed_setting_restarts_one_member_at_a_time(cluster: Cluster) -> None:
    docker = cluster.sh("h4", "systemctl show -p MainPID --value docker")
    cluster.edit(lambda document: document.update(zookeeper={"max_client_connections": 99}))

    with restarting_in_turn(cluster):
        changed = cluster.changed("bootstrap", "--yes")

    assert sorted(changed) == [
        f"{host} {resource}"
        for host in SERVERS
        for resource in ("file /etc/zookeeper/conf/zoo.cfg", "service zookeeper")
    ]
    assert cluster.sh("h4", "systemctl show -p MainPID --value docker") == docker, "agents are left alone"


def test_the_role_also_restarts_one_member_at_a_time(cluster: Cluster, tmp_path: Path) -> None:
    playbook = tmp_path / "zookeeper.yml"
    playbook.write_text("[{hosts: zookeeper, gather_facts: false, roles: [zookeeper]}]")
    cluster.edit(lambda document: document.update(zookeeper={"max_client_connections": 98}))

    with restarting_in_turn(cluster):
        play(cluster, playbook=str(playbook))

    for host in SERVERS:
        assert "maxClientCnxns=98" in cluster.sh(host, "cat /etc/zookeeper/conf/zoo.cfg")
    cluster.mesosctl("plan")


@contextmanager
def restarting_in_turn(cluster: Cluster) -> Iterator[None]:
    """The block restarts every ZooKeeper, the leader last, while a client writes."""
    leader, before = cluster.leader(), start_times(cluster)
    node = f"/rolling-{uuid.uuid4()}"
    written: list[str] = []
    without_quorum: list[dict[str, str]] = []
    down_together: list[set[str]] = []
    stop = threading.Event()

    def write() -> None:
        with cluster.client() as zookeeper:
            zookeeper.retry(zookeeper.ensure_path, node)
            while not stop.wait(0.05):
                written.append(zookeeper.retry(zookeeper.create, f"{node}/n-", b"", sequence=True))

    def watch() -> None:
        while not stop.wait(0.2):
            modes = cluster.modes()
            # The servers are asked in turn, so one round can mix answers from before and after a restart.
            if sum(bool(mode) for mode in modes.values()) < 2 and cluster.modes() == modes:
                without_quorum.append(modes)
            if len(down := not_listening(cluster) & not_listening(cluster)) > 1:
                down_together.append(down)

    threads = [threading.Thread(target=work) for work in (write, watch)]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stop.set()
        for thread in threads:
            thread.join()

    after = start_times(cluster)
    assert all(after[host] > before[host] for host in SERVERS)
    assert not down_together
    assert max(after, key=after.get) == leader, "the leader goes last"
    # Only while the leader itself is away do the two others elect, and say nothing until they have.
    assert not [modes for modes in without_quorum if modes[leader]], without_quorum

    assert written
    with cluster.client() as zookeeper:
        assert {f"{node}/{child}" for child in zookeeper.get_children(node)} >= set(written), "no write was lost"


def not_listening(cluster: Cluster) -> set[str]:
    """Unlike one that is restarting, a server that only waits for an election accepts connections."""
    return {host for host in SERVERS if not is_listening(cluster.lab.host(host).address, 2181)}


def start_times(cluster: Cluster) -> dict[str, int]:
    show = "systemctl show -p ActiveEnterTimestampMonotonic --value zookeeper"
    return {host: int(cluster.sh(host, show)) for host in SERVERS}
