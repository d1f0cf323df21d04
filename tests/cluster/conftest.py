"""`Cluster` runs mesosctl on a lab. The fixture `cluster` is an open one of three servers and two agents."""

import json
import os
import socket
import subprocess
import sys
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml
from kazoo.client import KazooClient
from kazoo.retry import KazooRetry

from mesosctl.errors import ExitCode
from mesosctl.lab import Lab
from tests.cluster.control_machines import with_mounts
from tests.cluster.playbooks import play
from tests.cluster.sites import Site, site_of
from tests.helpers import forked
from tests.helpers.sites import bystanders, lab_proxy
from tests.helpers.sites.open_inventory import edit_inventory, format_open_inventory
from tests.helpers.sites.site_table import GATE, Login
from tests.helpers.waiting import eventually

PASSWORD = "p@ss: /%&<'\"$ ü"
"""For the proxies of the inventory: everything that some file format gives a meaning to."""

PROXY_ADDRESS = "127.0.0.9:3128"
PROXY = {
    "http": f"http://{PROXY_ADDRESS}",
    "https": f"http://{PROXY_ADDRESS}",
    "username": "anna",
    "password": "env:PROXY_PASSWORD",
    "no_proxy": {"domains": ["corp.example", *lab_proxy.MIRRORS], "cidrs": ["172.30.0.0/16"]},
}


Broken = set[tuple[str, str]]
"""Hosts and tests of promises that are broken."""


@dataclass
class Cluster:
    """A lab, its inventory, and `mesosctl` as a user runs it."""

    lab: Lab
    inventory: Path
    code: Path | None = None
    """A folder with another version of the package, to run in place of the installed one."""
    site: Site | None = None
    """Its control machine must be this one. Without a site, hosts are listed by address, and root logs in."""

    def mesosctl(self, *arguments: str, expect: int = 0, timeout: float = 900) -> subprocess.CompletedProcess[str]:
        """Run a command on this cluster; `expect` is the exit code that it must end with."""
        with bystanders.inside_directories(self.lab, arguments):
            done = self._run(*arguments, timeout=timeout)
        summary = done.stdout.partition("\n\n")[2] or done.stdout  # after the progress
        told = f"{summary}\n{done.stderr}".strip()
        assert done.returncode == expect, f"mesosctl {' '.join(arguments)} ended with {done.returncode}:\n{told}"
        return done

    def _run(self, *arguments: str, timeout: float = 900) -> subprocess.CompletedProcess[str]:
        if self._can_fork():
            mounts = self.site.mounts if self.site else None
            return forked.mesosctl(arguments, Path.cwd(), self.environment(), mounts=mounts, timeout=timeout)
        return subprocess.run(
            self.command(sys.executable, "-m", "mesosctl", *arguments),
            env=self.environment(),
            cwd=self.code,
            capture_output=True,
            text=True,
            timeout=timeout,
            stdin=subprocess.DEVNULL,
        )

    def _can_fork(self) -> bool:
        """Whether a fork may run the commands, which saves the time for importing mesosctl."""
        if self.code:
            return False
        if self.site:
            return True

        # A fork would bypass a subclass's wrapper, such as nsenter. Benchmarks must time the start of the program too.
        has_wrapper = bool(self.command())
        return not has_wrapper and "PYTEST_CURRENT_TEST" in os.environ

    def command(self, *words: str) -> list[str]:
        """The command line with which a program sees the site's name server and SSH settings."""
        return [*with_mounts(self.site.mounts), *words] if self.site else list(words)

    def environment(self) -> dict[str, str]:
        home = {"HOME": str(self.site.desk.folder)} if self.site else {}
        return {**os.environ, **home, "MESOSCTL_INVENTORY": str(self.inventory), "PROXY_PASSWORD": PASSWORD}

    def entry(self, host: str) -> str:
        """How the inventory lists a host."""
        return self.site.entries[host] if self.site else self.lab.host(host).address

    def ssh_settings(self) -> dict[str, Any]:
        """What the inventory's `ssh` needs to log in."""
        uses_sudo = self.site and self.site.layout.login is Login.SUDO
        return {"key": str(self.lab.key), **({"user": self.site.account, "sudo": True} if uses_sudo else {})}

    def report(self, *arguments: str, expect: int = 0) -> dict[str, Any]:
        """The JSON document of a command."""
        document: dict[str, Any] = json.loads(self.mesosctl(*arguments, "--output", "json", expect=expect).stdout)
        return document

    def status(self) -> dict[str, Any]:
        """What `status` says, whatever that is."""
        document: dict[str, Any] = json.loads(self._run("status", "--output", "json").stdout)
        return document

    def green_status(self) -> dict[str, Any]:
        """What `status` says as soon as the cluster is green: programs take a moment to reconnect after a restart."""
        return eventually(lambda: status if (status := self.status())["green"] else {}, explain=self.status_text)

    def status_text(self) -> str:
        """The same, for people."""
        done = self._run("status")
        return (done.stdout + done.stderr).strip()

    def broken(self, *arguments: str) -> Broken:
        """Host and test of what `verify` finds broken; its exit code must say the same."""
        done = self._run("verify", "--output", "json", *arguments)
        document = json.loads(done.stdout)
        assert not document["failures"], document["failures"]
        found = {(each["host"], each["test"]) for each in document["promises"] if each["status"] == "broken"}
        assert done.returncode == (ExitCode.FAILED if found else ExitCode.OK)
        assert document["ok"] is not bool(found)
        return found

    def comes_to_break(self, expected: Broken) -> None:
        """Wait until `verify` finds that broken, and nothing else: what is stopped takes a moment to be missed."""
        eventually(lambda: self.broken() == expected, explain=lambda: f"broken: {self.broken()}, not {expected}")

    def changed(self, *arguments: str) -> list[str]:
        """`host resource` for all that a run changed."""
        return with_status(self.report(*arguments), "changed")

    def edit(self, change: Callable[[dict[str, Any]], None]) -> None:
        """Change the inventory."""
        edit_inventory(self.inventory, change)

    def turn_off_defaults(self) -> None:
        """Make the inventory that of a cluster without passwords, limits or DNS names."""
        self.inventory.write_text(format_open_inventory(self.inventory.read_text()))

    def assign(self, **roles: str) -> None:
        """Give hosts of the inventory other roles, separated by spaces. A ZooKeeper's id is its host's number."""

        def change(document: dict[str, Any]) -> None:
            for name, words in roles.items():
                host = document["hosts"][name]
                host["roles"] = words.split()
                host.pop("zookeeper_id", None)
                if "zookeeper" in host["roles"]:
                    host["zookeeper_id"] = int(name[1:])

        self.edit(change)

    def sh(self, host: str, script: str) -> str:
        """The output of a script on a host, without SSH."""
        done = self.lab.exec(host, ["sh", "-c", script])
        assert done.returncode == 0, f"{host}: `{script}` ended with {done.returncode}: {done.stderr.decode().strip()}"
        return done.stdout.decode()

    def kill(self, host: str, service: str, signal: str = "KILL") -> None:
        """Send the program of a service a signal."""
        self.sh(host, f"systemctl kill --kill-whom=main --signal={signal} {service}")

    def modes(self) -> dict[str, str]:
        """What each ZooKeeper says of itself, "" for one that does not serve."""
        return {host: srvr_mode(self.lab.host(host).address) for host in ("h1", "h2", "h3")}

    def leader(self) -> str:
        return next(host for host, mode in self.modes().items() if mode == "leader")

    @contextmanager
    def client(self) -> Iterator[KazooClient]:
        """A ZooKeeper client whose session outlasts restarts of servers and elections."""
        retry = KazooRetry(max_tries=-1, delay=0.1, max_delay=1, deadline=300)
        client = KazooClient(self.servers(), timeout=40, connection_retry=retry, command_retry=retry)
        client.start(timeout=60)
        try:
            yield client
        finally:
            client.stop()
            client.close()

    def servers(self) -> str:
        """The connection string of the ensemble."""
        return ",".join(f"{self.lab.host(host).address}:2181" for host in ("h1", "h2", "h3"))


def with_status(report: dict[str, Any], status: str) -> list[str]:
    """`host resource` for all results of that status."""
    return [
        f"{name} {result['resource']}"
        for name, host in report["hosts"].items()
        for stage in host["stages"]
        for result in stage["results"]
        if result["status"] == status
    ]


def srvr_mode(address: str) -> str:
    """Ask a ZooKeeper server by its four-letter word, without any client library."""
    try:
        with socket.create_connection((address, 2181), timeout=2) as connection:
            connection.settimeout(10)
            connection.sendall(b"srvr")
            answer = b"".join(iter(lambda: connection.recv(4096), b"")).decode()
    except OSError:
        return ""
    return next((line.removeprefix("Mode: ") for line in answer.splitlines() if line.startswith("Mode: ")), "")


def page(url: str) -> str:
    """What is served there, "" where nothing answers."""
    try:
        with urllib.request.urlopen(url, timeout=5) as answer:
            body: bytes = answer.read()
            return body.decode()
    except OSError:
        return ""


@pytest.fixture(scope="session")
def open_cluster(state_home: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Five hosts that nothing was done to yet, and an inventory without passwords."""
    folder = tmp_path_factory.mktemp("open")
    with site_of("open", GATE["open"], 5, folder) as site:
        cluster = Cluster(site.lab, folder / "inventory.yaml", site=site)
        document = yaml.safe_load(site.lab.read_inventory()) | {"proxy": PROXY}
        for name, host in document["hosts"].items():
            host["address"] = cluster.entry(name)
            lab_proxy.install_fake_proxy(site.lab, name, PROXY_ADDRESS)
        cluster.inventory.write_text(format_open_inventory(document))
        yield cluster


@pytest.fixture(scope="session")
def cluster(open_cluster: Cluster) -> Cluster:
    """The same hosts, installed and started by the Ansible roles. All other labs are installed by `bootstrap`."""
    assert play(open_cluster, "--check")["h1"] > 5
    assert open_cluster.status()["masters"]["leaders"] == []

    assert play(open_cluster)["h1"] > 5
    return open_cluster
