"""Writes the configuration directory of Mesos on each host.

The directory holds the environment files of master and agent, and files with credentials and certificates. It also
holds the lists of hosts for Mesos' start scripts, such as mesos-start-cluster.sh. Agents were called slaves up to Mesos
0.28, and the start scripts still use that name. So the agents' files are written under both names.

Master and agent treat the environment variable `MESOS_x` as the flag `--x`. The module `flags` decides the values, and
the templates in `templates/usr/local/etc/mesos` show what the files look like.
"""

from collections.abc import Mapping
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.model import NODE_KEY, SCRIPTS_SSH_CONFIG, Cluster, Host, Role
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.distribution import Capability
from mesosctl.resources.types import File, FileReverted, Resource
from mesosctl.settings.references import may_contain_secret
from mesosctl.tasks.common import (
    configuration_directory,
    endpoint,
    root,
    runtime_programs,
    zookeeper_logins,
    zookeeper_url,
)
from mesosctl.tasks.mesos import (
    agent_identity,
    clusterd,
    directories,
    executor_tls,
    flags,
    logins,
    registry_logins,
    security,
    task_user,
)
from mesosctl.templates import render

TITLE = "Mesos"

TEMPLATES = "/usr/local/etc/mesos"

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
    security.SEEDS,
    security.REVOKED,
    *security.READ_BY,
)
"""All files that mesosctl may write to the configuration directory. Those that a host does not need are removed."""

PROGRAMS = {program.role: program.service for program in (runtime_programs.MASTER, runtime_programs.AGENT)}
"""The name of the service for each of the two Mesos roles."""

READ_BY = {
    "mesos-master-env.sh": ("mesos-master",),
    "mesos-agent-env.sh": ("mesos-agent",),
    "zk": ("mesos-master", "mesos-agent"),
    "zk-logins": ("mesos-master", "marathon"),
    "http-logins": ("marathon",),
    registry_logins.FILE: ("mesos-agent",),
    **security.READ_BY,
}
"""For each file, the services that read it when they start. They are restarted when the file changes."""
RELOADED_FILES = ("browser-hosts", security.REVOKED)
"""The files that need no restart. mesosctl's own implementations of Mesos and Marathon reload them after a change."""

SECRET_FILES = security.SECRET_FILES | {"zk", "zk-logins", "http-logins", registry_logins.FILE}
"""The files that hold keys or passwords."""


class ConfigurationFile(NamedTuple):
    content: str
    mode: str = "0644"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the directories and files that the host's master, agent and Marathon need before they start."""
    directory = configuration_directory(cluster)
    return [
        *directories.resources(cluster, host),
        *clusterd.list_directories(cluster, host),
        *_build_agent_renewal(cluster, host, facts),
        *_build_file_resources(cluster, host, facts),
        *logins.resources(cluster, host, facts),
        *task_user.resources(cluster, host, facts),
        security.build_executor_key_resource(cluster, host, directory, facts),
        *executor_tls.build_file_resources(cluster, host, directory),
    ]


def _build_agent_renewal(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the command that makes an existing agent forget its id, or nothing if the agent can keep the id."""
    if not host.has(Role.AGENT) or not facts.mesos.agent:
        return []
    return agent_identity.build_renewal_resources(cluster, host, facts, flags.agent_flags(cluster, host, facts))


def _build_file_resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return a resource for each file of the configuration directory.

    A file that the host needs is written. Every other file in `FILES` is reverted: it is removed, or restored to what
    it was before mesosctl changed it.
    """
    needed = _render_needed_files(cluster, host, facts)
    directory = configuration_directory(cluster)
    services = list_services(host)

    desired: list[Resource] = []
    for name in dict.fromkeys([*FILES, *needed]):
        path = f"{directory}/{name}"
        readers = tuple(service for service in READ_BY.get(name, ()) if service in services)
        if name not in needed:
            desired.append(FileReverted(path=path, notify=readers))
            continue

        desired.append(
            File(
                path=path,
                content=needed[name].content,
                mode=needed[name].mode,
                notify=readers,
                reread_by=services if name in RELOADED_FILES else (),
                secret=name in SECRET_FILES,
            )
        )
    return desired


def _render_needed_files(cluster: Cluster, host: Host, facts: Facts) -> dict[str, ConfigurationFile]:
    """Return the files that the host's roles need in the configuration directory, by name."""
    files = {}
    if host.has(Role.MASTER):
        files["mesos-master-env.sh"] = _render_master_env(flags.master_flags(cluster, host))
        files["mesos-deploy-env.sh"] = _render_deploy_env(facts)
        files["masters"] = _render_node_list(cluster, Role.MASTER)
        files["agents"] = files["slaves"] = _render_node_list(cluster, Role.AGENT)

    if host.has(Role.AGENT):
        files["mesos-agent-env.sh"] = _render_agent_env(flags.agent_flags(cluster, host, facts))
        files["mesos-slave-env.sh"] = _render_slave_env(cluster)

    if list_services(host) and flags.browser_flags(cluster):
        files["browser-hosts"] = _render_browser_hosts(cluster)

    for name, content in _render_login_files(cluster, host).items():
        files[name] = ConfigurationFile(content, "0600")
    for name, content in security.files(cluster, host).items():
        files[name] = ConfigurationFile(content, "0644" if name in security.PUBLIC_FILES else "0600")
    return files


def _render_master_env(master_flags: Mapping[str, str]) -> ConfigurationFile:
    # The template writes `log_dir`, `work_dir`, `zk` and `quorum` at fixed places. The other flags form two lists: the
    # flags before `zk` in `master_flags`, and the flags after `zk`. The flags must keep this order, because any change
    # to the file restarts the master.
    general, from_zk_on = flags.split_at(master_flags, "zk")
    content = render(
        f"{TEMPLATES}/mesos-master-env.sh",
        log_dir=general.pop("log_dir"),
        work_dir=general.pop("work_dir"),
        general_variables=_to_variables(general),
        zk=from_zk_on.pop("zk", ""),
        quorum=from_zk_on.pop("quorum", ""),
        further_variables=_to_variables(from_zk_on),
    )
    return ConfigurationFile(content, _choose_file_mode(master_flags))


def _render_agent_env(agent_flags: Mapping[str, str]) -> ConfigurationFile:
    remaining = dict(agent_flags)
    content = render(
        f"{TEMPLATES}/mesos-agent-env.sh",
        master=remaining.pop("master", ""),
        log_dir=remaining.pop("log_dir"),
        work_dir=remaining.pop("work_dir"),
        containerizers=remaining.pop("containerizers"),
        further_variables=_to_variables(remaining),
    )
    return ConfigurationFile(content, _choose_file_mode(agent_flags))


def _to_variables(program_flags: Mapping[str, str]) -> tuple[tuple[str, str], ...]:
    """Return the flags as (name, value) pairs of environment variables. `LIBPROCESS_` settings keep their names."""
    return tuple(
        (name if name.startswith("LIBPROCESS_") else f"MESOS_{name}", value) for name, value in program_flags.items()
    )


def _choose_file_mode(program_flags: Mapping[str, str]) -> str:
    has_secret = any(may_contain_secret(name, value) for name, value in program_flags.items())
    return "0600" if has_secret else "0644"


def _render_slave_env(cluster: Cluster) -> ConfigurationFile:
    """Return mesos-slave-env.sh, the agent's environment file under its old name. It only loads mesos-agent-env.sh."""
    agent_env = f"{configuration_directory(cluster)}/mesos-agent-env.sh"
    return ConfigurationFile(render(f"{TEMPLATES}/mesos-slave-env.sh", agent_env=agent_env))


def _render_deploy_env(facts: Facts) -> ConfigurationFile:
    """Return mesos-deploy-env.sh, which tells Mesos' start scripts how to reach the other hosts by SSH."""
    home = root(facts).home
    key, ssh_config = f"{home}/{NODE_KEY}", f"{home}/{SCRIPTS_SSH_CONFIG}"
    return ConfigurationFile(render(f"{TEMPLATES}/mesos-deploy-env.sh", key=key, ssh_config=ssh_config))


@once_per_cluster
def _render_node_list(cluster: Cluster, role: Role) -> ConfigurationFile:
    addresses = tuple(host.address for host in cluster.with_role(role))
    return ConfigurationFile(render(f"{TEMPLATES}/nodes", role=f"{role}s", addresses=addresses))


@once_per_cluster
def _render_browser_hosts(cluster: Cluster) -> ConfigurationFile:
    """Return the file that lists every address at which a browser may open one of the cluster's web UIs."""
    ports = {
        Role.MASTER: cluster.mesos.master.port,
        Role.AGENT: cluster.mesos.agent.port,
        Role.MARATHON: cluster.marathon.port,
    }

    addresses = []
    for host in cluster.hosts:
        for role, port in ports.items():
            if host.has(role):
                addresses += [endpoint(name, port) for name in host.names_in_cluster]
    addresses += cluster.browser_hosts

    return ConfigurationFile(render(f"{TEMPLATES}/browser-hosts", hosts=tuple(dict.fromkeys(addresses))))


def _render_login_files(cluster: Cluster, host: Host) -> dict[str, str]:
    """Return the content of the files with credentials for ZooKeeper, Marathon and Docker registries, by name."""
    is_master, is_marathon = host.has(Role.MASTER), host.has(Role.MARATHON)
    files = {}

    zookeeper_has_login = cluster.zookeeper.credentials and cluster.with_role(Role.ZOOKEEPER)
    if zookeeper_has_login and list_mesos_programs(host):
        # In a secured cluster, only a master's URL includes ZooKeeper's credential. An agent only looks up the leading
        # master, and needs no credential for that. Mesos uses the file's whole content as the URL, so the file must not
        # end with a newline.
        files["zk"] = zookeeper_url(cluster, cluster.mesos.zk_path, login=is_master or not cluster.vault)

    if (is_master or is_marathon) and flags.login_flags(cluster):
        # While ZooKeeper's password is being replaced, several credentials are valid. The first is the one in use, and
        # is already part of the ZooKeeper URL. This file lists the others.
        files["zk-logins"] = "".join(f"{login}\n" for login in zookeeper_logins(cluster)[1:])

    if is_marathon and (further_logins := list_extra_marathon_logins(cluster)):
        files["http-logins"] = "".join(f"{login}\n" for login in further_logins)

    return {**files, **registry_logins.files(cluster, host)}


def list_extra_marathon_logins(cluster: Cluster) -> tuple[str, ...]:
    """Return the `user:password` pairs that Marathon accepts in addition to its `http_credentials`.

    The result is empty except while the operator's password is being rotated, when two passwords are valid. Only
    mesosctl's own runtime supports such a rotation.
    """
    user, _, password = cluster.marathon.flags.get("http_credentials", "").partition(":")
    if not cluster.vault or not cluster.can(Capability.TWO_PASSWORDS):
        return ()
    if password != cluster.vault.passwords.get(user):
        return ()  # mesosctl has not generated this password, so it does not rotate it

    # During a rotation, the vault has several sets of passwords, called generations. The password of the first
    # generation is already in `http_credentials`.
    return tuple(f"{user}:{generation.passwords[user]}" for generation in cluster.vault.generations[1:])


def list_services(host: Host) -> tuple[str, ...]:
    """Return the host's services that may read files in the configuration directory: master, agent and Marathon."""
    return (*list_mesos_programs(host), *(["marathon"] if host.has(Role.MARATHON) else []))


def list_mesos_programs(host: Host) -> tuple[str, ...]:
    """Return which of `mesos-master` and `mesos-agent` the host runs. Their services have the same names."""
    return tuple(program for role, program in PROGRAMS.items() if host.has(role))
