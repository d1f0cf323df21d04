"""For how long `backup --volumes` keeps PostgreSQL from its clients, with the local copy and without it.

    python -m tests.bench.backup_pause [--gigabytes 1] [--megabits 100]

A secured lab host sends through a token bucket. A client on this machine begins a login 20 times a second, and the
pause lasts from the last that the server accepted to the next. Each backup starts with the volume out of the page
cache. Once the server is back the link is no longer shaped, because the rest of the transfer has no bearing on it.
"""

import argparse
import os
import shlex
import socket
import struct
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import yaml

from mesosctl.lab import ImageKind
from tests.cluster.conftest import Cluster
from tests.cluster.labs import initialized
from tests.cluster.shop import IMAGES, load_image
from tests.conftest import temporary_lab

POSTGRES = "postgres:15"
PROBE_SECONDS = 0.05
GOAL = 0.25
DATABASE = {
    "id": "/db",
    "cpus": 1,
    "mem": 512,
    # Without a log of the initial load, the volume is as large as its table.
    "cmd": "echo 'SELECT 1' >/docker-entrypoint-initdb.d/none.sql && "
    "exec docker-entrypoint.sh postgres -c wal_level=minimal -c max_wal_senders=0",
    "env": {"POSTGRES_USER": "shop", "POSTGRES_PASSWORD": "correct horse"},
    "container": {
        "type": "DOCKER",
        "docker": {"image": POSTGRES},
        "volumes": [{"containerPath": "/var/lib/postgresql/data", "persistent": {"size": 2048}}],
    },
    "healthChecks": [
        {
            "protocol": "COMMAND",
            "command": {"value": "pg_isready --host 127.0.0.1"},
            "delaySeconds": 0,
            "intervalSeconds": 2,
            "maxConsecutiveFailures": 0,
        }
    ],
    "taskKillGracePeriodSeconds": 60,
}
ROW_BYTES = 1024
FILL = """\
docker exec $(docker ps -q --filter ancestor={image}) psql -q -U shop -v ON_ERROR_STOP=1 -c CHECKPOINT \\
  -c "CREATE TABLE rows AS SELECT n, repeat(md5(n::text), 30) FROM generate_series(1, {rows}) n" -c CHECKPOINT
"""
EVICT = "sync -f {path} && find {path} -type f -size +1M -exec dd if={{}} iflag=nocache count=0 status=none ';'"


@dataclass(frozen=True)
class Sample:
    pause: float
    size: int
    """Of the backup, in bytes."""


def samples(folder: Path, size: int, megabits: int) -> dict[bool, Sample]:
    """By whether the backup made a local copy."""
    with temporary_lab("backup-pause", 1, ImageKind.BAKED) as lab:
        cluster = initialized(lab, {"h1": "zookeeper master marathon agent"}, folder / "inventory.yaml")
        volume = _start_database(cluster, size)

        taken = {}
        for copies in (False, True):
            cluster.sh("h1", EVICT.format(path=shlex.quote(volume)))
            taken[copies] = _back_up(cluster, megabits, copies=copies)
        return taken


def _start_database(cluster: Cluster, size: int) -> str:
    """Returns the path of its volume."""
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("start-cluster")
    load_image(cluster.lab, POSTGRES, IMAGES[POSTGRES])

    definition = cluster.inventory.with_name("db.yaml")
    definition.write_text(yaml.safe_dump(DATABASE))
    cluster.mesosctl("app", "apply", str(definition), "--stable", "0")

    (volume,) = cluster.report("volume", "list")["volumes"]
    cluster.sh("h1", FILL.format(image=POSTGRES, rows=max(size - volume["used_bytes"], 0) // ROW_BYTES))
    return str(volume["path"])


def _back_up(cluster: Cluster, megabits: int, *, copies: bool) -> Sample:
    file, passphrase = cluster.inventory.with_name("db.backup"), cluster.inventory.with_name("passphrase")
    passphrase.write_text("correct horse")
    options = ["--volumes", "--passphrase", f"file:{passphrase}", "--yes", *([] if copies else ["--no-local-copy"])]
    address = cluster.lab.host("h1").address

    cluster.sh("h1", f"tc qdisc add dev eth0 root tbf rate {megabits}mbit burst 128k latency 20ms")
    with ThreadPoolExecutor(1) as pool:
        backup = pool.submit(cluster.report, "backup", str(file), *options)

        last_accepted = time.monotonic()
        while _accepts_clients(address) and not backup.done():
            last_accepted = time.monotonic()
            time.sleep(PROBE_SECONDS)
        while not _accepts_clients(address):
            if backup.done():
                backup.result()  # raises if it has failed
            time.sleep(PROBE_SECONDS)
        pause = time.monotonic() - last_accepted

        cluster.sh("h1", "tc qdisc delete dev eth0 root")
        document = backup.result()

    assert [stop["local_copy"] for stop in document["pauses"]] == [copies]
    file.unlink()
    return Sample(pause, document["bytes"])


def _accepts_clients(address: str) -> bool:
    """As pg_isready: a server that is starting or stopping answers with an error instead of asking for a password."""
    startup = struct.pack("!I", 3 << 16) + b"user\0shop\0\0"
    try:
        with socket.create_connection((address, 5432), timeout=10) as connection:
            connection.sendall(struct.pack("!I", len(startup) + 4) + startup)
            return connection.recv(1) == b"R"
    except OSError:
        return False


def table(taken: dict[bool, Sample], megabits: int) -> str:
    without, with_copy = taken[False].pause, taken[True].pause
    return "\n".join(
        [
            f"| backup | link | pause with `--no-local-copy`, s | with the local copy, s | ratio (goal: {GOAL}) |",
            "|---" * 5 + "|",
            f"| {taken[True].size / 1e9:.2f} GB | {megabits} Mbit/s | {without:.1f} | {with_copy:.1f} "
            f"| {with_copy / without:.2f} |",
        ]
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--gigabytes", type=float, default=1.0)
    parser.add_argument("--megabits", type=int, default=100)
    options = parser.parse_args()

    with tempfile.TemporaryDirectory(prefix="bench-", dir="/var/tmp") as folder:
        os.environ["XDG_STATE_HOME"] = f"{folder}/state"
        print(table(samples(Path(folder), int(options.gigabytes * 1e9), options.megabits), options.megabits))


if __name__ == "__main__":
    main()
