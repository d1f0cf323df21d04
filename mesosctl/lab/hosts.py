"""The `Lab` class, which runs programs on a lab's hosts and simulates power and network failures.

`lifecycle.py` creates and finds labs. A "cut" is a firewall rule that blocks the traffic between two of the hosts.
"""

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
from mesosctl.lab.docker import DockerEngine, DockerError, make_tar_archive
from mesosctl.lab.state import LabState
from mesosctl.model.private_files import write_private
from mesosctl.support.atomic_files import write_atomically

START_TIMEOUT = 300.0
"""How many seconds a host may take until it answers over SSH. It usually takes 5."""
CUTS_FILE = "/etc/mesosctl-lab/cuts"
"""The file on each host that lists the addresses whose traffic the host drops.

The host's script `lab-cuts` turns this file into firewall rules. The script also runs at every boot.
"""


class LabError(MesosctlError):
    """A lab or one of its hosts does not work as it should."""


@dataclass(frozen=True, slots=True)
class LabHost:
    name: str
    address: str
    container: str
    running: bool
    """Whether the container was running when the lab was looked up."""


@dataclass(frozen=True, slots=True)
class Lab:
    """A lab, with its hosts as they were when it was looked up."""

    name: str
    image: str
    """The kind of the hosts' image: `plain` is a minimal server, and `baked` has the cluster's packages
    preinstalled.
    """
    hosts: tuple[LabHost, ...]
    docker: DockerEngine
    state: LabState
    release: str = Release.BOOKWORM
    """The hosts' operating system: a Debian release, or the name of a Docker image that the user has chosen."""

    @property
    def key(self) -> Path:
        """The private SSH key that every host accepts for the users root, `ops` and `opw`.

        The user `ops` may use sudo without a password, whereas `opw` needs a password.
        """
        return self.state.key

    def copy_inventory(self, path: Path) -> None:
        """Write a copy of the lab's inventory to `path`. Raises MesosctlError."""
        try:
            write_atomically(path, self.read_inventory())
        except OSError as error:
            raise MesosctlError(
                f"the lab is up, but its inventory cannot be written: {error.strerror}",
                where=str(path),
                fix=f"there is a copy in {self.state.inventory}",
            ) from error

    def read_inventory(self) -> str:
        """Return the text of the lab's inventory. Raises LabError if `mesosctl lab up` failed before writing it."""
        try:
            return self.state.inventory.read_text()
        except FileNotFoundError as error:
            raise LabError(
                "was not started completely",
                where=f"lab {self.name}",
                fix=f"remove it with: mesosctl lab down --name {self.name}",
            ) from error

    def host(self, name: str) -> LabHost:
        """Return the host with this name. Raises UsageError if there is none."""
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
        """Kill all processes of the named hosts, which closes their connections. Hosts that are off are skipped."""
        run_on_hosts([self.host(name) for name in names], lambda host: self._run_docker_if_running("kill", host))

    def cut_power(self, *names: str) -> None:
        """Stop hosts as a power cut would.

        Killing processes makes the kernel close their connections, which a power cut does not. So the hosts' outgoing
        packets are dropped first, and the other hosts see only silence.
        """
        drop_outgoing = ("iptables", "--table", "raw", "--insert", "OUTPUT", "--jump", "DROP")
        run_on_hosts(
            [self.host(name) for name in names], lambda host: self._run_docker_if_running("exec", host, *drop_outgoing)
        )
        self.stop(*names)

    def start(self, *names: str) -> None:
        """Switch hosts on, and wait until they answer over SSH. They keep their addresses and network cuts.

        Raises LabError for a host that does not answer within START_TIMEOUT.
        """
        hosts = [self.host(name) for name in names]
        run_on_hosts(hosts, lambda host: self.docker.run("start", host.container))
        run_on_hosts(hosts, lambda host: wait_for_ssh(self.docker, host))

    def partition(self, left: Iterable[str], right: Iterable[str]) -> None:
        """Block all traffic between the hosts in `left` and those in `right`, until `heal` is called.

        Earlier cuts stay in place.
        """
        left_hosts, right_hosts = {self.host(name) for name in left}, {self.host(name) for name in right}
        if on_both_sides := left_hosts & right_hosts:
            raise UsageError(f"{min(host.name for host in on_both_sides)} is on both sides of the partition")

        cuts = self.cuts()
        for host in left_hosts:
            cuts[host.name] = sorted({*cuts.get(host.name, ()), *(other.name for other in right_hosts)})
        for host in right_hosts:
            cuts[host.name] = sorted({*cuts.get(host.name, ()), *(other.name for other in left_hosts)})
        self._apply_cuts(left_hosts | right_hosts, cuts)

    def heal(self) -> None:
        """Remove all network cuts, so that all hosts reach each other again."""
        self._apply_cuts(self.hosts, {})

    def cuts(self) -> dict[str, list[str]]:
        """Return, for each host's name, the names of the hosts that it is cut off from."""
        cuts: dict[str, list[str]] = json.loads(self.state.cuts.read_text()) if self.state.cuts.exists() else {}
        return cuts

    def _apply_cuts(self, hosts: Iterable[LabHost], cuts: dict[str, list[str]]) -> None:
        """Store `cuts` as the lab's network cuts, and apply them on `hosts`.

        A host that is off applies the cuts at its next boot.
        """
        write_private(self.state.cuts, json.dumps(cuts))

        def apply(host: LabHost) -> None:
            addresses = [self.host(other).address for other in cuts.get(host.name, ())]
            content = "".join(f"{address}\n" for address in addresses)
            # `docker cp -` unpacks a tar archive from standard input into the container. It also works if the host is
            # off.
            self.docker.run("cp", "-", f"{host.container}:/", stdin=make_tar_archive({CUTS_FILE: content.encode()}))
            self._run_docker_if_running("exec", host, "lab-cuts")

        run_on_hosts(hosts, apply)

    def _run_docker_if_running(self, command: str, host: LabHost, *arguments: str) -> None:
        """Run `docker COMMAND CONTAINER ARGUMENTS…`, and ignore the error that the host's container is not running."""
        try:
            self.docker.run(command, host.container, *arguments)
        except DockerError as error:
            if "is not running" not in error.what:
                raise

    def ssh_command(self, host: str, *command: str, user: str = "root") -> list[str]:
        """Return the OpenSSH command line that logs in to a host and accepts only its known host key."""
        options = {
            "IdentityFile": self.key,
            "IdentitiesOnly": "yes",
            "UserKnownHostsFile": self.state.known_hosts,
            "StrictHostKeyChecking": "yes",
        }
        words = [word for name, value in options.items() for word in ("-o", f"{name}={value}")]
        return ["ssh", "-F", "none", *words, "-l", user, self.host(host).address, *command]


def run_on_hosts(hosts: Iterable[LabHost], action: Callable[[LabHost], object]) -> None:
    """Call `action` for all hosts in parallel. If any call fails, raise the first error after all calls have
    finished.
    """
    with ThreadPoolExecutor(max_workers=16) as pool:
        for future in [pool.submit(action, host) for host in hosts]:
            future.result()


def wait_for_ssh(docker: DockerEngine, host: LabHost) -> None:
    """Wait until all users can log in to a host over SSH.

    Raises LabError if the host stops or takes too long. The error quotes the end of the host's console, or says where
    to find the host's log.
    """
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

    # Until the end of the boot, the file /run/nologin exists, and pam_nologin lets only root log in.
    wait = ["timeout", f"{START_TIMEOUT:.0f}", "sh", "-c", "while [ -e /run/nologin ]; do sleep 0.1; done"]
    if docker.exec(host.container, wait, timeout=2 * START_TIMEOUT).returncode:
        raise LabError(
            f"has not finished its boot after {START_TIMEOUT:.0f} s, so only root can log in",
            where=host.name,
            fix=f"see why: docker exec {host.container} systemctl status systemd-user-sessions",
        )


def _has_ssh(address: str) -> bool:
    """Return whether an SSH server sends its greeting on port 22 of this address."""
    try:
        with socket.create_connection((address, 22), timeout=10) as connection:
            return connection.recv(4) == b"SSH-"
    except OSError:
        return False
