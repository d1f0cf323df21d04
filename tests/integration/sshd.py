"""Real sshd processes on loopback, each with its own configuration, keys and port, and users made for the test."""

import fcntl
import os
import shutil
import signal
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from mesosctl.model import Cluster, Host, Secret, Ssh
from tests.helpers import processes
from tests.helpers.ports import free_port
from tests.helpers.waiting import wait_for_port

SSHD = shutil.which("sshd", path="/usr/sbin:/usr/local/sbin:" + os.environ.get("PATH", ""))


def make_key(path: Path, *, kind: str = "ed25519", passphrase: str = "") -> Path:
    cheap = ["-a", "1", *(["-b", "2048"] if kind == "rsa" else [])]  # a default RSA key can take seconds
    subprocess.run(["ssh-keygen", "-q", "-t", kind, *cheap, "-N", passphrase, "-f", path], check=True)
    return path


class Sshd:
    """One sshd on 127.0.0.1. `folder` keeps its files; `authorized` are the public keys that may log in."""

    def __init__(
        self,
        folder: Path,
        *authorized: Path,
        host_key: str = "ed25519",
        options: str = "",
        pam_folder: Path | None = None,
    ) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self.folder = folder
        self.port = free_port()
        self.key = make_key(folder / "host_key", kind=host_key)
        (folder / "authorized").write_text("".join(key.with_name(key.name + ".pub").read_text() for key in authorized))
        self.options = options
        self._pam_folder = pam_folder
        """What this sshd sees in place of /etc/pam.d."""
        self._process: subprocess.Popen[bytes] | None = None
        self._stopping = threading.Lock()
        self.start()

    def start(self) -> None:
        config = self.folder / "sshd_config"
        # Of several values for an option sshd takes the first. With this level bash leaves ~/.bashrc alone: what a
        # developer has there may take long, or leave locks behind when the session is killed.
        config.write_text(
            f"{self.options}\nListenAddress 127.0.0.1:{self.port}\nHostKey {self.key}\nPidFile none\n"
            f"UsePAM no\nUseDNS no\nStrictModes no\nPermitRootLogin yes\nAuthorizedKeysFile none\n"
            f"AuthorizedKeysCommand /bin/cat {self.folder}/authorized\nAuthorizedKeysCommandUser root\n"
            f"MaxStartups 500:30:1000\nKbdInteractiveAuthentication no\nSetEnv SHLVL=2\n"
        )
        Path("/run/sshd").mkdir(exist_ok=True)
        command = [SSHD, "-D", "-e", "-f", config]
        if self._pam_folder:
            mount = 'mount --bind "$0" /etc/pam.d && exec "$@"'
            command = ["unshare", "--mount", "sh", "-c", mount, self._pam_folder, *command]
        with (self.folder / "log").open("ab") as log:
            self._process = subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True)
        wait_for_port(self.port)

    @property
    def public_key(self) -> str:
        return " ".join(self.key.with_name(self.key.name + ".pub").read_text().split()[:2])

    @property
    def log(self) -> str:
        return (self.folder / "log").read_text()

    def signal_sessions(self, number: int) -> None:
        """Send a signal to every process of the running sessions, not to the listener."""
        assert self._process is not None
        for pid in processes.descendants(self._process.pid):
            if "sshd" in processes.read(pid, "comm"):
                processes.kill(pid, number=number)

    def freeze(self) -> None:
        """Answer nothing from now on, as a host that has dropped off the network."""
        assert self._process is not None
        self._process.send_signal(signal.SIGSTOP)
        self.signal_sessions(signal.SIGSTOP)

    def stop(self) -> None:
        """Kill listener and sessions at once, as a power cut would."""
        with self._stopping:  # a test's timer and the end of the test may both stop it
            if self._process is not None:
                # A child that is forked after the search would survive, and keep the port open for a moment.
                self._process.send_signal(signal.SIGSTOP)
                processes.kill(*processes.descendants(self._process.pid), self._process.pid)
                self._process.wait()
                self._process = None

    def host(self, name: str, *, pinned: bool = True, **ssh: object) -> Host:
        """This sshd as a host of a cluster."""
        return Host(
            name=name,
            address="127.0.0.1",
            roles=frozenset(),
            ssh=Ssh(port=self.port, **ssh),  # type: ignore[arg-type]
            host_keys=(self.public_key,) if pinned else (),
        )


def make_cluster(state: Path, *hosts: Host) -> Cluster:
    return Cluster(name="test", hosts=hosts, path=Path("inventory.yaml"), state_dir=state)


def secret(value: str) -> Secret:
    return Secret("env:SECRET", value)


@contextmanager
def etc_locked() -> Iterator[None]:
    """For changing or copying /etc: the tools for accounts make temporary files and locks there."""
    descriptor = os.open("/etc", os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


@contextmanager
def user(name: str, password: str, sudoers: str = "", *, login_shell: str = "/bin/bash") -> Iterator[str]:
    """A user of this machine that goes away again. `sudoers`: what may follow its name there."""
    with etc_locked():
        subprocess.run(["userdel", "-rf", name], capture_output=True)
        subprocess.run(["useradd", "-m", "-s", login_shell, name], check=True)
        subprocess.run(["chpasswd"], input=f"{name}:{password}", text=True, check=True)
        rules = Path(f"/etc/sudoers.d/{name}")
        if sudoers:
            rules.touch(0o440)
            rules.write_text(sudoers.replace("USER", name) + "\n")
    try:
        yield name
    finally:
        with etc_locked():
            rules.unlink(missing_ok=True)
            subprocess.run(["userdel", "-rf", name], capture_output=True)
