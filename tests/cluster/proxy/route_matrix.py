"""Which way real tools go: each tool, started in each way, requests each destination.

Every destination is a web server on the host itself, so a direct request stays there. A request went through the proxy
if Squid has logged it. The table in the manual says which way each request must go.
"""

import json
import re
import shlex
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from tests.cluster.conftest import Cluster
from tests.helpers.sites.company_proxy import MANUAL
from tests.helpers.waiting import eventually

NO_PROXY = "wiki,198.51.100.7,.corp.test,203.0.113.0/24,git.corp.test:7443"

OUTSIDE = "gets the proxy"
SIMILAR = "similar names"
DESTINATIONS = {
    OUTSIDE: ("www.elsewhere.test", "192.0.2.9"),
    "names and addresses": (
        *("wiki", "198.51.100.7", "corp.test", "git.corp.test", "a.b.c.d.corp.test", "git.corp.test:7443"),
        *("box", "box.site.test", "198.18.5.5", "0.0.0.0", "web.marathon.mesos"),
    ),
    "IPv4 networks": ("203.0.113.9",),
    "IPv6 addresses": ("[::1]",),
    "other ports, deeper names": ("git.corp.test:7081", "a.b.c.d.e.corp.test"),
    SIMILAR: ("notcorp.test",),
}
"""The destinations for each column of the manual's table. `box` and 198.18.5.5 are the host's own."""
SERVERS = [server for servers in DESTINATIONS.values() for server in servers]

COMMANDS = {
    "curl": "curl -s",
    "wget": "wget -q --tries=1 -O-",
    "git": "git ls-remote",
    "urllib": "python3 -c 'import sys, urllib.request; urllib.request.urlopen(sys.argv[1])'",
    "apt": "download_with_apt",
}
"""The tools that read the variables, so that it matters how they are started."""
WAYS_WITH_VARIABLES = ("login", "exec", "task")
WAYS_WITHOUT_VARIABLES = ("ssh", "unit")

_FOLDER = "/srv/routes"
_ADDRESSES = (
    "192.0.2.9/32 dev lo",
    "198.51.100.7/32 dev lo",
    "203.0.113.9/32 dev lo",
    "198.18.5.5/24 dev eth0",
    "2001:db8::7/128 dev lo",
)
"""apt uses IPv6 only on a host that has an address other than ::1."""
_WEB_SERVER = f"""
import http.server, socket, threading

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        with open("{_FOLDER}/log", "a") as log:
            log.write(self.path + "\\n")
        self.send_error(404)

class Server(http.server.ThreadingHTTPServer):
    address_family, request_queue_size = socket.AF_INET6, 256

for port in (7081, 7443, 80):
    threading.Thread(target=Server(("::", port), Handler).serve_forever).start()
threading.Event().wait()
"""


class Cell(NamedTuple):
    tool: str
    way: str
    server: str

    @property
    def path(self) -> str:
        return f"/{self.tool}-{self.way}-{SERVERS.index(self.server)}/"

    @property
    def url(self) -> str:
        return f"http://{self.server}{self.path}"


def read_manual() -> dict[str, dict[str, str]]:
    """Return the manual's table, by tool and column."""
    table = re.search(rf"^\| tool \| {OUTSIDE} \|.*\n(?:\|.*\n)+", MANUAL.read_text(), re.MULTILINE)
    assert table, "the manual has no table of routes"
    head, _, *rows = ([text.strip() for text in line.strip("|").split("|")] for line in table[0].splitlines())
    return {
        name.strip("` "): dict(zip(head, row, strict=True))
        for row in rows
        for name in row[0].replace("Python's", "").split(",")
    }


def find_promised_route(cell: Cell, manual: dict[str, dict[str, str]]) -> str:
    """Return `proxy` or `direct`, as the manual promises."""
    column = next(column for column, servers in DESTINATIONS.items() if cell.server in servers)
    has_variables = cell.way in WAYS_WITH_VARIABLES
    holds = {"yes": True, "no": False, "with the variables": has_variables, "without the variables": not has_variables}
    row = manual[cell.tool]

    if not holds[row[OUTSIDE]]:
        return "direct"
    is_exception = column not in (OUTSIDE, SIMILAR)
    return "direct" if holds[row[column]] == is_exception else "proxy"


def list_wrong_cells(routes: dict[Cell, str]) -> list[str]:
    manual = read_manual()
    return [
        f"{cell.tool} from {cell.way} to {cell.server}: {route}"
        for cell, route in routes.items()
        if route != find_promised_route(cell, manual)
    ]


@dataclass
class RouteMatrix:
    cluster: Cluster
    squid_log: Path

    @contextmanager
    def serve_destinations(self) -> Iterator[None]:
        """Give the host the destinations' names and addresses, and list them as disabled sources of apt."""
        names = {urlsplit(f"//{server}").hostname for server in SERVERS if re.search("[a-z]", server)}
        self._write("server.py", _WEB_SERVER)
        self._write("hosts", f"198.51.100.7 {' '.join(map(str, names))}\n")
        uris = " ".join(f"http://{server}/" for server in SERVERS)
        self._write("routes.sources", f"Types: deb\nURIs: {uris}\nSuites: ./\nEnabled: no\n")
        self._sh(
            f"set -e; cd {_FOLDER}; cp /etc/hosts hosts.before; cat hosts >>/etc/hosts; hostname box; "
            "cp routes.sources /etc/apt/sources.list.d; echo 0 >/proc/sys/net/ipv6/conf/lo/disable_ipv6; "
            + "".join(f"ip address add {address}; " for address in _ADDRESSES)
            + f"systemd-run --quiet --unit routes python3 {_FOLDER}/server.py; "
            "curl -s --retry 30 --retry-delay 1 --retry-connrefused http://127.0.0.1/"
        )
        yield
        self._sh(
            f"systemctl stop routes; hostname h1; cat {_FOLDER}/hosts.before >/etc/hosts; "
            + "".join(f"ip address delete {address}; " for address in _ADDRESSES)
            + "rm /etc/apt/sources.list.d/routes.sources"
        )

    def measure(self) -> dict[Cell, str]:
        """Make all requests, and return the route of each: `proxy`, `direct`, `both` or `nowhere`."""
        self._sh(f": >{_FOLDER}/log")
        log_start = len(self.squid_log.read_text())

        def find_route(cell: Cell, proxy_log: str, web_log: str) -> str:
            routes = {(True, False): "proxy", (False, True): "direct", (True, True): "both", (False, False): "nowhere"}
            return routes[cell.path in proxy_log, cell.path in web_log]

        def find_routes(cells: list[Cell]) -> dict[Cell, str]:
            proxy_log, web_log = self.squid_log.read_text()[log_start:], self._sh(f"cat {_FOLDER}/log")
            return {cell: find_route(cell, proxy_log, web_log) for cell in cells}

        cells = [cell for way in (*WAYS_WITH_VARIABLES, *WAYS_WITHOUT_VARIABLES) for cell in self._write_script(way)]
        fetches = [Cell("fetch", "task", server) for server in SERVERS]
        apps = [{"cmd": f"sh {_FOLDER}/task; exec sleep 3600", "cpus": 0.5, "mem": 512}]
        apps += [{"cmd": "true", "fetch": [{"uri": f"{cell.url}file"}], "backoffSeconds": 120} for cell in fetches]
        with self._run_apps(apps):
            self._sh(f"env -i HOME=/root bash --login {_FOLDER}/login")
            self._sh(f"systemd-run --quiet --wait sh {_FOLDER}/unit")
            self._ssh(f"sh {_FOLDER}/ssh")
            self.cluster.mesosctl("exec", "--", "sh", f"{_FOLDER}/exec")
            cells += self._request_with_maven()
            eventually(lambda: "/task-has-finished" in self._sh(f"cat {_FOLDER}/log"))
            eventually(lambda: "nowhere" not in find_routes(fetches).values())

        tunnels = self._open_tunnels("git://", "git ls-remote git://{}:9418/r", 9418, log_start)
        tunnels |= self._open_tunnels("Docker", "docker pull {}:443/image", 443, log_start)
        return find_routes([*cells, *fetches]) | tunnels

    def _write_script(self, way: str) -> list[Cell]:
        cells = [Cell(tool, way, server) for tool in COMMANDS for server in SERVERS]
        lines = [
            "exec >/dev/null 2>&1",
            'download_with_apt() { /usr/lib/apt/apt-helper download-file "$1"file "$(mktemp -u)"; }',
        ]
        for tool, command in COMMANDS.items():
            urls = shlex.join(cell.url for cell in cells if cell.tool == tool)
            lines.append(f'for url in {urls}; do {command} "$url"; done &')
        lines += ["wait", f"curl -s http://127.0.0.1/{way}-has-finished"]
        self._write(way, "\n".join(lines))
        return cells

    def _request_with_maven(self) -> list[Cell]:
        """Let Maven look for a parent in all destinations. It reads no variables, so one way is enough."""
        cells = [Cell("Maven", "unit", server) for server in SERVERS]
        # The first repository replaces Maven Central.
        repositories = "".join(
            f"<repository><id>{f'r{number}' if number else 'central'}</id><url>{cell.url}</url></repository>"
            for number, cell in enumerate(cells)
        )
        parent = "<groupId>p</groupId><artifactId>p</artifactId><version>1</version><relativePath/>"
        self._write(
            "pom.xml",
            "<project><modelVersion>4.0.0</modelVersion><artifactId>a</artifactId>"
            f"<parent>{parent}</parent><repositories>{repositories}</repositories></project>",
        )
        self._write("settings.xml", "<settings/>")  # the installation's own settings block plain http
        self._sh(f"cd {_FOLDER}; mvn -B -q -gs settings.xml -Dmaven.repo.local=$(mktemp -d) validate; true")
        return cells

    def _open_tunnels(self, tool: str, command: str, port: int, log_start: int) -> dict[Cell, str]:
        """Return the routes of a tool whose requests have no path in Squid's log. Nothing listens on `port`."""
        routes = {}
        for server in SERVERS:
            host = re.sub(r":\d+$", "", server)
            if tool == "Docker" and ":" in host:
                continue  # an image's name cannot have an IPv6 address
            output = self._sh(f"{command.format(shlex.quote(host))} 2>&1; true")
            is_proxied = f"CONNECT {host}:{port} " in self.squid_log.read_text()[log_start:]
            route = "proxy" if is_proxied else "direct" if "refused" in output else f"nowhere: {output}"
            routes[Cell(tool, "unit", server)] = route
        return routes

    @contextmanager
    def _run_apps(self, apps: list[dict[str, Any]]) -> Iterator[None]:
        definitions = [{"id": f"/routes/{number}", "cpus": 0.01, "mem": 32} | app for number, app in enumerate(apps)]
        self._write("apps.json", json.dumps({"id": "/routes", "apps": definitions}))
        groups = f"http://{self.cluster.lab.host('h1').address}:8080/v2/groups"
        self._sh(f"curl -sS --fail-with-body --json @{_FOLDER}/apps.json {groups} >&2")
        yield
        self._sh(f"curl -sS --fail-with-body -X DELETE '{groups}/routes?force=true' >&2")

    def _ssh(self, command: str) -> None:
        known_hosts = self.cluster.inventory.with_name("known_hosts_of_routes")
        options = ["-oStrictHostKeyChecking=accept-new", f"-oUserKnownHostsFile={known_hosts}", "-oBatchMode=yes"]
        login = ["-i", str(self.cluster.lab.key), f"root@{self.cluster.lab.host('h1').address}"]
        subprocess.run(["ssh", "-F", "/dev/null", *options, *login, command], stdin=subprocess.DEVNULL, check=True)

    def _write(self, name: str, text: str) -> None:
        self._sh(f"mkdir -p {_FOLDER} && printf %s {shlex.quote(text)} >{_FOLDER}/{name}")

    def _sh(self, script: str) -> str:
        return self.cluster.sh("h1", script)
