"""What an operator's commands cost an app that serves meanwhile: `python -m tests.chaos.operations`.

Types them one after the other on a lab of seven hosts and prints a table: how long each took, how many requests
failed, how many tasks ended. With `--from REVISION` the code of that Git revision sets the cluster up.
"""

import argparse
import os
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from mesosctl import lab
from mesosctl.cli.connection import connect
from mesosctl.errors import MesosctlError
from mesosctl.lab import ImageKind, Lab
from tests.chaos.steps import until
from tests.chaos.traffic import Traffic
from tests.cluster.conftest import Cluster
from tests.cluster.labs import released

FULL = "zookeeper master marathon"
ROLES = {"h1": FULL, "h2": FULL, "h3": FULL, "h4": "agent", "h5": "agent", "h6": "agent"}
SPARE = "h7"
INSTANCES = 8
# Serves for 3 s after it was asked to end, because a load balancer learns of that a moment later.
SERVE = (
    "(trap '' TERM; exec python3 -m http.server $PORT0 >/dev/null 2>&1) & trap 'sleep 3; kill -9 $!; exit' TERM; wait"
)
APP = {
    "id": "/web",
    "cmd": SERVE,
    "cpus": 0.01,
    "mem": 32,
    "instances": INSTANCES,
    "portDefinitions": [{"port": 0}],
    "constraints": [["hostname", "MAX_PER", "4"]],
    "taskKillGracePeriodSeconds": 10,
    "healthChecks": [{"protocol": "HTTP", "path": "/", "intervalSeconds": 3, "timeoutSeconds": 20}],
}


@dataclass(frozen=True, slots=True)
class Row:
    """A command as an operator types it."""

    command: tuple[str, ...]
    moves: bool = False
    """Whether it may move tasks to other agents."""
    before: Callable[[Cluster], object] = lambda cluster: None
    """Prepares the inventory or the hosts."""
    note: str = ""
    """Tells rows with the same command apart."""


def roles_of(**changes: str) -> Callable[[Cluster], None]:
    """Give hosts of the inventory other roles."""
    return lambda cluster: cluster.assign(**changes)


def rows(cluster: Cluster, passphrase: Path, saved: Path, busy: str) -> list[Row]:
    """`busy` is an agent with tasks."""
    spare, former = (f"{name}={cluster.lab.host(name).address}" for name in (SPARE, "h6"))
    return [
        Row(("upgrade", "--yes")),
        Row(("rollback", "--yes")),
        Row(("upgrade", "--yes")),
        Row(("upgrade", "--finalize", "--yes")),
        *(Row(("restart", service, "--yes")) for service in ("zookeeper", "mesos-master", "mesos-agent", "marathon")),
        Row(("drain", busy, "--yes"), moves=True),
        Row(("undrain", busy)),
        Row(("secure", "--yes")),
        Row(("secure", "--rotate", "--yes")),
        Row(("bootstrap", "--yes"), before=roles_of(h4=f"agent {FULL}", h5=f"agent {FULL}"), note="3 to 5"),
        Row(("bootstrap", "--yes"), before=roles_of(h4="agent", h5="agent"), note="5 to 3"),
        Row(("bootstrap", "--yes"), before=roles_of(h2="marathon", h3="marathon"), note="3 to 1"),
        Row(("bootstrap", "--yes"), before=roles_of(h2=FULL, h3=FULL), note="1 to 3"),
        Row(("replace", "h6", spare, "--yes"), moves=True),
        Row(("remove", SPARE, "--yes"), moves=True),
        Row(("replace", "h1", former, "--force", "--yes"), before=lambda cluster: cluster.lab.stop("h1")),
        *(
            Row((*command.split(), str(saved), "--passphrase", f"file:{passphrase}", "--yes"))
            for command in ("backup", "restore", "state export", "state import")
        ),
        Row(("audit", "--all")),
        Row(("status",)),
        Row(("doctor",)),
        Row(("check",)),
        Row(("verify",)),
    ]


@dataclass
class Watch:
    """Follows the app's tasks as Marathon names them, and passes them on to the traffic."""

    cluster: Cluster
    traffic: Traffic
    tasks: dict[str, Mapping[str, Any]] = field(default_factory=dict)
    fewest: int = INSTANCES
    """The lowest number of running tasks since this was last set."""

    def __post_init__(self) -> None:
        self._end = threading.Event()
        self._thread = threading.Thread(target=self._follow, daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._end.set()
        self._thread.join()

    def _follow(self) -> None:
        while not self._end.wait(0.5):
            try:
                site = connect(inventory=str(self.cluster.inventory))
                tasks = site.marathon.app(str(APP["id"])).document["tasks"]
            except MesosctlError, OSError, yaml.YAMLError:
                continue  # no leader for a moment, or a file that is being written
            self.tasks = {task["id"]: task for task in tasks if task["state"] == "TASK_RUNNING"}
            self.fewest = min(self.fewest, len(self.tasks))
            self.traffic.follow(list(self.tasks.values()))


def measure(cluster: Cluster, row: Row, watch: Watch) -> str:
    """A line of the table. Raises AssertionError with the output of a command that fails."""
    row.before(cluster)
    before = set(watch.tasks)
    watch.traffic.restart_count()
    watch.fewest = INSTANCES
    since = time.monotonic()
    cluster.mesosctl(*row.command, timeout=1800)
    seconds = time.monotonic() - since
    time.sleep(5)  # what it has begun shows now
    counts = watch.traffic.counts
    failed = sum(count for (_, good), count in counts.items() if not good)
    ended = len(before - set(watch.tasks))
    words = " ".join(
        word for word in (*row.command, row.note) if word not in ("--yes", "--passphrase") and "/" not in word
    )
    name = "moved" if row.moves else "lost"
    return (
        f"{words:42} {seconds:5.0f} s  {failed} of {sum(counts.values())} failed  {ended} {name}, fewest {watch.fewest}"
    )


def install_open_cluster(installer: Cluster) -> None:
    """Install and start a cluster with all defaults off, and leave an inventory with which today's code changes it."""
    # Releases up to 0.12.0 apply no defaults to an inventory with `hosts`, and cannot turn all of them off.
    has_editions = installer.code and not (installer.code / "mesosctl/model/old_defaults.py").exists()
    if not has_editions:
        installer.turn_off_defaults()

    installer.mesosctl("bootstrap", "--yes")
    installer.mesosctl("start-cluster")

    if has_editions:
        installer.turn_off_defaults()
        installer.edit(lambda document: document.update(defaults=3))


def run(made: Lab, folder: Path, revision: str | None, only: Sequence[str]) -> int:
    cluster = Cluster(made, folder / "inventory.yaml")
    cluster.inventory.write_text(made.read_inventory())
    cluster.assign(**ROLES)
    cluster.edit(lambda document: document["hosts"].pop(SPARE))
    # Without it Marathon lists a task as running until it has exited, and a load balancer keeps asking it.
    cluster.edit(lambda document: document.update(marathon={"flags": {"enable_features": "task_killing"}}))
    passphrase = folder / "passphrase"
    passphrase.write_text("correct horse battery\n")
    passphrase.chmod(0o600)
    install_open_cluster(released(cluster, revision, folder) if revision else cluster)
    connect(inventory=str(cluster.inventory)).marathon.create(APP)
    traffic = Traffic({}, {host.name: host.address for host in made.hosts}, str(APP["id"]))
    watch = Watch(cluster, traffic)
    failures = 0
    try:
        until("all instances run", lambda: len(watch.tasks) == INSTANCES)
        time.sleep(10)  # their health is known then
        busy = max(("h4", "h5"), key=[task["host"] for task in watch.tasks.values()].count)
        for row in rows(cluster, passphrase, folder / "saved", busy):
            if only and row.command[0] not in only:
                continue
            try:
                print(measure(cluster, row, watch), flush=True)
            except (AssertionError, subprocess.SubprocessError) as error:
                failures += 1
                print(f"{' '.join(row.command)}: FAILED\n{error}", flush=True)
    finally:
        watch.close()
        traffic.close()
    return min(failures, 1)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.chaos.operations", description=__doc__)
    parser.add_argument("commands", nargs="*", metavar="COMMAND", help="only these (default: all)")
    parser.add_argument("--name", default="operations", help="of the lab (default: %(default)s)")
    parser.add_argument("--from", dest="revision", metavar="REVISION", help="set the cluster up with this code")
    options = parser.parse_args()
    os.environ.setdefault("NO_COLOR", "1")
    try:
        made = lab.up(options.name, len(ROLES) + 1, ImageKind.BAKED, lambda text: print(text, file=sys.stderr))
        with tempfile.TemporaryDirectory() as folder:
            return run(made, Path(folder), options.revision, options.commands)
    finally:
        lab.down(options.name)


if __name__ == "__main__":
    sys.exit(main())
