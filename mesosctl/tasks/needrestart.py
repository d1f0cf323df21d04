"""Keeps needrestart away from the cluster's services.

From Ubuntu 24.04 on it restarts services after unattended upgrades, on all hosts at about the same time, which can cost
ZooKeeper and the masters their quorum. It still lists them as outdated.
"""

from __future__ import annotations

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import File, Resource

TITLE = "needrestart"

PATH = "/etc/needrestart/conf.d/mesosctl.conf"
CONTENT = r"""# Written by mesosctl. These services restart one host at a time.
$nrconf{override_rc}{qr(^(zookeeper|mesos-master|mesos-agent|marathon)\.service$)} = 0;
"""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    return [File(path=PATH, content=CONTENT)] if facts.needrestart else []
