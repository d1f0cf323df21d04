"""Which connections through the system's HAProxy keep a leaving task from being stopped."""

import asyncio
import signal
import socket
import subprocess
import time
from contextlib import ExitStack, suppress

import pytest

from mesosctl.runtime.balancing.haproxy import Haproxy
from mesosctl.runtime.balancing.open_requests import LINGER_SECONDS, RequestWatch, update_watches
from mesosctl.shared.marathon_model.answers.balancers import LeavingTask
from tests.helpers.ports import free_port
from tests.helpers.waiting import eventually

GET = b"GET / HTTP/1.1\r\nHost: a\r\n\r\n"
OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
UPGRADE = b"Connection: upgrade\r\nUpgrade: chat\r\n\r\n"

CASES = {
    # The mode, whether the task is known to speak HTTP, what client and task send in turn, and whether it is awaited.
    "request": ("http", False, [GET], True),
    "upload": ("http", False, [b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nhalf"], True),
    "download": ("http", False, [GET, OK[:-1]], True),
    "idle": ("http", True, [GET, OK], False),
    "websocket": ("http", True, [GET[:-2] + UPGRADE, b"HTTP/1.1 101 OK\r\n" + UPGRADE, b"hello"], False),
    "stream": ("http", True, [GET, b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"], False),
    "stream-until-close": ("http", True, [GET, b"HTTP/1.0 200 OK\r\n\r\ndata"], False),
    "vip-request": ("tcp", False, [GET], True),
    "vip-second-request": ("tcp", True, [GET, OK, GET], True),
    "vip-idle": ("tcp", True, [GET, OK], False),
    "vip-unused": ("tcp", True, [b""], False),
    "vip-other-protocol": ("tcp", False, [b"login", b"ok", b"subscribe"], False),
}


class Proxy:
    """HAProxy with a port, a task and an open connection for each case."""

    def __init__(self, folder, stack):
        self.master = folder / "master.sock"
        self.tasks = {name: stack.enter_context(socket.create_server(("127.0.0.1", 0))) for name in CASES}
        self.task_ends = {}
        self.haproxy = Haproxy("/usr/sbin/haproxy", str(folder))
        ports = {name: free_port() for name in CASES}

        lines = ["defaults", "timeout connect 1m", "timeout client 5m", "timeout server 5m"]
        for name, (mode, *_) in CASES.items():
            lines += [f"listen {name}", f"mode {mode}", f"bind 127.0.0.1:{ports[name]}"]
            lines.append(f"server s0 127.0.0.1:{self.tasks[name].getsockname()[1]}")
        (folder / "haproxy.cfg").write_text("\n".join(lines) + "\n")
        command = ["/usr/sbin/haproxy", "-W", "-S", self.master, "-f", folder / "haproxy.cfg"]
        self.process = stack.enter_context(subprocess.Popen(command))
        stack.callback(self.process.terminate)
        eventually(lambda: "Pid:" in self.ask("@1 show info"))

        for name, (_, _, (first, *messages), _) in CASES.items():
            receiver = stack.enter_context(socket.create_connection(("127.0.0.1", ports[name]), 60))
            receiver.sendall(first)
            sender = self.task_ends[name] = stack.enter_context(self.tasks[name].accept()[0])
            if first:
                sender.recv(1000)
            for message in messages:
                time.sleep(0.02)  # longer than a tick of the kernel's clock
                sender.sendall(message)
                receiver.recv(1000)
                sender, receiver = receiver, sender

    def ask(self, command):
        with suppress(OSError), socket.socket(socket.AF_UNIX) as connection:
            connection.connect(str(self.master))
            connection.sendall(f"{command}\n".encode())
            connection.shutdown(socket.SHUT_WR)
            return b"".join(iter(lambda: connection.recv(4096), b"")).decode()
        return ""

    def find_busy(self, routed=()):
        watches = {
            name: RequestWatch(LeavingTask(1, (task.getsockname()[1],), speaks_http=CASES[name][1]), now=0)
            for name, task in self.tasks.items()
        }
        asyncio.run(update_watches(list(watches.values()), self.haproxy, routed, now=LINGER_SECONDS))
        return {name for name, watch in watches.items() if watch.is_busy}


@pytest.fixture
def proxy(tmp_path_factory):
    with ExitStack() as stack:
        yield Proxy(tmp_path_factory.mktemp("or"), stack)


def test_only_requests_are_awaited_also_in_a_reused_slot_and_an_old_worker(proxy):
    awaited = {name for name, (*_, is_awaited) in CASES.items() if is_awaited}
    assert proxy.find_busy() == awaited
    assert proxy.find_busy(routed={proxy.tasks["upload"].getsockname()}) == awaited - {"upload"}

    assert "changed" in proxy.ask("@1 set server request/s0 addr 127.0.0.2 port 1")
    proxy.process.send_signal(signal.SIGUSR2)
    eventually(lambda: proxy.ask("show proc").count(" worker ") == 2 and "Pid:" in proxy.ask("@1 show info"))
    assert proxy.find_busy() == awaited

    proxy.task_ends["request"].sendall(OK)
    proxy.task_ends["vip-second-request"].sendall(OK)
    eventually(lambda: proxy.find_busy() == awaited - {"request", "vip-second-request"})
