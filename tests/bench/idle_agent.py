"""What an idle agent with many tasks costs while Prometheus scrapes it, compared with another checkout.

Both agents run at the same time, so that they see the same machine. Each task belongs to an app of its own, which gives
the most metrics. It needs root.
"""

import argparse
import http.client
import tempfile
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from mesosctl.tasks.monitoring.configuration import SCRAPE_SECONDS
from tests.bench.cluster import install_copy
from tests.bench.framework import Framework, task
from tests.bench.processes import descendants, megabytes, run_seconds
from tests.integration.programs import Programs

LIMITS = ("--enforce_container_mem=true", "--enforce_container_cpus=true", "--task_log_size=10MB")
"""The flags of an agent in a new cluster."""


@contextmanager
def run_agent(checkout: Path, tasks: int, flags: Sequence[str]) -> Iterator[Programs]:
    with (
        install_copy(checkout) as package,
        tempfile.TemporaryDirectory(prefix="bench-") as folder,
        ExitStack() as stack,
    ):
        programs = Programs(Path(folder))
        programs.prefix = ("env", f"--chdir={package}", f"PYTHONPATH={package}")
        stack.callback(programs.stop)
        programs.start_master()
        programs.start_agent(*flags)

        framework = Framework("127.0.0.1", programs.master_port, {"user": "root", "name": "bench"}, 120)
        stack.callback(programs.wait, lambda: len(descendants(programs.pid("agent"))) <= 1)  # only the fork server
        stack.callback(framework.close)
        launch_apps(framework, tasks)
        yield programs


def launch_apps(framework: Framework, count: int) -> None:
    """Launch tasks that look like Marathon's, and wait until they run."""
    offer = framework.event("OFFERS")["offers"]["offers"][0]
    framework.call("SUPPRESS")
    tasks = [task(f"app{number}.1", offer["agent_id"], 0.01, 1, "exec sleep 900") for number in range(count)]
    for number, info in enumerate(tasks):
        info["command"]["environment"] = {"variables": [{"name": "MARATHON_APP_ID", "value": f"/app{number}"}]}
    framework.launch([offer], tasks, 0)

    running = set()
    while len(running) < count:
        status = framework.event("UPDATE")["update"]["status"]
        framework.acknowledge(status)
        if status["state"] == "TASK_RUNNING":
            running.add(status["task_id"]["value"])
        elif status["state"] != "TASK_STARTING":
            raise RuntimeError(f"A task came to {status['state']}: {status.get('message')}")


def measure(programs: Programs, scrapes: int) -> dict[str, float]:
    """Scrape like Prometheus: over one connection, and with compression. The first scrape is not measured."""
    pid = programs.pid("agent")
    with closing(http.client.HTTPConnection("127.0.0.1", programs.agent_port, timeout=10)) as connection:
        connection.request("GET", "/metrics/prometheus")
        apps = connection.getresponse().read().count(b"\nmesos_app_memory_bytes{")
        began, cpu_before = time.monotonic(), run_seconds(pid)
        for _ in range(scrapes):
            time.sleep(SCRAPE_SECONDS)
            connection.request("GET", "/metrics/prometheus", headers={"Accept-Encoding": "gzip"})
            connection.getresponse().read()
    cpu = (run_seconds(pid) - cpu_before) / (time.monotonic() - began)
    return {"CPU, ms a second": cpu * 1000, "memory, MB": megabytes(pid), "apps with metrics": apps}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.idle_agent", description=__doc__)
    parser.add_argument("other", type=Path, help="the checkout to compare with")
    parser.add_argument("--tasks", type=int, default=100)
    parser.add_argument("--minutes", type=int, default=2)
    parser.add_argument("--no-limits", action="store_true", help="limit neither CPU, memory nor logs")
    options = parser.parse_args()

    flags, scrapes = () if options.no_limits else LIMITS, options.minutes * 60 // SCRAPE_SECONDS
    with (
        run_agent(options.other, options.tasks, flags) as other,
        run_agent(Path(__file__).parents[2], options.tasks, flags) as this,
        ThreadPoolExecutor() as pool,
    ):
        time.sleep(5)  # for the last acknowledgements
        before, after = pool.map(measure, (other, this), (scrapes, scrapes))
        print(f"| {options.tasks} tasks | {options.other} | this checkout | change |\n|---|---|---|---|")
        for name, value in before.items():
            change = f"{after[name] / value - 1:+.1%}" if value else ""
            print(f"| {name} | {value:.4g} | {after[name]:.4g} | {change} |")


if __name__ == "__main__":
    main()
