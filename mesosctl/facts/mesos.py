"""Facts about the Mesos master, Mesos agent and Marathon on a host: their current configuration and data.

Safety checks compare these facts with the inventory, to refuse changes that would lose tasks or data. The script
`facts/mesos.sh` collects the facts. `variables` supplies the script's input, and `read` parses the script's output.

The script locates each service's configuration by reading the service's start script. The installation prefix in the
inventory would not be reliable, because the operator may have changed the prefix since the installation.
"""

import re
import shlex
from collections.abc import Mapping
from dataclasses import field

from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host
from mesosctl.model.secret_keys import KEY, SecretKeys, merge_keys
from mesosctl.model.users import Users, parse_users
from mesosctl.shared.framework_accounts import ACCOUNT_PREFIX
from mesosctl.support.frozen import frozen

CONTAINER_TESTED = "/var/lib/mesosctl/container-tested"
"""An empty file on the agent on which `start-cluster` has run its test container."""
MESOS_FLAGS = (
    *("work_dir", "quorum", "registry", "port", "hostname", "domain", "attributes", "resources", "default_role"),
    *("ip", "advertise_ip", "advertise_port", "authenticate_http_readonly", "whitelist"),
    *("containerizers", "launcher", "runtime_dir", "cgroups_root", "cgroups_hierarchy", "recover"),
    *("authenticate_frameworks", "authenticate_http_frameworks", "authenticate_agents"),
    *("authenticate_http_executors", "authenticate_http_readwrite", "jwt_secret_key", "volume_retention"),
    *("logins", "recovery_timeout", "reserved_memory", "gc_disk_headroom"),
)
"""The flags of masters and agents that the safety checks compare. The values of these flags contain no secrets."""
MARATHON_ACCESS_FLAGS = (
    *("hostname", "framework_name", "disable_http"),
    *("http_address", "http_port", "https_address", "https_port"),
)
"""The flags that say where and under which name a Marathon can be found."""
MARATHON_FLAGS = (
    *MARATHON_ACCESS_FLAGS,
    "mesos_authentication_principal",
    "failover_timeout",
    "internal_store_backend",
    "mesos_role",
    "logins",
    "secret_keys",
    "ssl_keystore_path",
    "task_user",
    "group_users",
    "mesos_user",
    "enable_features",
    "default_accepted_resource_roles",
    "limits",
)
"""The flags of Marathon that the safety checks compare."""


@frozen(kw_only=True)
class ServiceConfiguration:
    """The present configuration of a master, an agent or a Marathon."""

    runtime: str = ""
    """`bundled` or `apache`, "" if the program no longer exists."""
    started: bool = False
    """Whether the service has ever run. For a master or Marathon, True only means that the service may have run."""
    flags: Mapping[str, str] = field(default_factory=dict)
    """The flags in `MESOS_FLAGS` or `MARATHON_FLAGS` that are set, and the variables that turn TLS on."""
    zookeeper: tuple[str, ...] = ()
    """The ZooKeeper servers that keep the service's state, as `address:port`. Empty if it uses no ZooKeeper."""
    zk_path: str = ""
    """The path in ZooKeeper under which the service keeps its state."""
    login: str = ""
    """SHA-256 of the `user:password` with which the service logs in to ZooKeeper, or "" if it uses no password."""
    masters_path: str = ""
    """The path in ZooKeeper where an agent or Marathon looks for the masters."""
    rejected: bool = False
    """Whether the agent keeps exiting, because its flags have changed since it registered with the master."""


@frozen(kw_only=True)
class LoginFacts:
    """Whether a host still depends on the shared agent credential.

    `tasks/mesos/shared_login.py` describes how agents switch from it to their own credentials.
    """

    accepts_shared: bool = False
    """Whether the host's master accepts the shared credential."""
    uses_shared: bool = False
    """Whether the host's agent registers with the shared credential."""
    uses_own: bool = False
    """Whether the host's agent registers with a credential of its own."""
    rollback_needs_shared: bool = False
    """Whether the host would accept or use the shared credential if its last upgrade were rolled back."""


@frozen(kw_only=True)
class MesosFacts:
    """Facts about the Mesos and Marathon of a host: their configuration and data."""

    # Configuration
    master: ServiceConfiguration | None = None
    """None if the host has no master. Likewise, `agent` and `marathon` are None if the host lacks them."""
    agent: ServiceConfiguration | None = None
    marathon: ServiceConfiguration | None = None
    master_addresses: tuple[str, ...] = ()
    """The addresses of all masters, from the host's start scripts."""
    unreadable_paths: tuple[str, ...] = ()
    """The paths of the configuration files that cannot be read."""

    # Installed software
    installed_services: frozenset[str] = frozenset()
    """The services that mesosctl has installed, including services that the inventory no longer assigns to the host."""
    prefixes: tuple[str, ...] = ()
    """Every installation prefix of Mesos (the inventory's `mesos.prefix`) that the host has had."""
    marathon_homes: tuple[str, ...] = ()
    """Every installation folder of Marathon (the inventory's `marathon.home`) that the host has had."""
    own_packages: tuple[str, ...] = ()
    """The OS packages that mesosctl has installed, for whatever role."""
    preinstalled_runtimes: Mapping[str, str] = field(default_factory=dict)
    """By service name, the runtime that someone else has installed at the service's declared path.

    The value is "" if there is no program at that path. mesosctl's own installation, under /opt/mesos, does not count.
    """
    foreign_services: Mapping[str, str] = field(default_factory=dict)
    """The masters, agents and Marathons that use a declared port, but were not started by mesosctl.

    Each key is a service name. The value has the PID and the systemd unit of the process. mesosctl will replace such a
    process with its own service.
    """

    # Accounts and secrets
    marathon_login_home: str = ""
    """The folder in which Marathon is installed, if its file of credentials has a password for its API."""
    logins: LoginFacts = LoginFacts()
    principals: frozenset[str] = frozenset()
    """The principals in the master's file of credentials."""
    framework_accounts: tuple[str, ...] = ()
    """The Unix accounts of present and former `frameworks`."""
    users: Users = ()
    """The host's copy of the user accounts for the cluster's APIs."""
    secret_keys: SecretKeys = field(default=(), repr=False)
    """The keys with which the host's Marathon encrypts the secrets of apps."""

    # State of the master and the agent
    registry_paths: frozenset[str] = frozenset()
    """The paths at which a master's registry, its database of agents, exists.

    Both the current work_dir and the declared work_dir are searched. The bundled runtime keeps the registry in
    `…/registry`, and Apache Mesos keeps it in `…/replicated_log`.
    """
    registered_as: str = ""
    """The host name under which the agent last registered, even if its flags differ. Only for the bundled runtime."""
    has_tested_container: bool = False
    """Whether the host has the file `CONTAINER_TESTED`."""

    # Tasks
    tasks: tuple[str, ...] = ()
    """Ids of the tasks that run on the agent, from its checkpoints."""
    unstarted_tasks: frozenset[str] = frozenset()
    """Those of the `tasks` that have not reported any status, because their executor has never reached the agent."""
    grouped_tasks: tuple[str, ...] = ()
    """Ids of the tasks that may share an executor: those of pods, and of frameworks with their own executors."""
    framework_id_by_task: Mapping[str, str] = field(default_factory=dict)
    framework_names: Mapping[str, str] = field(default_factory=dict)
    """By framework id, the names of the frameworks on the agent. Only for the bundled runtime."""
    recovery_timeouts: Mapping[str, float] = field(default_factory=dict)
    """By task id, the seconds for which the task survives while its agent is down. Only for the bundled runtime."""

    # Persistent volumes
    volume_paths: tuple[str, ...] = ()
    """The persistent volumes in the agent's work_dir."""
    volume_roles: frozenset[str] = frozenset()
    """The roles for which those volumes are reserved."""
    trash_paths: tuple[str, ...] = ()
    """The destroyed volumes that the agent still keeps in its work_dir."""
    reserved_paths: tuple[str, ...] = ()
    """The paths in the agent's checkpoint of reservations and volumes. Only for an agent with data disks."""

    @property
    def started_tasks(self) -> tuple[str, ...]:
        """The tasks that a change could interrupt."""
        return tuple(task for task in self.tasks if task not in self.unstarted_tasks)

    @property
    def agent_hostname(self) -> str | None:
        """The agent's flag `hostname`, or None if the host has no agent or the flag is not set."""
        return self.agent.flags.get("hostname") if self.agent else None


def variables(cluster: Cluster, host: Host) -> dict[str, str]:
    """Return the shell variables that `facts/mesos.sh` reads."""
    return {
        "mesos_prefix": cluster.mesos.prefix,
        "mesos_account_prefix": ACCOUNT_PREFIX,
        "mesos_master_dir": cluster.mesos.master.work_dir,
        "mesos_flags": "|".join(MESOS_FLAGS),
        "marathon_unit": "/etc/systemd/system/marathon.service",
        "marathon_flags": "|".join(MARATHON_FLAGS),
        "mesos_ports": f"mesos-master {cluster.mesos.master.port} mesos-agent {cluster.mesos.agent.port} "
        f"marathon {cluster.marathon.client_port}",
    }


def read(answer: PrintedValues) -> MesosFacts:
    """Parse the `KEY VALUE` lines of `facts/mesos.sh`. The script prints them with `tell KEY` or `note KEY`."""
    installed_items = _list_installed_services(answer)
    config_folders = _find_parent_folders(installed_items, r"/mesos-(?:master|agent)-env\.sh")
    # Reduce the path of a unit file or init script to the name of its service.
    service_names = (re.sub(r".*/|\.service$", "", item) for item in installed_items)

    return MesosFacts(
        master=_parse_configuration(answer, "mesos-master"),
        agent=_parse_configuration(answer, "mesos-agent"),
        marathon=_parse_configuration(answer, "marathon"),
        master_addresses=tuple(line.strip() for line in answer.all("mesos_address")),
        unreadable_paths=tuple(dict.fromkeys(path for _, path in answer.pairs("mesos_unread"))),
        installed_services=frozenset(service_names),
        # The configuration is in PREFIX/etc/mesos, except that the prefix /usr has it in /etc/mesos.
        prefixes=tuple(
            "/usr" if folder == "/etc/mesos" else folder.removesuffix("/etc/mesos") for folder in config_folders
        ),
        marathon_homes=_find_parent_folders(installed_items, r"/bin/start-marathon"),
        own_packages=tuple(answer.all("package")),
        preinstalled_runtimes=dict(answer.pairs("mesos_present")),
        foreign_services=dict(answer.pairs("mesos_stranger")),
        marathon_login_home=answer.first("marathon_login_home"),
        # The script prints the names of the `LoginFacts` fields that are true, such as `uses_own`.
        logins=LoginFacts(**dict.fromkeys(answer.all("mesos_login"), True)),
        principals=frozenset(answer.all("mesos_principal")),
        framework_accounts=tuple(answer.all("mesos_framework_account")),
        users=_parse_user_list(answer),
        secret_keys=merge_keys(filter(KEY.fullmatch, answer.all("mesos_secret_key"))),
        registry_paths=frozenset(answer.all("mesos_data")),
        registered_as=answer.first("mesos_registered_as"),
        has_tested_container=bool(answer.first("container_tested")),
        tasks=tuple(answer.all("mesos_task")),
        unstarted_tasks=frozenset(answer.all("mesos_unstarted")),
        grouped_tasks=tuple(answer.all("mesos_grouped")),
        framework_id_by_task={task: framework for framework, task in answer.pairs("mesos_owner")},
        framework_names=dict(answer.pairs("mesos_framework")),
        recovery_timeouts={task: float(seconds) for seconds, task in answer.pairs("mesos_waits")},
        volume_paths=tuple(answer.all("mesos_volume")),
        # A volume's path ends in `ROLE/ID`, with a space for each `/` in a nested role.
        volume_roles=frozenset(path.split("/")[-2].replace(" ", "/") for path in answer.all("mesos_volume")),
        trash_paths=tuple(answer.all("mesos_trashed")),
        reserved_paths=tuple(answer.all("mesos_reserved")),
    )


def _list_installed_services(answer: PrintedValues) -> list[str]:
    """Return the names of the services that mesosctl has installed, and the paths of their unit files and scripts.

    Each host keeps a list of what mesosctl has done on that host. `facts/mesos.sh` prints the services from that list
    under the keys `enabled` and `started`, and the files under the key `recorded`.
    """
    # The value of `components` has the names of all services that mesosctl can install, joined by `|`.
    service_pattern = re.compile(rf"({answer.first('components')})(\.service|-env\.sh)?$")
    start_file = re.compile(r"/etc/(systemd/system|init\.d)/|/(mesos-(master|agent)-env\.sh|bin/start-marathon)$")
    files = filter(start_file.search, answer.all("recorded"))
    candidates = (*answer.all("enabled"), *answer.all("started"), *files)
    return [candidate for candidate in candidates if service_pattern.search(candidate)]


def _find_parent_folders(paths: list[str], suffix_pattern: str) -> tuple[str, ...]:
    """Return the paths that end with `suffix_pattern`, with that suffix cut off and without duplicates."""
    return tuple(dict.fromkeys(match[1] for path in paths if (match := re.fullmatch(f"(/.*){suffix_pattern}", path))))


def _parse_user_list(answer: PrintedValues) -> Users:
    try:
        return parse_users(answer.first("mesos_users"))
    except ValueError:
        # A missing or damaged copy counts as empty, and is written again.
        return ()


def _parse_configuration(answer: PrintedValues, program: str) -> ServiceConfiguration | None:
    """Return the current configuration of `mesos-master`, `mesos-agent` or `marathon`, or None if the host has none."""
    runtimes = dict(answer.pairs("mesos_program"))
    if program not in runtimes:
        return None

    # The text has the form `SERVERS/PATH LOGIN_DIGEST`, such as `10.0.0.1:2181,10.0.0.2:2181/mesos 9f86d0…`.
    zookeeper_text = dict(answer.pairs("mesos_zk")).get(program, "")
    location, _, login = zookeeper_text.partition(" ")
    servers, slash, path = location.partition("/")
    # If the agent has run, report the runtime that wrote its checkpoint, even if another runtime is installed now.
    checkpoint_runtime = answer.first("mesos_checkpoint") if program == "mesos-agent" else ""

    return ServiceConfiguration(
        runtime=checkpoint_runtime or runtimes[program],
        started=program in answer.all("mesos_started"),
        flags=_parse_marathon_flags(answer) if program == "marathon" else _parse_mesos_flags(answer, program),
        zookeeper=tuple(servers.split(",")) if servers else (),
        zk_path=slash + path,
        login=login,
        masters_path=dict(answer.pairs("mesos_seeks")).get(program, ""),
        rejected=program in answer.all("mesos_rejects"),
    )


def _parse_mesos_flags(answer: PrintedValues, program: str) -> dict[str, str]:
    """Return the flags that a master or an agent gets from environment variables.

    `MESOS_WORK_DIR` becomes `work_dir`, as it does in Mesos. The `LIBPROCESS_` variables keep their names.
    """
    pairs = (text.partition("=") for name, text in answer.pairs("mesos_flag") if name == program)
    return {
        name if name.startswith("LIBPROCESS_") else name[len("MESOS_") :].lower(): value.strip()
        for name, _, value in pairs
    }


def _parse_marathon_flags(answer: PrintedValues) -> dict[str, str]:
    """Return the flags in Marathon's start script, in which each line has a flag and its shell-quoted value."""
    # A line ends with a backslash that continues the command, or with `"$@"` if it is the last line. Remove both.
    lines = (line.removesuffix('"$@"').rstrip("\\ ") for line in answer.all("marathon_flag"))
    return {words[0]: "".join(words[1:]) for line in lines if (words := shlex.split(line))}
