"""Machines for the tests of this folder, and `mesosctl` that steers them."""

import shlex
import shutil
import subprocess
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.cluster.conftest import Cluster
from tests.helpers.sites import unit_health
from tests.helpers.toolkit.without_defaults import turn_off_defaults
from tests.machines.image import image
from tests.machines.machine import LOGIN_TIMEOUT, Machine, machines


@dataclass
class Machines:
    """What a Cluster asks of its hosts."""

    all: dict[str, Machine]
    name: str

    @property
    def hosts(self) -> list[Machine]:
        return list(self.all.values())

    def host(self, name: str) -> Machine:
        return self.all[name]

    @property
    def key(self) -> Path:
        """The private key with which root logs in on every machine."""
        return next(iter(self.all.values())).image.key

    def exec(self, name: str, command: Sequence[str]) -> subprocess.CompletedProcess[bytes]:
        """Run a command as root on a machine, however it ends."""
        words = [*self.host(name).ssh_command(), shlex.join(command)]
        return subprocess.run(words, capture_output=True, stdin=subprocess.DEVNULL)


@dataclass
class Site(Cluster):
    """Machines, their inventory, and `mesosctl` as a user runs it."""

    lab: Machines  # type: ignore[assignment]

    def sh(self, host: str, script: str) -> str:
        return self.lab.host(host).sh(script)


SiteFactory = Callable[..., Site]


@pytest.fixture(scope="module")
def make_site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SiteFactory]:
    """Machines that run until the module's last test: `make_site({name: roles}, *kernel_arguments, **inventory)`.

    The inventory turns all defaults off, unless `has_defaults` is set.
    """
    with ExitStack() as stack:

        def make(roles: dict[str, list[str]], *kernel_arguments: str, has_defaults: bool = False, **keys: Any) -> Site:
            folder = tmp_path_factory.mktemp("machines")
            stack.callback(shutil.rmtree, folder)
            found = image()
            made = stack.enter_context(machines(list(roles), found, folder))
            with ThreadPoolExecutor() as pool:
                list(pool.map(lambda machine: machine.start(*kernel_arguments), made))
            inventory = folder / "inventory.yaml"
            hosts = {
                machine.name: {
                    "address": machine.address,
                    "roles": roles[machine.name],
                    "host_keys": [found.host_key],
                    **({"zookeeper_id": 1} if "zookeeper" in roles[machine.name] else {}),
                }
                for machine in made
            }
            document = {
                "name": folder.name,  # the machines of the next module get the same addresses
                "ssh": {"user": "root", "key": str(found.key), "connect_timeout": LOGIN_TIMEOUT},
                "hosts": hosts,
                **keys,
            }
            inventory.write_text(
                yaml.safe_dump(document if has_defaults else turn_off_defaults(document), sort_keys=False)
            )

            lab = Machines({machine.name: machine for machine in made}, folder.name)
            stack.callback(unit_health.assert_healthy, lab)
            return Site(lab, inventory)

        yield make
