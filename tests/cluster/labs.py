"""Labs that live only as long as the tests of one module: the kernel carries few hosts at once."""

import ipaddress
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from mesosctl import lab
from mesosctl.lab import ImageKind, Lab
from tests.cluster.conftest import Cluster
from tests.conftest import LabFactory
from tests.helpers.releases import resolve_revision
from tests.helpers.sites import bystanders, unit_health
from tests.helpers.sites.open_inventory import format_open_inventory


@contextmanager
def cluster_of(
    make_lab: LabFactory, name: str, roles: dict[str, str], kind: ImageKind, folder: Path
) -> Iterator[Cluster]:
    """A lab with one host for each of `roles` (host name: roles with spaces between), and its inventory."""
    made = make_lab(name, len(roles), kind)
    try:
        yield cluster_on(made, roles, folder / "inventory.yaml")
        bystanders.assert_untouched()
        unit_health.assert_healthy(made)
    finally:
        lab.down(made.name)


def cluster_on(made: Lab, roles: dict[str, str], inventory: Path) -> Cluster:
    """The hosts of a lab with these roles, in a new inventory with all defaults off; nothing is done to them yet."""
    cluster = Cluster(made, inventory)
    cluster.inventory.write_text(format_open_inventory(made.read_inventory()))
    cluster.assign(**roles)
    return cluster


def initialized(made: Lab, roles: dict[str, str], inventory: Path, *options: str) -> Cluster:
    """These hosts of a lab in the inventory that `mesosctl init` writes, which is secured unless `options` say no."""
    return initialize(Cluster(made, inventory), roles, *options)


def initialize(cluster: Cluster, roles: dict[str, str], *options: str) -> Cluster:
    made, inventory = cluster.lab, cluster.inventory
    hosts = [f"{name}={cluster.entry(name)}" for name in roles]
    name = () if "--name" in options else ("--name", made.name)
    cluster.mesosctl("init", *name, "--output", str(inventory), *options, *hosts)
    cluster.edit(lambda document: document["ssh"].update(cluster.ssh_settings()))
    cluster.assign(**roles)
    cluster.mesosctl("hosts", "trust", "--yes")
    return cluster


def released(cluster: Cluster, revision: str, folder: Path) -> Cluster:
    """The same cluster, operated with mesosctl as it was at a released version or a Git revision."""
    return replace(cluster, code=code_of(revision, folder))


def code_of(revision: str, folder: Path) -> Path:
    """A new folder with the package as it was at a released version or a Git revision."""
    commit = resolve_revision(revision)
    code = folder / commit
    code.mkdir()
    archive = subprocess.check_output(["git", "archive", commit, "mesosctl"], cwd=Path(__file__).parents[2])
    subprocess.run(["tar", "-x", "-C", code], input=archive, check=True)
    return code


@contextmanager
def further_addresses(made: Lab) -> Iterator[list[str]]:
    """The only host of a lab cannot leave, so it gets two more addresses and stands in for the others of dry runs."""
    addresses = [str(ipaddress.ip_address(made.hosts[0].address) + step) for step in (1, 2)]

    def ip_address(verb: str) -> None:
        for address in addresses:
            made.exec("h1", ["ip", "address", verb, f"{address}/32", "dev", "eth0"]).check_returncode()

    ip_address("add")
    try:
        yield addresses
    finally:
        ip_address("delete")


def leftovers(cluster: Cluster, host: str) -> list[str]:
    """Temporary files that a run has left on a host."""
    return cluster.sh(host, "find /etc /opt /root /usr /var/lib -name '*.mesosctl-new*'").split()


@contextmanager
def full(cluster: Cluster, host: str, path: str, options: str) -> Iterator[None]:
    """A file system with no room left in the place of a folder, with what that held. Room is made at the end."""
    away = f"cp -a {path} /tmp/kept &&"
    back = f"&& cp -a /tmp/kept/. {path} && rm -r /tmp/kept"
    cluster.sh(host, f"mkdir -p {path} && {away} mount -t tmpfs -o {options} small {path} {back}")
    fill = f"cd {path}; for i in $(seq 300); do touch filler$i || break; done; cat /dev/zero >>filler1"
    cluster.lab.exec(host, ["sh", "-c", f"{fill}; [ -s filler1 ]"])
    try:
        yield
    finally:
        cluster.sh(host, f"rm -f {path}/filler* && {away} umount {path} {back}")
