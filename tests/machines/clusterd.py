"""Machines that can install a genuine package of Clusterd from a mirror on this machine."""

import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.helpers.sites import lab_proxy
from tests.helpers.sites.repositories import served, sign_debs
from tests.machines.conftest import Machines
from tests.machines.image import image
from tests.machines.machine import MEMORY_MB, machines

RESOURCES = {"cpus": 4, "mem": 1024, "disk": 1024}
"""What each agent offers. Such a machine has one processor, which is too little for the executors' shares."""


@dataclass
class ClusterdMachines(Machines):
    """Machines that are off until `start`, the URL of the mirror, and that of a proxy for Debian's own packages."""

    mirror: str
    proxy: str

    @property
    def distribution(self) -> dict[str, str]:
        """The inventory's key `distribution` that installs Clusterd from the mirror."""
        return {"name": "clusterd", "mirror": self.mirror, "gpg_key": f"{self.mirror}/Debian/key.asc"}

    def start(self, name: str, memory_mb: int = MEMORY_MB) -> None:
        """Switch a machine on, and let its apt use the proxy for everything but the mirror."""
        machine = self.host(name)
        machine.start(memory_mb=memory_mb)
        settings = f'Acquire::http::Proxy "{self.proxy}"; Acquire::http::Proxy::{machine.gateway} "DIRECT";'
        machine.sh(f"echo '{settings}' >/etc/apt/apt.conf.d/10site")


@contextmanager
def make_machines(package: Path, names: Sequence[str], folder: Path) -> Iterator[ClusterdMachines]:
    """Make the machines, and serve `package` to them with the folders of the maker's repository."""
    repository = folder / "mirror/Debian"
    repository.mkdir(parents=True)
    shutil.copy(package, repository)
    sign_debs(repository, "dists/bookworm", "main/binary-amd64/Packages")

    with (
        machines(names, image(), folder) as made,
        served(repository.parent, made[0].gateway) as mirror,
        lab_proxy.running(made[0].address, folder / "proxy") as proxy,
    ):
        yield ClusterdMachines({machine.name: machine for machine in made}, "clusterd", mirror, proxy.url)
