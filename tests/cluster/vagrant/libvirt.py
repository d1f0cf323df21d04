"""The libvirt daemon, the project's box, and the choice between KVM and emulation."""

import os
import subprocess
import sys
import tarfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from mesosctl.lab import ImageKind
from tests.cluster.vagrant_desk import ROOT
from tests.conftest import temporary_lab
from tests.helpers.waiting import eventually

VIRSH = ("virsh", "--quiet", "--connect", "qemu:///system")
KVM_BOOT_SECONDS = 40
# A machine on which libvirt does not run by itself has neither its device permissions nor its control groups.
QEMU_SETTINGS = 'user = "root"\ngroup = "root"\nsecurity_driver = "none"\ncgroup_controllers = []\nnamespaces = []\n'
DAEMON_SETTINGS = 'auth_unix_ro = "none"\nauth_unix_rw = "none"\nunix_sock_rw_perms = "0700"\n'


def build_box(release: str) -> Path:
    """Build the box as the job does, and return its file."""
    # The lab keeps a Docker engine running.
    with temporary_lab("box", 1, ImageKind.PLAIN) as lab:
        engine = {"DOCKER_HOST": lab.docker.socket} if lab.docker.socket else {}
        command = [sys.executable, "-S", ROOT / "vagrant/build.py", "libvirt", release]
        subprocess.run(command, env=os.environ | engine, check=True)
    return ROOT / "build" / ("mesosctl-vagrant.box" if release == "bookworm" else f"mesosctl-vagrant-{release}.box")


def boots_with_kvm(box: Path, folder: Path) -> bool:
    """Return whether the box boots with KVM. Inside another virtual machine, /dev/kvm may exist and still hang."""
    with tarfile.open(box) as archive:
        archive.extract("box.img", folder)
    disk, console = folder / "box.img", folder / "console"
    console.touch()
    command = ["qemu-system-x86_64", "-accel", "kvm", "-cpu", "host", "-m", "512", "-nic", "none", "-display", "none"]
    command += ["-snapshot", "-drive", f"file={disk},if=virtio", "-serial", f"file:{console}"]

    with subprocess.Popen(command, stdin=subprocess.DEVNULL) as qemu:
        try:
            eventually(lambda: qemu.poll() is not None or b"login:" in console.read_bytes(), KVM_BOOT_SECONDS)
        except AssertionError:
            return False
        finally:
            qemu.kill()
            disk.unlink()
    return b"login:" in console.read_bytes()


def read_emulation_settings(language: str) -> str:
    """Return the Vagrantfile (`ruby`) or the inventory's lines (`yaml`) that the manual gives to users without KVM."""
    section = (ROOT / "vagrant/README.md").read_text().partition("## Use libvirt without KVM")[2]
    return section.partition(f"```{language}\n")[2].partition("```")[0]


def virsh(*arguments: str) -> str:
    return subprocess.run([*VIRSH, *arguments], check=True, stdout=subprocess.PIPE, text=True).stdout


def list_volumes() -> set[str]:
    """Return the disks in libvirt's default pool, which Vagrant creates when it first needs it."""
    listed = subprocess.run([*VIRSH, "vol-list", "default"], capture_output=True, text=True)
    return {line.split()[0] for line in listed.stdout.splitlines() if line.strip()}


@contextmanager
def running(folder: Path, *, has_kvm: bool) -> Iterator[None]:
    """Start libvirt's daemons for the block, unless they run already. Their settings in /etc stay as they are."""
    with ExitStack() as cleanup:
        if not _is_answering():
            (folder / "qemu.conf").write_text(QEMU_SETTINGS)
            (folder / "libvirtd.conf").write_text(DAEMON_SETTINGS)
            steps = [f"mount --bind {folder}/qemu.conf /etc/libvirt/qemu.conf"]
            # libvirt would try a broken KVM while it examines QEMU.
            steps += [] if has_kvm else ["{ [ ! -e /dev/kvm ] || mount --bind /dev/null /dev/kvm; }"]
            steps += [f"exec libvirtd --config {folder}/libvirtd.conf"]

            log = cleanup.enter_context((folder / "libvirt.log").open("w"))
            for command in (["virtlogd"], ["unshare", "--mount", "sh", "-c", " && ".join(steps)]):
                daemon = cleanup.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
                cleanup.callback(daemon.terminate)
            eventually(_is_answering, explain=(folder / "libvirt.log").read_text)
        yield


def _is_answering() -> bool:
    return subprocess.run([*VIRSH, "version"], capture_output=True).returncode == 0
