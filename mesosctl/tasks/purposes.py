"""The table of what each component does to a host, in the words that a plan shows to the user.

A resource gets its component's entry unless it has a `purpose` of its own. It needs its own if the entry would hide
something that the user must know before approving the plan: a key that gives access, or a setting of the system.
tests/unit/components/test_purposes.py checks that for every resource.
"""

from dataclasses import replace

from mesosctl.model.purpose import UNMENTIONED, Brief, Purpose, Topic


def _describe_configuration(program: str, short_name: str = "") -> Purpose:
    return Purpose(
        Topic.CLUSTER,
        f"configure {program}",
        f"remove the configuration of {program}",
        lists_commands=True,
        brief=Brief("configure", short_name or program),
    )


def _describe_installation(software: str) -> Purpose:
    return Purpose(Topic.SOFTWARE, f"install {software}", f"remove {software}", brief=Brief("install", software))


_ZOOKEEPER = _describe_configuration("ZooKeeper")
_MESOS = _describe_configuration("Mesos")
_MARATHON = _describe_configuration("Marathon")
_FIREWALL = Purpose(Topic.SYSTEM, "change the firewall", "remove mesosctl's firewall rules", lists_commands=True)

MESOS_FILE = replace(_MESOS, lists_commands=False)
"""The purpose of a command that only writes one more file of Mesos's configuration. A plan does not name it."""
MARATHON_FILE = replace(_MARATHON, lists_commands=False)
"""Like `MESOS_FILE`, for Marathon."""

PURPOSE_BY_COMPONENT = {
    "ssh_keys": Purpose(
        Topic.ACCESS,
        "prepare ~/.ssh and the SSH client",
        "remove the cluster's SSH settings",
        lists_commands=True,
        brief=UNMENTIONED,
    ),
    "lost_hosts": Purpose(Topic.SYSTEM, "block all traffic to the lost hosts", "stop blocking the lost hosts"),
    "hosts_file": Purpose(
        Topic.SYSTEM,
        "list the cluster's hosts in /etc/hosts",
        "remove the cluster's hosts from /etc/hosts",
        brief=Brief("set up", "/etc/hosts"),
    ),
    "firewall": _FIREWALL,
    "limits": Purpose(
        Topic.SYSTEM,
        "set every user's limits of open files and processes",
        "restore the limits of open files and processes",
        brief=Brief("set up", "every user's ulimits"),
    ),
    "needrestart": Purpose(
        Topic.SYSTEM,
        "keep needrestart from restarting the cluster's services",
        "remove the cluster's exemptions from needrestart",
        brief=Brief("set up", "exemptions from needrestart"),
    ),
    "selinux": Purpose(Topic.SYSTEM, "change SELinux", "restore the settings of SELinux", lists_commands=True),
    "proxy": Purpose(Topic.SYSTEM, "configure the proxy", "remove the proxy settings", lists_commands=True),
    "balancers": Purpose(
        Topic.SERVICES,
        "keep the distribution's haproxy or unbound service from starting",
        "allow the distribution's haproxy or unbound service to start",
        brief=UNMENTIONED,
    ),
    "tools": _describe_installation("missing tools"),
    "docker_repository": Purpose(
        Topic.SYSTEM, "add and trust Docker's package repository", "remove Docker's package repository"
    ),
    "docker": Purpose(Topic.SYSTEM, "configure Docker", "remove mesosctl's settings from Docker", lists_commands=True),
    "java": _describe_installation("Java"),
    "socat": _describe_installation("socat"),
    "zookeeper_package": _describe_installation("ZooKeeper"),
    "mesos_package": _describe_installation("Mesos and Marathon"),
    "task_ports": _FIREWALL,
    "extra_packages": _describe_installation("the inventory's packages"),
    "identity": Purpose(
        Topic.CLUSTER, "record which cluster the host belongs to", "delete the host's membership", brief=UNMENTIONED
    ),
    "zookeeper": _ZOOKEEPER,
    "new_roles": MESOS_FILE,
    "mesos": _MESOS,
    "mesos_service": _MESOS,
    "marathon": _MARATHON,
    "zookeeper_service": _ZOOKEEPER,
    "mesos_master_service": _MESOS,
    "names_service": _describe_configuration("service discovery (DNS names and VIPs)", "service discovery"),
    "mesos_agent_service": _MESOS,
    "mesos_releases": _describe_installation("Mesos and Marathon"),
    "marathon_service": _MARATHON,
    "ingress_service": _describe_configuration("the ingress"),
    "monitoring_service": _describe_configuration("monitoring"),
    "quotas": Purpose(Topic.CLUSTER, "set the limits and weights of frameworks"),
    "firewall_cleanup": _FIREWALL,
}

OUTCOME_BY_STAGE = {
    "record": "stored the list of the cluster's hosts",
    "bundle": "uploaded the bundle",
    "access": "set up SSH access",
    "prepare": "applied the system settings",
    "packages": "installed the software",
    "configure": "wrote the cluster's configuration",
    "zookeeper": "set up ZooKeeper",
    "masters": "set up the Mesos master",
    "names": "set up service discovery",
    "agents": "set up the Mesos agent",
    "marathons": "set up Marathon",
    "ingress": "set up the ingress",
    "monitoring": "set up monitoring",
    "cleanup": "removed obsolete firewall rules",
    "images": "loaded the bundle's Docker images",
}
"""What each stage has done to a new host. The progress display prints this instead of the stage's changes."""
