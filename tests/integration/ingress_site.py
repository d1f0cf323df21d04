"""The ingress with the system's HAProxy, in front of a real Marathon."""

import http.client
import json
import os
import shlex
import socket
import subprocess
import sys
import urllib.error
import urllib.request
from contextlib import closing

import pytest

from mesosctl import dev
from tests.helpers.ports import free_port
from tests.helpers.waiting import eventually

SERVER = """
import http.server, os, time
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/slow":
            open(os.environ["SLOW"], "w").close()
            time.sleep(2)
        if self.path == "/held":
            open(os.environ["SLOW"] + ".held", "w").close()
            while os.path.exists(os.environ["SLOW"] + ".held"): time.sleep(0.05)
        body = f"{os.environ['RELEASE']} {self.path}".encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Location", "/next")
        self.end_headers()
        self.wfile.write(body)
    do_POST = do_GET
    def log_message(self, *arguments): pass
http.server.ThreadingHTTPServer.request_queue_size = 128
http.server.ThreadingHTTPServer(("", int(os.environ["PORT0"])), Handler).serve_forever()
"""
"""It dies at SIGTERM, without finishing its requests."""


class Site:
    def __init__(self, folder, cluster):
        self.folder, self.cluster, self.port, self.service_port = folder, cluster, free_port(), free_port()
        self.busy = socket.create_server(("127.0.0.1", free_port()))
        self.settings = {
            "marathons": [f"http://127.0.0.1:{free_port()}", cluster.urls["marathon"]],  # the first one is down
            "work_dir": str(folder / "work"),
            "run_dir": str(folder / "run"),
            "addresses": ["127.0.0.1"],
            "http_port": self.port,
            "service_ports": [[port, port] for port in (self.service_port, self.busy.getsockname()[1])],
            "internal_networks": ["127.0.0.1/32"],
        }
        self.start()

    def configure(self, **changes):
        self.settings |= changes
        (self.folder / "new.json").write_text(json.dumps(self.settings))
        (self.folder / "new.json").replace(self.folder / "settings.json")

    def start(self):
        self.configure()
        (self.folder / "run" / "status.json").unlink(missing_ok=True)
        command = [sys.executable, "-m", "mesosctl.runtime.ingress", self.folder / "settings.json"]
        self.process = subprocess.Popen(command)
        eventually(lambda: self.process.poll() is not None or (self.folder / "run" / "status.json").exists())
        assert self.process.poll() is None

    def stop(self):
        self.process.terminate()
        assert self.process.wait(60) == 0

    def status(self):
        return json.loads((self.folder / "run" / "status.json").read_text())

    def marathon(self, method, path, body=None):
        data, headers = body and json.dumps(body).encode(), {"Content-Type": "application/json"}
        request = urllib.request.Request(self.cluster.urls["marathon"] + path, data, headers, method=method)
        with urllib.request.urlopen(request, timeout=60) as answer:
            return json.load(answer)

    def deploy(self, id, release, labels, **fields):
        app = {
            "cmd": f"exec {sys.executable} -S -c {shlex.quote(SERVER)}",
            "cpus": 0.01,
            "mem": 32,
            "env": {"RELEASE": release, "SLOW": str(self.folder / "slow")},
            "labels": {f"HAPROXY_{name}": value for name, value in labels.items()},
            "healthChecks": [{"protocol": "HTTP", "path": "/", "intervalSeconds": 1, "maxConsecutiveFailures": 0}],
        }
        self.marathon("PUT", f"/v2/apps{id}", app | fields)

    def settle(self):
        eventually(lambda: not self.marathon("GET", "/v2/deployments"))

    def routes_only_to_latest_version(self, id):
        """Whether HAProxy itself has the tasks of the app's latest version in its slots, and no older one."""
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(str(self.folder / "run" / "worker.sock"))
            connection.sendall(b"show servers state\n")
            with connection.makefile() as answer:
                _, heading, *rows = answer.read().strip().splitlines()
        slots = [dict(zip(heading.split()[1:], row.split(), strict=True)) for row in rows]
        routed = {int(slot["srv_port"]) for slot in slots if slot["srv_op_state"] != "0"}

        app = self.marathon("GET", f"/v2/apps{id}")["app"]
        return all((task["ports"][0] in routed) == (task["version"] == app["version"]) for task in app["tasks"])

    def states(self, id):
        """What Marathon says about the app's URLs."""
        (diagnosis,) = self.marathon("GET", f"/v2/diagnoses?id={id}")["diagnoses"]
        return {url["url"]: url["message"] or url["state"] for url in diagnosis["urls"]}

    def request(self, host, path="/", *, port=None, method="GET", source="127.0.0.1", **headers):
        connection = http.client.HTTPConnection("127.0.0.1", port or self.port, timeout=60, source_address=(source, 0))
        with closing(connection):
            connection.request(method, path, headers={"Host": host, **headers})
            answer = connection.getresponse()
            return answer.status, answer.read().decode(), answer.headers

    def get(self, *arguments, **options):
        """The body, the status unless it is 200, or the error."""
        try:
            status, body, _ = self.request(*arguments, **options)
        except (OSError, http.client.HTTPException) as error:
            return type(error).__name__
        return body if status == 200 else status


@pytest.fixture
def site(tmp_path_factory, monkeypatch):
    assert os.geteuid() == 0, "HAProxy needs root for its chroot"
    folder = tmp_path_factory.mktemp("in")
    monkeypatch.setenv("MESOSCTL_STATE", str(folder))
    cluster = dev.start(keep=False)
    try:
        site = Site(folder, cluster)
        with site.busy:
            yield site
        site.stop()
    finally:
        dev.stop(cluster)
