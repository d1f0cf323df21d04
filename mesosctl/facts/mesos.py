"""Facts about the Mesos and Marathon of a host: their configuration and data. `facts/mesos.sh` collects them.

They describe the present configuration, which is found through the services' start scripts, because the inventory may
declare another prefix by now.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping
from dataclasses import field

from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host
from mesosctl.model.secret_keys import KEY, SecretKeys, merge_keys
from mesosctl.model.users import Users, parse_users
from mesosctl.support.frozen import frozen

MESOS_FLAGS = (
    *("work_dir", "quorum", "registry", "port", "hostname", "domain", "attributes", "resources", "default_role"),
    *("ip", "advertise_ip"),
    *("containerizers", "launcher", "runtime_dir", "cgroups_root", "cgroups_hierarchy", "recover"),
    *("authenticate_frameworks", "authenticate_http_frameworks", "authenticate_agents"),
    *("authenticate_http_executors", "authenticate_http_readwrite", "jwt_secret_key", "volume_retention"),
    *("logins", "recovery_timeout"),
)
"""The flags of masters and agents that the safety checks compare. None holds a secret."""
MARATHON_FLAGS = (
    "mesos_authentication_principal",
    "failover_timeout",
    "internal_store_backend",
    "mesos_role",
    "logins",
    "secret_keys",
    "task_user",
    "group_users",
    "mesos_user",
)


@frozen(kw_only=True)
class Configured:
    """The present configuration of a master, an agent or a Marathon."""

    runtime: str = ""
    """`bundled` or `apache`, "" if the program no longer exists."""
    started: bool = False
    """Whether the service may have run; for an agent, whether it has."""
    flags: Mapping[str, str] = field(default_factory=dict)
    """Those of `MESOS_FLAGS` or `MARATHON_FLAGS` that are set, and the variables that turn TLS on."""
    zookeeper: tuple[str, ...] = ()
    """The servers that keep its state, as `address:port`; none without ZooKeeper."""
    zk_path: str = ""
    login: str = ""
    """SHA-256 of `user:password` for ZooKeeper, "" without a login."""
    masters_path: str = ""
    """The path in ZooKeeper where an agent or Marathon looks for the masters."""
    rejected: bool = False
    """The agent keeps exiting because these flags are not those that it has registered with."""


@frozen(kw_only=True)
class LoginFacts:
    """What a host has to do with the credential that all agents shared in earlier releases."""

    accepts_shared: bool = False
    """Its master accepts it."""
    uses_shared: bool = False
    """Its agent registers with it."""
    uses_own: bool = False
    """Its agent registers with a credential of its own."""
    rollback_needs_shared: bool = False
    """It would accept or use it after a rollback."""


@frozen(kw_only=True)
class MesosFacts:
    """Facts about the Mesos and Marathon of a host: their configuration and data."""

    master: Configured | None = None
    """None if the host does not have the role; likewise the next two."""
    agent: Configured | None = None
    marathon: Configured | None = None
    logins: LoginFacts = LoginFacts()
    users: Users = ()
    """The host's copy of the cluster's users."""
    secret_keys: SecretKeys = field(default=(), repr=False)
    """The keys with which its Marathon encrypts the secrets of apps."""
    data: frozenset[str] = frozenset()
    """Paths of the masters' registries, in the work_dir in place and in the declared one: `…/registry` of the bundled
    runtime, `…/replicated_log` of Apache Mesos."""
    masters: tuple[str, ...] = ()
    """The addresses of all masters, from the host's start scripts."""
    registered_as: str = ""
    """The name under which the bundled agent last registered, whatever its flags say now."""
    tasks: tuple[str, ...] = ()
    """Ids of the tasks that run on the agent, from its checkpoints."""
    grouped: tuple[str, ...] = ()
    """Those of them that share an executor: tasks of pods, and of frameworks with their own executors."""
    owners: Mapping[str, str] = field(default_factory=dict)
    """The id of each task's framework."""
    recovery_timeouts: Mapping[str, float] = field(default_factory=dict)
    """How many seconds each task outlasts its agent. Apache Mesos and releases before 0.6 do not record that."""
    frameworks: Mapping[str, str] = field(default_factory=dict)
    """The names of the bundled agent's frameworks, by id."""
    volume_paths: tuple[str, ...] = ()
    """The persistent volumes in the agent's work_dir."""
    volume_roles: frozenset[str] = frozenset()
    """The roles that they are reserved for."""
    trash_paths: tuple[str, ...] = ()
    """The destroyed ones that it still keeps there."""
    reserved_paths: tuple[str, ...] = ()
    """If the agent has data disks, the paths in its checkpoint of reservations and volumes."""
    present: Mapping[str, str] = field(default_factory=dict)
    """The runtime of the programs in the declared places that are not of a release by mesosctl, by program; "" for one
    that is missing."""
    unread: tuple[str, ...] = ()
    """Configuration files that cannot be read."""
    installed: frozenset[str] = frozenset()
    """The services that mesosctl has installed, whatever the host's roles are now."""
    prefixes: tuple[str, ...] = ()
    """Every `mesos.prefix` that the host has had."""
    homes: tuple[str, ...] = ()
    """Every `marathon.home` that the host has had."""
    strangers: Mapping[str, str] = field(default_factory=dict)
    """Masters, agents and Marathons that mesosctl did not install and that use the declared port, by service: process
    id and unit. Their service replaces them, and starts even if they have ended meanwhile."""
    packages: tuple[str, ...] = ()
    """The OS packages that mesosctl has installed, for whatever role."""

    @property
    def volumes(self) -> int:
        return len(self.volume_paths)

    @property
    def agent_hostname(self) -> str | None:
        """The name with which the host's agent is configured, if it has an agent with a name."""
        return self.agent.flags.get("hostname") if self.agent else None


def variables(cluster: Cluster, host: Host) -> dict[str, str]:
    """The shell variables that `facts/mesos.sh` reads."""
    return {
        "mesos_prefix": cluster.mesos.prefix,
        "mesos_master_dir": cluster.mesos.master.work_dir,
        "mesos_flags": "|".join(MESOS_FLAGS),
        "marathon_unit": "/etc/systemd/system/marathon.service",
        "marathon_flags": "|".join(MARATHON_FLAGS),
        "mesos_ports": f"mesos-master {cluster.mesos.master.port} mesos-agent {cluster.mesos.agent.port} "
        f"marathon {cluster.marathon.client_port}",
    }


def read(answer: PrintedValues) -> MesosFacts:
    """The facts in a host's answer."""
    records = _installed(answer)
    folders = _above(records, r"/mesos-(?:master|agent)-env\.sh")
    names = (re.sub(r".*/|\.service$", "", record) for record in records)
    return MesosFacts(
        master=_configured(answer, "mesos-master"),
        agent=_configured(answer, "mesos-agent"),
        marathon=_configured(answer, "marathon"),
        logins=LoginFacts(**dict.fromkeys(answer.all("mesos_login"), True)),
        users=_users(answer),
        secret_keys=merge_keys(filter(KEY.fullmatch, answer.all("mesos_secret_key"))),
        data=frozenset(answer.all("mesos_data")),
        masters=tuple(line.strip() for line in answer.all("mesos_address")),
        registered_as=answer.first("mesos_registered_as"),
        tasks=tuple(answer.all("mesos_task")),
        grouped=tuple(answer.all("mesos_grouped")),
        owners={task: framework for framework, task in answer.pairs("mesos_owner")},
        recovery_timeouts={task: float(seconds) for seconds, task in answer.pairs("mesos_waits")},
        frameworks=dict(answer.pairs("mesos_framework")),
        volume_paths=tuple(answer.all("mesos_volume")),
        volume_roles=frozenset(path.split("/")[-2].replace(" ", "/") for path in answer.all("mesos_volume")),
        reserved_paths=tuple(answer.all("mesos_reserved")),
        trash_paths=tuple(answer.all("mesos_trashed")),
        present=dict(answer.pairs("mesos_present")),
        unread=tuple(dict.fromkeys(path for _, path in answer.pairs("mesos_unread"))),
        installed=frozenset(names),
        prefixes=tuple("/usr" if folder == "/etc/mesos" else folder.removesuffix("/etc/mesos") for folder in folders),
        strangers=dict(answer.pairs("mesos_stranger")),
        homes=_above(records, r"/bin/start-marathon"),
        packages=tuple(answer.all("package")),
    )


def _installed(answer: PrintedValues) -> list[str]:
    """The services, units and start scripts of components in the manifest, whatever the host's roles are now."""
    component = re.compile(rf"({answer.first('components')})(\.service|-env\.sh)?$")
    start_file = re.compile(r"/etc/(systemd/system|init\.d)/|/(mesos-(master|agent)-env\.sh|bin/start-marathon)$")
    files = filter(start_file.search, answer.all("recorded"))
    return [record for record in (*answer.all("enabled"), *answer.all("started"), *files) if component.search(record)]


def _above(paths: list[str], name: str) -> tuple[str, ...]:
    """The folders of those paths that end with a name, each once."""
    return tuple(dict.fromkeys(match[1] for path in paths if (match := re.fullmatch(f"(/.*){name}", path))))


def _users(answer: PrintedValues) -> Users:
    try:
        return parse_users(answer.first("mesos_users"))
    except ValueError:
        return ()  # a missing or damaged copy is written again


def _configured(answer: PrintedValues, program: str) -> Configured | None:
    known = dict(answer.pairs("mesos_program"))
    if program not in known:
        return None
    zookeeper_text = dict(answer.pairs("mesos_zk")).get(program, "")
    place, _, login = zookeeper_text.partition(" ")
    servers, slash, path = place.partition("/")
    checkpoint = answer.first("mesos_checkpoint") if program == "mesos-agent" else ""
    return Configured(
        runtime=checkpoint or known[program],
        started=program in answer.all("mesos_started"),
        flags=_marathon_flags(answer) if program == "marathon" else _flags(answer, program),
        zookeeper=tuple(servers.split(",")) if servers else (),
        zk_path=slash + path,
        login=login,
        masters_path=dict(answer.pairs("mesos_seeks")).get(program, ""),
        rejected=program in answer.all("mesos_rejects"),
    )


def _flags(answer: PrintedValues, program: str) -> dict[str, str]:
    """Mesos turns the variable's name into lower case; those of libprocess stay as they are."""
    pairs = (text.partition("=") for name, text in answer.pairs("mesos_flag") if name == program)
    return {
        name if name.startswith("LIBPROCESS_") else name[len("MESOS_") :].lower(): value.strip()
        for name, _, value in pairs
    }


def _marathon_flags(answer: PrintedValues) -> dict[str, str]:
    """From the lines of its start script, each a flag and its value as a shell reads them."""
    lines = (line.removesuffix('"$@"').rstrip("\\ ") for line in answer.all("marathon_flag"))
    return {words[0]: "".join(words[1:]) for line in lines if (words := shlex.split(line))}
