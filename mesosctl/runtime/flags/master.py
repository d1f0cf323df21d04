"""Declares the command-line flags of this project's mesos-master, with their types, defaults and help texts.

Names and defaults follow Apache Mesos (docs/configuration/master.md). The flags that master and agent share are
inherited from `MesosFlags`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import ClassVar

from mesosctl.runtime.flags.base import (
    ZK_LOGINS_HELP,
    IgnoredFlag,
    declare_harmless,
    declare_unsupported,
    flag,
    optional,
)
from mesosctl.runtime.flags.kinds import (
    ACLS,
    DOMAIN,
    DURATION,
    INTEGER,
    NUMBER,
    PATH,
    PERCENTAGE,
    RATE,
    SWITCH,
    TEXT,
    ZOOKEEPER,
    make_limits_kind,
)
from mesosctl.runtime.flags.mesos import COMMON_IGNORED_FLAGS, NO_MODULES_REASON, MesosFlags
from mesosctl.runtime.protocol.basics import DomainInfo
from mesosctl.shared.acls import Acls
from mesosctl.shared.limits import ServerLimits
from mesosctl.shared.master_limits import MASTER_LIMITS

# The flags of Apache's master that are accepted but have no effect here. `declare_harmless` declares flags that can be
# ignored without any loss. `declare_unsupported` declares flags that ask for a feature which this master lacks. Both
# take the reason first. Flags without a default follow as strings, and flags with a default as `name="default"`.
_IGNORED_FLAGS = {
    **COMMON_IGNORED_FLAGS,
    **declare_unsupported(
        NO_MODULES_REASON,
        "master_contender",
        "modules",
        allocator="hierarchical",
        authenticators="crammd5",
        authorizers="local",
    ),
    **declare_unsupported(
        "offers are always ordered by dominant resource fairness", framework_sorter="drf", role_sorter="drf"
    ),
    **declare_unsupported("only its resources limit what an agent runs", "max_executors_per_agent"),
    **declare_harmless("it only tunes how long a driver's authentication may take", authentication_v0_timeout="15secs"),
    **declare_harmless(
        "the registry is in ZooKeeper or in a file, not in a replicated log", log_auto_initialize="true"
    ),
    **declare_harmless(
        "`offer_constraints_re2_max_program_size` bounds regular expressions", offer_constraints_re2_max_mem="4KB"
    ),
    **declare_harmless("it only saves Apache Mesos the work of some metrics", publish_per_framework_metrics="true"),
    **declare_harmless("Apache Mesos no longer uses it either", registry_strict="false"),
    **declare_harmless("the web pages are built in", webui_dir="/usr/local/share/mesos/webui"),
}


class MasterFlags(MesosFlags):
    """The settings of a master, with an attribute for each flag that has an effect. Durations are in seconds.

    `flag` takes the flag's type, its default as it is written on a command line, and its help text. An `optional` flag
    is None unless it is given.
    """

    ACCEPTED: ClassVar[Mapping[str, IgnoredFlag]] = _IGNORED_FLAGS
    """The flags that are accepted but have no effect."""
    FORMER_NAMES: ClassVar[Mapping[str, str]] = {
        "authenticate": "authenticate_frameworks",
        "authenticate_http": "authenticate_http_readwrite",
        "authenticate_slaves": "authenticate_agents",
        "max_executors_per_slave": "max_executors_per_agent",
        "max_slave_ping_timeouts": "max_agent_ping_timeouts",
        "recovery_slave_removal_limit": "recovery_agent_removal_limit",
        "slave_ping_timeout": "agent_ping_timeout",
        "slave_removal_rate_limit": "agent_removal_rate_limit",
        "slave_reregister_timeout": "agent_reregister_timeout",
        "user_sorter": "role_sorter",
    }
    """Maps the former names of flags, which still work, to their current names."""

    acls: Acls | None = optional(ACLS, "Access control lists, as JSON.")
    advertise_ip: str | None = optional(TEXT, "Address at which frameworks and agents reach this master.")
    advertise_port: int | None = optional(INTEGER, "Port at which frameworks and agents reach this master.")
    agent_ping_timeout: float = flag(DURATION, "15secs", "How long an agent may take to answer a ping.")
    agent_removal_rate_limit: float | None = optional(
        RATE, "How often agents may be marked unreachable, as number/duration (1/10mins). By default at any time."
    )
    agent_reregister_timeout: float = flag(
        DURATION, "10mins", "How long agents may take to come back after a new master was elected."
    )
    allocation_interval: float = flag(DURATION, "1secs", "Time between allocations of resources to frameworks.")
    allocator_agent_recovery_factor: float = flag(
        NUMBER, "0.8", "Share of the agents that must be back after an election before quota is allocated."
    )
    allocator_recovery_timeout: float = flag(DURATION, "10mins", "How long to wait for those agents.")
    authenticate_agents: bool = flag(SWITCH, "false", "Admit only agents that present a credential.")
    authenticate_frameworks: bool = flag(
        SWITCH, "false", "Admit only frameworks that present a credential: the same as authenticate_http_frameworks."
    )
    authenticate_http_frameworks: bool = flag(
        SWITCH, "false", "Admit only frameworks that present a credential; http_framework_authenticators says how."
    )
    authenticate_http_readonly: bool = flag(SWITCH, "false", "Require a credential to read the cluster's state.")
    authenticate_http_readwrite: bool = flag(
        SWITCH, "false", "Require a credential to change the cluster or use the operator API."
    )
    cluster: str | None = optional(TEXT, "Display name of the cluster.")
    confined_frameworks: str | None = optional(
        TEXT, "Principals whose executors, images and mounts must also obey the ACL run_tasks, separated by commas."
    )
    credentials: str | None = optional(
        PATH, "File with the credentials of frameworks, agents and operators: JSON, or a line 'principal secret' each."
    )
    domain: DomainInfo | None = optional(DOMAIN, "Region and zone of this master, as JSON.")
    fair_sharing_excluded_resource_names: str | None = optional(
        TEXT, "Resources that do not count for fairness, separated by commas."
    )
    filter_gpu_resources: bool = flag(SWITCH, "true", "Offer agents with GPUs only to frameworks that can use them.")
    hostname: str | None = optional(TEXT, "Name of this master. Default: the reverse lookup of its address.")
    hostname_lookup: bool = flag(
        SWITCH, "true", "Look up the name of this master; otherwise use its address as its name."
    )
    http_authenticators: str = flag(TEXT, "basic", "How operators are authenticated: basic.")
    http_framework_authenticators: str | None = optional(TEXT, "How frameworks are authenticated: basic.")
    limits: ServerLimits | None = optional(
        make_limits_kind(MASTER_LIMITS), "Limits on calls to change, such as tasks=5000,roles=2000."
    )
    max_agent_ping_timeouts: int = flag(INTEGER, "5", "Missed pings after which an agent counts as unreachable.")
    max_completed_frameworks: int = flag(INTEGER, "50", "How many finished frameworks are remembered.")
    max_completed_tasks_per_framework: int = flag(
        INTEGER, "1000", "How many finished tasks of a framework are remembered."
    )
    max_operator_event_stream_subscribers: int = flag(
        INTEGER, "1000", "How many operators may watch events at once; beyond that, the oldest are disconnected."
    )
    max_unreachable_tasks_per_framework: int = flag(
        INTEGER, "1000", "How many unreachable tasks of a framework are remembered."
    )
    min_allocatable_resources: str = flag(
        TEXT, "cpus:0.01|mem:32", "Minimum resources of an offer: alternatives, any of which is enough."
    )
    offer_constraints_re2_max_program_size: int = flag(
        INTEGER, "100", "How complex a regular expression in offer constraints may be."
    )
    offer_timeout: float | None = optional(DURATION, "How long a framework may hold an offer. Default: no limit.")
    port: int = flag(INTEGER, "5050", "Port to listen on.")
    quick_agent_detection: bool | None = optional(
        SWITCH,
        "Mark an agent unreachable within seconds if its host is silent. Timers for agents that are set take "
        "precedence.",
    )
    quorum: int | None = optional(
        INTEGER,
        "Accepted for compatibility with Apache Mesos. Elected masters keep their registry in ZooKeeper, which has "
        "its own quorum.",
    )
    rate_limits: str | None = optional(TEXT, "How many calls per second frameworks may make, by principal, as JSON.")
    recovery_agent_removal_limit: float = flag(
        PERCENTAGE, "100%", "Share of the known agents that may be missing after a failover before the master exits."
    )
    registry: str = flag(
        TEXT,
        "replicated_log",
        "replicated_log: in ZooKeeper, or in work_dir for a single master. in_memory: not stored.",
    )
    registry_fetch_timeout: float = flag(DURATION, "1mins", "How long a new leader may take to read the registry.")
    registry_gc_interval: float = flag(DURATION, "15mins", "Time between removals of old agents from the registry.")
    registry_max_agent_age: float = flag(DURATION, "2weeks", "How long unreachable and gone agents are remembered.")
    registry_max_agent_count: int = flag(INTEGER, "102400", "How many unreachable and gone agents are remembered.")
    registry_store_timeout: float = flag(DURATION, "20secs", "How long a write of the registry may take.")
    require_agent_domain: bool = flag(SWITCH, "false", "Refuse agents that have no domain.")
    roles: str | None = optional(TEXT, "Roles that frameworks may have, separated by commas. By default any.")
    root_submissions: bool = flag(SWITCH, "true", "Whether frameworks may run as root.")
    weights: str | None = optional(TEXT, "Weights of roles, as role=weight,role=weight.")
    whitelist: str | None = optional(
        PATH, "File with the hostnames of the agents that are offered, one per line; read again every 5 seconds."
    )
    work_dir: str | None = optional(PATH, "Directory for the master's state.")
    zk: str | None = optional(
        ZOOKEEPER, "ZooKeeper for the election of the master: zk://user:password@host:port,host:port/path"
    )
    zk_logins: str | None = optional(PATH, ZK_LOGINS_HELP)
    zk_protect_root: bool | None = optional(SWITCH, "Lets only the login of --zk create top-level nodes in ZooKeeper.")
    zk_session_timeout: float = flag(DURATION, "10secs", "How long a master may be silent before another is elected.")
