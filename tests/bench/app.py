"""How fast an app has all its instances on one agent: `python -m tests.bench.app [--instances 100 300] [--json FILE]`.

A real master, agent and Marathon on loopback, `sleep 1000` as the command. In turn with each app a shell starts
`/bin/true` as often: the least that this machine needs just now. CPU is that of the programs from the POST until all
instances run, in milliseconds an instance. The "fork and command alone" are what the operating system does for an
executor and its command, whatever the executor itself is like.
"""

import argparse
import gc
import importlib
import json
import os
import statistics
import tempfile
import time
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path

from tests.bench.processes import cpu_seconds, descendants, run_seconds
from tests.bench.tasks import start_processes
from tests.integration.marathon import Marathon, site
from tests.integration.programs import Programs

ROUNDS = 3
CPUS, MEM = 0.005, 1


def measure(folder: Path, counts: list[int], rounds: int = ROUNDS) -> dict[str, float]:
    """Medians by name. The apps of a round run beside each other on an agent of their own."""
    samples: dict[str, list[float]] = {}
    for number in range(rounds):
        own = folder / str(number)
        own.mkdir()
        with site(own) as programs:
            marathon = Marathon(own, f"127.0.0.1:{programs.master_port}", f"file://{own / 'state'}")
            try:
                marathon.start("--disable_ha")
                for count in counts:
                    for name, value in _grow(programs, marathon, count).items():
                        samples.setdefault(f"{count} instances: {name}", []).append(value)
            finally:
                marathon.kill()
    with ProcessPoolExecutor(1, mp_context=get_context("spawn")) as other:
        samples["CPU of a fork and a command alone, ms"] = [other.submit(fork_and_command).result()]
    return {name: round(statistics.median(values), 2) for name, values in samples.items()}


def fork_and_command(times: int = 50) -> float:
    """Milliseconds of CPU for a child of a process like the fork server that starts a shell and waits for it."""
    importlib.import_module("mesosctl.runtime.executor.fork_server")
    gc.freeze()
    before = os.times()
    for _ in range(times):
        if (child := os.fork()) == 0:
            os.waitpid(os.posix_spawn("/bin/sh", ["sh", "-c", "true"], os.environ), 0)
            os._exit(0)
        os.waitpid(child, 0)
    return 1000 * (sum(os.times()[:4]) - sum(before[:4])) / times


def _grow(programs: Programs, marathon: Marathon, count: int) -> dict[str, float]:
    """One app, from the POST until all its instances run."""
    pids = {"master": programs.pid("master"), "agent": programs.pid("agent"), "Marathon": marathon.pid}
    marathon.until(lambda: marathon.get("/v2/info").json.get("frameworkId"))
    events = marathon.events("?event_type=deployment_success&event_type=event_stream_attached")
    next(events)
    before, start = _cpu(pids), time.monotonic()
    app = {"id": f"/app-{count}", "cmd": "sleep 1000", "cpus": CPUS, "mem": MEM, "instances": count}
    marathon.change("POST", "/v2/apps", {**app, "portDefinitions": []})
    next(events)
    seconds, after = time.monotonic() - start, _cpu(pids)
    loop = start_processes(programs.folder, count)
    return {
        "running a second": count / seconds,
        "an instance takes as long as so many starts by sh": seconds / loop,
        **{f"CPU of {name}, ms": (after[name] - before[name]) / count * 1000 for name in after},
    }


def _cpu(pids: dict[str, int]) -> dict[str, float]:
    found = {name: cpu_seconds(pid) for name, pid in pids.items()}
    found["executors and tasks"] = sum(map(run_seconds, descendants(pids["agent"])))
    return found


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.app", description=__doc__)
    parser.add_argument("--instances", type=int, nargs="+", default=[100, 300])
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--json", type=Path, help="write the figures to this file, too")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="bench-", dir="/tmp") as folder:
        found = measure(Path(folder), options.instances, options.rounds)
    for name, value in found.items():
        print(f"{name:70} {value:10.2f}")
    print(f"{'load of the machine, one minute':70} {os.getloadavg()[0]:10.1f}")
    if options.json:
        options.json.write_text(json.dumps(found, indent=1) + "\n")


if __name__ == "__main__":
    main()
