"""The inventories and clusters on which the rows run. Each is set up at the usual size, or at ten times that."""

import json
import os
import secrets
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, chdir, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any
from urllib.parse import quote
from urllib.request import ProxyHandler, Request, build_opener

from mesosctl.distribution.offline import contents
from mesosctl.support.yaml_writer import format_yaml
from tests.integration import marathon as loopback

WITHOUT_NETWORK = ("unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "-")
LOG_LINE = "2026-01-01T00:00:00Z INFO request GET /shop/basket?item=12345 status=200 bytes=512 took=3ms"


@dataclass(frozen=True)
class Server:
    pid: int
    port: int

    def request(self, path: str, body: object = None) -> bytes:
        """GET a path, or POST a body to it. Raises HTTPError."""
        data = None if body is None else json.dumps(body).encode()
        request = Request(f"http://127.0.0.1:{self.port}{path}", data, {"Content-Type": "application/json"})
        with build_opener(ProxyHandler({})).open(request, timeout=120) as answer:
            return bytes(answer.read())


@dataclass(frozen=True)
class Site:
    variables: Mapping[str, str] = field(default_factory=dict)
    """The environment of the commands. A route may use these variables too."""
    servers: Mapping[str, Server] = field(default_factory=dict)
    """The servers on this machine whose CPU time is counted, by name."""
    prefix: Sequence[str] = ()
    """The words before each command."""
    read_hosts_cpu: Callable[[], float] = lambda: 0.0
    """Returns the CPU seconds that the site's hosts have used so far. They count as the servers' time."""
    size: int | None = None
    """Set this if the site's size is not in proportion to its scale."""


type OpenSite = Callable[[Path, int, Path], AbstractContextManager[Site]]
"""Sets up a site in an empty folder, with a scale of 1 or 10, and with the servers of a checkout."""


@contextmanager
def inventory(folder: Path, scale: int, checkout: Path) -> Iterator[Site]:
    """An inventory of 50 hosts that do not exist, with 100 runs in its audit log, and a bundle of 50 MB."""
    addresses = {f"h{number}": f"10.0.{number // 250}.{number % 250 + 1}" for number in range(50 * scale)}
    hosts = [f"{name}={address}" for name, address in addresses.items()]
    settings = {name: {"attributes": {"rack": f"r{number // 20}"}} for number, name in enumerate(list(addresses)[3:])}
    document = {"name": "bench", "masters": hosts[:3], "agents": hosts[3:], "host_settings": settings}
    (folder / "inventory.yaml").write_text(format_yaml(document))

    (state := folder / "state" / "bench").mkdir(parents=True, mode=0o700)
    begin = {"event": "begin", "user": "al", "action": "exec", "command": "true", "inventory": "inventory.yaml"}
    end = {"event": "end", "result": "ok", "error": "", "seconds": 9, "changed": 0, "failed_hosts": {}}
    with (state / "audit.jsonl").open("w") as log:
        for number in range(100 * scale):
            run = {"run": f"20260101T000000-{number:06x}", "time": "2026-01-01T00:00:00Z"}
            print(json.dumps(begin | run | {"hosts": list(addresses)}), json.dumps(end | run), sep="\n", file=log)

    (member := folder / "member").write_bytes(os.urandom(10**6))
    members = {f"tarballs/{number}": member for number in range(50 * scale)}
    contents.write(folder / "bundle.tar", contents.BundleManifest("now", "0.12.0", "bench"), members)
    yield Site({"HOSTS": " ".join(hosts), "PHRASE": "a long passphrase"}, prefix=WITHOUT_NETWORK)


@contextmanager
def apps(folder: Path, scale: int, checkout: Path) -> Iterator[Site]:
    """A cluster with 100 apps, 100 secrets, 20 jobs and 10 tasks. Half of the apps are in folders of files."""
    count = 100 * scale
    for release in ("1", "2"):
        _write_files(folder / f"apps-{release}", [make_app(number, release) for number in range(count // 2)])
        _write_files(folder / f"jobs-{release}", [_make_job(number, release) for number in range(count // 5)])
        _write_files(folder / f"one-{release}", [make_app(count - 1, release) | {"instances": 1}])
    others = [_make_talker(f"/other/g{number % 20}/app{number}", "true") for number in range(count // 2)]
    _write_files(folder / "other", [app | {"instances": 0} for app in others])

    with _run_cluster(folder, checkout) as (marathon, site):
        for number in range(count):
            assert marathon.request("PUT", f"/v2/secrets/shop/s{number}", {"value": "x" * 40}).status == 201
        for number in range(count // 5):
            assert marathon.request("POST", "/v1/jobs", _make_job(number, "1")).status == 201
        marathon.change("PUT", "/v2/apps?partialUpdate=false", [make_app(number, "1") for number in range(count)])
        marathon.change("POST", "/v2/apps", _make_talker("/many", "echo hello") | {"instances": 10 * scale})
        marathon.change("POST", "/v2/apps", _make_talker("/web", "echo hello"))
        marathon.until(lambda: marathon.get("/v2/deployments").json == [], 300)
        yield site


@contextmanager
def logs(folder: Path, scale: int, checkout: Path) -> Iterator[Site]:
    """A cluster with one task, which has written a log of 10 MB and 2,000 files."""
    command = f"yes '{LOG_LINE}' | head -c {10**7 * scale}; mkdir many; cd many; seq {2000 * scale} | xargs touch"
    with _run_cluster(folder, checkout) as (marathon, site):
        marathon.change("POST", "/v2/apps", _make_talker("/log", f"{command}; touch ../done") | {"mem": 64})
        done = marathon.until(lambda: next(folder.glob("agent/slaves/*/*/*/executors/*/runs/*-*/done"), None), 300)
        yield replace(site, variables={**site.variables, "SANDBOX": quote(str(done.parent))})


@contextmanager
def _run_cluster(folder: Path, checkout: Path) -> Iterator[tuple[loopback.Marathon, Site]]:
    """Run a master, an agent and Marathon on loopback. Python takes their code from the working directory."""
    (keys := folder / "keys").touch(0o600)
    keys.write_text(secrets.token_hex(32))
    with chdir(checkout), loopback.site(folder) as programs:
        marathon = loopback.Marathon(folder, f"127.0.0.1:{programs.master_port}", f"file://{folder / 'marathon'}")
        try:
            marathon.start("--disable_ha", f"--secret_keys={keys}")
            marathon.until(lambda: marathon.get("/v2/info").json.get("frameworkId"))
            servers = {
                "marathon": Server(marathon.pid, marathon.port),
                "master": Server(programs.pid("master"), programs.master_port),
                "agent": Server(programs.pid("agent"), programs.agent_port),
            }
            agent = programs.state()["slaves"][0]
            variables = {
                "MESOSCTL_MARATHON": f"http://{marathon.address}",
                "AGENT": agent["id"],
                "AGENT_HOST": agent["hostname"],
            }
            yield marathon, Site(variables, servers)
        finally:
            marathon.kill()


def make_app(number: int, release: str) -> dict[str, Any]:
    """Return a suspended app with twelve variables, labels and a secret."""
    settings = {f"SETTING_{index}": f"value-{number}-{index}" for index in range(10)}
    return _make_talker(f"/shop/g{number % 20}/app{number:04}", "true") | {
        "instances": 0,
        "env": {"RELEASE": release, "PASSWORD": {"secret": "password"}, **settings},
        "secrets": {"password": {"source": f"shop/s{number % 50}"}},
        "labels": {"team": f"g{number % 20}", "tier": "web"},
    }


def _make_talker(id: str, command: str) -> dict[str, Any]:
    return {"id": id, "cmd": f"{command}; exec sleep 3000", "cpus": 0.01, "mem": 4, "portDefinitions": []}


def _make_job(number: int, release: str) -> dict[str, Any]:
    run = {"cmd": "echo hello", "cpus": 0.01, "mem": 32, "env": {"RELEASE": release}, "timeoutSeconds": 600}
    return {"id": f"shop.job{number}", "run": run, "schedules": [{"id": "yearly", "cron": f"{number % 60} 2 1 7 *"}]}


def _write_files(folder: Path, definitions: Sequence[object]) -> None:
    folder.mkdir()
    for number, definition in enumerate(definitions):
        (folder / f"{number}.yaml").write_text(format_yaml(definition, is_compact=False))
