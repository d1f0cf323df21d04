"""How Marathon's command line and environment are read."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest

from mesosctl.runtime.flags.base import FlagError, format_usage, load
from mesosctl.runtime.flags.marathon import MarathonFlags
from mesosctl.runtime.marathon.options import make_core_options, make_framework_info
from mesosctl.settings.flag_values import load_marathon_flags

MASTER = ["--master", "zk://zk1:2181/mesos"]

GOOD: list[tuple[list[str], dict[str, str], dict[str, Any]]] = [
    (MASTER, {}, {"master": "zk://zk1:2181/mesos", "zk": "zk://localhost:2181/marathon", "http_port": 8080}),
    ([*MASTER, "--http_port=8081"], {}, {"http_port": 8081}),
    (["--http_port", "8081"], {"MARATHON_MASTER": "h:5050"}, {"http_port": 8081, "master": "h:5050"}),
    ([*MASTER, "--disable_ha"], {}, {"ha": False}),
    (MASTER, {"MARATHON_DISABLE_HA": ""}, {"ha": False}),
    (MASTER, {"MARATHON_MESOS_AUTHENTICATION": ""}, {"mesos_authentication": True}),
    (MASTER, {"MARATHON_APP_ID": "/marathon", "MESOS_MASTER": "x"}, {"ha": True}),
    ([*MASTER, "--enable_features", "vips, task_killing"], {}, {"features": ("task_killing", "vips")}),
    ([*MASTER, "--zk_max_versions", "7"], {}, {"zk_max_versions": 7}),
]

BAD: list[tuple[list[str], dict[str, str], str]] = [
    ([], {}, "Required flag 'master'"),
    ([*MASTER, "--nonsense", "1"], {}, "Unknown flag 'nonsense'"),
    (MASTER, {"MARATHON_HOME": "/opt/marathon"}, "MARATHON_HOME"),
    (MASTER, {"MARATHON_MASTER": "h:5050"}, "'master' is given more than once"),
    ([*MASTER, "--http_port", "x"], {}, "'http_port'"),
    ([*MASTER, "--http_port"], {}, "--http_port needs a value"),
    ([*MASTER, "--disable_http_port"], {}, "Unknown flag"),
    ([*MASTER, "--disable_ha=true"], {}, "takes no value"),
    ([*MASTER, "--ha", "--disable_ha"], {}, "'ha' is given more than once"),
    ([*MASTER, "stray"], {}, "Unexpected argument 'stray'"),
]


@pytest.mark.parametrize(("arguments", "environment", "expected"), GOOD)
def test_valid_flags_are_read(arguments: list[str], environment: dict[str, str], expected: dict[str, Any]) -> None:
    flags, _ = load(MarathonFlags, arguments, environment)
    assert {name: getattr(flags, name) for name in expected} == expected


@pytest.mark.parametrize(("arguments", "environment", "message"), BAD)
def test_invalid_flags_are_refused_with_a_reason(
    arguments: list[str], environment: dict[str, str], message: str
) -> None:
    with pytest.raises(FlagError, match=message):
        load(MarathonFlags, arguments, environment)


@pytest.mark.parametrize(
    ("arguments", "most"),
    [([], None), (["--max_instances_per_offer", "7"], 7), (["--max_tasks_per_offer", "8"], 8)],
)
def test_how_many_instances_an_offer_takes(arguments: list[str], most: int | None) -> None:
    flags, _ = load(MarathonFlags, [*MASTER, *arguments], {})
    assert make_core_options(flags).max_instances_per_offer == most


OF_MARATHON_15 = """
access_control_allow_origin app_info_module_execution_context_size assets_path backup_location checkpoint
decline_offer_duration default_accepted_resource_roles default_info_service_execution_context_size
default_network_name deployment_manager_request_timeout draining_seconds enable_features env_vars_prefix
event_stream_max_outstanding_messages executor failover_timeout feature_akka_http_service_backend framework_name
gpu_scheduling_behavior group_manager_execution_context_size group_manager_request_timeout ha hostname http_address
http_compression http_credentials http_max_concurrent_requests http_port http_realm https_address https_port
killBatchDuration kill_chunk_size kill_retry_timeout killsPerBatch launch_queue_request_timeout
launch_token_refresh_interval launch_tokens leader_election_backend leader_proxy_connection_timeout
leader_proxy_read_timeout leader_proxy_ssl_ignore_hostname local_port_max local_port_min logging_level logstash master
max_actor_startup_time max_apps max_concurrent_marathon_health_checks max_instances_per_offer max_parallel_offers
max_parallel_status_updates max_queued_offers max_queued_root_group_updates max_queued_status_updates
max_running_deployments max_tasks_per_offer max_tasks_per_offer_cycle mesos_authentication
mesos_authentication_principal mesos_authentication_secret mesos_authentication_secret_file mesos_bridge_name
mesos_heartbeat_failure_threshold mesos_heartbeat_interval mesos_leader_ui_url mesos_role mesos_user metrics
metrics_averaging_window min_revive_offers_interval offer_matching_timeout on_elected_prepare_timeout plugin_conf
plugin_dir reconciliation_initial_delay reconciliation_interval reporter_datadog reporter_graphite
revive_offers_for_new_apps revive_offers_repetitions save_tasks_to_launch_timeout scale_apps_initial_delay
scale_apps_interval scheduler_actions_execution_context_size sentry sentry_tags ssl_keystore_password
ssl_keystore_path store_cache suppress_offers task_launch_confirm_timeout task_launch_timeout task_lost_expunge_gc
task_lost_expunge_initial_delay task_lost_expunge_interval task_operation_notification_timeout
task_reservation_timeout task_tracker_request_timeout task_update_request_timeout tracing webui_url zk zk_compression
zk_compression_threshold zk_connection_timeout zk_max_node_size zk_max_versions zk_operation_base_retry_sleep_ms
zk_operation_max_retries zk_session_timeout zk_timeout
"""


def test_every_flag_of_marathon_15_is_known() -> None:
    declared = MarathonFlags.declarations() | MarathonFlags.ignored_declarations()
    assert set(re.findall(r"\w+", OF_MARATHON_15)) <= declared.keys()
    flags, _ = load(MarathonFlags, [*MASTER, "--suppress_offers"], {"MARATHON_KILLSPERBATCH": "5"})
    assert (flags.accepted["suppress_offers"], flags.accepted["killsPerBatch"]) == ("true", "5")


def test_help_shows_switches_as_they_are_written() -> None:
    text = format_usage(MarathonFlags, "marathon")
    assert "--ha, --disable_ha " in text
    assert "no-" not in text


def test_the_inventory_knows_the_flags() -> None:
    """What it does not know, it refuses: Marathon would not start."""
    declared = MarathonFlags.declarations() | MarathonFlags.ignored_declarations()
    switches = {f"disable_{name}" for name, each in declared.items() if each.kind.is_switch}
    assert load_marathon_flags() == declared.keys() | switches


def test_flags_without_effect_are_reported() -> None:
    flags, warnings = load(MarathonFlags, [*MASTER, "--launch_tokens", "50", "--tracing"], {})
    assert warnings == [
        "Flag 'launch_tokens' has no effect: "
        "launches and kills are limited by --max_instances_per_offer and --kill_chunk_size",
        "Flag 'tracing' is not supported: the log goes to standard error; forward it from there",
    ]
    assert flags.accepted["launch_tokens"] == "50"


def test_every_flag_of_the_last_release_is_implemented_or_has_a_reason() -> None:
    upstream = (Path(__file__).parents[2] / "data/marathon-names/flags.txt").read_text().split()
    assert len(upstream) > 130
    assert set(upstream) - load_marathon_flags() == set()
    assert all(ignored.reason for ignored in MarathonFlags.ACCEPTED.values())


@pytest.mark.parametrize(
    ("arguments", "is_on"),
    [
        ([], False),
        (["--maintenance_mode"], True),
        (["--enable_features", "maintenance_mode"], True),
        (["--enable_features", "maintenance_mode", "--disable_maintenance_mode"], False),
    ],
)
def test_maintenance_windows_count_only_on_request(arguments: list[str], is_on: bool) -> None:
    assert make_core_options(load(MarathonFlags, [*MASTER, *arguments], {})[0]).maintenance is is_on


@pytest.mark.parametrize(("behavior", "roles"), [("any", ()), ("unreserved", ("*",)), ("reserved", ("web",))])
def test_the_default_roles_follow_their_behavior(behavior: str, roles: tuple[str, ...]) -> None:
    arguments = [*MASTER, "--mesos_role", "web", "--accepted_resource_roles_default_behavior", behavior]
    assert make_core_options(load(MarathonFlags, arguments, {})[0]).default_accepted_roles == roles


def test_marathon_asks_for_the_agents_of_all_regions() -> None:
    info = make_framework_info(load(MarathonFlags, MASTER, {})[0], "host:8080", None)
    assert "REGION_AWARE" in {capability.type.name for capability in info.capabilities}
