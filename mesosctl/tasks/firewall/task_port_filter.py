"""Installs the nftables rules that make an agent's task ports private, and the service that keeps them loaded.

Docker forwards a published port before the rules of firewalld or ufw see the packet. So these rules are in a table of
their own, which is evaluated before Docker rewrites the destination. It covers containers and plain processes alike.
Docker, firewalld and ufw leave that table alone. It only drops packets, so it admits nothing that they refuse.
"""

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.resources.types import Command, File, FileReverted, Resource, Service, ServiceRemoved
from mesosctl.support.addresses import is_address
from mesosctl.support.text import host_list
from mesosctl.tasks.common.notes import make_note
from mesosctl.tasks.common.packages import make_packages
from mesosctl.tasks.firewall import task_port_policy as policy
from mesosctl.templates import render

TITLE = "Private task ports"

SERVICE = "mesos-task-ports"
UNIT = f"/etc/systemd/system/{SERVICE}.service"
RULES = f"/etc/{SERVICE}.nft"
PACKAGE = "nftables"
TABLE = "mesosctl_task_ports"
HAS_TABLE = f"nft list table inet {TABLE} >/dev/null 2>&1"
HAS_RULES = f"[ $(nft list table inet {TABLE} 2>/dev/null | grep -cE 'elements =| jump | drop') -ge 6 ]"
"""Succeeds if the table has its three sets, its two jumps and the rule that drops. A flush can leave an empty table."""
_DELETE_TABLE = f"nft delete table inet {TABLE}"
_NOTE = "note about the task ports"
_REMOVAL = "remove the rules that keep the tasks' ports private"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the rules and their service if the host's task ports are to be private, and otherwise their removal."""
    if not policy.should_be_private(cluster, host, facts):
        return _build_removal(facts)

    ports = policy.format_ranges(policy.list_private_ranges(cluster, host))
    if obstacle := policy.describe_obstacle(cluster, facts):
        warning = f"the task ports {ports} are open to everybody unless you block them yourself, because {obstacle}"
        return [*_build_removal(facts), make_note(_NOTE, warning)]

    action = f"admit only {policy.describe_admitted(cluster)} to the task ports {ports}"
    purpose = Purpose(Topic.ACCESS, action, _REMOVAL, covers_own_files=True)
    unit = render(UNIT, cluster=cluster.name, table=TABLE, rules=RULES)
    packages = [make_packages(cluster, facts, PACKAGE, may_go_early=True)] if facts.package_manager else []
    return [
        *packages,
        *_warn_of_unresolved_hosts(cluster),
        File(path=RULES, content=render_rules(cluster, host), notify=(SERVICE,), purpose=purpose),
        File(path=UNIT, content=unit, notify=(SERVICE,), purpose=purpose),
        # The service leaves the table behind when it stops, so that a restart opens no port. `reset` deletes it here.
        Command(
            name=f"nftables table {TABLE}",
            check=HAS_RULES,
            apply=f"nft -f {RULES}",
            revert=_DELETE_TABLE,
            revert_if=HAS_TABLE,
            purpose=purpose,
        ),
        Service(name=SERVICE, ready=HAS_TABLE),
    ]


def render_rules(cluster: Cluster, host: Host) -> str:
    """Return the file for `nft -f` that replaces the table on this host."""
    networks = policy.list_admitted_networks(cluster)
    return render(
        RULES,
        table=TABLE,
        ports=tuple(policy.format_ranges([part]) for part in policy.list_private_ranges(cluster, host)),
        ipv4_networks=tuple(network for network in networks if ":" not in network),
        ipv6_networks=tuple(network for network in networks if ":" in network),
    )


def _warn_of_unresolved_hosts(cluster: Cluster) -> list[Resource]:
    """Return a note about the hosts that the rules cannot list, because only their names are known."""
    names = [host.name for host in cluster.hosts if not is_address(host.ip)]
    if not names:
        return []
    warning = (
        f"the task ports do not admit {host_list(names, 60)} from a public address, because that is unknown; "
        "bootstrap those hosts too, or add their addresses to task_ports.allowed_networks"
    )
    return [make_note(_NOTE, warning)]


def _build_removal(facts: Facts) -> list[Resource]:
    """Return the resources that remove the service, the table and the files, if the host has them."""
    if not (facts.firewall.has_task_port_rules or SERVICE in facts.enabled):
        return []
    purpose = Purpose(Topic.ACCESS, _REMOVAL, _REMOVAL, covers_own_files=True)
    return [
        ServiceRemoved(name=SERVICE, manager=facts.init),
        Command(name=f"no nftables table {TABLE}", check=f"! {HAS_TABLE}", apply=_DELETE_TABLE, purpose=purpose),
        FileReverted(path=UNIT, purpose=purpose),
        # This file goes last, because it tells the next run that an interrupted removal is unfinished.
        FileReverted(path=RULES, purpose=purpose),
    ]
