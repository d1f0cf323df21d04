"""The scenario of a backup of a large cluster that is never quiet."""

import signal
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from mesosctl.model import Cluster, Role
from mesosctl.operations.backup import contents, sealed, server_files, trees, znodes
from mesosctl.operations.backup.contents import BackupFile, Contents, Data
from tests.helpers.logs import assert_no_traceback
from tests.integration.marathon import Marathon
from tests.integration.programs import Programs
from tests.integration.sshd import make_cluster, secret
from tests.integration.zookeeper import ZooKeeper

APPS, VERSIONS, BACKUPS = 300, 50, 2
PATIENCE_SECONDS = 300
SMALL = {"cpus": 0.01, "mem": 32}


@dataclass
class Site:
    cluster: Cluster
    """Its ZooKeeper is reached through SSH, as that of a real one is."""
    marathon: Marathon
    zookeeper_files: Path


@pytest.fixture
def site(tmp_path: Path, key: Path, make_sshd, monkeypatch) -> Iterator[Site]:
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    tmp_path.chmod(0o755)
    zookeeper, programs = ZooKeeper(tmp_path, heap_mb=512), Programs(tmp_path)
    marathon = Marathon(tmp_path, zookeeper.url("mesos"), zookeeper.url("marathon"), session_seconds=60)
    host = replace(make_sshd("server").host("server", key=key), roles=frozenset({Role.ZOOKEEPER}))
    cluster = make_cluster(tmp_path, host)
    cluster = replace(cluster, zookeeper=replace(cluster.zookeeper, client_port=zookeeper.port))

    with ExitStack() as stack:
        stack.callback(zookeeper.kill)
        stack.callback(programs.stop)
        stack.callback(programs.kill, "agent", signal.SIGUSR1)  # its tasks with it
        stack.callback(marathon.kill)
        zookeeper.start()
        programs.start_master(f"--zk={zookeeper.url('mesos')}", "--quorum=1", "--zk_session_timeout=60secs")
        programs.start_agent()
        start(marathon)
        yield Site(cluster, marathon, tmp_path / "data" / "version-2")


def assert_backup_holds_one_moment_and_restores(site: Site, tmp_path: Path) -> None:
    marathon = site.marathon
    fill(marathon)
    steady = {task["id"] for task in marathon.running("/steady")}

    with a_run_every_second(marathon):
        backups = [back_up(site.cluster, tmp_path / "cluster.backup") for _ in range(BACKUPS)]

    assert len({str(trees.decode_records(backup)["job-state:tick"]) for backup in backups}) > 1, "it was busy"
    for backup in backups:
        assert (
            sum(key.startswith("app:/many/") and "@" in key for key in trees.decode_records(backup)) == APPS * VERSIONS
        )
        assert not trees.find_damage(backup)
        assert was_once_the_state(backup, site)

    marathon.change("DELETE", "/v2/groups/many?force=true")
    assert marathon.request("DELETE", "/v1/jobs/tick?stopCurrentJobRuns=true").status == 200
    marathon.kill(signal.SIGTERM)
    with znodes.open_zookeeper(site.cluster) as zookeeper:
        trees.write_marathon(zookeeper, site.cluster, backups[-1])
    start(marathon)

    restored = marathon.get("/v2/apps?id=/many/").json["apps"]
    assert [app["env"] for app in restored] == [{"RELEASE": str(VERSIONS)}] * APPS
    assert len(marathon.get(f"/v2/apps{restored[0]['id']}/versions").json["versions"]) == VERSIONS
    assert {task["id"] for task in marathon.running("/steady")} == steady
    before = successes(marathon)
    assert marathon.request("POST", "/v1/jobs/tick/runs").status == 201
    marathon.until(lambda: successes(marathon) > before)
    assert_no_traceback(marathon.log.read_text())


def start(marathon: Marathon) -> None:
    marathon.start()
    marathon.until(lambda: marathon.get("/v2/info").json.get("frameworkId"), PATIENCE_SECONDS)


def fill(marathon: Marathon) -> None:
    """Many apps with many versions, an app that runs, one that keeps crashing, and a job."""
    for release in range(1, VERSIONS + 1):
        app = {"cmd": "sleep 1000", "instances": 0, "env": {"RELEASE": str(release)}, **SMALL}
        marathon.change("PUT", "/v2/apps?force=true", [{"id": f"/many/app{number}", **app} for number in range(APPS)])
    marathon.change("POST", "/v2/apps", {"id": "/steady", "cmd": "sleep 10000", "instances": 2, **SMALL})
    marathon.change("POST", "/v2/apps", {"id": "/crashing", "cmd": "exit 1", "backoffFactor": 1, **SMALL})
    assert marathon.request("POST", "/v1/jobs", {"id": "tick", "run": {"cmd": "true", **SMALL}}).status == 201
    marathon.until(lambda: len(marathon.running("/steady")) == 2)
    marathon.until(
        lambda: marathon.get("/v2/apps/crashing?embed=app.lastTaskFailure").json["app"].get("lastTaskFailure")
    )


@contextmanager
def a_run_every_second(marathon: Marathon) -> Iterator[None]:
    has_ended = threading.Event()

    def start_runs() -> None:
        while not has_ended.wait(1):
            marathon.request("POST", "/v1/jobs/tick/runs")

    thread = threading.Thread(target=start_runs)
    thread.start()
    try:
        marathon.until(lambda: successes(marathon))
        yield
    finally:
        has_ended.set()
        thread.join()


def successes(marathon: Marathon) -> int:
    return int(marathon.get("/v1/jobs/tick?embed=history").json["history"]["successCount"])


def back_up(cluster: Cluster, file: Path) -> Data:
    """The cluster's data, after their way through a backup file."""
    with znodes.open_zookeeper(cluster) as zookeeper:
        data = trees.read_all(zookeeper, cluster)
    held = Contents(cluster.name, made=0, by="test", inventory=BackupFile(b"", 0), files={}, state={}, data=data)
    with contents.open_for_writing(file, held, secret("passphrase")):
        pass
    saved = contents.read(sealed.read(file), secret("passphrase"), file).data
    assert saved
    return saved


def was_once_the_state(backup: Data, site: Site) -> bool:
    """Whether the server's log has a transaction after which both trees were exactly those of the backup."""
    copied = {f"/mesos{path}": node.data for path, node in backup.mesos.items()}
    copied |= {f"/marathon{path}": node.data for path, node in backup.marathon.items()}
    busiest = next(path for path in copied if path.endswith("job-state%3Atick"))  # compared first, to save time
    nodes: dict[str, bytes] = {}
    for _, log in server_files._list_by_zxid([str(path) for path in site.zookeeper_files.iterdir()], "log"):
        for _, kind, record in server_files._parse_transactions(log, Path(log).read_bytes()):
            server_files._replay(nodes, kind, record)
            if nodes.get(busiest) == copied[busiest] and nodes == copied:
                return True
    return False
