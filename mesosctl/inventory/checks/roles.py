"""Checks that the hosts' roles make a working cluster, with a quorum of ZooKeeper servers and of masters."""

import ipaddress

from mesosctl.errors import Severity
from mesosctl.model import DeclaredCluster, Host, Role
from mesosctl.settings.reader import ANY, KeyPath, SettingsReader
from mesosctl.tasks.sections.monitoring import Monitoring


def check_missing_roles(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report a role that is in use, but needs another role that no host has.

    Agents and Marathon need a master. Marathon needs ZooKeeper. Several masters need ZooKeeper too.
    """
    zookeepers, masters, agents, marathons = (
        cluster.with_role(role) for role in (Role.ZOOKEEPER, Role.MASTER, Role.AGENT, Role.MARATHON)
    )
    role_keys = list_role_keys(cluster.hosts)

    if not masters:
        for role, hosts in (("agents", agents), ("Marathon", marathons)):
            if hosts:
                message = f"{role} without a master: no host has the role master"
                reader.report_at_path(("hosts", hosts[0].name, "roles"), message, involved=role_keys)

    if not zookeepers:
        if len(masters) > 1:
            message = f"{len(masters)} masters without ZooKeeper: no host has the role zookeeper"
            reader.report_at_path(("hosts", masters[1].name, "roles"), message, involved=role_keys)
        if marathons:
            message = "Marathon without ZooKeeper: no host has the role zookeeper"
            reader.report_at_path(("hosts", marathons[0].name, "roles"), message, involved=role_keys)


def check_zookeeper_ensemble(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report duplicate ZooKeeper ids, and warn of an even number of ZooKeeper servers.

    Four servers tolerate no more failures than three. Two servers may still be intended, as a temporary step between
    one server and three.
    """
    members = cluster.with_role(Role.ZOOKEEPER)
    ids: dict[int, Host] = {}
    for host in members:
        if host.zookeeper_id is None:
            continue
        first = ids.setdefault(host.zookeeper_id, host)
        if first is not host:
            reader.report_at_path(
                ("hosts", host.name, "zookeeper_id"),
                f"`{host.name}` and `{first.name}` have the same zookeeper_id {host.zookeeper_id}",
            )

    count = len(members)
    if members and count % 2 == 0:
        reader.report_at_path(
            ("hosts", members[-1].name, "roles"),
            f"{count} ZooKeeper servers survive the loss of {count // 2 - 1}, as {count - 1} would",
            involved=list_role_keys(cluster.hosts),
            severity=Severity.WARNING,
            expected="an odd number of hosts with the role zookeeper"
            + (", unless this is a step between one and three" if count == 2 else ""),
        )


def check_single_zookeeper(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Warn if there are enough masters to survive the loss of a host, but only one ZooKeeper server."""
    masters, servers = cluster.with_role(Role.MASTER), cluster.with_role(Role.ZOOKEEPER)
    if len(masters) >= 3 and len(servers) == 1:
        name = servers[0].name
        reader.report_at_path(
            ("zookeepers",) if reader.has_value(("zookeepers",)) else ("hosts", name, "roles"),
            f"{len(masters)} masters depend on a single ZooKeeper: if {name} fails, none of them can lead",
            involved=list_role_keys(cluster.hosts),
            severity=Severity.WARNING,
            expected="three hosts with the role zookeeper",
        )


def check_zookeeper_client_address(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report a `clientPortAddress` at which clients could not reach every ZooKeeper server.

    Masters and Marathon connect to each server at its host's address, and the setting is the same for all servers.
    """
    members = cluster.with_role(Role.ZOOKEEPER)
    try:
        address = ipaddress.ip_address(cluster.zookeeper.settings.get("clientPortAddress", "").strip("[]"))
    except ValueError:
        # The setting is absent or is a name. A name is fine, because each host may resolve it to its own address.
        return

    path = ("zookeeper", "settings", "clientPortAddress")
    if len(members) > 1 and not address.is_unspecified:
        message = f"all {len(members)} ZooKeeper servers would listen on {address}"
        expected = "a name that each host resolves to its own address, or none to listen on all"
        reader.report_at_path(path, message, involved=list_role_keys(cluster.hosts), expected=expected)
    elif address.is_loopback and any(host.address != str(address) for host in members):
        message = f"masters and Marathon connect to {members[0].address}, where ZooKeeper would not listen"
        reader.report_at_path(path, message, involved=list_role_keys(cluster.hosts), severity=Severity.WARNING)


def check_master_quorum(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report a quorum that is less than a majority of the masters, or greater than their number.

    Also warn of an even number of masters.
    """
    masters = cluster.with_role(Role.MASTER)
    count, quorum = len(masters), cluster.mesos.quorum
    if not masters:
        return

    if not count / 2 < quorum <= count:
        reason = "two halves could decide independently" if quorum <= count / 2 else "it can never be reached"
        reader.report_at_path(
            ("mesos", "quorum"),
            f"a quorum of {quorum} with {count} master{'s' if count > 1 else ''}: {reason}",
            involved=list_role_keys(cluster.hosts),
            expected=f"{count // 2 + 1}, or auto",
        )

    if count % 2 == 0:
        reader.report_at_path(
            ("hosts", masters[-1].name, "roles"),
            f"{count} masters survive the loss of {count // 2 - 1}, as {count - 1} would",
            involved=list_role_keys(cluster.hosts),
            severity=Severity.WARNING,
            expected="an odd number of hosts with the role master",
        )


def check_alerts(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report alerts that no host would send, and warn if several Alertmanagers would send duplicates."""
    if not cluster.settings(Monitoring).alerts.has_receivers:
        return
    path, senders = ("monitoring", "alerts"), len(cluster.with_role(Role.MONITORING))
    if not senders:
        message = "no alert would be sent, because no host has the role monitoring"
        reader.report_at_path(
            path, message, involved=list_role_keys(cluster.hosts), expected="that role on one or two hosts"
        )
    elif senders > 1 and not (cluster.secure and cluster.hardening.protect_monitoring):
        message = f"each alert will arrive {senders} times, because Alertmanagers talk to each other only with TLS"
        expected = "secure: true, and hardening.protect_monitoring: true"
        reader.report_at_path(path, message, severity=Severity.WARNING, expected=expected)


def list_role_keys(hosts: tuple[Host, ...]) -> tuple[KeyPath, ...]:
    """Return the paths of all hosts' `roles` keys, for the argument `involved`.

    Invalid hosts are missing from `hosts`. The additional path with the wildcard ANY covers those hosts.
    """
    return (("hosts", ANY), *(("hosts", host.name, "roles") for host in hosts))
