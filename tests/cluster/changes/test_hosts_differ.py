"""A running cluster gains zones, data disks and a registry mirror, and loses no task.

The tests run in this order on one cluster. Debian's registry is both Docker Hub and its pull-through mirror.
"""

import ipaddress
import json
import socket
import subprocess
from contextlib import ExitStack
from datetime import UTC, datetime

import pytest

from mesosctl import lab
from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from mesosctl.security import certificates
from tests.cluster.labs import initialized
from tests.cluster.workload import Workload
from tests.helpers.ports import free_port
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.slow

ROLES = {"h1": "zookeeper master marathon agent", "h2": "agent"}
DISKS = [{"path": "/mnt/db", "type": "mount"}, {"path": "/srv/volumes", "type": "path", "size": "100MB"}]
DAEMON_JSON = "/etc/docker/daemon.json"
LIVE_RESTORE = {"live-restore": True}


@pytest.fixture(scope="module")
def cluster(make_lab, tmp_path_factory):
    inventory = tmp_path_factory.mktemp("differ") / "inventory.yaml"
    cluster = initialized(make_lab("differ", 2, ImageKind.BAKED), ROLES, inventory)
    own = {"work_dir": "/srv/mesos", "flags": {"gc_delay": "2days"}}
    cluster.edit(lambda document: document.update(host_settings={"h2": own}))
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("start-cluster")
    return cluster


@pytest.fixture(scope="module")
def workload(cluster):
    return Workload(cluster)


def refusal_of_bootstrap(cluster):
    return cluster.mesosctl("bootstrap", "--yes", expect=ExitCode.REFUSED).stderr


def database(name, kind):
    volume = {"containerPath": "data", "mode": "RW", "persistent": {"size": 16, "type": kind}}
    return {
        "id": name,
        "cmd": "echo row >>data/rows && exec sleep 100004",
        "cpus": 0.01,
        "mem": 16,
        "constraints": [["@zone", "IS", "b"], ["@region", "IS", "eu"]],
        "container": {"type": "MESOS", "volumes": [volume]},
    }


def test_a_host_has_its_own_work_dir_and_flags(cluster):
    cluster.sh("h2", "test -d /srv/mesos/meta && test ! -e /var/lib/mesos/agent")
    flags = "cat /usr/local/etc/mesos/mesos-agent-env.sh"
    assert ["2days" in cluster.sh(host, flags) for host in ROLES] == [False, True]


def test_a_disk_that_is_not_mounted_or_not_ours_is_refused(cluster, workload):
    sets = {"east": {"hosts": ["h2"], "zone": "b", "disks": DISKS}, "all": {"hosts": ["h1", "h2"], "region": "eu"}}
    cluster.edit(lambda document: document["host_settings"].update(sets))
    cluster.sh("h2", "mkdir -p /mnt/db /srv/volumes && echo theirs >/srv/volumes/notes")
    refusal = refusal_of_bootstrap(cluster)
    assert "[disk-not-mounted]" in refusal
    assert "/srv/volumes has files that the service mesos-agent did not write: notes" in refusal

    cluster.sh("h2", "rm /srv/volumes/notes && mount -t tmpfs -o size=64m db /mnt/db && echo theirs >/mnt/db/.ledger")
    assert "[disk-foreign]" in refusal_of_bootstrap(cluster)
    cluster.sh("h2", "rm /mnt/db/.ledger && mkdir /mnt/db/lost+found")


def test_running_agents_gain_zones_and_disks_and_apps_use_them(cluster, workload):
    with workload.surviving():
        cluster.mesosctl("bootstrap", "--yes")
    workload.run(database("/whole", "mount"))
    workload.run(database("/shared", "path"))
    rows = "cat /mnt/db/rows /srv/volumes/volumes/roles/*/*/rows || :"
    eventually(lambda: cluster.sh("h2", rows) == "row\nrow\n")
    cluster.mesosctl("plan")
    assert cluster.broken() == set()


def test_a_disk_with_a_volume_cannot_be_dropped(cluster):
    cluster.edit(lambda document: document["host_settings"]["east"].update(disks=DISKS[1:]))
    try:
        refusal = refusal_of_bootstrap(cluster)
    finally:
        cluster.edit(lambda document: document["host_settings"]["east"].update(disks=DISKS))
    assert "the agent would lose /mnt/db, where it has persistent volumes [agent-identity]" in refusal
    assert "keep that disk and its type" in refusal


def test_an_agent_waits_for_its_disk_instead_of_offering_an_empty_one(cluster):
    cluster.sh("h2", "mkdir /mnt/aside && mount --bind /mnt/db /mnt/aside && mount --make-private /mnt/aside")
    cluster.sh("h2", "umount --lazy /mnt/db && ! systemctl restart mesos-agent 2>&1")
    assert "/mnt/db" in cluster.mesosctl("doctor", expect=ExitCode.FAILED).stdout
    cluster.sh("h2", "mount --bind /mnt/aside /mnt/db && umount /mnt/aside")
    cluster.green_status()
    assert cluster.sh("h2", "cat /mnt/db/rows") == "row\n"


@pytest.fixture(scope="module")
def registries(cluster):
    """The addresses of a registry and of its mirror. Both have certificates of a private authority."""
    folder, now = cluster.inventory.parent, datetime.now(UTC)
    address = str(ipaddress.ip_network(f"{cluster.lab.host('h1').address}/24", strict=False)[1])
    authority = certificates.create_ca("registry", now)
    (folder / "registry-ca.pem").write_text(authority.certificate)
    (folder / "registry.pem").write_text("".join(certificates.issue_certificate(authority, (address,), now).identity))

    def serve(stack, name, **settings):
        port, pem = free_port(""), str(folder / "registry.pem")
        settings["storage"] = {"filesystem": {"rootdirectory": str(folder / name)}}
        settings["http"] = {"addr": f"{address}:{port}", "tls": {"certificate": pem, "key": pem}}
        (folder / f"{name}.yml").write_text(json.dumps({"version": "0.1", **settings}))
        command = ["/usr/bin/docker-registry", "serve", str(folder / f"{name}.yml")]
        server = stack.enter_context(subprocess.Popen(command, env={"SSL_CERT_FILE": str(folder / "registry-ca.pem")}))
        stack.callback(server.kill)
        eventually(lambda: is_listening(address, port))
        return f"{address}:{port}"

    with ExitStack() as stack:
        origin = serve(stack, "origin")
        yield origin, serve(stack, "mirror", proxy={"remoteurl": f"https://{origin}"})


def is_listening(address, port):
    with socket.socket() as probe:
        return probe.connect_ex((address, port)) == 0


def test_a_mirror_joins_the_operators_settings_and_serves_images(cluster, registries):
    origin, mirror = registries
    theirs = {"labels": ["owner=ops"], "registry-mirrors": ["https://127.0.0.9:5000"]}
    for host in ROLES:  # a failing mirror must not send Docker to the real Docker Hub
        cluster.sh(host, "echo '127.0.0.9 registry-1.docker.io' >>/etc/hosts")
    cluster.sh("h2", f"echo '{json.dumps(theirs)}' >{DAEMON_JSON} && chmod 640 {DAEMON_JSON}")
    lab.load(cluster.lab, "nginx", ["h1"])
    cluster.sh("h1", "docker run --detach --name kept nginx")
    engines = [cluster.sh(host, "pidof dockerd") for host in ROLES]

    docker = {"mirrors": [f"https://{mirror}"], "authorities": dict.fromkeys(registries, "registry-ca.pem")}
    cluster.edit(lambda document: document.update(docker=docker))
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("plan")
    # The operator has replaced the file, so the edition's live-restore is not put back.
    merged = theirs | {"registry-mirrors": [f"https://{mirror}", *theirs["registry-mirrors"]]}
    assert json.loads(cluster.sh("h2", f"cat {DAEMON_JSON}")) == merged
    assert cluster.sh("h2", f"stat -c %a {DAEMON_JSON}") == "640\n"
    assert [cluster.sh(host, "pidof dockerd") for host in ROLES] == engines
    assert cluster.sh("h1", "docker ps --format '{{.Names}}'") == "kept\n"

    cluster.sh("h1", f"docker tag nginx {origin}/library/web && docker push --quiet {origin}/library/web")
    cluster.sh("h2", "docker pull --quiet web")
    assert (cluster.inventory.with_name("mirror") / "docker/registry/v2/repositories/library/web").is_dir()
    assert cluster.broken() == set()

    cluster.sh("h2", f"sed -i s/owner=ops/owner=dev/ {DAEMON_JSON}")
    cluster.edit(lambda document: document.pop("docker"))
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("plan")
    assert json.loads(cluster.sh("h2", f"cat {DAEMON_JSON}")) == theirs | {"labels": ["owner=dev"]}
    assert json.loads(cluster.sh("h1", f"cat {DAEMON_JSON}")) == LIVE_RESTORE
    cluster.sh("h1", f"test ! -e /etc/docker/certs.d && ! docker info | grep {mirror}")
    cluster.sh("h1", "docker rm --force kept")


def test_reset_takes_its_mirror_out_and_says_what_stays_on_the_disks(cluster, registries):
    before = json.loads(cluster.sh("h2", f"cat {DAEMON_JSON}"))
    cluster.edit(lambda document: document.update(docker={"mirrors": [f"https://{registries[1]}"]}))
    cluster.mesosctl("bootstrap", "--yes")
    screen = cluster.mesosctl("reset", "--data", "--yes-really", cluster.lab.name).stdout
    assert json.loads(cluster.sh("h2", f"cat {DAEMON_JSON}")) == before
    cluster.sh("h1", f"test ! -e {DAEMON_JSON}")
    assert "/mnt/db" in screen
    assert cluster.sh("h2", "cat /mnt/db/rows") == "row\n"
    cluster.sh("h2", "test ! -e /srv/mesos/meta")
