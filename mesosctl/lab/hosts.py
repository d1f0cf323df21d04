"""A lab and what can be done to its hosts: run programs, cut and restore power, cut and restore the network.

Nothing is printed or cached: every call asks the Docker engine again.
"""

from __future__ import annotations

import json
import socket
import subprocess
import time
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from mesosctl.distribution.debian import Release
from mesosctl.errors import MesosctlError, UsageError
from mesosctl.lab.docker import DockerEngine, DockerError, archive
from mesosctl.lab.state import LabState
from mesosctl.support.atomic_files import write_atomically

START_TIMEOUT = 300.0
"""Seconds until a host must answer over SSH; 5 is usual."""
CUTS = "/etc/mesosctl-lab/cuts"
"""Addresses that a host drops all traffic from; the host's own `lab-cuts` reads it, also at boot."""


class LabError(MesosctlError):
    """A lab or one of its hosts does not work as it should."""


@dataclass(frozen=True, slots=True)
class LabHost:
    name: str
    address: str
    container: str
    running: bool
    """As of the look-up."""


@dataclass(frozen=True, slots=True)
class Lab:
    """A lab, as of the look-up."""

    name: str
    image: str
    """`plain` or `baked`."""
    hosts: tuple[LabHost, ...]
    docker: DockerEngine
    state: LabState
    release: str = Release.BOOKWORM
    """Debian release of its hosts, or the name of the user's image that they were made from."""

    @property
    def key(self) -> Path:
        """The private key that every host accepts for root, ops (sudo without password) and opw (sudo with)."""
        return self.state.key

    def copy_inventory(self, path: Path) -> None:
        """Write the lab's inventory to a file of the user's. Raises MesosctlError."""
        try:
            write_atomically(path, self.inventory_text())
        except OSError as error:
            raise MesosctlError(
                f"the lab is up, but its inventory cannot be written: {error.strerror}",
                where=str(path),
                fix=f"there is a copy in {self.state.inventory}",
            ) from error

    def inventory_text(self) -> str:
        """The inventory that `up` wrote. Raises LabError if `up` failed before that."""
        try:
            return self.state.inventory.read_text()
        except FileNotFoundError as error:
            raise LabError(
                "was not started completely",
                where=f"lab {self.name}",
                fix=f"remove it with: mesosctl lab down --name {self.name}",
            ) from error

    def host(self, name: str) -> LabHost:
        """The host of that name. Raises UsageError."""
        for host in self.hosts:
            if host.name == name:
                return host
        names = ", ".join(host.name for host in self.hosts)
        raise UsageError(f"the lab {self.name} has no host {name}", fix=f"its hosts: {names}")

    def exec(
        self, host: str, argv: Sequence[str], *, stdin: bytes | None = None, timeout: float = 600
    ) -> subprocess.CompletedProcess[bytes]:
        """Run a program as root on a host without SSH. `timeout` is in seconds."""
        return self.docker.exec(self.host(host).container, argv, stdin=stdin, timeout=timeout)

    def stop(self, *names: str) -> None:
        """Kill all processes of hosts, whose connections are closed. One that is off stays off."""
        each([self.host(name) for name in names], lambda host: self._if_running("kill", host))

    def cut_power(self, *names: str) -> None:
        """Stop hosts as a power cut does: the others notice nothing but silence."""
        mute = ("iptables", "--table", "raw", "--insert", "OUTPUT", "--jump", "DROP")
        each([self.host(name) for name in names], lambda host: self._if_running("exec", host, *mute))
        self.stop(*names)

    def start(self, *names: str) -> None:
        """Switch hosts on and wait until they answer over SSH. Addresses and cuts are as before.

        Raises LabError for a host that does not answer within START_TIMEOUT.
        """
        hosts = [self.host(name) for name in names]
        each(hosts, lambda host: self.docker.run("start", host.container))
        each(hosts, lambda host: wait_for_ssh(self.docker, host))

    def partition(self, left: Iterable[str], right: Iterable[str]) -> None:
        """Cut all traffic between every host of `left` and every host of `right`, until `heal`. More cuts add up."""
        near, far = {self.host(name) for name in left}, {self.host(name) for name in right}
        if both := near & far:
            raise UsageError(f"{min(host.name for host in both)} is on both sides of the partition")
        cuts = self.cuts()
        for host in near:
            cuts[host.name] = sorted({*cuts.get(host.name, ()), *(other.name for other in far)})
        for host in far:
            cuts[host.name] = sorted({*cuts.get(host.name, ()), *(other.name for other in near)})
        self._apply(near | far, cuts)

    def heal(self) -> None:
        """Remove all cuts of the lab."""
        self._apply(self.hosts, {})

    def cuts(self) -> dict[str, list[str]]:
        """The names of the hosts that each host is cut from."""
        cuts: dict[str, list[str]] = json.loads(self.state.cuts.read_text()) if self.state.cuts.exists() else {}
        return cuts

    def _apply(self, hosts: Iterable[LabHost], cuts: dict[str, list[str]]) -> None:
        """Make these the cuts of these hosts; a host that is off has them when it boots."""
        self.state.write(self.state.cuts, json.dumps(cuts))

        def apply(host: LabHost) -> None:
            addresses = [self.host(other).address for other in cuts.get(host.name, ())]
            content = "".join(f"{address}\n" for address in addresses)
            self.docker.run("cp", "-", f"{host.container}:/", stdin=archive({CUTS: content.encode()}))
            self._if_running("exec", host, "lab-cuts")

        each(hosts, apply)

    def _if_running(self, command: str, host: LabHost, *arguments: str) -> None:
        try:
            self.docker.run(command, host.container, *arguments)
        except DockerError as error:
            if "is not running" not in error.what:
                raise

    def ssh_command(self, host: str, *command: str, user: str = "root") -> list[str]:
        """The OpenSSH command line that logs in to a host, and accepts only its known key."""
        options = {
            "IdentityFile": self.key,
            "IdentitiesOnly": "yes",
            "UserKnownHostsFile": self.state.known_hosts,
            "StrictHostKeyChecking": "yes",
        }
        words = [word for name, value in options.items() for word in ("-o", f"{name}={value}")]
        return ["ssh", "-F", "none", *words, "-l", user, self.host(host).address, *command]


def each(hosts: Iterable[LabHost], action: Callable[[LabHost], object]) -> None:
    """Do something to all hosts at once. Raises the first error after all are done."""
    with ThreadPoolExecutor(max_workers=16) as pool:
        for future in [pool.submit(action, host) for host in hosts]:
            future.result()


def wait_for_ssh(docker: DockerEngine, host: LabHost) -> None:
    """Wait until all users can log in to a host. Raises LabError with the place of its log."""
    deadline = time.monotonic() + START_TIMEOUT
    while not _has_ssh(host.address):
        running = docker.run("inspect", "--format", "{{.State.Running}}", host.container) == "true"
        if not running or time.monotonic() > deadline:
            if running:
                what = f"is not responding over SSH after {START_TIMEOUT:.0f} s"
                raise LabError(what, where=host.name, fix=f"see why: docker exec {host.container} journalctl --boot")
            console = docker.run("logs", "--tail", "5", host.container)
            raise LabError("does not boot", where=host.name, fix=f"its console ends with: {console or '(nothing)'}")
        time.sleep(0.1)

    # Until the end of the boot only root may log in (pam_nologin).
    wait = ["timeout", f"{START_TIMEOUT:.0f}", "sh", "-c", "while [ -e /run/nologin ]; do sleep 0.1; done"]
    if docker.exec(host.container, wait, timeout=2 * START_TIMEOUT).returncode:
        raise LabError(
            f"has not finished its boot after {START_TIMEOUT:.0f} s, so only root can log in",
            where=host.name,
            fix=f"see why: docker exec {host.container} systemctl status systemd-user-sessions",
        )


def _has_ssh(address: str) -> bool:
    try:
        with socket.create_connection((address, 22), timeout=10) as connection:
            return connection.recv(4) == b"SSH-"
    except OSError:
        return False
