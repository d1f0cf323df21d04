"""Names and VIPs with the system's unbound and HAProxy, following a real Marathon, master and agent on loopback."""

import json
import os
import shlex
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from mesosctl import dev
from tests.helpers.ports import free_port
from tests.helpers.waiting import eventually

RESOLVER, UPSTREAM = "127.0.53.1", "127.0.53.2"
A, SRV = 1, 33
NXDOMAIN = 3
VIP = "shopdb.marathon.l4lb.thisdcos.directory"
ECHO = """
import os, socketserver
class Echo(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            self.wfile.write(line)
socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer(("127.0.0.1", int(os.environ["PORT0"])), Echo).serve_forever()
"""


def serve_upstream(server, asked):
    """Answers every question with 192.0.2.7, until it gets an empty packet."""
    while (request := server.recvfrom(512))[0]:
        packet, client = request
        end = packet.index(b"\0", 12) + 5
        asked.append(packet[12 : end - 5])
        record = b"\xc0\x0c\0\1\0\1\0\0\0\x3c\0\4" + socket.inet_aton("192.0.2.7")
        server.sendto(packet[:2] + b"\x81\x80\0\1\0\1\0\0\0\0" + packet[12:end] + record, client)


class Site:
    def __init__(self, folder, cluster):
        self.folder, self.cluster, self.port = folder, cluster, free_port()
        (folder / "resolv.conf").write_text(f"nameserver {UPSTREAM}\n")
        settings = {
            "marathons": [cluster.urls["marathon"]],
            "masters": ["localhost"],
            "work_dir": str(folder / "work"),
            "run_dir": str(folder / "run"),
            "address": RESOLVER,
            "port": self.port,
            "vip_network": "127.0.54.0/24",
            "resolv_conf": str(folder / "resolv.conf"),
            "docker_settings": str(folder / "daemon.json"),
            "unbound": shutil.copy("/usr/sbin/unbound", folder),  # AppArmor confines the original to the system's paths
        }
        (folder / "settings.json").write_text(json.dumps(settings))

    def start(self):
        self.process = subprocess.Popen(
            [sys.executable, "-m", "mesosctl.runtime.names", self.folder / "settings.json"], process_group=0
        )
        eventually(lambda: self.process.poll() is not None or (self.folder / "run" / "status.json").exists())
        assert self.process.poll() is None

    def stop(self):
        self.process.terminate()
        assert self.process.wait(60) == 0

    def kill_leftovers(self):
        """HAProxy outlasts the controller while it has connections."""
        with suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)

    def signal_unbound(self, number):
        subprocess.run(["pkill", f"-{number:d}", "--parent", str(self.process.pid), "--exact", "unbound"], check=True)

    def status(self):
        return json.loads((self.folder / "run" / "status.json").read_text())

    def marathon(self, method, path, body=None):
        data, headers = body and json.dumps(body).encode(), {"Content-Type": "application/json"}
        request = urllib.request.Request(self.cluster.urls["marathon"] + path, data, headers, method=method)
        with urllib.request.urlopen(request, timeout=60) as answer:
            return json.load(answer)

    def deploy(self, id, vip, instances=1):
        app = {"cmd": f"exec {sys.executable} -S -c {shlex.quote(ECHO)}", "cpus": 0.01, "mem": 32}
        app["portDefinitions"] = [{"name": "sql", "labels": {"VIP_0": vip}}]
        app["healthChecks"] = [{"protocol": "TCP", "intervalSeconds": 1, "maxConsecutiveFailures": 0}]
        self.marathon("PUT", f"/v2/apps{id}?force=true", app | {"instances": instances})

    def ask(self, name, kind=A):
        """The addresses or the ports in the answer, or its error code."""
        question = b"".join(bytes([len(label)]) + label.encode() for label in (*name.split("."), ""))
        with socket.socket(type=socket.SOCK_DGRAM) as client:
            client.settimeout(60)
            client.connect((RESOLVER, self.port))
            client.send(b"id\1\0\0\1\0\0\0\0\0\0" + question + struct.pack("!HH", kind, 1))
            packet = client.recv(4096)
        values, rest = [], packet[16 + len(question) :]
        for _ in range(packet[7]):
            data, rest = rest[12 : 12 + rest[11]], rest[12 + rest[11] :]
            values.append(socket.inet_ntoa(data) if kind == A else int.from_bytes(data[4:6]))
        return packet[3] & 15 or sorted(values)


@pytest.fixture
def site(tmp_path, monkeypatch):
    assert os.geteuid() == 0, "unbound and HAProxy change their user"
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path))
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        folder.chmod(0o755)  # unbound reads its configuration again as its own user
        cluster = dev.start(keep=False)
        stack.callback(dev.stop, cluster)
        site = Site(folder, cluster)
        upstream, site.forwarded = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM)), []
        upstream.bind((UPSTREAM, site.port))
        stack.enter_context(ThreadPoolExecutor()).submit(serve_upstream, upstream, site.forwarded)
        stack.callback(upstream.sendto, b"", (UPSTREAM, site.port))
        site.start()
        stack.callback(site.kill_leftovers)
        stack.callback(site.stop)
        yield site


def echoes(connection):
    with suppress(OSError):
        connection.sendall(b"hello\n")
        return connection.recv(6, socket.MSG_WAITALL) == b"hello\n"
    return False


def connects(address):
    with suppress(OSError), socket.create_connection(address, 60) as connection:
        return echoes(connection)
    return False


def test_names_and_vips_follow_marathon_and_outlive_it(site):
    port, service = free_port(), "_sql._db-shop._tcp.marathon.mesos"
    site.deploy("/shop/db", f"/shop/db:{port}", instances=2)
    eventually(lambda: not site.marathon("GET", "/v2/deployments"))
    tasks = site.marathon("GET", "/v2/apps/shop/db/tasks")["tasks"]
    eventually(lambda: site.ask(service, SRV) == sorted(task["ports"][0] for task in tasks))
    eventually(lambda: site.ask("leader.mesos") == site.ask("master0.mesos") == ["127.0.0.1"])
    assert site.ask("db-shop.marathon.mesos") == site.ask("db.shop.marathon.mesos") == ["127.0.0.1"]
    assert site.ask("other.marathon.mesos") == NXDOMAIN
    assert site.ask("www.corp.test") == site.ask("1.0.0.10.in-addr.arpa") == ["192.0.2.7"]
    assert site.forwarded[0] == b"\3www\4corp\4test"

    with pytest.raises(urllib.error.HTTPError, match="422") as refusal:
        site.deploy("/other/db", "/shopdb:80")
    with refusal.value:
        assert "belongs to /shop/db" in refusal.value.read().decode()

    done = threading.Event()

    def keep_asking():
        return [site.ask(service, SRV), *(site.ask(service, SRV) for _ in iter(lambda: done.wait(0.001), True))]

    with ThreadPoolExecutor() as pool:
        answers = pool.submit(keep_asking)
        try:
            site.deploy("/shop/db", f"/shop/db:{port}", instances=1)
            eventually(lambda: len(site.ask(service, SRV)) == 1)
        finally:
            done.set()
    assert all(answer not in (NXDOMAIN, []) for answer in answers.result())

    vip = (site.ask(VIP)[0], port)
    eventually(lambda: connects(vip))
    with socket.create_connection(vip, 60) as pooled:
        assert echoes(pooled)
        site.deploy("/cache", f"/cache:{port}", instances=0)  # reloads HAProxy
        site.deploy("/fixed", "10.0.0.1:80", instances=0)
        eventually(lambda: site.status()["vips"] == 2 and site.status()["problems"])
        assert "fixed addresses are not supported" in site.status()["problems"][0]
        assert echoes(pooled)

        site.signal_unbound(signal.SIGKILL)
        assert site.ask(VIP) == [vip[0]]
        site.signal_unbound(signal.SIGSTOP)
        assert site.ask(VIP) == [vip[0]]

        site.process.kill()
        site.process.wait()
        assert (site.ask(VIP), connects(vip)) == ([vip[0]], True)
        assert RESOLVER in (site.folder / "run" / "tasks" / "host.conf").read_text()
        (site.folder / "run" / "status.json").unlink()
        site.start()
        assert (site.ask(VIP), connects(vip), echoes(pooled)) == ([vip[0]], True, True)

        site.stop()
        eventually(lambda: not connects(vip))
        with pytest.raises(ConnectionRefusedError):
            site.ask("www.corp.test")
        assert RESOLVER not in (site.folder / "run" / "tasks" / "host.conf").read_text()
        settings = json.loads((site.folder / "settings.json").read_text())
        settings["marathons"] = [f"http://127.0.0.1:{free_port()}"]
        (site.folder / "settings.json").write_text(json.dumps(settings))
        site.start()
        assert (site.ask(VIP), site.ask("db-shop.marathon.mesos")) == ([vip[0]], ["127.0.0.1"])
        eventually(lambda: connects(vip) and "cannot follow Marathon" in site.status()["trouble"])
        assert echoes(pooled)
