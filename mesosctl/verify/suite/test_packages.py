"""The check of `mesosctl verify` for the OS packages that the inventory lists."""

from testinfra.host import Host

from mesosctl.model import Cluster
from mesosctl.model import Host as Node
from mesosctl.resources.program import read_compact_script
from mesosctl.verify.checks import check

TITLE = "Packages"


@check(when=lambda cluster: any(map(cluster.list_packages, cluster.hosts)))
def test_extra_packages(host: Host, node: Node, cluster: Cluster) -> None:
    """The packages that the inventory lists are installed"""
    manager = "apt" if host.exists("apt-get") else "dnf"
    script = read_compact_script("resources/site_packages.sh")
    script += f"for name in {' '.join(cluster.list_packages(node))}; do\n"
    script += f'[ -n "$(list_providers {manager} $name)" ] || echo $name; done'

    missing = host.check_output("sh -c %s", script).split()
    assert not missing, f"not installed: {', '.join(missing)}"
