"""The bundled runtime beside Nomad: `python -m tests.bench.beside_nomad [--nomad PROGRAM] [--checkout FOLDER…]`.

Each system runs on loopback in a network namespace that this program creates, so nothing can leave the machine, and in
its own namespaces for processes and mounts, so nothing outlives it. The systems take turns. It needs root.
"""

import argparse
import json
import os
import resource
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path

from tests.bench.orchestrators import SLEEPER, Bundled, Nomad, Orchestrator, until

THIS_CHECKOUT = Path(__file__).parents[2]
CGROUPS = Path("/sys/fs/cgroup")
SINGLES, LISTINGS = 7, 7
NAMESPACES = ("setpriv", "--pdeathsig=KILL", "unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc")
GET_NOMAD = "put `nomad` on PATH, or run: micromamba create -p DIR -c conda-forge nomad, and give --nomad DIR/bin/nomad"


def measure(system: Orchestrator, many: int, upgraded: int, pause: float) -> dict[str, float]:
    """All figures of one system. Every other process of this namespace belongs to it."""

    def deploy(name: str, count: int, version: int = 1) -> None:
        system.run(name, count, version)
        until(lambda: system.running(name) == count, pause=0.005 if count == 1 else 0.05)

    def upgrade() -> None:
        system.run("upgraded", upgraded, 2)
        until(lambda: system.is_upgraded("upgraded", upgraded), pause=0.02)

    figures = {"start until ready, s": seconds(system.start)}
    time.sleep(1)
    figures["idle memory, MB"] = megabytes()
    singles = [seconds(partial(deploy, f"one{number}", 1)) for number in range(SINGLES)]
    figures["one instance, right after another, ms"] = 1000 * statistics.median(singles)

    # Nomad sends its updates in batches, so a launch right after another is its worst case. The pauses differ, so that
    # the launches do not all meet a periodic timer at the same point.
    after_pause = []
    for number in range(SINGLES):
        time.sleep(pause * (1 + number / SINGLES / 4))
        after_pause.append(seconds(partial(deploy, f"paused{number}", 1)))
    figures["one instance, after a pause, ms"] = 1000 * statistics.median(after_pause)

    listing = partial(subprocess.run, system.listing, env=system.environment, capture_output=True, check=True)
    before = children_cpu_seconds()
    figures["listing on the command line, ms"] = 1000 * statistics.median(seconds(listing) for _ in range(LISTINGS))
    figures["listing on the command line, CPU ms"] = 1000 * (children_cpu_seconds() - before) / LISTINGS

    deploy("upgraded", upgraded)
    until(lambda: system.is_upgraded("upgraded", upgraded))
    figures[f"rolling upgrade of {upgraded} instances, s"] = seconds(upgrade)
    until(lambda: sleepers() == 2 * SINGLES + upgraded, pause=0.1)

    before = megabytes()
    deploy("previous", 1)
    figures[f"{many} instances, right after another app, s"] = seconds(partial(deploy, "many", many))
    time.sleep(2)
    figures["memory per instance, MB"] = (megabytes() - before) / (many + 1)
    system.stop_all()
    until(lambda: not sleepers(), pause=0.2)
    return figures


def seconds(action: Callable[[], object]) -> float:
    start = time.monotonic()
    action()
    return time.monotonic() - start


def children_cpu_seconds() -> float:
    """The CPU time of the children that have exited."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def of_processes(name: str) -> Iterator[bytes]:
    """A file of each process except this one."""
    for process in Path("/proc").glob("[0-9]*"):
        if int(process.name) != os.getpid():
            with suppress(OSError):
                yield (process / name).read_bytes()


def megabytes() -> float:
    """The proportional set size, which counts a shared page once."""
    return sum(int(text.split(b"Pss:")[1].split()[0]) for text in of_processes("smaps_rollup") if text) / 1024


def sleepers() -> int:
    return sum(line.split(b"\0")[:-1] == SLEEPER.encode().split() for line in of_processes("cmdline"))


def in_namespaces(kind: str, path: Path, many: int, upgraded: int, pause: float) -> dict[str, float]:
    """Measure Nomad's program or a checkout of mesosctl."""
    with tempfile.TemporaryDirectory(prefix="bench-", dir="/tmp") as folder, ExitStack() as stack:
        if kind == "nomad":
            stack.callback(remove_cgroups_of_nomad)
        inside = ["--inside", kind, str(path), folder, "--instances", str(many), "--upgraded", str(upgraded)]
        command = [*NAMESPACES, sys.executable, "-m", "tests.bench.beside_nomad", *inside, "--pause", str(pause)]
        printed = subprocess.run(command, cwd=THIS_CHECKOUT, stdout=subprocess.PIPE, check=True).stdout
    figures: dict[str, float] = json.loads(printed)
    return figures


def cgroups_of_nomad() -> list[Path]:
    return [*CGROUPS.glob("nomad.slice"), *CGROUPS.glob("*/nomad")]


def remove_cgroups_of_nomad() -> None:
    for group in cgroups_of_nomad():
        for folder, _, _ in os.walk(group, topdown=False):
            os.rmdir(folder)


def _inside(kind: str, path: str, folder: str, many: int, upgraded: int, pause: float) -> None:
    if os.getpid() != 1:
        raise SystemExit("--inside is for this program's own use")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    system = (Nomad if kind == "nomad" else Bundled)(Path(path), Path(folder))
    try:
        print(json.dumps(measure(system, many, upgraded, pause)))
    except BaseException:
        for log in Path(folder).glob("*.log"):
            print(f"{log.name}:\n{log.read_text()[-2000:]}", file=sys.stderr)
        raise


def table(columns: dict[str, dict[str, float]]) -> str:
    """The figures as Markdown, with the ratio of the first column to Nomad's."""
    first, peer = next(iter(columns.values())), columns.get("Nomad")
    rows = [["", *columns, *(["times Nomad"] if peer else [])]]
    rows.append(["---"] * len(rows[0]))
    for name, value in first.items():
        ratio = [f"{value / peer[name]:.3f}"] if peer else []
        rows.append([name, *(f"{figures[name]:.2f}" for figures in columns.values()), *ratio])
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.beside_nomad", description=__doc__)
    parser.add_argument("--nomad", default=shutil.which("nomad"), help="its program; `none` leaves Nomad out")
    parser.add_argument("--checkout", type=Path, action="append", default=[], help="also measure this checkout")
    parser.add_argument("--instances", type=int, default=100)
    parser.add_argument("--upgraded", type=int, default=20, help="instances of the rolling upgrade")
    parser.add_argument("--pause", type=float, default=4.0, help="the least seconds before a launch after a pause")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--json", type=Path, help="write the figures to this file, too")
    parser.add_argument("--inside", nargs=3, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.inside:
        _inside(*options.inside, options.instances, options.upgraded, options.pause)
        return
    if os.geteuid() != 0:
        parser.error("creating namespaces needs root")
    systems = {"mesosctl": ("bundled", THIS_CHECKOUT)}
    for checkout in options.checkout:
        if not (checkout / "mesosctl" / "runtime").is_dir():
            parser.error(f"{checkout} is not a checkout of mesosctl")
        systems[str(checkout)] = ("bundled", checkout.absolute())
    if options.nomad != "none":
        if not (program := shutil.which(options.nomad or "nomad")):
            parser.error(f"Nomad is missing: {GET_NOMAD}")
        if groups := cgroups_of_nomad():  # a second Nomad would kill the tasks in them
            parser.error(f"another Nomad uses {groups[0]}; if none is running, remove its cgroups with rmdir")
        systems["Nomad"] = ("nomad", Path(program).absolute())
    samples: dict[str, list[dict[str, float]]] = {name: [] for name in systems}
    for _ in range(options.rounds):
        for name, (kind, path) in systems.items():
            samples[name].append(in_namespaces(kind, path, options.instances, options.upgraded, options.pause))
    medians = {
        name: {figure: statistics.median(each[figure] for each in rounds) for figure in rounds[0]}
        for name, rounds in samples.items()
    }
    print(f"{table(medians)}\n\nload of the machine, one minute: {os.getloadavg()[0]:.1f}")
    if options.json:
        options.json.write_text(json.dumps(samples, indent=1) + "\n")


if __name__ == "__main__":
    main()
