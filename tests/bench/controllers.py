"""`python -m tests.bench.controllers`: the controllers of the ingress and the names, with many apps of ten tasks.

The controllers, HAProxy and unbound are real. Marathon is a stand-in, so times begin when it knows of a change. All
tasks are one more HAProxy, which answers with the loopback address at which it was reached.
"""

import argparse
import http.client
import itertools
import json
import os
import resource
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from ipaddress import IPv4Address
from pathlib import Path
from typing import NamedTuple

from mesosctl.runtime.names.vips import assign_addresses
from mesosctl.shared.marathon_model import App
from mesosctl.shared.marathon_model.app import AppHealthCheck, PortDefinition
from mesosctl.shared.marathon_model.ingress import Upstream
from mesosctl.shared.marathon_model.names import NamedApp, NamedTask, VipRoute
from tests.bench import processes
from tests.helpers.ports import free_port
from tests.helpers.runtime.stand_in_marathon import StandInMarathon
from tests.helpers.sites.server_certificates import chain_for
from tests.helpers.waiting import eventually

TASKS = 10
_INGRESS_ADDRESS, _RESOLVER, _UPSTREAM = "127.0.55.1", "127.0.55.2", "127.0.55.3"
_VIP_NETWORK, _FIRST_TASK = "127.54.0.0/16", IPv4Address("127.56.0.1")
_OPEN_FILES = 65536
"""As in the units."""
_QUIET_SECONDS = 3


class ControllerFigures(NamedTuple):
    controller: str
    apps: int
    start_seconds: float
    task_seconds: float
    """From a healthy task to its first request."""
    reload_seconds: float
    """From a new app to its first request."""
    controller_megabytes: float
    helper_megabytes: float
    """Of HAProxy, and for the names also of unbound and the forwarder."""
    idle_cpu: float
    """Of the controller, as a share of one core."""


class IngressUnderTest:
    name = "ingress"

    def __init__(self, marathon: StandInMarathon, folder: Path, task_port: int) -> None:
        self._marathon, self._task_port, self._port = marathon, task_port, free_port()
        (folder / "chain.pem").write_text(chain_for("*.example.com"))
        self.settings = {
            "addresses": [_INGRESS_ADDRESS],
            "http_port": self._port,
            "https_port": free_port(),
            "certificates": [str(folder / "chain.pem")],
            "service_ports": [[2000, 9999]],
            "policy": {"private_ports": True, "strict_headers": True, "strict_paths": True, "cookie_per_app": True},
        }

    def set_app(self, number: int, addresses: list[str]) -> None:
        app = App(
            id=f"/app{number}",
            instances=TASKS,
            labels={"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": f"app{number}.example.com"},
            portDefinitions=(PortDefinition(2000 + number),),
            healthChecks=(AppHealthCheck(protocol="HTTP"),),
        )
        self._marathon.set_app(app, *((address, self._task_port) for address in addresses))

    def publish(self) -> None:
        self._marathon.publish_routes()

    def has_settled(self) -> bool:
        return self._marathon.is_applied()

    def answering_task(self, number: int) -> str:
        return _answer(_INGRESS_ADDRESS, self._port, f"app{number}.example.com")


class NamesUnderTest:
    name = "names"

    def __init__(self, marathon: StandInMarathon, folder: Path, task_port: int) -> None:
        self._marathon, self._task_port, self._port = marathon, task_port, free_port()
        self._changed: dict[str, NamedApp] = {}
        self._vips: dict[str, str] = {}
        (folder / "resolv.conf").write_text(f"nameserver {_UPSTREAM}\n")
        self.settings = {
            "address": _RESOLVER,
            "port": free_port(),
            "vip_network": _VIP_NETWORK,
            "resolv_conf": str(folder / "resolv.conf"),
            "docker_settings": str(folder / "daemon.json"),
            "unbound": shutil.copy("/usr/sbin/unbound", folder),  # AppArmor confines the original to the system's paths
        }

    def set_app(self, number: int, addresses: list[str]) -> None:
        name = f"app{number}"
        upstreams = tuple(Upstream(address, address, self._task_port) for address in addresses)
        self._changed[f"/{name}"] = NamedApp(
            names=(name,),
            tasks=tuple(NamedTask(f"task-{address.replace('.', '-')}", address) for address in addresses),
            vips=(VipRoute(name, self._port, checked=True, instances=TASKS, upstreams=upstreams),),
        )

    def publish(self) -> None:
        """Like Marathon, it sends only the apps that have changed."""
        self._vips = assign_addresses({*self._vips, *(id[1:] for id in self._changed)}, self._vips, _VIP_NETWORK)
        unchanged = {"apps": {}, "complete": False, "blank": False, "master": None, "marathon": None}
        self._marathon.publish(unchanged | {"apps": self._changed}, unchanged=unchanged)
        self._changed = {}

    def has_settled(self) -> bool:
        return True

    def answering_task(self, number: int) -> str:
        return _answer(self._vips[f"app{number}"], self._port, "vip")


def measure(kind: type[IngressUnderTest | NamesUnderTest], apps: int, rounds: int) -> ControllerFigures:
    fresh = (str(_FIRST_TASK + number) for number in itertools.count())
    with tempfile.TemporaryDirectory() as name, StandInMarathon() as marathon, _tasks(Path(name)) as task_port:
        folder = Path(name)
        folder.chmod(0o755)  # unbound drops its rights
        controller = kind(marathon, folder, task_port)
        tasks = [list(itertools.islice(fresh, TASKS)) for _ in range(apps + rounds)]

        def first_request(number: int, expected: list[str]) -> float:
            controller.set_app(number, tasks[number])
            controller.publish()
            seconds = _seconds_until(lambda: controller.answering_task(number) in expected)
            _seconds_until(controller.has_settled)
            return seconds

        def new_task(number: int) -> float:
            tasks[number][0] = next(fresh)
            return first_request(number, tasks[number][:1])

        for number in range(apps):
            controller.set_app(number, tasks[number])
        controller.publish()
        with _running(controller, marathon, folder) as pid:
            start = _seconds_until(lambda: controller.answering_task(apps - 1) in tasks[apps - 1])
            _seconds_until(controller.has_settled)
            idle_cpu = _idle_cpu(pid)
            task_seconds = [new_task(number % apps) for number in range(rounds)]
            own, helpers = processes.megabytes(pid), sum(map(_shared_megabytes, processes.descendants(pid)))
            reload_seconds = [first_request(number, tasks[number]) for number in range(apps, apps + rounds)]
    return ControllerFigures(
        controller=kind.name,
        apps=apps,
        start_seconds=start,
        task_seconds=statistics.median(task_seconds),
        reload_seconds=statistics.median(reload_seconds),
        controller_megabytes=own,
        helper_megabytes=helpers,
        idle_cpu=idle_cpu,
    )


def table(rows: list[ControllerFigures]) -> str:
    head = (
        "| controller | apps | start, s | healthy task to first request, s | new app to first request (reload), s "
        "| controller, MB | its programs, MB | idle CPU of the controller |\n|---|---|---|---|---|---|---|---|"
    )
    lines = (
        f"| {row.controller} | {row.apps:,} | {row.start_seconds:.1f} | {row.task_seconds:.2f} | "
        f"{row.reload_seconds:.2f} | {row.controller_megabytes:.0f} | {row.helper_megabytes:.0f} | {row.idle_cpu:.0%} |"
        for row in rows
    )
    return "\n".join((head, *lines))


@contextmanager
def _tasks(folder: Path) -> Iterator[int]:
    """Yields the port at which they listen, on every address of the loopback interface and no other."""
    port, file = free_port(""), folder / "tasks.cfg"
    file.write_text(
        f"global\n  maxconn 4000\nfrontend tasks\n  mode http\n  timeout client 10s\n  bind :{port} interface lo\n"
        "  http-request return status 200 content-type text/plain lf-string %[dst]\n"
    )
    with subprocess.Popen(["/usr/sbin/haproxy", "-db", "-f", file]) as process:
        try:
            yield port
        finally:
            process.terminate()


@contextmanager
def _running(controller: IngressUnderTest | NamesUnderTest, marathon: StandInMarathon, folder: Path) -> Iterator[int]:
    places = {"marathons": [marathon.url], "work_dir": str(folder / "work"), "run_dir": str(folder / "run")}
    (folder / "settings.json").write_text(json.dumps(places | controller.settings))
    command = [sys.executable, "-m", f"mesosctl.runtime.{controller.name}", folder / "settings.json"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, process_group=0) as process:
        try:
            yield process.pid
        finally:
            process.terminate()
            process.wait()
            with suppress(ProcessLookupError):  # the VIPs' HAProxy may outlast its controller
                os.killpg(process.pid, signal.SIGKILL)


def _answer(address: str, port: int, host: str) -> str:
    with closing(http.client.HTTPConnection(address, port, timeout=60)) as connection:
        try:
            connection.request("GET", "/", headers={"Host": host})
            return connection.getresponse().read().decode()
        except OSError, http.client.HTTPException:
            return ""


def _seconds_until(holds: Callable[[], bool]) -> float:
    began = time.monotonic()
    eventually(holds, interval=0.002)
    return time.monotonic() - began


def _idle_cpu(pid: int) -> float:
    before = processes.run_seconds(pid)
    time.sleep(_QUIET_SECONDS)
    return (processes.run_seconds(pid) - before) / _QUIET_SECONDS


def _shared_megabytes(pid: int) -> float:
    """Pages that a master and its worker have in common count half for each."""
    try:
        lines = Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
    except OSError:  # a previous worker has ended
        return 0
    return sum(int(line.split()[1]) for line in lines if line.startswith("Pss:")) / 1024


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.controllers", description=__doc__)
    parser.add_argument("--apps", default="100,1000")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    limit = min(_OPEN_FILES, resource.getrlimit(resource.RLIMIT_NOFILE)[1])
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    sizes = [int(size) for size in options.apps.split(",")]
    print(table([measure(kind, apps, options.rounds) for kind in (IngressUnderTest, NamesUnderTest) for apps in sizes]))


if __name__ == "__main__":
    main()
