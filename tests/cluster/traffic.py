"""A cluster whose apps are used on every path, and the table of the requests that failed during each operation."""

import json
import re
import shutil
import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from enum import IntEnum
from pathlib import Path

import mesosctl
from mesosctl import lab
from tests.cluster import traffic_programs
from tests.cluster.conftest import Cluster
from tests.cluster.labs import initialize, released
from tests.cluster.named_apps import apply
from tests.cluster.traffic_programs import SITES, Attempt, Traffic, list_visitors
from tests.cluster.workload import VOLUMES
from tests.helpers.releases import LAST_RELEASE
from tests.helpers.sites.lab_proxy import network_of
from tests.helpers.waiting import eventually

ROLES = {"h1": "zookeeper master marathon agent", "h2": "agent ingress", "h3": "agent ingress"}
INGRESS_HOSTS = ("h2", "h3")
CLIENT_HOSTS = ("h1", "h2")
"""The agents whose tasks use names and VIPs. h3 has no such task, because some operations take it away."""
PATHS = ("GET", "POST", "5 s request", "WebSocket", "order", "new VIP connection", "pooled", "DNS", "outside DNS")
CLIENTS_PORT = 31999
FOLDER = "/usr/local/share/traffic"
RUN = f"exec /usr/bin/python3 {FOLDER}/programs.py"

ISOLATION_UNIT = f"""\
[Unit]
Before=docker.service mesos-names.service mesos-agent.service
[Service]
Type=oneshot
ExecStart=/bin/sh {FOLDER}/isolate.sh
[Install]
WantedBy=multi-user.target
"""
ISOLATION_SCRIPT = """\
echo nameserver {name_server} >/etc/resolv.conf
iptables -N DOCKER-USER
for chain in OUTPUT DOCKER-USER; do iptables -I $chain -o eth0 ! -d {network} -j REJECT || exit; done
"""


class Release(IntEnum):
    LAST = 0
    THIS = 1
    NEXT = 2
    """A copy of this release with a higher version."""


def copy_with_higher_version(folder: Path) -> Path:
    package = shutil.copytree(Path(mesosctl.__file__).parent, folder / "next" / "mesosctl")
    major, minor, _ = mesosctl.__version__.split(".", 2)
    module = package / "__init__.py"
    module.write_text(re.sub(r"__version__ = .*", f'__version__ = "{major}.{int(minor) + 1}.0"', module.read_text()))
    return package.parent


def list_apps() -> list[dict]:
    checked = {"healthChecks": [{"protocol": "HTTP", "intervalSeconds": 3, "maxConsecutiveFailures": 20}]}
    private = {"labels": {"HAPROXY_0_ENABLED": "false"}}
    database = {
        "id": "/db",
        "cmd": f"{RUN} $PORT0",
        "portDefinitions": [{"labels": {"VIP_0": "/db:5432"}}],
        "constraints": [["hostname", "LIKE", "h1"]],
        "container": {
            "type": "MESOS",
            "volumes": [{"containerPath": "data", "mode": "RW", "persistent": {"size": 32}}],
        },
    }
    clients = {
        "id": "/clients",
        "cmd": f"{RUN} $PORT0",
        "instances": len(CLIENT_HOSTS),
        "requirePorts": True,
        "portDefinitions": [{"port": CLIENTS_PORT}],
        "constraints": [["hostname", "LIKE", "|".join(CLIENT_HOSTS)]],
    }
    command = {"id": "/command", "cmd": f"{RUN} $PORT0", "portDefinitions": [{}]}
    container = {
        "id": "/container",
        "cmd": f"{RUN} 8000",
        "networks": [{"mode": "container/bridge"}],
        "container": {
            "type": "DOCKER",
            "docker": {"image": "nginx"},
            "portMappings": [{"containerPort": 8000}],
            "volumes": [{"hostPath": "/usr", "containerPath": "/usr", "mode": "RO"}],  # for Python
        },
        "constraints": [["hostname", "LIKE", "|".join(ROLES)]],  # these hosts have the image
    }
    published = [
        app | {"instances": 3, "labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": site}}
        for app, site in zip((command, container), SITES, strict=True)
    ]
    return [app | checked for app in (clients | private, database | private, *published)]


class BusyCluster:
    """A secured cluster with a database, two web apps and their clients, which can move between three releases."""

    def __init__(self, cluster: Cluster, release: Release) -> None:
        self.folder = cluster.inventory.parent
        self.lab = cluster.lab
        self.release = release
        self.by_release = {
            Release.LAST: released(cluster, LAST_RELEASE, self.folder),
            Release.THIS: cluster,
            Release.NEXT: replace(cluster, code=copy_with_higher_version(self.folder)),
        }

    @property
    def cluster(self) -> Cluster:
        """The cluster, operated with the mesosctl whose version it runs."""
        return self.by_release[self.release]

    def run(self, command: str) -> None:
        self.cluster.mesosctl(*command.split())

    def set_up(self, name_server: str, roles: dict[str, str] = ROLES) -> None:
        initialize(self.cluster, roles).edit(lambda document: document.update(marathon=VOLUMES))
        self.run("bootstrap --yes")
        self._prepare_hosts(name_server)
        self.run("start-cluster")
        lab.load(self.lab, "nginx", tuple(ROLES))
        apply(self.cluster, *list_apps())

    def _prepare_hosts(self, name_server: str) -> None:
        """Install the programs, and keep all traffic in the lab, even that to a VIP whose route is missing."""
        network = network_of(name_server)
        files = {
            f"{FOLDER}/programs.py": Path(traffic_programs.__file__).read_text(),
            f"{FOLDER}/isolate.sh": ISOLATION_SCRIPT.format(name_server=name_server, network=network),
            "/etc/systemd/system/isolation.service": ISOLATION_UNIT,
        }
        for host in self.lab.hosts:
            for path, text in files.items():
                write = f"mkdir -p {FOLDER} && cat >{path}"
                self.lab.exec(host.name, ["sh", "-c", write], stdin=text.encode()).check_returncode()
            self.cluster.sh(host.name, "systemctl --quiet enable --now isolation")

    def upgrade(self) -> None:
        self.release = Release(self.release + 1)
        self.run("upgrade --yes --accept old-defaults")

    def roll_back(self) -> None:
        self.run("rollback --yes")
        self.release = Release(self.release - 1)

    def move_to(self, release: Release) -> None:
        while self.release < release:
            self.run("upgrade --finalize --yes")
            self.upgrade()
        while self.release > release:
            self.roll_back()

    def wait_until_all_paths_work(self) -> None:
        errors: set[str] = set()

        def try_paths() -> bool:
            with self.send_traffic(omit="5 s request") as attempts:
                time.sleep(1)
            errors.update(f"{attempt.path}: {attempt.error}" for attempt in attempts if attempt.error)
            return not any(attempt.error for attempt in attempts)

        eventually(try_paths, 120, explain=lambda: "\n".join(sorted(errors)))

    @contextmanager
    def send_traffic(self, omit: str = "") -> Iterator[list[Attempt]]:
        """Run the clients during the block. The list is filled when the block ends."""
        attempts: list[Attempt] = []

        def tell_task(host: str, verb: str) -> str:
            return self.cluster.sh(host, f"curl -fsS --noproxy '*' -X POST 127.0.0.1:{CLIENTS_PORT}/clients/{verb}")

        def collect(host: str) -> None:
            attempts.extend(Attempt(*fields) for fields in json.loads(tell_task(host, "stop")))

        with ExitStack() as running:
            clients = list_visitors([self.lab.host(host).address for host in INGRESS_HOSTS])
            visitors = Traffic([client for client in clients if client.path != omit])
            running.callback(lambda: attempts.extend(visitors.stop()))
            for host in CLIENT_HOSTS:
                tell_task(host, "start")
                running.callback(collect, host)
            yield attempts


def count_errors(attempts: Sequence[Attempt]) -> Counter[str]:
    return Counter(f"{attempt.path}: {attempt.error}" for attempt in attempts if attempt.error)


def format_table(rows: Mapping[str, Sequence[Attempt]]) -> str:
    """Return a Markdown table of the failures on each path, followed by their errors."""
    table = [["operation", *PATHS, "attempts", "look-ups over 1 s", "slowest look-up"]]
    table.append(["---"] * len(table[0]))
    errors = []
    for name, attempts in rows.items():
        failures = Counter(attempt.path for attempt in attempts if attempt.error)
        lookups = [attempt.seconds for attempt in attempts if "DNS" in attempt.path]
        counts = [*(failures[path] for path in PATHS), len(attempts), sum(seconds > 1 for seconds in lookups)]
        table.append([name, *map(str, counts), f"{max(lookups):.1f} s"])
        errors += [f"{name}: {count} x {error}" for error, count in sorted(count_errors(attempts).items())]
    return "\n".join([*(f"| {' | '.join(cells)} |" for cells in table), "", *errors])
