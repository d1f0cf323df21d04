"""Computes the flags of a host's Mesos master and agent, as dictionaries from flag name to value.

The module `configuration` writes the flags into the environment files that the programs read. A cluster runs either
Apache Mesos or the bundled runtime. Both read the same files, but only the bundled runtime knows some of the flags.
Such a flag may be set only after `cluster.can(Capability.X)` has confirmed that the cluster's programs support it.
"""

from collections.abc import Mapping
from itertools import takewhile

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Hardening, Host, Role, TaskLimits
from mesosctl.model.distribution import Capability, MesosKind, MesosTarball
from mesosctl.support.addresses import is_address
from mesosctl.tasks import memory
from mesosctl.tasks.common import (
    agent_hostname,
    configuration_directory,
    endpoint,
    zookeeper_url,
)
from mesosctl.tasks.mesos import (
    clusterd,
    executor_tls,
    fault_domain,
    offered,
    patience,
    registry_logins,
    security,
    task_user,
)


def master_flags(cluster: Cluster, host: Host) -> dict[str, str]:
    """Return the flags of a host's master. Flags that the inventory sets override the computed ones."""
    mesos = cluster.mesos
    flags = {
        "log_dir": mesos.log_dir,
        "work_dir": mesos.master.work_dir,
        "cluster": mesos.cluster,
        "port": str(mesos.master.port),
        "hostname": host.address,
        **fault_domain.build_master_flags(cluster, host),
        # Long timeouts, which keep tasks alive during outages.
        **patience.master_flags(cluster),
        **limit_flags(mesos.master.limits),
        **browser_flags(cluster),
    }
    flags |= _address_flag(host, "ip", mesos.master.flags)

    if mesos.quick_detection and cluster.can(Capability.QUICK_DETECTION):
        flags["quick_agent_detection"] = "true"
    if cluster.frameworks and cluster.mesos_kind is not MesosKind.BUNDLED:
        # Otherwise a scheduler that hangs keeps its offers for ever. The bundled master takes them back by itself.
        flags["offer_timeout"] = "30secs"
    if isinstance(cluster.distribution, MesosTarball):
        # The tarball may have been built for another prefix. The master would then look for its web UI under that
        # prefix.
        flags["webui_dir"] = f"{mesos.prefix}/share/mesos/webui"

    flags |= _high_availability_flags(cluster)
    flags |= security.master_flags(cluster, configuration_directory(cluster))
    return {**flags, **mesos.master.flags}


def _high_availability_flags(cluster: Cluster) -> dict[str, str]:
    """Return the flags that make the masters elect their leader in ZooKeeper, or {} if there is no ZooKeeper."""
    if not _zookeeper_flag(cluster):
        return {}

    flags = {"zk": _zookeeper_flag(cluster), "quorum": str(cluster.mesos.quorum), **login_flags(cluster)}
    if protects_zookeeper_root(cluster):
        flags["zk_protect_root"] = "true"
    return flags


def agent_flags(cluster: Cluster, host: Host, facts: Facts | None = None) -> dict[str, str]:
    """Return the flags of a host's agent. Flags that the inventory sets override the computed flags.

    `facts` are needed only for the sizes of the host's disks. Computed flags with an empty value are left out.
    """
    mesos, agent = cluster.mesos, cluster.agent(host)
    flags = {
        "master": _zookeeper_flag(cluster) or first_master_endpoint(cluster),
        "log_dir": mesos.log_dir,
        "work_dir": agent.work_dir,
        "containerizers": ",".join(agent.containerizers),
        "port": str(mesos.agent.port),
        # The agent kills the tasks of executors that do not reconnect in time after the agent's restart. The default of
        # 2 seconds is too short on a busy host. 15 seconds is the maximum that Mesos allows.
        "executor_reregistration_timeout": "15secs",
        **patience.agent_flags(cluster),
        "hostname": agent_hostname(cluster, host),
        "attributes": _format_attributes(agent.attributes),
        "resources": offered.format_resources_flag(agent, facts),
        **fault_domain.build_agent_flags(cluster, host),
        **browser_flags(cluster),
    }

    if reserve_mb := memory.choose_reserve_mb(cluster, host):
        flags["reserved_memory"] = f"{reserve_mb}MB"

    # Without this policy, adding disks or a zone to an Apache Mesos agent would require killing its tasks.
    has_disks_or_domain = agent.disks or host.zone or host.region
    if has_disks_or_domain and not cluster.can(Capability.RECONFIGURE_AGENTS):
        flags["reconfiguration_policy"] = "additive"

    # `host.place` records how mesosctl has chosen the host's address. It is None if the inventory gives the address
    # directly. `agent_listens_on_all` is true if the agent has ever run without the flag `ip`. The running executors
    # may then know the agent by any of the host's addresses. So the agent must keep listening on all interfaces, and
    # gets `advertise_ip` instead of `ip`.
    listens_on_all = host.place and host.place.agent_listens_on_all
    flags |= _address_flag(host, "advertise_ip" if listens_on_all else "ip", agent.flags)
    flags |= _agent_flags_of_distribution(cluster) | clusterd.build_agent_flags(cluster)
    flags = {flag: value for flag, value in flags.items() if value}

    security_flags = _agent_security_flags(cluster, host)
    inventory_flags = dict(agent.flags)
    if executor_tls.EXECUTOR_VARIABLES_FLAG in security_flags:
        # mesosctl has merged the inventory's `executor_environment_variables` with its own TLS variables. The
        # inventory's value must not override the merged value.
        inventory_flags.pop(executor_tls.EXECUTOR_VARIABLES_FLAG, None)
    return {**flags, **security_flags, **inventory_flags}


def _zookeeper_flag(cluster: Cluster) -> str:
    """Return the flag value that tells masters and agents where ZooKeeper is, or "" if there is no ZooKeeper."""
    url = zookeeper_url(cluster, cluster.mesos.zk_path)

    # The URL may contain ZooKeeper's password, which should not be in the environment. Mesos reads the URL from a file
    # if the flag has the value `file://PATH`.
    if url and cluster.zookeeper.credentials:
        return f"file://{configuration_directory(cluster)}/zk"
    return url


def first_master_endpoint(cluster: Cluster) -> str:
    """Return HOST:PORT of the first master, for a cluster without ZooKeeper. Return "" if there is no master."""
    masters = cluster.with_role(Role.MASTER)
    return endpoint(masters[0].address, cluster.mesos.master.port) if masters else ""


def _address_flag(host: Host, flag: str, inventory_flags: Mapping[str, str]) -> dict[str, str]:
    """Return `flag` (`ip` or `advertise_ip`) with the host's IP address as its value.

    Without this flag, a program advertises whatever its host name resolves to, which on Debian is 127.0.1.1.

    The result is empty in two cases. In the first, the host's address is a DNS name. In the second, the inventory gives
    no address (`host.place` is set), and sets `ip_discovery_command` so that the program finds its address itself.
    """
    is_discovered = host.place and "ip_discovery_command" in inventory_flags
    return {flag: host.address} if is_address(host.address) and not is_discovered else {}


def _agent_flags_of_distribution(cluster: Cluster) -> dict[str, str]:
    """Return the agent flags that depend on which Mesos is installed. A flag that is not set has the value ""."""
    if isinstance(cluster.distribution, MesosTarball):
        return {"launcher_dir": f"{cluster.mesos.prefix}/libexec/mesos"}
    # The flags below exist only in the bundled runtime. Only that runtime has the capability `TASK_LIMITS`.
    if not cluster.can(Capability.TASK_LIMITS):
        return {}

    return {
        "volume_retention": cluster.volume_retention or "",
        **_task_limit_flags(cluster.tasks),
        **_hardening_flags(cluster.hardening),
        **task_user.agent_flags(cluster),
        **registry_logins.agent_flags(cluster),
    }


def _agent_security_flags(cluster: Cluster, host: Host) -> dict[str, str]:
    """Return the agent's flags and environment variables for authentication and TLS."""
    flags = security.agent_flags(cluster, configuration_directory(cluster))

    if host.place and host.place.agent_listens_on_all:
        # The agent's executors may reach the agent at 127.0.1.1, which is in no certificate. So they have to verify the
        # agent's host name, not its IP address.
        flags.pop("LIBPROCESS_SSL_VERIFY_IPADD", None)

    if "jwt_secret_key" in flags and not cluster.can(Capability.EXECUTOR_TOKENS):
        # Without this flag, Apache's agent refuses the tokens of executors.
        flags["http_authenticators"] = "basic,jwt"

    return flags | executor_tls.build_agent_flags(cluster, host, configuration_directory(cluster))


def _task_limit_flags(limits: TaskLimits) -> dict[str, str]:
    """Return the bundled agent's flags for the inventory's section `tasks`. A flag that is not set has the value ""."""
    return {
        "enforce_container_mem": "true" if limits.enforce_mem else "",
        "enforce_container_cpus": "true" if limits.enforce_cpus else "",
        "limit_container_swap": "true" if limits.limit_swap else "",
        "task_log_size": limits.log_size or "",
        "task_log_files": str(limits.log_files) if limits.log_size else "",
        "image_retention": limits.image_retention or "",
        "task_process_limit": str(limits.process_limit or ""),
        "check_task_ports": "true" if limits.check_ports else "",
    }


def _hardening_flags(hardening: Hardening) -> dict[str, str]:
    """Return the bundled agent's flags for the inventory's section `hardening`. Unset flags have the value ""."""
    return {
        "confined_users": f"{hardening.task_user},nobody" if hardening.no_new_privileges else "",
        "close_volumes": "true" if hardening.private_directories else "",
        "private_images": "true" if hardening.private_images else "",
    }


def _format_attributes(values: Mapping[str, str]) -> str:
    return ";".join(f"{name}:{value}" for name, value in values.items())


def protects_zookeeper_root(cluster: Cluster) -> bool:
    """Return whether the leading master restricts access to ZooKeeper's root znode.

    The restriction begins only once the cluster is fully secured, because until then some ZooKeeper clients may lack
    credentials.
    """
    return (
        cluster.hardening.protect_zookeeper_root
        and cluster.secure is True
        and cluster.can(Capability.CLOSE_ZOOKEEPER_ROOT)
    )


def browser_flags(cluster: Cluster) -> dict[str, str]:
    """Return the flag `browser_hosts`. Its file lists the addresses that browsers may use for the web UI.

    Only the bundled programs know this flag.
    """
    if not cluster.can(Capability.BROWSER_PROTECTION):
        return {}
    return {"browser_hosts": f"{configuration_directory(cluster)}/browser-hosts"}


def limit_flags(limits: Mapping[str, int]) -> dict[str, str]:
    """Return the flag `limits` of a bundled master or Marathon, or no flag if the inventory changes no limit."""
    return {"limits": ",".join(f"{name}={value}" for name, value in limits.items())} if limits else {}


def login_flags(cluster: Cluster) -> dict[str, str]:
    """Return the flag for the file with additional ZooKeeper credentials, for masters and Marathon.

    The file exists only while ZooKeeper's password is being replaced. Only the bundled programs know this flag.
    """
    if not cluster.zookeeper.other_logins:
        return {}
    return {"zk_logins": f"{configuration_directory(cluster)}/zk-logins"}


def split_at(flags: Mapping[str, str], *names: str) -> tuple[dict[str, str], dict[str, str]]:
    """Split `flags` in two, just before the first flag whose name is in `names`.

    This is for templates that write the flags in `names` at fixed places, between the two groups of other flags.
    """
    before = dict(takewhile(lambda flag: flag[0] not in names, flags.items()))
    return before, {name: value for name, value in flags.items() if name not in before}
