"""A real ZooKeeper server on loopback, from the classes that the distribution packages."""

import signal
import socket
import subprocess
from pathlib import Path

from mesosctl.facts import make_typical_facts
from mesosctl.facts.zookeeper import CONF
from mesosctl.model import Cluster, Role
from mesosctl.tasks.zookeeper import tls
from mesosctl.tasks.zookeeper.package import build_class_path
from tests.helpers.ports import free_port
from tests.helpers.tiers import needs
from tests.helpers.waiting import ends_of_logs, wait_until_started

_CLASSES = "/usr/share/java/zookeeper.jar:/usr/share/java/zookeeper-jute.jar:/usr/share/java/*"
_SERVER = "org.apache.zookeeper.server.ZooKeeperServerMain"
_JAVA_OPTIONS = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")
"""The server lives too briefly for the optimizing compiler to pay off."""


class ZooKeeper:
    """A standalone server; its data are in `folder` and survive `kill`."""

    def __init__(self, folder: Path, heap_mb: int = 256) -> None:
        needs.require("java", "/usr/share/java/zookeeper.jar")
        self._folder = folder
        self._heap_mb = heap_mb
        self._process: subprocess.Popen[bytes] | None = None
        self.port = free_port()

    @property
    def server(self) -> str:
        return f"127.0.0.1:{self.port}"

    def url(self, path: str, credentials: str = "") -> str:
        """`path` without a slash; `credentials` as user:password."""
        return f"zk://{credentials}{'@' if credentials else ''}{self.server}/{path}"

    def start(self, cluster: Cluster | None = None) -> None:
        """Returns when it serves. With a cluster, it has the class path and the TLS of that cluster's first server."""
        configuration = self._folder / "zoo.cfg"
        configuration.write_text(
            f"dataDir={self._folder / 'data'}\nclientPort={self.port}\nclientPortAddress=127.0.0.1\n"
            "tickTime=200\nminSessionTimeout=400\nmaxSessionTimeout=60000\nadmin.enableServer=false\n"
            "forceSync=no\n"  # a busy disk must not end sessions; `kill` does not lose the page cache
            "4lw.commands.whitelist=srvr\nmaxClientCnxns=0\n" + (self._install_tls(cluster) if cluster else "")
        )
        with (self._folder / "zookeeper.log").open("ab") as log:
            classes = build_class_path(cluster, make_typical_facts("debian")) if cluster else _CLASSES
            command = ["java", f"-Xmx{self._heap_mb}m", *_JAVA_OPTIONS, "-cp", classes, _SERVER, str(configuration)]
            self._process = subprocess.Popen(command, stdout=log, stderr=log)
        wait_until_started(self._process, self._serves, lambda: ends_of_logs(self._folder))

    def kill(self) -> None:
        """As when its host loses power."""
        if self._process:
            self._process.kill()
            self._process.wait()
            self._process = None

    def pause(self) -> None:
        """It holds its connections and answers nothing."""
        assert self._process
        self._process.send_signal(signal.SIGSTOP)

    def resume(self) -> None:
        assert self._process
        self._process.send_signal(signal.SIGCONT)

    def _install_tls(self, cluster: Cluster) -> str:
        """Write the key and certificates, and return the lines for zoo.cfg."""
        for file in tls.build_files(cluster, cluster.with_role(Role.ZOOKEEPER)[0]):
            (self._folder / Path(file.path).name).write_text(file.content)
        lines = "".join(f"{name}={value}\n" for name, value in tls.build_settings(cluster).items())
        return lines.replace(CONF, str(self._folder))

    def _serves(self) -> bool:
        try:
            with socket.create_connection(("127.0.0.1", self.port), timeout=5) as connection:
                connection.sendall(b"srvr")
                return b"Mode: standalone" in connection.recv(4096)
        except OSError:
            return False
