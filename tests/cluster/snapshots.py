"""Snapshots of a lab's hosts, as a hypervisor takes them. One from before the installation stands for a reinstall."""

import json
from collections.abc import Iterator
from contextlib import contextmanager

from mesosctl.lab import ImageKind, Lab
from mesosctl.lab.hosts import wait_for_ssh
from mesosctl.lab.lifecycle import _start_host_container
from tests.cluster.control_machines import sh
from tests.conftest import temporary_lab

KEPT = "/var/tmp/network-files.tar"
"""Docker gives a new container its own /etc/hosts, hostname and resolv.conf, whatever the image has."""


@contextmanager
def lab_with_snapshots(name: str, hosts: int) -> Iterator[Snapshots]:
    """The images can be deleted only after the hosts that run from them."""
    snapshots = None
    try:
        with temporary_lab(name, hosts, ImageKind.BAKED) as lab:
            snapshots = Snapshots(lab)
            yield snapshots
    finally:
        if snapshots and snapshots.images and snapshots.lab.docker.is_responding():
            snapshots.lab.docker.run("rmi", "--no-prune", *snapshots.images.values())


class Snapshots:
    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.images: dict[tuple[str, str], str] = {}

    def take(self, title: str, *names: str) -> None:
        for name in names:
            sh(self.lab, name, f"tar -C /etc -cf {KEPT} hosts hostname resolv.conf")
            self.images[title, name] = self.lab.docker.run("commit", self.lab.host(name).container).strip()

    def revert(self, title: str, *names: str) -> None:
        """Cut the power of these hosts, and boot them from the disks that they had."""
        lab, hosts = self.lab, [self.lab.host(name) for name in names]
        lab.stop(*names)

        for host in hosts:
            labels = json.loads(lab.docker.run("inspect", "--format={{json .Config.Labels}}", host.container))
            lab.docker.run("rm", "--force", host.container)
            _start_host_container(
                lab.docker, lab.name, host, labels, self.images[title, host.name], lab.state.ensure_public_key()
            )

        for host in hosts:
            wait_for_ssh(lab.docker, host)
            sh(lab, host.name, f"tar -C /etc -xf {KEPT}; rm {KEPT}")
