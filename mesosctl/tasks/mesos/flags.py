"""The flags of a host's master and agent. `configuration` writes them into the environment files.

Apache Mesos gets the same files as the bundled runtime, so a flag that it lacks must depend on a `Capability`.
"""

from __future__ import annotations

from collections.abc import Mapping
from itertools import takewhile

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Hardening, Host, Role, TaskLimits
from mesosctl.model.distribution import Capability, MesosTarball
from mesosctl.support.addresses import is_address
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
    """The flags of a host's master; those of the inventory take precedence."""
    mesos = cluster.mesos
    flags = {
        "log_dir": mesos.log_dir,
        "work_dir": mesos.master.work_dir,
        "cluster": mesos.cluster,
        "port": str(mesos.master.port),
        "hostname": host.address,
        **fault_domain.master_flags(cluster, host),
        **patience.master_flags(cluster),
        **limit_flags(mesos.master.limits),
        **browser_flags(cluster),
    }
    flags |= _address_flag(host, "ip", mesos.master.flags)

    if mesos.quick_detection and cluster.can(Capability.QUICK_DETECTION):
        flags["quick_agent_detection"] = "true"
    if isinstance(cluster.distribution, MesosTarball):
        flags["webui_dir"] = f"{mesos.prefix}/share/mesos/webui"  # it may be built for another prefix

    flags |= _high_availability_flags(cluster)
    flags |= security.master_flags(cluster, configuration_directory(cluster))
    return {**flags, **mesos.master.flags}


def _high_availability_flags(cluster: Cluster) -> dict[str, str]:
    """The guide's chapter "HA": the masters elect their leader in ZooKeeper, if the cluster has one."""
    if not _zookeeper_flag(cluster):
        return {}

    flags = {"zk": _zookeeper_flag(cluster), "quorum": str(cluster.mesos.quorum), **login_flags(cluster)}
    if protects_zookeeper_root(cluster):
        flags["zk_protect_root"] = "true"
    return flags


def agent_flags(cluster: Cluster, host: Host, facts: Facts | None = None) -> dict[str, str]:
    """The flags of a host's agent; those of the inventory take precedence. Only the sizes of disks need the facts."""
    mesos, agent = cluster.mesos, cluster.agent(host)
    flags = {
        "master": _zookeeper_flag(cluster) or first_master(cluster),
        "log_dir": mesos.log_dir,
        "work_dir": agent.work_dir,
        "containerizers": ",".join(agent.containerizers),
        "port": str(mesos.agent.port),
        # The longest time allowed. On a busy host executors need more than the 2 seconds of the default, and the agent
        # would end their tasks.
        "executor_reregistration_timeout": "15secs",
        **patience.agent_flags(cluster),
        "hostname": agent_hostname(cluster, host),
        "attributes": _pairs(agent.attributes),
        "resources": offered.flag(agent, facts),
        **fault_domain.agent_flags(cluster, host),
        **browser_flags(cluster),
    }

    # Without this policy, a running agent of Apache's could gain disks or a zone only by ending its tasks.
    has_disks_or_domain = agent.disks or host.zone or host.region
    if has_disks_or_domain and not cluster.can(Capability.RECONFIGURE_AGENTS):
        flags["reconfiguration_policy"] = "additive"

    listens_on_all = host.place and host.place.agent_listens_on_all
    flags |= _address_flag(host, "advertise_ip" if listens_on_all else "ip", agent.flags)
    flags |= _agent_flags_of_distribution(cluster) | clusterd.agent_flags(cluster)
    flags = {flag: value for flag, value in flags.items() if value}

    security_flags = _agent_security_flags(cluster, host)
    given = dict(agent.flags)
    if executor_tls.FLAG in security_flags:
        given.pop(executor_tls.FLAG, None)  # our value already includes the inventory's
    return {**flags, **security_flags, **given}


def _zookeeper_flag(cluster: Cluster) -> str:
    """Where masters and agents find the leading master; "" without ZooKeeper."""
    url = zookeeper_url(cluster, cluster.mesos.zk_path)

    # Mesos reads a value `file://PATH` from that file, which keeps the login out of the environment.
    if url and cluster.zookeeper.credentials:
        return f"file://{configuration_directory(cluster)}/zk"
    return url


def first_master(cluster: Cluster) -> str:
    """The address of the master in a cluster without ZooKeeper; "" if there is none."""
    masters = cluster.with_role(Role.MASTER)
    return endpoint(masters[0].address, cluster.mesos.master.port) if masters else ""


def _address_flag(host: Host, flag: str, given: Mapping[str, str]) -> dict[str, str]:
    """Without it a program advertises whatever its machine's host name resolves to, which on Debian is 127.0.1.1."""
    is_discovered = host.place and "ip_discovery_command" in given
    return {flag: host.address} if is_address(host.address) and not is_discovered else {}


def _agent_flags_of_distribution(cluster: Cluster) -> dict[str, str]:
    """The flags that only this distribution's agent has or needs; "" for those that are not set."""
    if isinstance(cluster.distribution, MesosTarball):
        return {"launcher_dir": f"{cluster.mesos.prefix}/libexec/mesos"}
    if not cluster.can(Capability.TASK_LIMITS):
        return {}

    return {
        "volume_retention": cluster.volume_retention or "",
        **_task_limits(cluster.tasks),
        **_hardening(cluster.hardening),
        **task_user.agent_flags(cluster),
        **registry_logins.agent_flags(cluster),
    }


def _agent_security_flags(cluster: Cluster, host: Host) -> dict[str, str]:
    flags = security.agent_flags(cluster, configuration_directory(cluster))

    if host.place and host.place.agent_listens_on_all:
        # Its executors may know it as 127.0.1.1, which is in no certificate, so they keep verifying its name.
        flags.pop("LIBPROCESS_SSL_VERIFY_IPADD", None)

    if "jwt_secret_key" in flags and not cluster.can(Capability.EXECUTOR_TOKENS):
        flags["http_authenticators"] = "basic,jwt"  # Apache's agent refuses the tokens of executors otherwise

    return flags | executor_tls.agent_flags(cluster, host, configuration_directory(cluster))


def _task_limits(limits: TaskLimits) -> dict[str, str]:
    """The bundled agent's flags for the inventory's section `tasks`; "" for those that are not set."""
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


def _hardening(hardening: Hardening) -> dict[str, str]:
    """The bundled agent's flags for the inventory's section `hardening`; "" for those that are not set."""
    return {
        "confined_users": f"{hardening.task_user},nobody" if hardening.no_new_privileges else "",
        "close_volumes": "true" if hardening.private_directories else "",
        "private_images": "true" if hardening.private_images else "",
    }


def _pairs(values: Mapping[str, str]) -> str:
    return ";".join(f"{name}:{value}" for name, value in values.items())


def protects_zookeeper_root(cluster: Cluster) -> bool:
    """Whether the leading master closes ZooKeeper's root. It waits until all clients have their login."""
    return (
        cluster.hardening.protect_zookeeper_root
        and cluster.secure is True
        and cluster.can(Capability.CLOSE_ZOOKEEPER_ROOT)
    )


def browser_flags(cluster: Cluster) -> dict[str, str]:
    """The flag that names the addresses of the pages. Only the bundled programs know it."""
    if not cluster.can(Capability.BROWSER_PROTECTION):
        return {}
    return {"browser_hosts": f"{configuration_directory(cluster)}/browser-hosts"}


def limit_flags(limits: Mapping[str, int]) -> dict[str, str]:
    """The flag that changes the limits of a bundled master or Marathon."""
    return {"limits": ",".join(f"{name}={value}" for name, value in limits.items())} if limits else {}


def login_flags(cluster: Cluster) -> dict[str, str]:
    """The flag that names further logins for ZooKeeper, of masters and Marathon. Only the bundled programs know it."""
    if not cluster.zookeeper.other_logins:
        return {}
    return {"zk_logins": f"{configuration_directory(cluster)}/zk-logins"}


def split_at(flags: Mapping[str, str], *names: str) -> tuple[dict[str, str], dict[str, str]]:
    """The flags before the first of these names, and those from there on. For templates that name some flags."""
    before = dict(takewhile(lambda flag: flag[0] not in names, flags.items()))
    return before, {name: value for name, value in flags.items() if name not in before}
