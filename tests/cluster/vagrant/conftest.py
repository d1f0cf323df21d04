"""Virtual machines for each Debian release, which Vagrant has yet to create."""

import shlex
import subprocess
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

import pytest
import yaml

from tests.cluster.vagrant import libvirt
from tests.cluster.vagrant_desk import NETWORK, Desk
from tests.helpers.tiers import needs

COMMAND_SECONDS = 3000
SHOW_CONDITION = """top -b -n 1 | head -n 20
cat /sys/devices/system/clocksource/clocksource0/current_clocksource
systemctl --failed --no-legend
journalctl --boot --no-pager --priority=warning --lines=100
journalctl --boot --no-pager --unit=marathon --lines=60
tail -n 60 /var/log/zookeeper/zookeeper.log /var/log/mesos/mesos-master.INFO
journalctl --boot --no-pager --grep=DENIED --lines=20"""
"""Tells an overloaded machine from one on which a service has failed or is denied something."""


class Machine(NamedTuple):
    name: str
    address: str


SERVER, AGENT = Machine("m1", f"{NETWORK}.11"), Machine("a1", f"{NETWORK}.21")


@dataclass
class Site:
    """The machines, and the desk from which they are steered. The first has the servers, and the last is the agent."""

    name: str
    """The Debian release."""
    hosts: Sequence[Machine]
    desk: Desk

    @property
    def agent(self) -> Machine:
        return self.hosts[-1]

    def type(self, line: str) -> str:
        """Run a command that must succeed, print it with its time and its output, and return the output."""
        started = time.monotonic()
        output = self.desk.type(line)
        print(f"\n$ {line}    # {self.name}, {time.monotonic() - started:.0f} s\n{output}", flush=True)
        return output

    def exec(self, host: str, command: Sequence[str]) -> subprocess.CompletedProcess[bytes]:
        """Run a command as root on a machine, however it ends."""
        [address] = (machine.address for machine in self.hosts if machine.name == host)
        options = [f"-oUserKnownHostsFile={self.desk.known_hosts}", "-oBatchMode=yes", "-oIdentitiesOnly=yes"]
        options += ["-oConnectTimeout=60", "-oServerAliveInterval=60"]
        login = ["-i", str(self.desk.home / ".vagrant.d/mesosctl_key"), f"vagrant@{address}"]
        words = ["ssh", "-F", "none", *options, *login, shlex.join(["sudo", *command])]
        return subprocess.run(words, capture_output=True, stdin=subprocess.DEVNULL)

    def sh(self, machine: Machine, script: str) -> str:
        """Return the output of a script that must succeed."""
        done = self.exec(machine.name, ["sh", "-c", script])
        assert done.returncode == 0, f"{machine.name}: {script}: {done.stderr.decode()}{done.stdout.decode()}"
        return done.stdout.decode().strip()

    def print_condition(self) -> None:
        for machine in self.hosts:
            done = self.exec(machine.name, ["sh", "-c", SHOW_CONDITION])
            print(f"\n{machine.name} after the failure:\n{done.stdout.decode()}{done.stderr.decode()}", flush=True)

    def cut_power(self) -> None:
        """Switch all machines off at once, and on again."""
        for action in ("destroy", "start"):
            for machine in self.hosts:
                libvirt.virsh(action, f"{self.desk.folder.name}_{machine.name}")


@pytest.fixture(scope="module", params=["bookworm", "trixie"])
def site(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """Debian 12 with two machines of the default size, or Debian 13 with one machine that has all roles."""
    needs.require("vagrant", "libvirtd", "qemu-system-x86_64")
    release, folder = request.param, tmp_path_factory.mktemp("vagrant")
    hosts = [SERVER, AGENT] if release == "bookworm" else [SERVER]
    # One emulated processor is too slow for all roles: ZooKeeper then misses its clients' heartbeats.
    size = {} if release == "bookworm" else {"MESOSCTL_VAGRANT_MEMORY": "4096", "MESOSCTL_VAGRANT_CPUS": "2"}
    desk = Desk(
        folder, seconds=COMMAND_SECONDS, VAGRANT_DEFAULT_PROVIDER="libvirt", MESOSCTL_VAGRANT_RELEASE=release, **size
    )

    box = libvirt.build_box(release)
    (desk.folder / "build").mkdir()
    (desk.folder / "build" / box.name).symlink_to(box)
    has_kvm = libvirt.boots_with_kvm(box, folder)
    print(f"The machines run with {'KVM' if has_kvm else 'emulation'}.")
    if not has_kvm:
        (desk.home / ".vagrant.d").mkdir()
        (desk.home / ".vagrant.d/Vagrantfile").write_text(libvirt.read_emulation_settings("ruby"))
    desk.write_inventory(
        masters=[f"{SERVER.name}={SERVER.address}"],
        zookeepers=[SERVER.name],
        agents=[f"{AGENT.name}={AGENT.address}" if AGENT in hosts else SERVER.name],
        ingresses=[SERVER.name],
        **({} if AGENT in hosts else {"monitors": [SERVER.name]}),
        **({} if has_kvm else yaml.safe_load(libvirt.read_emulation_settings("yaml"))),
    )

    with libvirt.running(folder, has_kvm=has_kvm):
        earlier_volumes = libvirt.list_volumes()
        made, earlier_failures = Site(release, hosts, desk), request.session.testsfailed
        try:
            yield made
            if request.session.testsfailed > earlier_failures:
                made.print_condition()
        finally:
            desk.run("vagrant", "destroy", "--force")
            # Vagrant keeps its copy of the box.
            for volume in libvirt.list_volumes() - earlier_volumes:
                if volume.startswith(f"{box.stem}_vagrant_box"):
                    libvirt.virsh("vol-delete", "--pool", "default", volume)
