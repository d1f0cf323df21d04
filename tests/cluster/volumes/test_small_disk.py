"""One small disk holds Docker and the agent's work directory, and a database is written to all along.

`pytest -s` shows the figures.
"""

import pickle
from collections.abc import Iterator

import pytest
import yaml

from mesosctl.lab import ImageKind
from tests.cluster.conftest import Cluster
from tests.cluster.labs import initialize
from tests.cluster.shop import IMAGES, load_image
from tests.conftest import temporary_lab
from tests.helpers.waiting import eventually
from tests.integration.image_registry import MANIFEST, Registry

pytestmark = [pytest.mark.hosts, pytest.mark.slow]

DISK, DISK_MEGABYTES, INODES = "/srv/small", 500, 20_000
WORK_DIR = f"{DISK}/agent"
RELEASES, IMAGE_MEGABYTES = 30, 30
POSTGRES = "postgres:15"

REGISTRY = f"""
import hashlib, http.server, pickle
files = pickle.load(open("/srv/registry.pickle", "rb"))

class Handler(http.server.BaseHTTPRequestHandler):
    def do_HEAD(self):
        self.send_response(200)
        self.send_header("Content-Type", "{MANIFEST}")
        self.send_header("Content-Length", str(len(files[self.path])))
        self.send_header("Docker-Content-Digest", "sha256:" + hashlib.sha256(files[self.path]).hexdigest())
        self.end_headers()

    def do_GET(self):
        self.do_HEAD()
        self.wfile.write(files[self.path])

http.server.ThreadingHTTPServer(("127.0.0.1", 5000), Handler).serve_forever()
"""
PSQL = "docker exec -i $(docker ps -q --filter ancestor=postgres:15) psql -qAt -U shop"
WRITER = f"""
{{
    echo 'CREATE TABLE rows (n serial);'
    while [ ! -e /srv/enough ]; do echo 'INSERT INTO rows DEFAULT VALUES RETURNING n;'; sleep 0.2; done
}} | {PSQL} >/srv/committed 2>/srv/failed
"""


@pytest.fixture
def cluster(state_home, tmp_path) -> Iterator[Cluster]:
    with temporary_lab("small-disk", 1, ImageKind.BAKED) as hosts:
        cluster = Cluster(hosts, tmp_path / "inventory.yaml")
        initialize(cluster, {"h1": "zookeeper master marathon agent"})
        agent = {"work_dir": WORK_DIR, "resources": {"cpus": 4, "mem": 2048, "disk": 400}}
        cluster.edit(lambda inventory: inventory.setdefault("mesos", {}).setdefault("agent", {}).update(agent))

        # The preflight check wants more room than the disk will have.
        cluster.sh("h1", f"mkdir {DISK} && mount -t tmpfs -o size=4g,mode=755 small {DISK}")
        cluster.sh("h1", f"cp -a /var/lib/docker {DISK}/docker && mount --bind {DISK}/docker /var/lib/docker")
        cluster.sh("h1", "systemctl try-restart docker")
        cluster.mesosctl("bootstrap", "--yes")
        cluster.mesosctl("start-cluster")
        cluster.sh("h1", f"mount -o remount,size={DISK_MEGABYTES}m,nr_inodes={INODES} {DISK}")
        yield cluster
        print(cluster.sh("h1", "grep -v ' I access' /var/log/mesos/mesos-agent.INFO | tail -n 60 | cut -c 12-220"))


def in_background(cluster: Cluster, name: str, program: str, script: str) -> None:
    cluster.lab.exec("h1", ["tee", f"/srv/{name}"], stdin=script.encode()).check_returncode()
    cluster.sh("h1", f"systemd-run --unit {name} {program} /srv/{name}")


def publish_images(cluster: Cluster) -> None:
    with Registry() as images:
        for number in range(1, RELEASES + 1):
            images.push(f"v{number}", IMAGE_MEGABYTES)
    store = ["sh", "-c", "cat >/srv/registry.pickle"]
    cluster.lab.exec("h1", store, stdin=pickle.dumps(images.files, 4)).check_returncode()
    in_background(cluster, "registry", "python3", REGISTRY)


def apply(cluster: Cluster, id: str, **fields: object) -> None:
    file = cluster.inventory.with_name(f"{id}.yaml")
    file.write_text(yaml.safe_dump({"id": f"/{id}", "cpus": 0.1, "mem": 64, **fields}))
    cluster.mesosctl("app", "apply", str(file), timeout=180)


def start_database(cluster: Cluster) -> None:
    load_image(cluster.lab, POSTGRES, IMAGES[POSTGRES])
    volume = {"containerPath": "/var/lib/postgresql/data", "persistent": {"size": 128}}
    apply(
        cluster,
        "db",
        mem=256,
        cmd="echo 'SELECT 1' >/docker-entrypoint-initdb.d/none.sql && exec docker-entrypoint.sh postgres",
        env={"POSTGRES_USER": "shop", "POSTGRES_PASSWORD": "correct horse"},
        container={"type": "DOCKER", "docker": {"image": POSTGRES}, "volumes": [volume]},
        healthChecks=[{"protocol": "COMMAND", "command": {"value": "pg_isready --host 127.0.0.1"}, "delaySeconds": 0}],
    )
    in_background(cluster, "writer", "sh", WRITER)


def keep_a_file(cluster: Cluster, id: str) -> None:
    volume = {"containerPath": "data", "mode": "RW", "persistent": {"size": 16}}
    apply(
        cluster, id, cmd="echo precious >data/file; exec sleep 9999", container={"type": "MESOS", "volumes": [volume]}
    )


def release(cluster: Cluster, number: int) -> None:
    """Each container leaves data in an anonymous volume, so it is kept when it has ended, and keeps its image."""
    docker = {"image": f"127.0.0.1:5000/web:v{number}", "parameters": [{"key": "volume", "value": "/scratch"}]}
    apply(
        cluster,
        "web",
        cmd="echo data >/scratch/file; exec sleep 9999",
        container={"type": "DOCKER", "docker": docker},
        labels={"MESOSCTL_DISPOSABLE_VOLUMES": "/scratch"},
    )


def trash(cluster: Cluster) -> list[str]:
    return cluster.sh("h1", f"cat {WORK_DIR}/volumes/trash/*/file 2>/dev/null || :").split()


def task_ids(cluster: Cluster) -> set[str]:
    """Of all tasks that have run, other than the releases."""
    runs = cluster.sh("h1", f"ls {WORK_DIR}/slaves/*/frameworks/*/executors").split()
    return {name for name in runs if name.startswith(("db.", "idle."))}


def disk_use(cluster: Cluster) -> str:
    return " ".join(cluster.sh("h1", f"df --output=pcent,ipcent {DISK} | tail -n 1").split())


def fill(cluster: Cluster, percent: int) -> None:
    """As somebody else would."""
    size = f"$(($(df -k --output=avail {DISK} | tail -n 1) - {DISK_MEGABYTES * 1024 * (100 - percent) // 100}))"
    cluster.sh("h1", f"rm -f {DISK}/other; fallocate -l {size}KiB {DISK}/other")


def restart_agent_without_inodes(cluster: Cluster) -> None:
    """The sandbox of a finished job has taken them all."""
    cluster.mesosctl("job", "run", "--cmd", "touch unpacked")
    cluster.sh("h1", "systemctl stop mesos-agent")
    sandbox = f"$(find {WORK_DIR}/slaves -name unpacked -printf %h)"
    cluster.sh("h1", f'cd "{sandbox}" && [ -e unpacked ] && {{ seq {INODES} | xargs touch 2>/dev/null || :; }}')
    assert cluster.sh("h1", f"stat -f -c %d {DISK}").strip() == "0"
    cluster.sh("h1", "systemctl start mesos-agent")
    cluster.green_status()
    assert cluster.sh("h1", "systemctl show --value -p NRestarts mesos-agent").strip() == "0"


@pytest.mark.timeout(1800)
def test_a_small_disk_loses_no_write_no_task_and_not_its_trash(cluster: Cluster) -> None:
    publish_images(cluster)
    start_database(cluster)
    keep_a_file(cluster, "destroyed")
    keep_a_file(cluster, "idle")
    assert "will go to the trash for 7 d" in cluster.mesosctl("app", "destroy", "/destroyed", "--yes").stdout
    eventually(lambda: trash(cluster) == ["precious"])
    tasks = task_ids(cluster)
    assert len(tasks) == 2

    for number in range(1, RELEASES + 1):
        release(cluster, number)
        print(f"release {number}: blocks and inodes used: {disk_use(cluster)}", flush=True)
    tags = cluster.sh("h1", "docker images --format '{{.Tag}}' 127.0.0.1:5000/web").split()
    print(f"images left: {tags}")
    assert {f"v{RELEASES - 1}", f"v{RELEASES}"} <= set(tags)
    assert trash(cluster) == ["precious"]

    restart_agent_without_inodes(cluster)
    print(f"after a start without inodes: {disk_use(cluster)}")
    assert trash(cluster) == ["precious"]

    # Somebody else takes what the agent frees, until it has nothing left that would help.
    def stays_short() -> bool:
        fill(cluster, 95)
        return cluster.sh("h1", "docker images -q 127.0.0.1:5000/web").count("\n") == 2

    eventually(stays_short, 120)
    fill(cluster, 95)
    doctor = cluster.report("doctor", "--no-probe")
    assert [warning["id"] for warning in doctor["warnings"] if DISK in warning["evidence"]] == ["disk-filling"]
    plan = cluster.mesosctl("app", "destroy", "/idle", "--dry-run", expect=2).stdout
    assert "only for a day if its disk is 90% full" in plan
    print(doctor["warnings"], plan)

    fill(cluster, 98)
    assert "no-space" in cluster.mesosctl("status", expect=1).stdout
    cluster.sh("h1", f"rm {DISK}/other; touch /srv/enough")
    cluster.green_status()
    assert trash(cluster) == ["precious"]

    eventually(lambda: cluster.sh("h1", "systemctl is-active writer || :").strip() == "inactive")
    committed = set(cluster.sh("h1", "cat /srv/committed").split())
    stored = set(cluster.sh("h1", f"echo 'SELECT n FROM rows' | {PSQL}").split())
    failed, replaced = cluster.sh("h1", "cat /srv/failed").splitlines(), task_ids(cluster) - tasks
    print(f"writes: {len(committed)} committed, {len(committed - stored)} lost, {len(failed)} failed")
    print(f"tasks ended: {len(replaced)}")
    assert len(committed) > RELEASES
    assert (committed - stored, failed, replaced) == (set(), [], set())
