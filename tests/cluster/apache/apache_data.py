"""The steps of the scenario with Apache Mesos that concern data. `outgrow` brings the apps that the others use.

Both clusters are secured, and have secrets, an ingress for `NAME`, and the image `nginx` on their agents.
"""

import json
import shlex
import subprocess
import sys
from typing import Any

from mesosctl.errors import ExitCode
from mesosctl.inventory.load import load_inventory
from mesosctl.model import Role
from mesosctl.model.state import ClusterState
from tests.cluster.conftest import Cluster
from tests.helpers.waiting import eventually

NAME = "site.example.com"
PASSWORD = "moved with its app"
SITE = {
    "id": "/moved/site",
    "cmd": "echo 'user root; events {} http { server { root /data; } }' >/site.conf"
    " && exec nginx -c /site.conf -g 'daemon off;'",
    "cpus": 0.1,
    "mem": 32,
    "networks": [{"mode": "container/bridge"}],
    "container": {
        "type": "DOCKER",
        "docker": {"image": "nginx"},
        "portMappings": [{"containerPort": 80}],
        "volumes": [{"containerPath": "/data", "mode": "RW", "persistent": {"size": 16}}],
    },
    "labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": NAME},
}
WORKER = {
    "id": "/moved/worker",
    "cmd": 'echo "$PASSWORD" >>data/starts && exec sleep 100000',
    "cpus": 0.1,
    "mem": 32,
    "secrets": {"password": {"source": "moved/password"}},
    "env": {"PASSWORD": {"secret": "password"}},
    "container": {"type": "MESOS", "volumes": [{"containerPath": "data", "mode": "RW", "persistent": {"size": 16}}]},
}
JOB = {
    "id": "moved.report",
    "run": {"cmd": "true", "cpus": 0.1, "mem": 32},
    "schedules": [{"id": "yearly", "cron": "0 0 1 7 *"}],
}


def back_up_the_old_cluster(old: Cluster) -> str:
    """Run the apps on the bundled runtime, and stop the writer as the manual says. Returns the backup's path."""
    assert _with_input(old, PASSWORD.encode(), "secret", "set", "moved/password").returncode == 0
    _shown(old, "app", "apply", _file(old, SITE), _file(old, WORKER), "--yes", "--stable", "0")
    _shown(old, "job", "apply", _file(old, JOB))
    _in_volume(old, SITE, "echo written on the bundled runtime >index.html")
    eventually(lambda: _starts(old) == [PASSWORD])
    _shown(old, "app", "scale", WORKER["id"], "0")
    file = str(old.inventory.with_name("last.backup"))
    _with_backup(old, "backup", file, "--volumes")
    return file


def outgrow(new: Cluster, backup: str) -> None:
    """Needs a cluster without apps and jobs."""
    assert "/moved/worker" in _with_backup(new, "restore", backup, expect=ExitCode.REFUSED)
    accept = ("--accept", "lost-features", "--accept", "gained-rights")
    _with_backup(new, "restore", backup, *accept)
    _shown(new, "app", "scale", WORKER["id"], "1")
    eventually(lambda: _page(new) == "written on the bundled runtime\n")
    eventually(lambda: _starts(new) == [PASSWORD, PASSWORD])
    (schedule,) = json.loads(new.mesosctl("api", f"/v1/jobs/{JOB['id']}/schedules").stdout)
    assert not schedule["enabled"]
    assert "needs an empty cluster" in _with_backup(new, "restore", backup, *accept, expect=ExitCode.REFUSED)


def enter_and_measure(cluster: Cluster) -> None:
    enter, data = ("app", "exec", SITE["id"], "--quiet"), bytes(range(256)) * 2**12
    done = _with_input(cluster, data, *enter, "--", "sh", "-c", "cat; echo said >&2; exit 7")
    assert (done.returncode, done.stderr, done.stdout == data) == (7, b"said\n", True)
    assert "terminal" in _shown(cluster, *enter, "--tty", "--", "sh", "-c", "[ -t 0 ] && echo terminal")
    _shown(cluster, *enter, "--", "no-such-program", expect=127)
    busy = [node for node in cluster.report("nodes")["nodes"] if node["tasks"]]
    assert {(node["mem"]["used"] > 0, node["cpus"]["used_percent"] >= 0) for node in busy} == {(True, True)}


def export_and_import(cluster: Cluster) -> None:
    file, before = str(cluster.inventory.with_name("site.tar")), _in_volume(cluster, SITE, "cat index.html")
    assert _volume(cluster, SITE)["used_by"]
    _shown(cluster, "volume", "export", SITE["id"], file, "--yes")
    _in_volume(cluster, SITE, "echo newer >index.html")
    said = _shown(cluster, "volume", "import", SITE["id"], file, "--yes")
    place = said.partition("will be set aside in")[2].split()[0]
    assert "newer\n" in _in_volume(cluster, SITE, f"cat {place}/index.html")
    eventually(lambda: _page(cluster) == before)


def back_up_and_restore(cluster: Cluster) -> None:
    """One volume is lost, the other is replaced, and a task without any keeps running."""
    steady = {"id": "/moved/steady", "cmd": "exec sleep 100000", "cpus": 0.1, "mem": 32}
    cluster.mesosctl("app", "apply", _file(cluster, steady), "--yes", "--stable", "0")
    (task,) = cluster.report("tasks", steady["id"])["tasks"]
    file, page = str(cluster.inventory.with_name("own.backup")), _in_volume(cluster, SITE, "cat index.html")
    starts = _starts(cluster)
    _with_backup(cluster, "backup", file, "--volumes")
    _in_volume(cluster, SITE, "echo spoiled >index.html")
    cluster.mesosctl("app", "destroy", WORKER["id"], "--yes")
    eventually(lambda: not cluster.report("volume", "list", WORKER["id"])["volumes"])
    assert "/volumes/previous/" in _with_backup(cluster, "restore", file, "--replace-volume", SITE["id"])
    eventually(lambda: _page(cluster) == page)
    assert [kept["id"] for kept in cluster.report("tasks", steady["id"])["tasks"]] == [task["id"]]
    eventually(lambda: _starts(cluster) == [*starts, PASSWORD])


def grow(cluster: Cluster) -> None:
    starts = _starts(cluster)
    volumes = [{"containerPath": "data", "mode": "RW", "persistent": {"size": 48}}]
    larger = {**WORKER, "mem": 64, "container": {"type": "MESOS", "volumes": volumes}}
    _shown(cluster, "app", "apply", _file(cluster, larger), "--yes", "--stable", "0")
    assert _volume(cluster, WORKER)["reserved_bytes"] == 48 * 2**20
    assert [task["mem"]["allocated"] for task in cluster.report("tasks", WORKER["id"])["tasks"]] == [64]
    eventually(lambda: _starts(cluster) == [*starts, PASSWORD])


def remove_an_agent(cluster: Cluster, host: str) -> None:
    """Remove a host that has a volume. Another agent must remain."""
    app = {**WORKER, "id": "/moved/leaving", "constraints": []}
    pinned = {**app, "constraints": [["hostname", "LIKE", f"{host}|{cluster.lab.host(host).address}"]]}
    for definition in (pinned, app):
        cluster.mesosctl("app", "apply", _file(cluster, definition), "--yes", "--stable", "0")
    _in_volume(cluster, app, "echo kept >rows")
    assert "/moved/leaving: moved with its data" in _shown(cluster, "remove", host, "--yes")
    assert _in_volume(cluster, app, "cat rows") == "kept\n"


def _shown(cluster: Cluster, *arguments: str, expect: int = 0) -> str:
    done = cluster.mesosctl(*arguments, expect=expect)
    print(f"$ mesosctl {shlex.join(arguments)}\n{done.stdout}{done.stderr}", flush=True)
    return done.stdout + done.stderr


def _with_backup(cluster: Cluster, *arguments: str, expect: int = 0) -> str:
    passphrase = cluster.inventory.with_name("passphrase")
    passphrase.write_text("correct horse")
    return _shown(cluster, *arguments, "--passphrase", f"file:{passphrase}", "--yes", expect=expect)


def _with_input(cluster: Cluster, data: bytes, *arguments: str) -> subprocess.CompletedProcess[bytes]:
    command = [sys.executable, "-m", "mesosctl", *arguments]
    return subprocess.run(command, env=cluster.environment(), input=data, capture_output=True, timeout=300)


def _file(cluster: Cluster, definition: dict[str, Any]) -> str:
    path = cluster.inventory.with_name(f"{definition['id'].rpartition('/')[2]}.json")
    path.write_text(json.dumps(definition))
    return str(path)


def _volume(cluster: Cluster, app: dict[str, Any]) -> dict[str, Any]:
    (volume,) = cluster.report("volume", "list", app["id"])["volumes"]
    return volume


def _in_volume(cluster: Cluster, app: dict[str, Any], script: str) -> str:
    volume = _volume(cluster, app)
    return cluster.sh(volume["host"], f"cd {shlex.quote(volume['path'])} && {script}")


def _starts(cluster: Cluster) -> list[str]:
    """The secret, as each task of the worker has seen it."""
    return _in_volume(cluster, WORKER, "[ ! -e starts ] || cat starts").splitlines()


def _page(cluster: Cluster) -> str:
    """The site over HTTPS, for a client that trusts only the cluster's authority."""
    loaded = load_inventory(cluster.inventory, require_secrets=False)
    ingress, authority = loaded.with_role(Role.INGRESS)[0].address, ClusterState(loaded.state_dir).authorities
    options = ["--silent", "--max-time", "10", "--noproxy", "*", "--cacert", str(authority)]
    command = ["curl", *options, "--resolve", f"{NAME}:443:{ingress}", f"https://{NAME}/"]
    return subprocess.run(command, capture_output=True, text=True).stdout
