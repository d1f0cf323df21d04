"""Configures needrestart so that it does not restart the cluster's services.

From Ubuntu 24.04 on, needrestart restarts services after unattended upgrades. It does so on all hosts at about the same
time, which can cost ZooKeeper and the masters their quorum. With this configuration it still lists the services as
outdated.
"""

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import File, Resource
from mesosctl.tasks import components

TITLE = "needrestart"

PATH = "/etc/needrestart/conf.d/mesosctl.conf"
_HEAD = "# Written by mesosctl. These services restart one host at a time.\n"
_ON_EVERY_HOST = ("zookeeper", "mesos-master", "mesos-agent", "marathon")
"""The services that are listed on every host.

Any other service is listed only where it runs, so that adding a component does not change the file on all hosts.
"""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    if not facts.needrestart:
        return []
    services = {
        component.service for component in components.list_components(host) if not component.may_restart_unattended
    }
    patterns = [f"({'|'.join(_ON_EVERY_HOST)})", *sorted(services.difference(_ON_EVERY_HOST))]
    return [File(path=PATH, content=_HEAD + "".join(map(_format_exemption, patterns)))]


def _format_exemption(pattern: str) -> str:
    """Return the line of needrestart's Perl configuration that exempts the services which match a pattern."""
    return rf"$nrconf{{override_rc}}{{qr(^{pattern}\.service$)}} = 0;" + "\n"
