"""Declares the command-line flags of mesos-agent, with their types, defaults and help texts.

Names and defaults follow Apache Mesos (docs/configuration/agent.md). A flag is declared as `flag(type, default, help)`,
as `optional(type, help)` if it is None by default, or as `required_flag(type, help)`. Some flags of Apache's agent are
accepted but have no effect. The module `agent_ignored` lists them.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import ClassVar

from mesosctl.runtime.flags.agent_ignored import IGNORED_FLAGS, IGNORED_ISOLATORS
from mesosctl.runtime.flags.base import IgnoredFlag, flag, optional, required_flag
from mesosctl.runtime.flags.kinds import (
    ACLS,
    DOMAIN,
    DURATION,
    INTEGER,
    NUMBER,
    PATH,
    SECRET_TEXT,
    SIZE,
    SWITCH,
    TEXT,
    ZOOKEEPER,
)
from mesosctl.runtime.flags.mesos import MesosFlags
from mesosctl.runtime.protocol.basics import DomainInfo
from mesosctl.shared.acls import Acls
from mesosctl.shared.framework_accounts import ACCOUNT_PREFIX


class AgentFlags(MesosFlags):
    """The settings of an agent. Durations are in seconds."""

    # The flags, and the values of `--isolation`, that are accepted but have no effect.
    ACCEPTED: ClassVar[Mapping[str, IgnoredFlag]] = IGNORED_FLAGS
    ACCEPTED_VALUES: ClassVar[Mapping[str, Mapping[str, IgnoredFlag]]] = {"isolation": IGNORED_ISOLATORS}
    # Former names of flags, each with the current name.
    FORMER_NAMES: ClassVar[Mapping[str, str]] = {
        "allowed_capabilities": "effective_capabilities",
        "executor_secret_key": "jwt_secret_key",
        "slave_subsystems": "agent_subsystems",
    }

    acls: Acls | None = optional(ACLS, "Access control lists, as JSON.")
    advertise_ip: str | None = optional(TEXT, "Address at which the master and executors reach this agent.")
    advertise_port: int | None = optional(INTEGER, "Port at which the master and executors reach this agent.")
    attributes: str | None = optional(TEXT, "Attributes of this agent, as name:value;name:value.")
    authenticate_http_executors: bool | None = optional(
        SWITCH, "Require executors to present the token that they were started with."
    )
    authenticate_http_readonly: bool = flag(SWITCH, "false", "Require a credential to read this agent's state.")
    authenticate_http_readwrite: bool = flag(
        SWITCH, "false", "Require a credential to change this agent or use the operator API."
    )
    cgroups_enable_cfs: bool = flag(SWITCH, "false", "Limit containers to their cpus even when more are idle.")
    cgroups_hierarchy: str = flag(PATH, "/sys/fs/cgroup", "Where the host's cgroups are mounted.")
    cgroups_root: str = flag(TEXT, "mesos", "Name of the parent cgroup of all containers.")
    check_task_ports: bool | None = optional(
        SWITCH, "Fail a task if a program already listens on one of its ports, and do not offer such ports."
    )
    close_volumes: bool | None = optional(SWITCH, "Close a persistent volume to other accounts when a task gets it.")
    confined_users: str | None = optional(
        TEXT, "Accounts whose tasks cannot gain rights by setuid programs, separated by commas; see group_users."
    )
    container_disk_watch_interval: float = flag(
        DURATION, "15secs", "Interval between checks of the containers' disk usage, with the isolator disk/du."
    )
    container_logger: str | None = optional(
        TEXT, "org_apache_mesos_LogrotateContainerLogger limits the size of containers' stdout and stderr; see modules."
    )
    containerizers: str = flag(
        TEXT, "mesos", "Containerizers in order of preference: mesos, docker or both, separated by a comma."
    )
    credential: str | None = optional(
        PATH, "File with the credential that this agent presents to masters: JSON, or a line 'principal secret'."
    )
    disk_watch_interval: float = flag(
        DURATION, "1mins", "Interval between searches for expired sandboxes, and for garbage on a disk that stays full."
    )
    docker_config: str | None = optional(
        SECRET_TEXT, "Docker's configuration file, with the logins of registries, as JSON."
    )
    docker_kill_orphans: bool = flag(SWITCH, "true", "Kill Docker containers of this agent that have no executor.")
    docker_remove_delay: float = flag(DURATION, "6hrs", "How long exited Docker containers are kept.")
    docker_socket: str = flag(PATH, "/var/run/docker.sock", "The socket of the Docker engine.")
    domain: DomainInfo | None = optional(DOMAIN, "Region and zone of this agent, as JSON.")
    enforce_container_cpus: bool | None = optional(
        SWITCH, "Weigh new commands and Docker containers by their cpus in one cgroup, and hold both to their limits."
    )
    enforce_container_mem: bool | None = optional(
        SWITCH, "Add the isolator cgroups/mem if it works on this host, and start with a warning if not."
    )
    enforce_container_disk_quota: bool = flag(
        SWITCH, "false", "Kill containers that use more disk than they were allocated, with the isolator disk/du."
    )
    executor_environment_variables: str | None = optional(
        TEXT, "Variables for all executors and tasks, as a JSON object of strings."
    )
    executor_registration_timeout: float = flag(
        DURATION, "1mins", "How long a new executor may take to subscribe. Downloads count only if this flag is given."
    )
    executor_reregistration_timeout: float = flag(
        DURATION, "2secs", "How long executors may take to reconnect to a restarted agent, up to 15secs."
    )
    executor_shutdown_grace_period: float = flag(
        DURATION, "5secs", "How long an executor may take to shut down before it is killed."
    )
    fetcher_cache_dir: str = flag(PATH, "", "Directory of the fetcher's cache; by default `fetch` in the work_dir.")
    fetcher_cache_size: int = flag(SIZE, "2GB", "Maximum size of the fetcher's cache.")
    fetcher_stall_timeout: float = flag(
        DURATION, "1mins", "How long a download or an image pull may stall before it is aborted."
    )
    frameworks_home: str = flag(TEXT, "", "Directory for URIs that are relative paths.")
    gc_delay: float = flag(DURATION, "1weeks", "Maximum time that the sandboxes of ended containers are kept.")
    gc_disk_headroom: float = flag(
        NUMBER, "0.1", "Fraction of each disk's blocks and inodes to keep free, by removing garbage before it expires."
    )
    hostname: str | None = optional(TEXT, "Name of this agent. Default: the reverse lookup of its address.")
    hostname_lookup: bool = flag(
        SWITCH, "true", "Look up the name of this agent; otherwise use its address as its name."
    )
    http_authenticators: str | None = optional(TEXT, "How operators are authenticated: basic.")
    http_credentials: str | None = optional(
        PATH, "File with the credentials of operators: JSON, or a line 'principal secret' each."
    )
    http_heartbeat_interval: float = flag(
        DURATION, "30secs", "Time between heartbeats to clients that are attached to a container."
    )
    image_retention: float | None = optional(
        DURATION, "Remove Docker images that this agent pulled when they have been unused for this long."
    )
    isolation: str = flag(TEXT, "posix/cpu,posix/mem", "Isolators of the mesos containerizer, separated by commas.")
    jwt_secret_key: str | None = optional(
        PATH, "File with the key that signs executors' tokens. With it, each executor gets a token to log in with."
    )
    limit_container_swap: bool | None = optional(
        SWITCH, "Let a new container with a memory limit use at most as much swap again, as Docker does."
    )
    master: str = required_flag(ZOOKEEPER, "The master: host:port, or zk://user:password@host:port,host:port/path.")
    max_completed_executors_per_framework: int = flag(
        INTEGER, "150", "How many finished executors of a framework are remembered."
    )
    modules: str | None = optional(TEXT, "Parameters of the container logger, as JSON; no module is loaded.")
    port: int = flag(INTEGER, "5051", "Port to listen on.")
    private_images: bool | None = optional(
        SWITCH, "Make other groups pull an image themselves if it was pulled with a login that a task brought along."
    )
    reconfiguration_policy: str = flag(
        TEXT,
        "any",
        "What may change while the agent keeps its id: anything (any), additions (additive) or nothing (equal).",
    )
    recover: str = flag(
        TEXT,
        "reconnect",
        "What a restart does with running executors: keep them (reconnect), kill them and exit (cleanup), or stop "
        "their tasks gracefully and exit, keeping the agent's id (shutdown).",
    )
    recovery_timeout: float = flag(
        DURATION, "15mins", "How long executors wait for an agent that is down before they exit."
    )
    registration_backoff_factor: float = flag(
        DURATION, "1secs", "Longest wait before the first attempt to register; doubled with every attempt, up to 1mins."
    )
    reserved_memory: int | None = optional(
        SIZE, "Memory to keep from tasks if --resources has no mem. It does not reduce the offer below 512MB."
    )
    resources: str | None = optional(
        TEXT, "Resources of this agent, as name(role):value;name:value or JSON. Anything not given is detected."
    )
    runtime_dir: str = flag(PATH, "/var/run/mesos", "Directory in memory for the files of secret volumes.")
    sandbox_directory: str = flag(PATH, "/mnt/mesos/sandbox", "Where the sandbox is mounted in Docker containers.")
    strict: bool = flag(SWITCH, "true", "Refuse to start if a checkpoint cannot be read.")
    group_users: str | None = optional(
        TEXT, "Create a task's user if it is missing and its name begins with this and a dash, as Marathon's groups do."
    )
    switch_user: bool = flag(SWITCH, "true", "Run tasks as the user that the task or its framework specifies.")
    task_log_files: int | None = optional(
        INTEGER, "Number of files to keep per task log, including the current one; by default 5."
    )
    task_log_size: int | None = optional(SIZE, "Rotate stdout, stderr and Docker's log of each task at this size.")
    task_process_limit: int | None = optional(INTEGER, "The most processes and threads that a task may have.")
    volume_retention: float | None = optional(
        DURATION, "How long the trash keeps a destroyed persistent volume. By default it is deleted at once."
    )
    work_dir: str = required_flag(PATH, "Directory for sandboxes and the agent's state.")
    zk_session_timeout: float = flag(DURATION, "10secs", "Timeout of the ZooKeeper session.")

    def confines(self, user: str | None) -> bool:
        """Return whether the tasks of `user` must be kept from gaining privileges through setuid programs.

        The flag `confined_users` lists the accounts to confine. The list may also cover the accounts that are created
        for Marathon's app groups. The names of those accounts begin with the value of the flag `group_users` and a
        dash. For example, if `group_users` is `app` and `confined_users` contains `app`, then the account `app-shop` is
        confined. Any list covers the frameworks' own accounts, so that a new framework needs no restart of the agents.
        """
        confined_names = {name.strip() for name in (self.confined_users or "").split(",")} - {""}
        is_group_account = self.group_users in confined_names and (user or "").startswith(f"{self.group_users}-")
        is_framework_account = bool(confined_names) and (user or "").startswith(ACCOUNT_PREFIX)
        return user in confined_names or is_group_account or is_framework_account

    @property
    def log_files(self) -> int:
        """The number of files to keep for each task log: `task_log_files`, but at least 1, and 5 by default."""
        return 5 if self.task_log_files is None else max(1, self.task_log_files)
