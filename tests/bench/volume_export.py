"""`mesosctl volume export` beside `ssh HOST tar -c`, from a secured lab host to a file on this machine.

    python -m tests.bench.volume_export [--gigabytes 5] [--rounds 3]

The volume holds random data: nine tenths in large files, and the rest in files of 64 kB. Every command ends with its
file on the disk. Times are for the whole command, with its start, its login and, unless it has `--no-stop`, the stop of
the app and the wait until it runs again. Memory is that of the largest process on this machine.
"""

import argparse
import json
import os
import shlex
import statistics
import sys
import tempfile
from pathlib import Path

from mesosctl.ansible.inventory import AnsibleInventory
from mesosctl.inventory.load import load_inventory
from mesosctl.lab import ImageKind
from tests.bench.measure import Sample, measure
from tests.cluster.conftest import Cluster
from tests.cluster.labs import initialized
from tests.cluster.workload import DATABASE
from tests.conftest import temporary_lab

BASELINE = "ssh HOST tar -c"
LIMIT = 1800.0
FILL = """\
cd {path}
head -c {large} /dev/urandom | split -b 1G - table-
mkdir small && head -c {small} /dev/urandom | split -a 4 -b 64K - small/
sync -f .
"""


def samples(folder: Path, size: int, rounds: int) -> dict[str, list[Sample]]:
    """The samples of each command. They take turns, so that all meet the same caches."""
    with temporary_lab("export", 1, ImageKind.BAKED) as lab:
        cluster = initialized(lab, {"h1": "zookeeper master marathon agent"}, folder / "inventory.yaml")
        file = folder / "volume.tar"
        commands = _commands(cluster, _filled_volume(cluster, size), file)
        taken: dict[str, list[Sample]] = {name: [] for name in commands}
        for _ in range(rounds):
            for name, command in commands.items():
                sample = measure(command, folder / "log", timeout=LIMIT, env=cluster.environment())
                assert sample.status == 0, (folder / "log").read_text()
                assert file.stat().st_size > size
                file.unlink()
                taken[name].append(sample)
        return taken


def _filled_volume(cluster: Cluster, size: int) -> str:
    """Start the cluster and an app. Returns the path of its volume."""
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("start-cluster")
    definition = cluster.inventory.with_name("app.json")
    definition.write_text(json.dumps(DATABASE))
    cluster.mesosctl("app", "run", str(definition), "--stable", "0")
    path = shlex.quote(cluster.report("volume", "list")["volumes"][0]["path"])
    cluster.sh("h1", FILL.format(path=path, large=size - size // 10, small=size // 10))
    return path


def _commands(cluster: Cluster, volume: str, file: Path) -> dict[str, list[str]]:
    declared = load_inventory(cluster.inventory)
    openssh = AnsibleInventory(declared)
    openssh.write_known_hosts()
    ssh = shlex.join([*openssh.ssh_command(declared.hosts[0]), f"tar -C {volume} -c ."])
    export = [sys.executable, "-m", "mesosctl", "volume", "export", str(DATABASE["id"]), str(file), "--yes"]
    return {
        BASELINE: ["sh", "-c", f"{ssh} >{file} && sync {file}"],
        "volume export --no-stop": [*export, "--no-stop"],
        "volume export --no-local-copy": [*export, "--no-local-copy"],
    }


def table(size: int, taken: dict[str, list[Sample]]) -> str:
    seconds = {name: statistics.median(sample.wall for sample in runs) for name, runs in taken.items()}
    lines = [f"| {size / 1e9:g} GB | seconds | MB/s | ratio (goal: 1.3) | CPU seconds | peak MB |", "| --- " * 6 + "|"]
    for name, runs in taken.items():
        cpu, memory = statistics.median(run.cpu for run in runs), max(run.memory for run in runs)
        speed, ratio = size / 1e6 / seconds[name], seconds[name] / seconds[BASELINE]
        lines.append(f"| `{name}` | {seconds[name]:.1f} | {speed:.0f} | {ratio:.2f} | {cpu:.1f} | {memory / 1e6:.0f} |")
    return "\n".join(lines)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--gigabytes", type=float, default=5.0)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    size = int(options.gigabytes * 1e9)
    with tempfile.TemporaryDirectory(prefix="bench-", dir="/var/tmp") as folder:
        os.environ["XDG_STATE_HOME"] = f"{folder}/state"
        print(table(size, samples(Path(folder), size, options.rounds)))


if __name__ == "__main__":
    main()
