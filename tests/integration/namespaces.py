"""Network namespaces for tests of packet filters. They have no link to this machine's own networks."""

import ctypes
import os
import socket
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass

_CLONE_NEWNET = 0x40000000


@dataclass(frozen=True)
class Namespace:
    name: str

    def sh(self, script: str, stdin: str = "") -> str:
        """Run a shell script in the namespace, and return its output."""
        command = ["ip", "netns", "exec", self.name, "sh", "-ec", script]
        return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, text=True, check=True).stdout

    def open_socket(self, address: str, port: int = 0, kind: int = socket.SOCK_STREAM) -> socket.socket:
        """Return a socket of this namespace that is bound to an address."""

        def open_in_thread() -> socket.socket:
            with open(f"/run/netns/{self.name}") as handle:
                if ctypes.CDLL(None, use_errno=True).setns(handle.fileno(), _CLONE_NEWNET) != 0:
                    raise OSError(ctypes.get_errno(), f"cannot enter {self.name}")
            return socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, kind)

        # Only the thread changes its namespace, and the socket stays there when the thread has ended.
        with ThreadPoolExecutor(1) as thread:
            opened = thread.submit(open_in_thread).result()
        opened.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        opened.settimeout(30)
        opened.bind((address, port))
        return opened


@contextmanager
def temporary_namespace(purpose: str) -> Iterator[Namespace]:
    namespace = Namespace(f"mesosctl-test-{os.getpid()}-{purpose}")
    subprocess.run(["ip", "netns", "add", namespace.name], check=True)
    try:
        # Without duplicate address detection, an IPv6 address works at once.
        namespace.sh("ip link set lo up; echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad")
        yield namespace
    finally:
        subprocess.run(["ip", "netns", "delete", namespace.name], check=True)
