"""The guide's chapters "Add & Configure Mesos" and "HA": the environment files of master and agent, and the lists
that the start scripts read.

The programs turn `MESOS_x` into the flag `--x` (docs/configuration.md of Apache Mesos), with the names in the guide's
style. A value `file:///path` is read from that file: an address with credentials stays out of the environment. Agents
were called slaves up to 0.28, and the start scripts still read `slaves`: both names are written.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from pathlib import PurePosixPath
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.model import NODE_KEY, SCRIPTS_SSH_CONFIG, Cluster, DiskType, Hardening, Host, Role, TaskLimits
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.distribution import Capability, MesosTarball
from mesosctl.resources.types import Directory, File, FileReverted, Resource
from mesosctl.settings.references import holds_secret
from mesosctl.support.addresses import is_address
from mesosctl.tasks.common import agent_hostname, endpoint, root, runtime_programs, zookeeper_logins, zookeeper_url
from mesosctl.tasks.common import configuration_directory as configuration_directory
from mesosctl.tasks.mesos import (
    agent_identity,
    clusterd,
    executor_tls,
    fault_domain,
    logins,
    offered,
    registry_logins,
    task_user,
)
from mesosctl.tasks.mesos import security as mesos_security
from mesosctl.templates import render

TITLE = "Mesos"

TEMPLATES = "usr/local/etc/mesos"

FILES = (
    "mesos-master-env.sh",
    "mesos-agent-env.sh",
    "mesos-slave-env.sh",
    "mesos-deploy-env.sh",
    "masters",
    "agents",
    "slaves",
    "zk",
    "zk-logins",
    "http-logins",
    "browser-hosts",
    registry_logins.FILE,
    mesos_security.SEEDS,
    mesos_security.REVOKED,
    *mesos_security.READ_BY,
)
"""Files of mesosctl in the configuration directory."""

PROGRAMS = {program.role: program.service for program in (runtime_programs.MASTER, runtime_programs.AGENT)}

MASTER_ENTRIES: tuple[str, ...] = ("registry", "registry.lock", "registry.new", "replicated_log/")
DISK_ENTRIES = ("volumes/roles/", "volumes/trash/", "volumes/previous/")
AGENT_ENTRIES: tuple[str, ...] = (
    *("meta/", "slaves/", "containers/*/+stdout", "executor-tls.*", "volumes/rescued/"),
    *DISK_ENTRIES,
    "provisioner/containers/",
)
"""Of the bundled runtime, then those that only Apache Mesos has."""
LOG_ENTRIES = (
    *(f"{prefix}mesos-{name}.*" for prefix in ("", "lt-") for name in ("master", "agent", "slave")),
    "marathon.log*",
)

READ_BY = {
    "mesos-master-env.sh": ("mesos-master",),
    "mesos-agent-env.sh": ("mesos-agent",),
    "zk": ("mesos-master", "mesos-agent"),
    "zk-logins": ("mesos-master", "marathon"),
    "http-logins": ("marathon",),
    registry_logins.FILE: ("mesos-agent",),
    **mesos_security.READ_BY,
}
"""The services whose process has read a file."""
REREAD = ("browser-hosts", mesos_security.REVOKED)
"""The files that the bundled programs read again when they change."""

SECRET = mesos_security.SECRET | {"zk", "zk-logins", "http-logins", registry_logins.FILE}
"""The files that hold keys or passwords."""


class Environment(NamedTuple):
    """A file of `export NAME=…` lines."""

    program: str
    variables: tuple[tuple[str, str], ...]
    """Name and value."""


class Alias(NamedTuple):
    """The older name of the agent's file, with `slave`."""

    agent: str


class Deploy(NamedTuple):
    """Settings with which the start scripts reach the nodes."""

    key: str
    ssh_config: str


class Nodes(NamedTuple):
    role: str
    addresses: tuple[str, ...]


class BrowserHosts(NamedTuple):
    hosts: tuple[str, ...]


class ConfigurationFile(NamedTuple):
    content: str
    mode: str = "0600"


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


def protects_zookeeper_root(cluster: Cluster) -> bool:
    """Whether the leading master closes ZooKeeper's root. It waits until all clients have their login."""
    return (
        cluster.hardening.protect_zookeeper_root
        and cluster.secure is True
        and cluster.can(Capability.CLOSE_ZOOKEEPER_ROOT)
    )


def marathon_logins(cluster: Cluster) -> tuple[str, ...]:
    """The logins that Marathon accepts beside `http_credentials`: of operators, while their password is replaced. Only
    the bundled Marathon can do that."""
    user, _, password = cluster.marathon.flags.get("http_credentials", "").partition(":")
    if not cluster.vault or not cluster.can(Capability.TWO_PASSWORDS) or password != cluster.vault.passwords.get(user):
        return ()
    return tuple(f"{user}:{generation.passwords[user]}" for generation in cluster.vault.generations[1:])


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    return [
        *_directories(cluster, host),
        *clusterd.directories(cluster, host),
        *_renewal(cluster, host, facts),
        *_files(configuration_directory(cluster), _wanted(cluster, host, facts), services_of(host)),
        *logins.resources(cluster, host, facts),
        *task_user.resources(cluster, host),
        mesos_security.executor_key(cluster, host, configuration_directory(cluster), facts),
        *executor_tls.files(cluster, host, configuration_directory(cluster)),
    ]


def _renewal(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    if not (host.has(Role.AGENT) and facts.mesos.agent):
        return []
    return agent_identity.renewal(cluster, host, facts, agent_flags(cluster, host, facts))


def _directories(cluster: Cluster, host: Host) -> Iterable[Directory]:
    mesos = cluster.mesos
    uses = [(mesos.log_dir, program, "mesos.log_dir", LOG_ENTRIES) for program in programs_of(host)[:1]]
    if host.has(Role.MASTER):
        uses.append((mesos.master.work_dir, PROGRAMS[Role.MASTER], "mesos.master.work_dir", MASTER_ENTRIES))
    if host.has(Role.AGENT):
        agent, program = cluster.agent(host), PROGRAMS[Role.AGENT]
        uses.append((agent.work_dir, program, ".".join(host.origin("work_dir")), AGENT_ENTRIES))
        # A MOUNT disk is left alone: its root is a volume, with the mode and owner that the task needs.
        shared = (disk.path for disk in agent.disks if disk.type is DiskType.PATH)
        uses += [(path, program, ".".join(host.origin("disks")), DISK_ENTRIES) for path in shared]
    reached_by_tasks = [mesos.prefix, *(path for path, *_ in uses[1:])]
    directories: dict[str, Directory] = {}
    for path, service, key, entries in uses:
        earlier = directories[path].entries if path in directories else ()
        # Logs hold the audit lines of all logins. Tasks must be able to reach the other directories.
        holds_only_logs = not any(PurePosixPath(other).is_relative_to(path) for other in reached_by_tasks)
        is_closed = cluster.hardening.private_directories and path == mesos.log_dir and holds_only_logs
        mode = "0750" if is_closed else "0755"
        directories[path] = Directory(path=path, mode=mode, service=service, key=key, entries=(*earlier, *entries))
    return directories.values()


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
        **limit_flags(mesos.master.limits),
        **browser_flags(cluster),
    }
    flags |= _address_flag(host, "ip", mesos.master.flags)
    if mesos.quick_detection and cluster.can(Capability.QUICK_DETECTION):
        flags["quick_agent_detection"] = "true"
    if isinstance(cluster.distribution, MesosTarball):
        flags["webui_dir"] = f"{mesos.prefix}/share/mesos/webui"  # it may be built for another prefix
    if _election(cluster):
        flags["zk"] = _election(cluster)
        flags |= {"quorum": str(mesos.quorum), **login_flags(cluster)}
        if protects_zookeeper_root(cluster):
            flags["zk_protect_root"] = "true"
    return {**flags, **mesos_security.master_flags(cluster, configuration_directory(cluster)), **mesos.master.flags}


def agent_flags(cluster: Cluster, host: Host, facts: Facts | None = None) -> dict[str, str]:
    """The flags of a host's agent; those of the inventory take precedence. Only the sizes of disks need the facts."""
    mesos, agent = cluster.mesos, cluster.agent(host)
    masters = cluster.with_role(Role.MASTER)
    flags = {
        "master": _election(cluster) or (endpoint(masters[0].address, mesos.master.port) if masters else ""),
        "log_dir": mesos.log_dir,
        "work_dir": agent.work_dir,
        "containerizers": ",".join(agent.containerizers),
        "port": str(mesos.agent.port),
        # The longest time allowed. On a busy host executors need more than the 2 seconds of the default, and the agent
        # would end their tasks.
        "executor_reregistration_timeout": "15secs",
        "hostname": agent_hostname(cluster, host),
        "attributes": _pairs(agent.attributes),
        "resources": offered.flag(agent, facts),
        **fault_domain.agent_flags(cluster, host),
        **browser_flags(cluster),
    }
    if not cluster.can(Capability.RECONFIGURE_AGENTS) and (agent.disks or host.zone or host.region):
        flags["reconfiguration_policy"] = "additive"  # so that a running agent can gain them, and keep its tasks
    listens_on_all = host.place and host.place.agent_listens_on_all
    flags |= _address_flag(host, "advertise_ip" if listens_on_all else "ip", agent.flags)
    flags |= _agent_flags_of_distribution(cluster) | clusterd.agent_flags(cluster)
    security = _agent_security_flags(cluster, host)
    given = {flag: value for flag, value in agent.flags.items() if flag != executor_tls.FLAG or flag not in security}
    return {**{flag: value for flag, value in flags.items() if value}, **security, **given}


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
    security = mesos_security.agent_flags(cluster, configuration_directory(cluster))
    if host.place and host.place.agent_listens_on_all:
        # Its executors may know it as 127.0.1.1, which is in no certificate, so they keep verifying its name.
        security.pop("LIBPROCESS_SSL_VERIFY_IPADD", None)
    if "jwt_secret_key" in security and not cluster.can(Capability.EXECUTOR_TOKENS):
        security["http_authenticators"] = "basic,jwt"  # Apache's agent refuses the tokens of executors otherwise
    security |= executor_tls.agent_flags(cluster, host, configuration_directory(cluster))
    return security


def _task_limits(limits: TaskLimits) -> dict[str, str]:
    """Flags of the bundled agent; "" for those that are not set."""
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
    """Likewise."""
    return {
        "confined_users": f"{hardening.task_user},nobody" if hardening.no_new_privileges else "",
        "close_volumes": "true" if hardening.private_directories else "",
        "private_images": "true" if hardening.private_images else "",
    }


def _wanted(cluster: Cluster, host: Host, facts: Facts) -> dict[str, ConfigurationFile | None]:
    """The files of the configuration directory by name; None for those that the host should not have."""
    files: dict[str, ConfigurationFile | None] = dict.fromkeys(FILES)
    if host.has(Role.MASTER):
        files["mesos-master-env.sh"] = _environment("mesos-master", master_flags(cluster, host))
        home = root(facts).home
        deploy = Deploy(key=f"{home}/{NODE_KEY}", ssh_config=f"{home}/{SCRIPTS_SSH_CONFIG}")
        files["mesos-deploy-env.sh"] = _text("mesos-deploy-env.sh", deploy)
        files["masters"] = _nodes(cluster, Role.MASTER)
        files["agents"] = files["slaves"] = _nodes(cluster, Role.AGENT)
    if host.has(Role.AGENT):
        alias = Alias(f"{configuration_directory(cluster)}/mesos-agent-env.sh")
        files["mesos-agent-env.sh"] = _environment("mesos-agent", agent_flags(cluster, host, facts))
        files["mesos-slave-env.sh"] = _text("mesos-slave-env.sh", alias)
    if services_of(host) and browser_flags(cluster):
        files["browser-hosts"] = _browser_hosts(cluster)
    for name, content in _login_files(cluster, host).items():
        files[name] = ConfigurationFile(content)
    for name, content in mesos_security.files(cluster, host).items():
        files[name] = ConfigurationFile(content, "0644" if name in mesos_security.PUBLIC else "0600")
    return files


def _login_files(cluster: Cluster, host: Host) -> dict[str, str]:
    """The content of the files with logins for ZooKeeper, Marathon and Docker's registries, by name."""
    is_master, is_marathon = host.has(Role.MASTER), host.has(Role.MARATHON)
    files = {}
    if (is_master or host.has(Role.AGENT)) and cluster.zookeeper.credentials and zookeeper_url(cluster, ""):
        # An agent only reads who leads, which needs no login. Mesos uses the whole content, so there is no newline.
        files["zk"] = zookeeper_url(cluster, cluster.mesos.zk_path, login=is_master or not cluster.vault)
    if (is_master or is_marathon) and login_flags(cluster):
        files["zk-logins"] = "".join(f"{login}\n" for login in zookeeper_logins(cluster)[1:])
    if is_marathon and (others := marathon_logins(cluster)):
        files["http-logins"] = "".join(f"{login}\n" for login in others)
    return {**files, **registry_logins.files(cluster, host)}


@once_per_cluster
def _nodes(cluster: Cluster, role: Role) -> ConfigurationFile:
    return _text("nodes", Nodes(f"{role}s", tuple(node.address for node in cluster.with_role(role))))


@once_per_cluster
def _browser_hosts(cluster: Cluster) -> ConfigurationFile:
    """The addresses of the pages of all masters, agents and Marathons. The programs read the file again when it
    changes."""
    ports = {
        Role.MASTER: cluster.mesos.master.port,
        Role.AGENT: cluster.mesos.agent.port,
        Role.MARATHON: cluster.marathon.port,
    }
    own = [
        endpoint(name, port)
        for host in cluster.hosts
        for role, port in ports.items()
        if host.has(role)
        for name in host.names_in_cluster
    ]
    return _text("browser-hosts", BrowserHosts(tuple(dict.fromkeys([*own, *cluster.browser_hosts]))))


def services_of(host: Host) -> tuple[str, ...]:
    """The services of a host that may have read a file of the configuration directory."""
    return (*programs_of(host), *(["marathon"] if host.has(Role.MARATHON) else []))


def programs_of(host: Host) -> tuple[str, ...]:
    """The programs, and so the services, that a host has."""
    return tuple(program for role, program in PROGRAMS.items() if host.has(role))


def _files(directory: str, wanted: Mapping[str, ConfigurationFile | None], services: tuple[str, ...]) -> list[Resource]:
    files: list[Resource] = []
    for name, entry in wanted.items():
        path = f"{directory}/{name}"
        notify = tuple(program for program in READ_BY.get(name, ()) if program in services)
        files.append(
            File(
                path=path,
                content=entry.content,
                mode=entry.mode,
                notify=notify,
                reread_by=services if name in REREAD else (),
                secret=name in SECRET,
            )
            if entry
            else FileReverted(path=path, notify=notify)
        )
    return files


def _environment(program: str, flags: Mapping[str, str]) -> ConfigurationFile:
    """Only root can read the file if the value of a flag holds a secret."""
    variables = {name if name.startswith("LIBPROCESS_") else f"MESOS_{name}": value for name, value in flags.items()}
    file = _text("mesos-env.sh", Environment(program, tuple(variables.items())))
    has_secret = any(holds_secret(name, value) for name, value in flags.items())
    return file._replace(mode="0600") if has_secret else file


def _text(template: str, values: Environment | Alias | Deploy | Nodes | BrowserHosts) -> ConfigurationFile:
    return ConfigurationFile(render(f"{TEMPLATES}/{template}", values), "0644")


def _election(cluster: Cluster) -> str:
    """The flag value by which masters and agents find the leading master; "" without ZooKeeper."""
    url = zookeeper_url(cluster, cluster.mesos.zk_path)
    if url and cluster.zookeeper.credentials:
        return f"file://{configuration_directory(cluster)}/zk"
    return url


def _pairs(values: Mapping[str, str]) -> str:
    return ";".join(f"{name}:{value}" for name, value in values.items())
