"""Machines of User-mode Linux on a network of their own: switched on, cut from power, rebooted by themselves.

Each is a process whose memory is a deleted file in /dev/shm and whose disk holds what differs from the image. A reboot
from within keeps the process. Needs root.
"""

import ipaddress
import os
import signal
import subprocess
import warnings
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from mesosctl.lab.docker import ensure_engine
from mesosctl.lab.image import ensure_nginx
from mesosctl.lab.machine import list_routed_networks
from mesosctl.lab.state import hold_machine_lock
from tests.helpers.waiting import wait_until_started
from tests.machines.image import Image
from tests.machines.kernel import find_kernel

MEMORY_MB = 1024
BOOT_TIMEOUT = 300.0
"""Seconds until a machine lets root log in; 30 is usual, and relabelling all its files takes two boots."""
LOGIN_TIMEOUT = 60
"""Seconds for a login. User-mode Linux traces every system call, so it is slow beside another lab."""
PROBE_TIMEOUT = 5
"""The same for a machine that may be off."""
NETWORKS = ipaddress.IPv4Network("172.29.0.0/16")
FIRST_ADDRESS = 11
SHARED_MEMORY = Path("/dev/shm")


class Machine:
    """One machine. It is off until `start`."""

    def __init__(self, name: str, address: str, image: Image, folder: Path, wire: str, gateway: str) -> None:
        self.name = name
        self.address = address
        self.gateway = gateway
        """The address at which it reaches the machine that runs the tests."""
        self.image = image
        self.console = folder / f"{name}.console"
        """What its kernel and systemd say, over all boots."""
        self._folder = folder
        self._wire = wire
        self._process: subprocess.Popen[bytes] | None = None
        self._arguments: Sequence[str] = ()
        self._memory_mb = MEMORY_MB

    def start(self, *arguments: str, memory_mb: int = MEMORY_MB) -> None:
        """Switch it on and wait until root can log in. `arguments` are the kernel's, for this and later reboots."""
        self._arguments, self._memory_mb = arguments, memory_mb
        kernel = find_kernel()
        mac_address = "02:00:" + ":".join(f"{int(part):02x}" for part in self.address.split("."))
        command = [
            *("taskset", "--cpu-list", str(self._choose_cpu())),
            str(kernel.program),
            f"mem={memory_mb}M",
            f"uml_dir={self._folder}",
            f"umid={self.name}",
            f"ubd0={self._folder / self.name}.disk,{self.image.path}",
            "root=/dev/ubda",
            "rw",
            *kernel.list_arguments(self._wire, mac_address),
            f"machine={self.name},{self.address},{self.gateway}",
            *("con=null", "con0=null,fd:2", "ssl=null"),
            *arguments,
        ]
        environment = {
            "PATH": os.environ["PATH"],
            "TMPDIR": str(SHARED_MEMORY),
            **kernel.prepare_environment(self._folder / f"{self.name}.so"),
        }
        with self.console.open("ab") as console:
            self._process = subprocess.Popen(
                command,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=console,
                start_new_session=True,
            )
        self._until_another_boot("")

    def cut_power(self) -> None:
        """End it at once; what it had not written to its disk is lost."""
        if self._process:
            with suppress(ProcessLookupError):
                os.killpg(self._process.pid, signal.SIGKILL)
            self._process.wait()
            self._process = None

    def power_off(self) -> None:
        """Let it shut down, and wait until it is off."""
        assert self._process
        self.ssh("systemctl --no-block poweroff")
        self._process.wait(BOOT_TIMEOUT)
        self.cut_power()

    def reboot(self) -> None:
        """Let it shut down and boot, and wait until root can log in again."""
        before = self.boot_id()
        self.ssh("systemctl --no-block reboot")
        try:
            self._until_another_boot(before)
        except AssertionError:
            if not self._has_aborted_between_boots():
                raise
            warnings.warn(f"User-mode Linux did not restart itself, so {self.name} is switched on", stacklevel=2)
            self.cut_power()
            self.start(*self._arguments, memory_mb=self._memory_mb)

    def boot_id(self) -> str:
        """The kernel's id of this boot; "" while it does not answer."""
        done = self.ssh("test ! -e /run/nologin && cat /proc/sys/kernel/random/boot_id", PROBE_TIMEOUT)
        return done.stdout.strip() if done.returncode == 0 else ""

    def sh(self, script: str) -> str:
        """The output of a script that root runs there; it must end well."""
        done = self.ssh(script)
        assert done.returncode == 0, f"{self.name}: {script}: {done.stderr}{done.stdout}"
        return done.stdout

    def ssh(self, script: str, timeout: int = LOGIN_TIMEOUT) -> subprocess.CompletedProcess[str]:
        """Run a script as root, however it ends."""
        command = [*self.ssh_command(timeout), script]
        return subprocess.run(command, capture_output=True, text=True, stdin=subprocess.DEVNULL)

    def load_nginx(self) -> None:
        """Give its Docker engine the local image `nginx`."""
        with hold_machine_lock("labs", lambda: None):
            docker = ensure_engine(lambda text: None)
            image = ensure_nginx(docker, lambda text: None)
        load = [*self.ssh_command(), f"docker load --quiet && docker tag {image} nginx"]
        with subprocess.Popen(docker.command("save", image), stdout=subprocess.PIPE) as save:
            subprocess.run(load, stdin=save.stdout, check=True)

    def ssh_command(self, timeout: int = LOGIN_TIMEOUT) -> list[str]:
        """The OpenSSH command line that logs in as root, with the machine's key pinned."""
        options = {
            "IdentityFile": self.image.key,
            "IdentitiesOnly": "yes",
            "UserKnownHostsFile": self.write_known_hosts(),
            "StrictHostKeyChecking": "yes",
            "ConnectTimeout": timeout,
            "ServerAliveInterval": timeout,
        }
        words = [word for name, value in options.items() for word in ("-o", f"{name}={value}")]
        return ["ssh", "-F", "none", *words, "-l", "root", self.address]

    def _choose_cpu(self) -> int:
        """Return the number of the CPU to which this machine is pinned.

        Each system call switches between two processes of User-mode Linux, which is faster on a single CPU.
        """
        cpus = sorted(os.sched_getaffinity(0))
        return cpus[int(ipaddress.IPv4Address(self.address)) % len(cpus)]

    def write_known_hosts(self) -> Path:
        """Write a known_hosts file with this machine's key, and return its path."""
        file = self._folder / f"{self.name}.known_hosts"
        if not file.exists():
            file.write_text(f"{self.address} {self.image.host_key}\n")
        return file

    def _has_aborted_between_boots(self) -> bool:
        """Return whether the system has shut down completely, and User-mode Linux has then crashed while restarting."""
        assert self._process
        has_shut_down = self.console.read_bytes().rstrip().endswith(b"reboot: Restarting system")
        return has_shut_down and self._process.returncode == -signal.SIGABRT

    def _until_another_boot(self, before: str) -> None:
        assert self._process
        wait_until_started(
            self._process,
            lambda: self.boot_id() not in {"", before},
            lambda: self.console.read_text(errors="replace")[-2000:],
            BOOT_TIMEOUT,
        )


@contextmanager
def machines(names: Sequence[str], image: Image, folder: Path) -> Iterator[list[Machine]]:
    """Machines that are off, one for each name, on a network that goes away with them."""
    bridge = f"uml{os.getpid()}"
    wires = [f"{bridge}-{number}" for number in range(len(names))]
    made: list[Machine] = []
    # Where a Docker engine guards what is forwarded, that is also between the ports of other bridges.
    passage = ["FORWARD", "-i", bridge, "-o", bridge, "-j", "ACCEPT"]
    try:
        subnet = _bridge(bridge)
        made += [
            Machine(name, str(subnet[FIRST_ADDRESS + number]), image, folder, wire, str(subnet[1]))
            for number, (name, wire) in enumerate(zip(names, wires, strict=True))
        ]
        subprocess.run(["iptables", "-I", *passage], check=True)
        for wire in wires:
            _ip("tuntap", "add", wire, "mode", "tap")
            _ip("link", "set", wire, "master", bridge, "up")
        yield made
    finally:
        for machine in made:
            machine.cut_power()
        subprocess.run(["iptables", "-D", *passage], check=False)
        for device in (*wires, bridge):
            subprocess.run(["ip", "link", "delete", device], check=False, capture_output=True)


def _bridge(name: str) -> ipaddress.IPv4Network:
    """Makes a bridge that has the first address of a subnet which this machine has no route to yet."""
    with hold_machine_lock("machines-network", lambda: None):
        used = list_routed_networks()
        subnet = next(net for net in NETWORKS.subnets(new_prefix=24) if not any(net.overlaps(each) for each in used))
        _ip("link", "add", name, "type", "bridge")
        _ip("address", "add", f"{subnet[1]}/24", "dev", name)
        _ip("link", "set", name, "up")
        return subnet


def _ip(*arguments: str) -> None:
    subprocess.run(["ip", *arguments], check=True)
