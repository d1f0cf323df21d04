"""Declares the command-line flags of this project's Marathon server, and parses them with Marathon's own syntax.

Names and defaults follow the original Marathon 1.5 (its command-line-flags.md). Durations are in milliseconds, except
for `failover_timeout` and `draining_seconds`.

A flag is written `--name value` or `--name=value`. A switch (a boolean flag) is turned on with `--name`, and off with
`--disable_name`. The environment variable `MARATHON_NAME` sets the flag `--name`. For a switch, an empty variable means
"on". It is an error to give an unknown flag, to give a flag twice, or to give it both on the command line and in the
environment.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, ClassVar

from mesosctl.runtime.flags.base import (
    ZK_LOGINS_HELP,
    Declaration,
    FlagError,
    Flags,
    IgnoredFlag,
    declare_harmless,
    declare_unsupported,
    flag,
    optional,
    required_flag,
)
from mesosctl.runtime.flags.kinds import COUNT, INTEGER, NUMBER, PATH, SWITCH, TEXT, ZOOKEEPER, choice, make_limits_kind
from mesosctl.shared.limits import ServerLimits
from mesosctl.shared.marathon_model.field_table import MARATHON_LIMITS

ENVIRONMENT_PREFIX = "MARATHON_"
_APP_VARIABLE_PREFIX = "MARATHON_APP_"
"""Variables with this prefix are not read as flags.

Marathon sets variables such as MARATHON_APP_ID for every app that it starts. This process may itself run as an app of
another Marathon. It would then reject those variables as unknown flags.
"""
_DISABLE_PREFIX = "disable_"


class MarathonStyle:
    """Marathon's syntax for flags, and its error messages. `base.load` calls these methods to parse the flags."""

    def collect_given_flags(
        self, declared: Mapping[str, Declaration], arguments: Sequence[str], environment: Mapping[str, str]
    ) -> tuple[dict[str, str], list[str]]:
        """Return the unparsed value of each flag that is set, by name, and a list of warnings, which is always
        empty.
        """
        given = dict(_parse_environment(declared, environment))
        for name, value in _parse_arguments(declared, arguments):
            if name in given:
                raise FlagError(f"Flag '{name}' is given more than once")
            given[name] = value
        return given, []

    def read(self, declaration: Declaration, text: str) -> Any:
        try:
            return declaration.kind.read(text)
        except ValueError as error:
            raise FlagError(f"Flag '{declaration.name}': {error}") from None

    def describe_missing_flag(self, name: str) -> str:
        return f"Required flag '{name}' is not given"

    def format_switch(self, name: str) -> str:
        return f"--{name}, --{_DISABLE_PREFIX}{name}"


def _parse_environment(
    declared: Mapping[str, Declaration], environment: Mapping[str, str]
) -> Iterator[tuple[str, str]]:
    """Yield the name and the unparsed value of each flag that a MARATHON_ variable sets. Raises FlagError."""
    seen_names: set[str] = set()
    by_lowercase_name = {name.lower(): declaration for name, declaration in declared.items()}

    for variable, text in sorted(environment.items()):
        if not variable.startswith(ENVIRONMENT_PREFIX) or variable.startswith(_APP_VARIABLE_PREFIX):
            continue

        name, value = _look_up_flag(by_lowercase_name, variable.removeprefix(ENVIRONMENT_PREFIX).lower(), variable)
        declaration = declared[name]
        # A variable such as MARATHON_DISABLE_HA has already given `value` the text "false". For any other variable,
        # `value` is still None, and is now taken from the variable's text.
        if value is None and text:
            value = text
        elif value is None and declaration.kind.is_switch:
            value = "true"
        if value is None:
            raise FlagError(f"{variable} has no value")

        if name in seen_names:
            raise FlagError(f"Flag '{name}' is given more than once")
        seen_names.add(name)
        yield name, value


def _parse_arguments(declared: Mapping[str, Declaration], arguments: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Yield the name and the unparsed value of each flag on the command line. Raises FlagError."""
    remaining = iter(arguments)
    for argument in remaining:
        if not argument.startswith("--"):
            raise FlagError(f"Unexpected argument '{argument}': flags are written --name value")

        written_name, equals, text = argument.removeprefix("--").partition("=")
        name, value = _look_up_flag(declared, written_name, f"--{written_name}")
        # `value` is already "false" for --disable_name, and None for every other spelling.
        if equals and value is not None:
            raise FlagError(f"--{written_name} takes no value")

        if equals:
            value = text
        elif value is None and declared[name].kind.is_switch:
            value = "true"
        elif value is None:
            value = next(remaining, None)
        if value is None:
            raise FlagError(f"--{written_name} needs a value")
        yield name, value


def _look_up_flag(declared: Mapping[str, Declaration], written_name: str, origin: str) -> tuple[str, str | None]:
    """Return the declared name of a flag, and the value that the way of writing the name implies.

    For example, `disable_ha` gives ("ha", "false"), and `ha` gives ("ha", None). Raises FlagError for an unknown flag.
    `origin` is the variable or argument that contained the name, and is only used in the error message.
    """
    if written_name in declared:
        return declared[written_name].name, None
    name = written_name.removeprefix(_DISABLE_PREFIX)
    if name != written_name and name in declared and declared[name].kind.is_switch:
        return declared[name].name, "false"
    raise FlagError(f"Unknown flag '{written_name}' ({origin})")


# The flags of the original Marathon that are accepted but have no effect here. `declare_harmless` declares flags that
# can be ignored without any loss. `declare_unsupported` declares flags that ask for a feature which this server lacks.
# Both take the reason first. Flags without a default follow as strings, and flags with a default as `name="default"`.
# The form `*("a", "b")` only makes the formatter keep several names on one line.
_IGNORED_FLAGS = {
    **declare_harmless(
        "it tunes threads, queues, caches or internal time limits of Marathon on the JVM",
        *("app_info_module_execution_context_size", "default_info_service_execution_context_size"),
        *("group_manager_execution_context_size", "scheduler_actions_execution_context_size"),
        *("storage_execution_context_size", "marathon_store_timeout", "max_parallel_offers"),
        *("instance_tracker_num_parallel_loads", "instance_tracker_num_parallel_updates"),
        *("instance_tracker_update_queue_size", "group_versions_cache_size", "internal_version_caching"),
        *("graceful_shutdown_timeout", "leader_proxy_max_open_connections"),
        deployment_manager_request_timeout="1000",
        feature_akka_http_service_backend="false",
        group_manager_request_timeout="10000",
        launch_queue_request_timeout="3000",
        max_actor_startup_time="10000",
        max_parallel_status_updates="20",
        max_queued_offers="1024",
        max_queued_root_group_updates="500",
        max_queued_status_updates="10000",
        offer_matching_timeout="1000",
        on_elected_prepare_timeout="180000",
        save_tasks_to_launch_timeout="3000",
        store_cache="true",
        task_operation_notification_timeout="30000",
        task_tracker_request_timeout="10000",
        task_update_request_timeout="10000",
    ),
    **declare_harmless(
        "the store has its own rules for compression, retries and old versions",
        *("storage_compaction_interval", "storage_compaction_scan_batch_size"),
        leader_election_backend="curator",
        zk_compression="true",
        zk_compression_threshold="65536",
        zk_connection_timeout="10000",
        zk_max_concurrency="32",
        zk_operation_base_retry_sleep_ms="10",
        zk_operation_max_retries="5",
        zk_timeout="10000",
    ),
    **declare_harmless(
        "offers are revived while instances wait and suppressed otherwise, and Marathon applies constraints itself",
        *("mesos_offer_constraints", "min_mesos_offer_constraints_update_interval"),
        revive_offers_for_new_apps="true",
        revive_offers_repetitions="3",
        suppress_offers="false",
    ),
    **declare_harmless(
        "launches and kills are limited by --max_instances_per_offer and --kill_chunk_size",
        "max_tasks_per_offer_cycle",
        killBatchDuration="10000",
        killsPerBatch="100",
        launch_token_refresh_interval="30000",
        launch_tokens="100",
    ),
    **declare_harmless(
        "each app's unreachableStrategy decides when lost tasks are removed, and reservations need no time limit",
        task_lost_expunge_gc="75000",
        task_lost_expunge_initial_delay="300000",
        task_lost_expunge_interval="30000",
        task_reservation_timeout="20000",
    ),
    **declare_harmless(
        "the master's own heartbeat interval decides when its connection counts as lost",
        mesos_heartbeat_failure_threshold="5",
        mesos_heartbeat_interval="15000",
    ),
    **declare_harmless(
        "slow readers of events are disconnected by fixed limits",
        event_stream_max_outstanding_messages="50",
        http_event_callback_slow_consumer_timeout="10000",
    ),
    **declare_harmless(
        "/metrics and /metrics/prometheus are always served, and have no histograms",
        "metrics_prometheus",
        *("metrics_histogram_reservoir_highest_trackable_value", "metrics_histogram_reservoir_reset_periodically"),
        *("metrics_histogram_reservoir_resetting_chunks", "metrics_histogram_reservoir_resetting_interval_ms"),
        "metrics_histogram_reservoir_significant_digits",
        metrics="true",
        metrics_averaging_window="30",
    ),
    **declare_harmless("each client chooses whether answers are compressed", http_compression="true"),
    **declare_harmless("the API has all features of Marathon 1.5, including deprecated ones", "deprecated_features"),
    **declare_unsupported(
        "metrics are not pushed; scrape /metrics/prometheus",
        *("reporter_datadog", "reporter_graphite"),
        *(f"metrics_datadog_{name}" for name in ("api_key", "host", "port", "protocol", "transmission_interval_ms")),
        *(f"metrics_statsd_{name}" for name in ("host", "port", "transmission_interval_ms")),
        metrics_datadog="false",
        metrics_statsd="false",
    ),
    **declare_unsupported("metrics have the names of Marathon 1.5; rename them in Prometheus", "metrics_name_prefix"),
    **declare_unsupported(
        "the log goes to standard error; forward it from there", "logstash", "sentry", "sentry_tags", tracing="false"
    ),
    **declare_unsupported("plugins are Java programs, and are not loaded", "plugin_conf", "plugin_dir"),
    **declare_unsupported("there is no artifact store; serve files over HTTP and use fetch", "artifact_store"),
    **declare_unsupported("the pages are built in", "assets_path"),
    **declare_unsupported("no backup is made before an upgrade; use mesosctl backup", "backup_location"),
    **declare_unsupported("the bridge network is always called mesos-bridge", mesos_bridge_name="mesos-bridge"),
    **declare_unsupported("all groups use --mesos_role; run one Marathon for each role", new_group_enforce_role="off"),
}
_IGNORED_FEATURES = {
    **declare_harmless("labels of ports are always passed on to Mesos", "vips"),
    **declare_harmless("--secret_keys turns secrets on", "secrets"),
    **declare_unsupported("definitions with external volumes are refused", "external_volumes"),
}
"""The values in `--enable_features` that have no effect."""


class MarathonFlags(Flags):
    """The settings of Marathon, with an attribute for each flag that has an effect.

    `flag` takes the flag's type, its default as it is written on a command line, and its help text. An `optional` flag
    is None unless it is given.
    """

    STYLE = MarathonStyle()
    # The flags, and the values of `--enable_features`, that are accepted but have no effect.
    ACCEPTED: ClassVar[Mapping[str, IgnoredFlag]] = _IGNORED_FLAGS
    ACCEPTED_VALUES: ClassVar[Mapping[str, Mapping[str, IgnoredFlag]]] = {"enable_features": _IGNORED_FEATURES}
    ACCEPTED_SWITCHES = frozenset(
        (
            *("feature_akka_http_service_backend", "http_compression", "internal_version_caching", "store_cache"),
            *("mesos_offer_constraints", "revive_offers_for_new_apps", "suppress_offers", "tracing", "zk_compression"),
            *("metrics", "metrics_datadog", "metrics_prometheus", "metrics_statsd"),
            "metrics_histogram_reservoir_reset_periodically",
        )
    )
    """The ignored flags that are switches, and so are written without a value."""

    accepted_resource_roles_default_behavior: str | None = optional(
        choice("any", "unreserved", "reserved"), "Which resources apps use if they specify no roles. By default any."
    )
    access_control_allow_origin: str | None = optional(
        TEXT, "Origins that may make cross-origin requests, separated by commas."
    )
    apache_mesos: bool = flag(SWITCH, "false", "The agents are Apache Mesos': accept images and networks in pods.")
    checkpoint: bool = flag(SWITCH, "true", "Let tasks outlive a restart of their agent.")
    decline_offer_duration: int = flag(INTEGER, "120000", "How long declined resources are not offered again.")
    default_accepted_resource_roles: str | None = optional(
        TEXT, "Default resource roles of apps, separated by commas. By default all."
    )
    default_network_name: str | None = optional(TEXT, "Default network of apps.")
    draining_seconds: int = flag(
        INTEGER, "0", "An agent gets no new tasks for this many seconds before its maintenance window."
    )
    enable_features: str | None = optional(TEXT, "task_killing, gpu_resources, maintenance_mode; separated by commas.")
    env_vars_prefix: str | None = optional(TEXT, "Prefix of the variables that Marathon adds to tasks' environments.")
    event_subscriber: str | None = optional(TEXT, "http_callback, to post events to --http_endpoints.")
    executor: str = flag(TEXT, "//cmd", "Default executor of apps.")
    failover_timeout: float = flag(NUMBER, "604800", "Seconds that tasks keep running while no Marathon is connected.")
    framework_name: str = flag(TEXT, "marathon", "Name of the framework.")
    gpu_scheduling_behavior: str = flag(
        TEXT,
        "unrestricted",
        "unrestricted, restricted or undefined: whether apps without GPUs run on agents with GPUs.",
    )
    group_users: bool = flag(
        SWITCH, "false", "Each top-level group runs as TASK_USER-GROUP. Agents need --group_users=TASK_USER."
    )
    ha: bool = flag(SWITCH, "true", "Elect one of several Marathons; needs --zk.")
    hostname: str | None = optional(TEXT, "Name under which others reach this Marathon. By default the host's own.")
    http_address: str | None = optional(TEXT, "Address to listen on. By default all.")
    http_credentials: str | None = optional(TEXT, "username:password that every request must present.")
    http_endpoints: str | None = optional(TEXT, "URLs to post events to, separated by commas.")
    http_max_concurrent_requests: int | None = optional(
        INTEGER, "Maximum number of concurrent requests; further ones get 503."
    )
    http_port: int = flag(INTEGER, "8080", "Port to listen on.")
    http: bool = flag(SWITCH, "true", "Serve HTTP; otherwise only HTTPS.")
    http_logins: str | None = optional(
        PATH, "File with further accepted logins, user:password, one per line, while one replaces another."
    )
    http_realm: str = flag(TEXT, "Mesosphere", "Realm of --http_credentials.")
    https_address: str | None = optional(TEXT, "Address to listen on for HTTPS. By default all.")
    https_port: int = flag(INTEGER, "8443", "Port to listen on for HTTPS.")
    internal_store_backend: str = flag(
        TEXT, "zk", "zk: the store given by --zk; mem: state is lost when Marathon exits."
    )
    kill_chunk_size: int = flag(INTEGER, "100", "How many kills may be under way at once.")
    kill_retry_timeout: int = flag(INTEGER, "10000", "Time after which an unanswered kill is repeated.")
    leader_proxy_connection_timeout: int = flag(INTEGER, "5000", "How long to wait for a connection to the leader.")
    leader_proxy_read_timeout: int = flag(INTEGER, "10000", "How long to wait for the leader's response.")
    leader_proxy_ssl_ignore_hostname: bool = flag(
        SWITCH, "false", "Accept a leader's certificate even if its host name does not match."
    )
    limits: ServerLimits = flag(
        make_limits_kind(MARATHON_LIMITS), "", "Limits on definitions to change, such as instances=20000,ports=500."
    )
    local_port_max: int = flag(INTEGER, "20000", "Assigned service ports are lower than this one.")
    local_port_min: int = flag(INTEGER, "10000", "Lowest service port that is assigned.")
    logging_level: str = flag(TEXT, "info", "off, fatal, error, warn, info, debug, trace or all.")
    maintenance_mode: bool | None = optional(
        SWITCH, "Start no tasks on agents in a maintenance window. By default on with the feature of this name."
    )
    master: str = required_flag(ZOOKEEPER, "The Mesos master: zk://host:port,…/mesos, or host:port.")
    max_apps: int | None = optional(INTEGER, "Maximum number of apps.")
    max_concurrent_marathon_health_checks: int = flag(
        INTEGER, "256", "How many health checks and readiness checks may be under way at once."
    )
    max_instances_per_offer: int | None = optional(
        INTEGER, "How many instances are launched from one offer at most. By default as many as fit."
    )
    max_running_deployments: int = flag(INTEGER, "100", "How many deployments may be under way at once.")
    max_tasks_per_offer: int | None = optional(INTEGER, "Older name of --max_instances_per_offer.")
    mesos_authentication: bool = flag(SWITCH, "false", "Authenticate with the master.")
    mesos_authentication_principal: str | None = optional(TEXT, "Principal to register and reserve with.")
    mesos_authentication_secret: str | None = optional(TEXT, "The principal's secret.")
    mesos_authentication_secret_file: str | None = optional(PATH, "File with the principal's secret.")
    mesos_leader_ui_url: str | None = optional(TEXT, "Where the Mesos master's page is. By default the leader's.")
    mesos_role: str | None = optional(TEXT, "Role to register with.")
    task_user: str | None = optional(
        TEXT, "Default user of commands and pods, instead of --mesos_user. Docker images keep their own."
    )
    mesos_user: str | None = optional(TEXT, "User of tasks whose app sets none. Default: the user that runs Marathon.")
    min_revive_offers_interval: int | None = optional(
        INTEGER, "Minimum time between two requests for declined offers. By default it adapts to their cost."
    )
    pull_latest: bool = flag(
        SWITCH, "false", "Pull an image with the tag latest, or without a tag, when its app is deployed or restarted."
    )
    reconciliation_initial_delay: int = flag(
        INTEGER, "15000", "Delay before tasks are first reconciled with the master."
    )
    reconciliation_interval: int = flag(INTEGER, "600000", "Interval between task reconciliations.")
    scale_apps_initial_delay: int = flag(INTEGER, "15000", "Delay before the number of instances is first checked.")
    scale_apps_interval: int = flag(INTEGER, "300000", "Interval between checks of the number of instances.")
    secret_keys: str | None = optional(
        PATH, "File with the keys that encrypt secrets, one per line. Without it, definitions with secrets are refused."
    )
    browser_certificate: str | None = optional(
        PATH, "PEM chain and key for the hosts in its first line, `names: HOST ...`; read again when it changes."
    )
    ssl_keystore_password: str | None = optional(TEXT, "Password of the keystore.")
    ssl_keystore_path: str | None = optional(PATH, "Keystore (JKS or PKCS #12) with key and certificate: serve HTTPS.")
    task_launch_confirm_timeout: int = flag(INTEGER, "300000", "Time after which an unconfirmed launch is abandoned.")
    task_launch_timeout: int = flag(INTEGER, "300000", "Time after which a task that has not started is killed.")
    volume_grace_period: int | None = optional(
        COUNT, "How long a task with a persistent volume may take to stop, unless its definition sets a time."
    )
    webui_url: str | None = optional(TEXT, "URL of this Marathon that the master shows. By default the leader's own.")
    zk: str = flag(
        ZOOKEEPER,
        "zk://localhost:2181/marathon",
        "ZooKeeper for state and election, or a file with its URL; or file:///directory for the state of one Marathon.",
    )
    zk_logins: str | None = optional(PATH, ZK_LOGINS_HELP)
    zk_max_node_size: int = flag(
        INTEGER, "1024000", "Maximum size of an app in ZooKeeper, in bytes; keep it below the servers' jute.maxbuffer."
    )
    zk_max_versions: int = flag(INTEGER, "50", "How many versions of an app or group are kept.")
    zk_session_timeout: int = flag(INTEGER, "10000", "How long a leader may be silent before another is elected.")

    @property
    def features(self) -> tuple[str, ...]:
        """The names listed in `--enable_features`, sorted."""
        return tuple(sorted(feature.strip() for feature in (self.enable_features or "").split(",") if feature.strip()))
