"""Checks that the values of an inventory fit together, after each value has been found valid by itself.

`check_cluster` runs all checks. A check raises nothing. It calls `reader.report_at_path` with the path of the key at
fault, such as `("mesos", "quorum")`, so that the message can show the key's line. The argument `involved` lists the
other keys that the problem depends on. If one of those keys is already invalid, the reader drops the new report, so
that one mistake causes one message.

A host has up to three addresses:

    host.entry         the name or address by which the inventory lists the host
    host.address       where the other hosts reach the host
    host.ssh.address   if set, where SSH connects instead of `host.entry`
"""

from __future__ import annotations

import ipaddress
import re
from collections import Counter
from collections.abc import Mapping
from contextlib import suppress

from mesosctl.errors import Severity
from mesosctl.inventory import host_settings, ports
from mesosctl.inventory.editions import LONGEST_TASK_USER
from mesosctl.model import DeclaredCluster, Host, Role
from mesosctl.model.distribution import Capability, Clusterd, MesosKind
from mesosctl.model.vault import OPERATOR
from mesosctl.settings.flag_values import (
    CLUSTERD_FLAGS,
    ISOLATORS,
    find_unsupported_flags,
    load_marathon_flags,
    uses_cgroup_isolator,
)
from mesosctl.settings.problem import find_closest_match
from mesosctl.settings.reader import ANY, KeyPath, SettingsReader
from mesosctl.support.addresses import is_loopback
from mesosctl.tasks.sections.ingress import Ingress
from mesosctl.tasks.sections.monitoring import Monitoring

_VOLATILE_DIRECTORIES = ("/tmp", "/run", "/var/run", "/dev/shm")
"""Directories that a reboot empties."""
_VITAL_DIRECTORIES = (
    "/bin",
    "/dev",
    "/etc",
    "/lib",
    "/lib64",
    "/proc",
    "/root",
    "/run",
    "/sbin",
    "/sys",
    "/usr",
    "/var",
    "/var/lib",
)
"""Directories that the host itself needs.

mesosctl makes each service's user the owner of that service's directory. If a service used one of these directories,
the change of owner would break the host.
"""
_SHARED_DIRECTORIES = ("/boot", "/home", "/opt", "/tmp", "/usr/lib", "/usr/local", "/var/cache", "/var/log", "/var/tmp")
"""Other directories of the operating system. Many programs share them, so no service should use one as its own."""
_PER_HOST_FLAGS = ("advertise_ip", "hostname", "ip", "ip6")
"""Flags that must differ from host to host."""
_SHELL_VARIABLE = re.compile(r"\$\{|^\$[A-Za-z_]")
"""Matches `${NAME}` and a leading `$NAME`. Any other `$` may be part of a real user name, such as `host$`."""


def check_cluster(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Run all checks, and report their errors and warnings to the reader."""
    if not cluster.hosts:
        message = "the cluster has no hosts"
        expected = "lists such as `masters: [10.0.0.11]` and `agents: [10.0.0.21]`, or `hosts` with their roles"
        reader.report_at_path(("hosts",), message, involved=_list_role_keys(()), expected=expected)
        return

    _check_host_names(cluster, reader)
    _check_distinct_addresses(cluster, reader)
    _check_distinct_ssh_addresses(cluster, reader)
    _check_ipv6(cluster, reader)
    _check_lost_hosts(cluster, reader)
    _check_ssh_users(cluster, reader)
    _check_root_access(cluster, reader)
    _check_missing_roles(cluster, reader)

    # These modules are imported only when needed, because every command reads an inventory and should start quickly.
    if cluster.with_role(Role.INGRESS):
        from mesosctl.inventory import ingress

        ingress.check_ingress_settings(cluster, reader)
    if cluster.names.enabled and cluster.with_role(Role.AGENT):
        from mesosctl.inventory import names

        names.check(cluster, reader)
    if cluster.marathon.limits or cluster.mesos.master.limits:
        from mesosctl.inventory import input_limits

        input_limits.check(cluster, reader)

    _check_alerts(cluster, reader)
    _check_zookeeper_ensemble(cluster, reader)
    _check_single_zookeeper(cluster, reader)
    _check_zookeeper_client_address(cluster, reader)
    _check_master_quorum(cluster, reader)
    _check_zookeeper_credentials(cluster, reader)
    _check_paths(cluster, reader)
    _check_system_directories(cluster, reader)
    _check_disks(cluster, reader)
    host_settings.check_host_settings(cluster, reader)

    _check_per_host_flags(cluster, reader)
    _check_clusterd(cluster, reader)
    _check_marathon_flags(cluster, reader)
    _check_ignored_flags(cluster, reader)
    for section, flags in _collect_agent_flags(cluster).items():
        _check_isolators(cluster, section, flags, reader)
        _check_clusterd_memory_isolator(cluster, section, flags, reader)
        _check_task_variables(cluster, section, flags, reader)
    _check_volume_retention(cluster, reader)
    _check_task_limits(cluster, reader)
    _check_bundled_runtime_options(cluster, reader)

    _check_marathon_principal(cluster, reader)
    _check_authentication(cluster, reader)
    _check_operator_password(cluster, reader)
    _check_group_users(cluster, reader)
    _check_task_separation(cluster, reader)
    _check_registry_logins(cluster, reader)
    _check_container_proxy(cluster, reader)
    ports.check_ports(cluster, reader)


def _check_host_names(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report hosts whose names differ only in case, and a host whose address is the name of another host."""
    names: dict[str, Host] = {}
    for host in cluster.hosts:
        first = names.setdefault(host.name.lower(), host)
        if first is not host:
            reader.report_at_path(("hosts", host.name), f"`{host.name}` and `{first.name}` are the same name")

    for host in cluster.hosts:
        other = names.get(host.entry.lower())
        if other and other.name != host.name and other.entry != host.entry:
            reader.report_at_path(
                ("hosts", host.name, "address"),
                f"the address of `{host.name}` is the name of another host, which has the address {other.entry}",
                involved=(("hosts", other.name, "address"),),
            )


def _check_distinct_addresses(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report hosts that are listed with the same address. If their SSH ports differ, this is only a warning."""
    seen: dict[str, Host] = {}
    for host in cluster.hosts:
        first = seen.setdefault(host.entry.lower(), host)
        if first is host:
            continue
        same_port = first.ssh.port == host.ssh.port
        reader.report_at_path(
            ("hosts", host.name, "address"),
            f"`{host.name}` and `{first.name}` have the same address {host.entry}"
            + ("" if same_port else "; only their SSH ports differ"),
            involved=(("hosts", first.name, "address"), ("hosts", host.name, "ssh", "port")),
            severity=Severity.ERROR if same_port else Severity.WARNING,
        )


def _check_distinct_ssh_addresses(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report hosts that are listed with different addresses, but that SSH would reach at the same address and port."""
    seen: dict[tuple[object, ...], Host] = {}
    for host in cluster.hosts:
        ssh = host.ssh
        first = seen.setdefault(((ssh.address or host.entry).lower(), ssh.port, ssh.jump, ssh.config), host)
        if first.entry.lower() != host.entry.lower():
            reader.report_at_path(
                ("hosts", host.name, "ssh", "address"),
                f"SSH would reach `{host.name}` and `{first.name}` at the same address, {ssh.address or host.entry}",
                involved=(("ssh", "address"), ("hosts", first.name, "ssh", "address")),
                expected="a different ssh.address for each host",
            )


def _check_ipv6(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    hosts = [host for host in cluster.hosts if ":" in host.address and host.roles & {Role.MASTER, Role.AGENT}]
    if hosts and not cluster.can(Capability.IPV6):
        reader.report_at_path(
            ("hosts", hosts[0].name, "address"),
            "masters and agents of Apache Mesos and Clusterd listen only on IPv4 addresses",
            involved=(("distribution",),),
            expected="an IPv4 address, or the bundled runtime",
            severity=Severity.WARNING,
        )


def _check_lost_hosts(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report a current host whose address is listed in `lost_hosts`. That key is only for former hosts."""
    for host in cluster.hosts:
        if host.entry in cluster.lost_hosts:
            message = f"`{host.name}` has the address {host.entry}, which is listed in lost_hosts"
            reader.report_at_path(
                ("lost_hosts",),
                message,
                involved=(("hosts", host.name, "address"),),
                expected="the addresses of former hosts only",
            )


def _check_ssh_users(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Warn if an SSH user is written as an environment variable, because mesosctl does not expand it."""
    for host in cluster.hosts:
        if _SHELL_VARIABLE.search(host.ssh.user):
            reader.report_at_path(
                ports.locate_ssh_setting(host, "user", reader),
                f"mesosctl does not expand variables in the SSH user `{host.ssh.user}`",
                severity=Severity.WARNING,
                expected="the user name itself, or no user here and a `User` line in your SSH configuration",
            )


def _check_root_access(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report a host on which the SSH user cannot become root, and a sudo password that would not be used."""
    for host in cluster.hosts:
        involved = (("ssh", "sudo"), ("hosts", host.name, "ssh", "sudo"), ("ssh", "user"))
        if host.ssh.user != "root" and not host.ssh.sudo:
            reader.report_at_path(
                ports.locate_ssh_setting(host, "user", reader),
                f"the user {host.ssh.user} cannot become root",
                involved=involved,
                expected="sudo: true, or the user root",
            )
        elif host.ssh.sudo_password and not host.ssh.sudo:
            reader.report_at_path(
                ports.locate_ssh_setting(host, "sudo_password", reader),
                "a sudo password is set, but sudo is off",
                involved=involved,
                severity=Severity.WARNING,
                expected="sudo: true",
            )


def _check_missing_roles(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report a role that is in use, but needs another role that no host has.

    Agents and Marathon need a master. Marathon needs ZooKeeper. Several masters need ZooKeeper too.
    """
    zookeepers, masters, agents, marathons = (
        cluster.with_role(role) for role in (Role.ZOOKEEPER, Role.MASTER, Role.AGENT, Role.MARATHON)
    )
    role_keys = _list_role_keys(cluster.hosts)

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


def _check_zookeeper_ensemble(cluster: DeclaredCluster, reader: SettingsReader) -> None:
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
            involved=_list_role_keys(cluster.hosts),
            severity=Severity.WARNING,
            expected="an odd number of hosts with the role zookeeper"
            + (", unless this is a step between one and three" if count == 2 else ""),
        )


def _check_single_zookeeper(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Warn if there are enough masters to survive the loss of a host, but only one ZooKeeper server."""
    masters, servers = cluster.with_role(Role.MASTER), cluster.with_role(Role.ZOOKEEPER)
    if len(masters) >= 3 and len(servers) == 1:
        name = servers[0].name
        reader.report_at_path(
            ("zookeepers",) if reader.has_value(("zookeepers",)) else ("hosts", name, "roles"),
            f"{len(masters)} masters depend on a single ZooKeeper: if {name} fails, none of them can lead",
            involved=_list_role_keys(cluster.hosts),
            severity=Severity.WARNING,
            expected="three hosts with the role zookeeper",
        )


def _check_zookeeper_client_address(cluster: DeclaredCluster, reader: SettingsReader) -> None:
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
        reader.report_at_path(path, message, involved=_list_role_keys(cluster.hosts), expected=expected)
    elif address.is_loopback and any(host.address != str(address) for host in members):
        message = f"masters and Marathon connect to {members[0].address}, where ZooKeeper would not listen"
        reader.report_at_path(path, message, involved=_list_role_keys(cluster.hosts), severity=Severity.WARNING)


def _check_master_quorum(cluster: DeclaredCluster, reader: SettingsReader) -> None:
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
            involved=_list_role_keys(cluster.hosts),
            expected=f"{count // 2 + 1}, or auto",
        )

    if count % 2 == 0:
        reader.report_at_path(
            ("hosts", masters[-1].name, "roles"),
            f"{count} masters survive the loss of {count // 2 - 1}, as {count - 1} would",
            involved=_list_role_keys(cluster.hosts),
            severity=Severity.WARNING,
            expected="an odd number of hosts with the role master",
        )


def _check_zookeeper_credentials(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    credentials = cluster.zookeeper.credentials
    if credentials is None:
        return
    for key, value in (("username", credentials.username), ("password", credentials.password.value or "")):
        if any(character in "@/:" for character in value):
            reader.report_at_path(
                ("zookeeper", "credentials", key),
                f"the {key} cannot be written in a zk:// URL",
                expected="none of the characters `@`, `/` and `:`",
            )


def _collect_work_dirs(cluster: DeclaredCluster) -> dict[KeyPath, str]:
    """Return the work directories of the agents, each keyed by the path of the inventory key that sets it.

    An agent's setting comes from `mesos.agent`, unless a section of `host_settings` overrides it for that host.
    `host.origin(NAME)` returns the path of the key from which a host gets the setting NAME.
    """
    host_specific = {host.origin("work_dir"): host.work_dir for host in cluster.hosts if host.work_dir}
    return {("mesos", "agent", "work_dir"): cluster.mesos.agent.work_dir, **host_specific}


def _collect_agent_flags(cluster: DeclaredCluster) -> dict[KeyPath, dict[str, str]]:
    """Return the agents' flags, grouped by the path of the inventory section that sets them."""
    sections: dict[KeyPath, dict[str, str]] = {("mesos", "agent"): dict(cluster.mesos.agent.flags)}
    for host in cluster.hosts:
        for flag, value in host.flags.items():
            section = host.origin("flags", flag)[:-2]  # The key's path is (*section, "flags", flag).
            sections.setdefault(section, {})[flag] = value
    return sections


def _check_paths(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report a work directory or a ZooKeeper path that two services would share, and data that a reboot would erase."""
    master_key = ("mesos", "master", "work_dir")
    for host in cluster.with_role(Role.MASTER):
        if host.has(Role.AGENT) and cluster.mesos.master.work_dir == cluster.agent(host).work_dir:
            agent_key = host.origin("work_dir")
            message = "master and agent of one host would share their work_dir"
            reader.report_at_path(
                agent_key if reader.has_value(agent_key) else master_key, message, involved=(master_key, agent_key)
            )

    if cluster.mesos.zk_path == cluster.marathon.zk_path and cluster.with_role(Role.MARATHON):
        marathon_key = ("marathon", "zk_path")
        mesos_key = ("mesos", "zk_path")
        message = "Mesos and Marathon would share a path in ZooKeeper"
        reader.report_at_path(
            marathon_key if reader.has_value(marathon_key) else mesos_key, message, involved=(marathon_key, mesos_key)
        )

    for path, directory in (
        (master_key, cluster.mesos.master.work_dir),
        *_collect_work_dirs(cluster).items(),
        (("zookeeper", "data_dir"), cluster.zookeeper.data_dir),
        (("zookeeper", "data_log_dir"), cluster.zookeeper.data_log_dir or ""),
    ):
        if any(directory == volatile or directory.startswith(volatile + "/") for volatile in _VOLATILE_DIRECTORIES):
            message = f"{directory} is emptied by a reboot, but its contents must survive one"
            reader.report_at_path(path, message, severity=Severity.WARNING, expected="a directory such as /var/lib/…")


def _check_alerts(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report alerts that no host would send, and warn if several Alertmanagers would send duplicates."""
    if not cluster.settings(Monitoring).alerts.has_receivers:
        return
    path, senders = ("monitoring", "alerts"), len(cluster.with_role(Role.MONITORING))
    if not senders:
        message = "no alert would be sent, because no host has the role monitoring"
        reader.report_at_path(
            path, message, involved=_list_role_keys(cluster.hosts), expected="that role on one or two hosts"
        )
    elif senders > 1 and not (cluster.secure and cluster.hardening.protect_monitoring):
        message = f"each alert will arrive {senders} times, because Alertmanagers talk to each other only with TLS"
        expected = "secure: true, and hardening.protect_monitoring: true"
        reader.report_at_path(path, message, severity=Severity.WARNING, expected=expected)


def _list_service_directories(cluster: DeclaredCluster) -> list[tuple[KeyPath, str, Role]]:
    """Return (key, directory, role) for each directory of a service.

    The agents' `work_dir` is not included, because it may differ from host to host.
    """
    zookeeper, mesos = cluster.zookeeper, cluster.mesos
    directories = (
        (("zookeeper", "data_dir"), zookeeper.data_dir, Role.ZOOKEEPER),
        (("zookeeper", "data_log_dir"), zookeeper.data_log_dir, Role.ZOOKEEPER),
        (("zookeeper", "log_dir"), zookeeper.log_dir, Role.ZOOKEEPER),
        (("mesos", "log_dir"), mesos.log_dir, Role.MASTER),
        (("mesos", "master", "work_dir"), mesos.master.work_dir, Role.MASTER),
        (("monitoring", "data_dir"), cluster.settings(Monitoring).data_dir, Role.MONITORING),
        (("ingress", "data_dir"), cluster.settings(Ingress).data_dir, Role.INGRESS),
        (("names", "data_dir"), cluster.names.data_dir, Role.NAMES),
    )
    return [(path, directory, role) for path, directory, role in directories if directory]


def _check_disks(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    if cluster.mesos.agent.disks or any(host.disks for host in cluster.hosts):
        from mesosctl.inventory import disks

        disks.check_disks(
            cluster,
            _list_service_directories(cluster),
            (*_VITAL_DIRECTORIES, *_SHARED_DIRECTORIES),
            _VOLATILE_DIRECTORIES,
            reader,
        )


def _check_system_directories(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report each directory of a service that is set to a directory of the operating system, such as /var.

    /proc and /sys are always errors. Any other directory in `_VITAL_DIRECTORIES` is an error if the service does not
    run as root, because the service's user would become the directory's owner. All other cases work, and get only a
    warning.
    """
    # /home is vital too if mesosctl logs in as a user other than root, because that user needs access to /home.
    has_non_root_user = any(host.ssh.user != "root" for host in cluster.hosts)
    vital = (*_VITAL_DIRECTORIES, "/home") if has_non_root_user else _VITAL_DIRECTORIES
    work_dirs = [(path, directory, Role.AGENT) for path, directory in _collect_work_dirs(cluster).items()]

    for path, directory, role in (*_list_service_directories(cluster), *work_dirs):
        is_root_zookeeper = role is Role.ZOOKEEPER and cluster.zookeeper.user == "root"
        runs_as_root = is_root_zookeeper or role not in (Role.ZOOKEEPER, Role.MONITORING)
        top_level_key = path[0]
        service = "mesos" if role is Role.AGENT else top_level_key
        if directory in (*_VITAL_DIRECTORIES, *_SHARED_DIRECTORIES) and cluster.with_role(role):
            parent = "/var/log" if path[-1] == "log_dir" else "/var/lib"
            is_impossible = directory in ("/proc", "/sys") or (directory in vital and not runs_as_root)
            reader.report_at_path(
                path,
                f"{directory} belongs to the operating system",
                severity=Severity.ERROR if is_impossible else Severity.WARNING,
                expected=f"a directory used only by this service, such as {parent}/{service}",
            )


def _check_per_host_flags(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report a flag that must differ between hosts, such as `ip`, if it is set for several masters or agents."""
    for program, role, flags in (
        ("master", Role.MASTER, cluster.mesos.master.flags),
        ("agent", Role.AGENT, cluster.mesos.agent.flags),
    ):
        if len(cluster.with_role(role)) < 2:
            continue
        for flag in _PER_HOST_FLAGS:
            if flag in flags:
                message = f"every {program} would have the same `{flag}`"
                reader.report_at_path(
                    ("mesos", program, "flags", flag), message, involved=_list_role_keys(cluster.hosts)
                )

    # The same mistake is possible in `host_settings`, where one section can apply to a named set of hosts.
    key_paths = [host.origin("flags", flag) for host in cluster.hosts for flag in _PER_HOST_FLAGS if flag in host.flags]
    for path, host_count in Counter(key_paths).items():
        if host_count > 1:
            reader.report_at_path(path, f"every agent of this set would have the same `{path[-1]}`")


def _check_clusterd(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report two mistakes about Clusterd.

    One is a `mesos.prefix` that does not suit Clusterd's packages. The other is a flag that only Clusterd has, in a
    cluster with the bundled runtime.
    """
    distribution = cluster.distribution
    if isinstance(distribution, Clusterd) and cluster.mesos.prefix != distribution.PREFIX:
        message = f"Clusterd's packages install to {distribution.PREFIX}"
        reader.report_at_path(("mesos", "prefix"), message, involved=(("distribution",),), expected="no mesos.prefix")

    # `KNOWN_FLAGS` means that mesosctl knows all flags of the distribution, which is only true of the bundled runtime.
    if not cluster.can(Capability.KNOWN_FLAGS):
        # Any other distribution, such as a tarball or a preinstalled Mesos, may in fact be Clusterd.
        return
    for section, flags in ((("mesos", "master"), cluster.mesos.master.flags), *_collect_agent_flags(cluster).items()):
        for flag in (flag for flag in flags if flag in CLUSTERD_FLAGS):
            reader.report_at_path(
                (*section, "flags", flag),
                f"only Clusterd has the flag `{flag}`",
                involved=(("distribution",),),
                expected="no such flag, or `distribution: clusterd`",
            )


def _check_clusterd_memory_isolator(
    cluster: DeclaredCluster, section: KeyPath, flags: Mapping[str, str], reader: SettingsReader
) -> None:
    """Warn that Clusterd's memory isolator rejects every container that shares the cgroup of another one.

    This fault is in Clusterd 0.9.0, and in the sources of 0.10.0. Command apps and Docker apps still run.
    """
    if cluster.mesos_kind is MesosKind.CLUSTERD and uses_cgroup_isolator(flags, "mem"):
        reader.report_at_path(
            (*section, "flags", "isolation"),
            "when Clusterd limits the memory of commands, pods cannot start, and `app exec` works only in Docker apps",
            severity=Severity.WARNING,
            involved=(("distribution",),),
            expected="isolation without cgroups/mem if you need these; Docker apps have a memory limit anyway",
        )


def _check_marathon_flags(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report unknown flags, because the bundled Marathon would refuse to start with them.

    The Marathon of another distribution is not checked, because it may have flags that mesosctl does not know.
    """
    if not cluster.can(Capability.KNOWN_FLAGS):
        return
    known = load_marathon_flags()
    for flag in cluster.marathon.flags:
        if flag not in known:
            path = ("marathon", "flags", flag)
            near = find_closest_match(flag, known)
            reader.report_at_path(
                path, f"Marathon has no flag `{flag}`", involved=(("distribution",),), suggestion=near
            )


def _check_isolators(cluster: DeclaredCluster, section: KeyPath, flags: dict[str, str], reader: SettingsReader) -> None:
    """Report unknown names in the agents' flag `isolation`.

    Nothing is checked if Mesos modules may add isolators, or if the flag has the form `file://PATH`.
    """
    value = flags.get("isolation", "")
    has_modules = cluster.can(Capability.MODULES) and ("modules" in flags or "modules_dir" in flags)
    if has_modules or value.startswith("file://"):
        return
    for name in filter(None, (part.strip() for part in value.split(","))):
        if name not in ISOLATORS:
            near = find_closest_match(name, ISOLATORS)
            path = (*section, "flags", "isolation")
            reader.report_at_path(path, f"unknown isolator `{name}`", expected=f"for instance {near}" if near else "")


def _check_ignored_flags(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Warn of flags that the bundled runtime accepts but ignores.

    These are not errors, because the programs start with these flags, and existing inventories may have them.
    """
    if not cluster.can(Capability.KNOWN_FLAGS):
        return
    for program, section, flags in (
        ("master", ("mesos", "master"), cluster.mesos.master.flags),
        *(("agent", section, flags) for section, flags in _collect_agent_flags(cluster).items()),
        ("marathon", ("marathon",), cluster.marathon.flags),
    ):
        for flag, subject, reason in find_unsupported_flags(program, flags):
            message = f"the bundled runtime ignores {subject}: {reason}"
            reader.report_at_path(
                (*section, "flags", flag), message, involved=(("distribution",),), severity=Severity.WARNING
            )


def _check_task_variables(
    cluster: DeclaredCluster, section: KeyPath, flags: dict[str, str], reader: SettingsReader
) -> None:
    """Warn if the agents' flag `executor_environment_variables` is not a JSON object of strings."""
    flag = "executor_environment_variables"
    text = flags.get(flag)
    if text is None or not cluster.can(Capability.KNOWN_FLAGS) or text.startswith("file://"):
        return
    # Imported here, because few inventories need it, and `mesosctl validate` starts faster without it.
    import json

    with suppress(ValueError):
        variables = json.loads(text)
        if isinstance(variables, dict) and all(isinstance(value, str) for value in variables.values()):
            return
    reader.report_at_path(
        (*section, "flags", flag),
        f"agents ignore `{flag}`, because it is not a JSON object of strings",
        involved=(("distribution",),),
        severity=Severity.WARNING,
        expected="""for instance '{"DATACENTER": "fra1"}'""",
    )


def _check_volume_retention(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    if cluster.volume_retention and not cluster.can(Capability.TRASH):
        message = (
            "`volume_retention` has no effect: only the bundled agent has a trash, others delete volumes immediately"
        )
        reader.report_at_path(("volume_retention",), message, involved=(("distribution",),), severity=Severity.WARNING)


def _check_task_limits(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    if reader.has_value(("tasks",)) and not cluster.can(Capability.TASK_LIMITS):
        message = "`tasks` has no effect: only the bundled agent has these settings"
        expected = "the flags isolation and container_logger in mesos.agent.flags instead"
        involved = (("distribution",),)
        reader.report_at_path(("tasks",), message, expected=expected, involved=involved, severity=Severity.WARNING)


def _check_bundled_runtime_options(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Warn of options that only the bundled runtime has, if they are turned on for another distribution."""
    involved = (("distribution",),)
    if cluster.mesos.quick_detection and not cluster.can(Capability.QUICK_DETECTION):
        message = "`mesos.quick_detection` has no effect: only the bundled master has it"
        reader.report_at_path(("mesos", "quick_detection"), message, involved=involved, severity=Severity.WARNING)
    if cluster.docker.live_restore and not cluster.can(Capability.DOCKER_RESTART):
        message = "`docker.live_restore` has no effect: only the bundled agent's tasks survive a restart of Docker"
        reader.report_at_path(("docker", "live_restore"), message, involved=involved, severity=Severity.WARNING)


def _check_marathon_principal(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Warn if a flag makes Marathon log in to Mesos as one principal, but with the secret of another principal.

    A principal is a login name. `mesosctl init` writes the flag `mesos_authentication_principal` into the inventory.
    The operator may later choose another principal in `mesos.authentication.marathon`, and forget to change the flag.
    """
    flag, authentication = "mesos_authentication_principal", cluster.mesos.authentication
    principal = cluster.marathon.flags.get(flag)
    has_own_secret = any(name.startswith("mesos_authentication_secret") for name in cluster.marathon.flags)
    if not authentication or not authentication.marathon or has_own_secret:
        return

    if principal not in (None, authentication.marathon):
        message = f"Marathon would log in as `{principal}` with the secret of `{authentication.marathon}`"
        expected = "the principal of mesos.authentication.marathon, or no such flag"
        reader.report_at_path(("marathon", "flags", flag), message, expected=expected, severity=Severity.WARNING)


def _check_group_users(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report `group_users` if `task_user` is missing or too long.

    `group_users` gives each top-level group of apps a Unix account with the name TASK_USER-GROUP, and the length of
    such names is limited.
    """
    if cluster.hardening.group_users and not 0 < len(cluster.hardening.task_user or "") <= LONGEST_TASK_USER:
        expected = f"a hardening.task_user of at most {LONGEST_TASK_USER} characters"
        reader.report_at_path(("hardening", "group_users"), "the accounts are named after task_user", expected=expected)


def _check_task_separation(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report `hardening` options that cannot work without a `task_user`, or without the bundled runtime."""
    hardening = cluster.hardening
    if hardening.no_new_privileges and not hardening.task_user:
        message = "tasks run as root, which has all privileges"
        reader.report_at_path(("hardening", "no_new_privileges"), message, expected="a hardening.task_user")
    for key in ("no_new_privileges", "private_directories", "private_images"):
        if getattr(hardening, key) and not cluster.can(Capability.TASK_SEPARATION):
            reader.report_at_path(
                ("hardening", key), f"`{key}` needs the bundled runtime", involved=(("distribution",),)
            )


def _check_container_proxy(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report `proxy.tools.containers` if Docker tasks would not get the proxy, or could not reach it."""
    if not cluster.proxy.tools.containers:
        return

    path = ("proxy", "tools", "containers")
    if not cluster.can(Capability.CONTAINER_PROXY):
        message = "only the bundled agent passes the proxy to Docker tasks; set the variables in each app's `env`"
        reader.report_at_path(path, message, involved=(("distribution",),))
    elif loopback := next(filter(is_loopback, cluster.proxy.servers), None):
        reader.report_at_path(
            path,
            f"containers on a bridge network cannot reach a proxy at {loopback}, which is their own address there",
            severity=Severity.WARNING,
            expected="a proxy or relay that listens on an address of the hosts' network (see `mesosctl explain "
            "docs/proxy.md`)",
        )


def _check_registry_logins(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report `docker.logins`, the credentials for Docker registries, if they would be exposed or overridden."""
    if cluster.docker.logins and not cluster.can(Capability.REGISTRY_LOGINS):
        message = "other distributions of Mesos show these logins among the agents' flags"
        reader.report_at_path(("docker", "logins"), message, expected="the bundled runtime")
    elif cluster.docker.logins and any("docker_config" in flags for flags in _collect_agent_flags(cluster).values()):
        message = "the agents' flag docker_config would replace these logins"
        reader.report_at_path(("docker", "logins"), message, expected="only one of the two")


def _check_authentication(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Check `mesos.authentication` and the settings that refer to its principals.

    Each principal that is named must have a credential, and no secret may contain a quotation mark or a backslash. If
    frameworks must authenticate, Marathon needs a credential. If operators must authenticate, there must be a
    credential for an operator.
    """
    authentication = cluster.mesos.authentication
    principals = authentication.credentials if authentication else {}
    # With `secure: true`, mesosctl generates the credentials. If an earlier error has prevented that, `authentication`
    # is None, and we cannot tell which principals will exist.
    are_principals_known = authentication or not cluster.secure
    for admin in cluster.hardening.admin_credentials or ():
        if admin not in principals and are_principals_known:
            reader.report_at_path(
                ("hardening", "admin_credentials"),
                f"there is no credential for `{admin}`",
                expected="a principal of mesos.authentication.credentials",
                suggestion=find_closest_match(admin, principals),
            )

    if not authentication:
        return
    section = ("mesos", "authentication")
    for principal, secret in authentication.credentials.items():
        if any(character in '"\\' for character in secret.value or ""):
            message = f"the secret of `{principal}` has a quotation mark or a backslash"
            reader.report_at_path((*section, "credentials", principal), message)

    for key, named_principal in (("agents", authentication.agents), ("marathon", authentication.marathon)):
        if named_principal and named_principal not in authentication.credentials:
            near = find_closest_match(named_principal, authentication.credentials)
            expected = "a principal of mesos.authentication.credentials"
            reader.report_at_path(
                (*section, key), f"there is no credential for `{named_principal}`", expected=expected, suggestion=near
            )

    if authentication.frameworks and not authentication.marathon and cluster.with_role(Role.MARATHON):
        message = "frameworks need a credential, but none is set for Marathon"
        reader.report_at_path(
            section, message, involved=((*section, "marathon"), (*section, "frameworks")), expected="marathon: …"
        )

    operator_principals = authentication.credentials.keys() - {authentication.agents, authentication.marathon}
    if authentication.operators != "none" and not operator_principals:
        message = "operators need a credential, but only those of agents and Marathon are defined"
        involved = ((*section, "operators"), (*section, "credentials"))
        reader.report_at_path(
            (*section, "credentials"), message, involved=involved, expected="a principal for operators"
        )


def _check_operator_password(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Warn if a secured cluster has its own password of `operator` for Mesos, but the generated one for Marathon.

    Marathon does not adopt the password for Mesos, because clients of Marathon may rely on the generated one.
    """
    authentication = cluster.mesos.authentication
    if not (cluster.vault and authentication and cluster.with_role(Role.MARATHON)):
        return

    generated_password = cluster.vault.passwords[OPERATOR]
    mesos_uses_generated = authentication.credentials[OPERATOR].value == generated_password
    marathon_uses_generated = cluster.marathon.flags.get("http_credentials") == f"{OPERATOR}:{generated_password}"
    if marathon_uses_generated and not mesos_uses_generated:
        reader.report_at_path(
            ("mesos", "authentication", "credentials", OPERATOR),
            f"this password of `{OPERATOR}` applies only to Mesos; Marathon keeps the generated password",
            involved=(("marathon", "flags", "http_credentials"),),
            severity=Severity.WARNING,
            expected="marathon.flags.http_credentials too (see `mesosctl explain "
            "docs/reference/servers.md#choose-my-own-admin-password`)",
        )


def _list_role_keys(hosts: tuple[Host, ...]) -> tuple[KeyPath, ...]:
    """Return the paths of all hosts' `roles` keys, for the argument `involved`.

    Invalid hosts are missing from `hosts`. The additional path with the wildcard ANY covers those hosts.
    """
    return (("hosts", ANY), *(("hosts", host.name, "roles") for host in hosts))
