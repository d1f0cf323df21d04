"""mesosctl on a machine with another Python than its hosts have."""

import shlex
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from mesosctl.lab import ImageKind, Lab, Release
from tests.cluster.control_machines import install_python
from tests.conftest import temporary_lab
from tests.helpers.sites.open_inventory import format_open_inventory

pytestmark = pytest.mark.slow
SOURCE = Path(__file__).parents[3]
INSTALL = """
set -e
{python} -m venv /opt/mesosctl
/opt/mesosctl/bin/pip install -q /root/source
"""


def on(lab: Lab, program: str, stdin: bytes | None = None) -> str:
    """What a program says on the first host of a lab."""
    done = lab.exec("h1", ["sh", "-c", program], stdin=stdin)
    assert done.returncode == 0, (done.stdout + done.stderr).decode()
    return done.stdout.decode()


@pytest.fixture(scope="module")
def labs(state_home: None) -> Iterator[dict[Release, Lab]]:
    """A host of each release, and the way from one to the other."""
    with ExitStack() as stack:
        made = {each: stack.enter_context(temporary_lab(each, 1, ImageKind.PLAIN, each)) for each in reversed(Release)}
        ways = [
            (f"mesosctl-{other.name}", each.hosts[0].container)
            for each in made.values()
            for other in made.values()
            if each is not other
        ]
        docker = made[Release.TRIXIE].docker
        for network, container in ways:
            docker.run("network", "connect", network, container)
        yield made
        for network, container in ways:  # a network with a host of another lab cannot be removed
            docker.run("network", "disconnect", network, container)


@pytest.mark.parametrize(("local", "hosts"), [(Release.TRIXIE, Release.BOOKWORM), (Release.BOOKWORM, Release.TRIXIE)])
def test_a_control_machine_with_another_python(labs: dict[Release, Lab], local: Release, hosts: Release) -> None:
    here, there = labs[local], labs[hosts]
    files = subprocess.run(["git", "archive", "HEAD"], cwd=SOURCE, capture_output=True, check=True).stdout
    on(here, "mkdir -p /root/source && tar x -C /root/source", files)
    on(here, INSTALL.format(python=install_python(here, "h1")))
    on(here, "umask 077; cat >/root/key", there.key.read_bytes())
    inventory = format_open_inventory(there.read_inventory()).replace(str(there.key), "/root/key")
    on(here, "cat >/root/inventory.yaml", inventory.encode())
    for command in ("bootstrap --yes", "start-cluster", "verify"):
        on(here, f"/opt/mesosctl/bin/mesosctl {command} -i {shlex.quote('/root/inventory.yaml')}")
