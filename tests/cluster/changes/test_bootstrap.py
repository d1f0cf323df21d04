"""The days after the Ansible roles have installed five hosts: nothing to do, drift, a lost host, a change."""

from pathlib import Path
from urllib.parse import quote

from mesosctl.model.state import state_home
from tests.cluster.conftest import PASSWORD, Cluster, srvr_mode, with_status
from tests.cluster.playbooks import play
from tests.cluster.rolling_restart import SERVERS, restarting_in_turn
from tests.helpers.waiting import eventually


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
    before = cluster.sh("h2", "cat /root/.wgetrc /usr/local/etc/mesos/mesos-master-env.sh")
    cluster.sh(
        "h2", "echo '# by hand' >>/usr/local/etc/mesos/mesos-master-env.sh; sed -i '/^http_proxy/d' /root/.wgetrc"
    )
    screen = cluster.mesosctl("plan", expect=2).stdout
    assert "-# by hand" in screen
    assert PASSWORD not in screen
    assert quote(PASSWORD, safe="") not in screen, "which is how wgetrc spells it"
    put_back = cluster.changed("bootstrap", "--yes")
    assert sorted(put_back) == [
        "h2 block proxy in /root/.wgetrc",
        "h2 file /usr/local/etc/mesos/mesos-master-env.sh",
        "h2 service mesos-master",
    ]
    assert cluster.sh("h2", "cat /root/.wgetrc /usr/local/etc/mesos/mesos-master-env.sh") == before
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
