"""Checks that the values of an inventory fit together, after each value has been found valid by itself.

`check_cluster` runs all checks. A check raises nothing. It calls `reader.report_at_path` with the path of the key at
fault, such as `("mesos", "quorum")`, so that the message can show the key's line. The argument `involved` lists the
other keys that the problem depends on. If one of those keys is already invalid, the reader drops the new report, so
that one mistake causes one message.
"""

from mesosctl.inventory import host_settings, ports
from mesosctl.inventory.checks import directories, flags, hosts, proxy, roles, security
from mesosctl.model import DeclaredCluster, Role
from mesosctl.settings.reader import SettingsReader
lazy from mesosctl.inventory import ingress, input_limits, names
lazy from mesosctl.inventory.browser_certificate import check_browser_certificate
lazy from mesosctl.inventory.checks.frameworks import check_frameworks


def check_cluster(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Run all checks, and report their errors and warnings to the reader."""
    if not cluster.hosts:
        message = "the cluster has no hosts"
        expected = "lists such as `masters: [10.0.0.11]` and `agents: [10.0.0.21]`, or `hosts` with their roles"
        reader.report_at_path(("hosts",), message, involved=roles.list_role_keys(()), expected=expected)
        return

    hosts.check_host_names(cluster, reader)
    hosts.check_distinct_addresses(cluster, reader)
    hosts.check_distinct_ssh_addresses(cluster, reader)
    hosts.check_ipv6(cluster, reader)
    hosts.check_lost_hosts(cluster, reader)
    hosts.check_ssh_users(cluster, reader)
    hosts.check_root_access(cluster, reader)
    roles.check_missing_roles(cluster, reader)

    if cluster.with_role(Role.INGRESS):
        ingress.check_ingress_settings(cluster, reader)
    if cluster.browser_certificate:
        check_browser_certificate(cluster, cluster.browser_certificate, reader)
    if cluster.names.enabled and cluster.with_role(Role.AGENT):
        names.check(cluster, reader)
    if cluster.marathon.limits or cluster.mesos.master.limits:
        input_limits.check(cluster, reader)

    roles.check_alerts(cluster, reader)
    roles.check_zookeeper_ensemble(cluster, reader)
    roles.check_single_zookeeper(cluster, reader)
    roles.check_zookeeper_client_address(cluster, reader)
    roles.check_master_quorum(cluster, reader)
    security.check_zookeeper_credentials(cluster, reader)
    directories.check_paths(cluster, reader)
    directories.check_system_directories(cluster, reader)
    directories.check_disks(cluster, reader)
    host_settings.check_host_settings(cluster, reader)

    flags.check_per_host_flags(cluster, reader)
    flags.check_clusterd(cluster, reader)
    flags.check_marathon_flags(cluster, reader)
    flags.check_ignored_flags(cluster, reader)
    for section, agent_flags in flags.collect_agent_flags(cluster).items():
        flags.check_isolators(cluster, section, agent_flags, reader)
        flags.check_clusterd_memory_isolator(cluster, section, agent_flags, reader)
        flags.check_task_variables(cluster, section, agent_flags, reader)
        flags.check_disk_headroom(section, agent_flags, reader)
    flags.check_bundled_runtime_options(cluster, reader)

    security.check_marathon_principal(cluster, reader)
    security.check_authentication(cluster, reader)
    security.check_own_protection(cluster, reader)
    security.check_operator_password(cluster, reader)
    security.check_group_users(cluster, reader)
    security.check_task_separation(cluster, reader)
    security.check_registry_logins(cluster, reader)
    if cluster.frameworks:
        check_frameworks(cluster, reader)
    proxy.check_proxy_credentials(cluster, reader)
    flags.check_container_proxy(cluster, reader)
    ports.check_ports(cluster, reader)
