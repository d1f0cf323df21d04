"""Two hosts with a management network and a data network. The agent's uplink has a low MTU, and its data card fails.

The tests follow each other.
"""

import json

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from mesosctl.lab.load import NGINX, load
from mesosctl.model.shared_files import DAEMON_JSON
from tests.cluster.conftest import Cluster
from tests.conftest import temporary_lab
from tests.helpers.waiting import eventually

pytestmark = [pytest.mark.hosts, pytest.mark.slow]

DATA_ADDRESSES = {"h1": "10.77.0.11", "h2": "10.77.0.12"}
AGENT = "h2.corp.test"
FILE_SIZE = 3_000_000


@pytest.fixture(scope="module")
def cluster(state_home, tmp_path_factory):
    folder = tmp_path_factory.mktemp("network")
    with temporary_lab("host-network", 2, ImageKind.BAKED) as lab:
        cluster = Cluster(lab, folder / "inventory.yaml")

        # The hosts resolve each other's names to the data network, and SSH reaches them on the management network.
        names = "".join(f"{address} {name}.corp.test\n" for name, address in DATA_ADDRESSES.items())
        for name, address in DATA_ADDRESSES.items():
            cluster.sh(
                name,
                "set -e; ip link add data link eth0 mtu 1400 type macvlan mode bridge; "
                f"ip address add {address}/24 dev data; ip link set data up; "
                f"ip route add unreachable 10.77.0.0/24 metric 999; printf '{names}' >>/etc/hosts",
            )
        aliases = (f"Host {host.name}.corp.test\n  HostName {host.address}\n" for host in lab.hosts)
        (folder / "ssh_config").write_text("".join(aliases))

        # Purging the engine deletes its containers, so the bystander among them must leave first.
        cluster.sh("h2", "docker rm mesos-bystander && rm /var/lib/bystanders/container")
        cluster.sh("h2", "systemctl stop docker.socket docker && dpkg --purge docker.io && ip link delete docker0")
        cluster.sh("h2", "ip link set eth0 mtu 1400")
        cluster.inventory.write_text(
            f"name: {lab.name}\nmasters: [h1.corp.test]\nagents: [{AGENT}]\n"
            f"ssh: {{key: {lab.key}, config: ssh_config}}\n"
        )
        cluster.mesosctl("hosts", "trust", "--yes")
        cluster.mesosctl("bootstrap", "--yes")
        cluster.mesosctl("start-cluster")

        # The master keeps its MTU of 1500. Without segmentation offload, the agent's card drops its larger packets.
        cluster.sh(
            "h1",
            "set -e; ip link set eth0 gso_max_segs 1; mkdir /srv/download; "
            f"head -c {FILE_SIZE} /dev/zero >/srv/download/file; "
            "systemd-run --quiet python3 -m http.server --directory /srv/download 8099",
        )
        yield cluster


def download_in_container(cluster):
    """Return how many bytes of the master's file a new container on the agent's bridge receives."""
    container = cluster.sh("h2", f"docker run --detach --rm {NGINX}").strip()
    pid = cluster.sh("h2", f"docker inspect --format '{{{{.State.Pid}}}}' {container}").strip()
    url = f"http://{cluster.lab.host('h1').address}:8099/file"
    curl = f"curl --noproxy '*' -s -m 8 -o /dev/null -w '%{{size_download}}' {url}"
    return int(cluster.sh("h2", f"nsenter -t {pid} -n {curl}; docker kill {container} >/dev/null"))


def test_a_new_engine_gets_the_mtu_of_the_uplink(cluster):
    load(cluster.lab, NGINX, ["h2"])
    assert json.loads(cluster.sh("h2", f"cat {DAEMON_JSON}")) == {"mtu": 1400, "live-restore": True}
    assert download_in_container(cluster) == FILE_SIZE
    assert "MTU of" not in cluster.mesosctl("check").stdout
    cluster.mesosctl("plan")


def test_a_missing_address_is_reported_and_moves_nothing(cluster):
    cluster.sh("h2", "ip address flush dev data")
    causes = cluster.report("doctor", "--no-probe", expect=ExitCode.FAILED)["causes"]
    assert [cause["id"] for cause in causes] == ["address"]
    refusal = cluster.mesosctl("bootstrap", "--yes", expect=ExitCode.REFUSED).stderr
    for text in (json.dumps(causes), " ".join(refusal.split())):
        assert f"{DATA_ADDRESSES['h2']} is missing" in text
        assert cluster.lab.host("h2").address not in text

    cluster.sh("h2", f"ip address add {DATA_ADDRESSES['h2']}/24 dev data")
    eventually(lambda: cluster.status()["green"], 180, explain=cluster.status_text)
    cluster.mesosctl("plan")
    cluster.mesosctl("doctor", "--no-probe")


def test_check_warns_about_an_existing_engine_with_a_higher_mtu(cluster):
    cluster.sh("h2", f"sed -i s/1400/1500/ {DAEMON_JSON} && systemctl restart docker")
    assert download_in_container(cluster) < FILE_SIZE

    output = " ".join(cluster.mesosctl("check").stdout.split())
    assert "containers use an MTU of 1500" in output
    assert '"mtu": 1400' in output


def test_reset_deletes_the_file_together_with_the_engine(cluster):
    cluster.mesosctl("reset", "--data", "--yes-really", cluster.lab.name)
    cluster.sh("h2", f"[ ! -e {DAEMON_JSON} ]")
