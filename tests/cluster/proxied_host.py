"""A cluster of one host behind a proxy, for tests of the files that mesosctl shares with other owners."""

from contextlib import contextmanager

from mesosctl.lab import ImageKind
from tests.cluster.conftest import Cluster
from tests.conftest import temporary_lab
from tests.helpers.sites import lab_proxy

LINE_TO_ADD = '"live-restore": true'


@contextmanager
def host_behind_proxy(name, folder):
    """Yield a cluster of one host that is not installed yet. Its inventory has only the defaults and a proxy."""
    with temporary_lab(name, 1, ImageKind.BAKED) as lab:
        address = lab.host("h1").address
        with lab_proxy.running(address, folder / "proxy") as proxy:
            cluster = Cluster(lab, folder / "inventory.yaml")
            cluster.inventory.write_text(
                f"name: {lab.name}\nmasters: [{address}]\nagents: [{address}]\nssh: {{key: {lab.key}}}\n"
                f"proxy: {{http: '{proxy.url}', https: '{proxy.url}'}}\n"
            )
            yield cluster


def read_agent_environment(cluster):
    return cluster.sh("h1", "tr '\\0' '\\n' </proc/$(systemctl show -p MainPID --value mesos-agent)/environ")


def unwrap(done):
    return " ".join((done.stdout + done.stderr).split())
