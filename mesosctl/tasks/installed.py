"""Finds out how to reach a host's master and Marathon before they get the inventory's settings.

An edit may change a service's port, TLS or password. Queries that are built from the edited inventory would then get no
answer from a service that works.
"""

from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.facts.mesos import MARATHON_ACCESS_FLAGS
from mesosctl.model import Cluster
from mesosctl.tasks.common import configuration_directory
from mesosctl.tasks.mesos.security import DOWNGRADE

_MASTER_SWITCHES = ("authenticate_http_readonly", "LIBPROCESS_SSL_ENABLED", DOWNGRADE)
_MASTER_ADDRESS_FLAGS = ("port", "advertise_port", "hostname", "ip")


def with_installed_access(cluster: Cluster, facts: Facts | None) -> Cluster:
    """Return the cluster with the addresses, ports and protocols that are installed on the host with these facts.

    The result is good only for building queries that run on that host. They read the passwords from the host's files.
    """
    if not facts:
        return cluster

    master, marathon = facts.mesos.master, facts.mesos.marathon
    if master and "port" in master.flags:
        flags = {
            "credentials": f"file://{configuration_directory(cluster)}/credentials",
            **{name: master.flags.get(name, "") for name in _MASTER_SWITCHES},
            **{name: master.flags[name] for name in _MASTER_ADDRESS_FLAGS if name in master.flags},
        }
        cluster = replace(cluster, mesos=replace(cluster.mesos, master=replace(cluster.mesos.master, flags=flags)))

    if marathon and marathon.flags.get("http_port", "").isdigit():
        flags = {name: value for name, value in marathon.flags.items() if name in MARATHON_ACCESS_FLAGS}
        home = facts.mesos.marathon_login_home
        if home:
            flags["http_credentials"] = ""
        port = int(flags["http_port"])
        settings = replace(cluster.marathon, flags=flags, port=port, home=home or cluster.marathon.home)
        cluster = replace(cluster, marathon=settings)
    return cluster
