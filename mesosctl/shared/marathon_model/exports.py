"""The names that can be imported directly from the package `marathon_model`.

They are listed here, and not in `__init__.py`, so that they can be loaded lazily: the package imports this module when
one of them is first used.
"""

from mesosctl.shared.marathon_model.admission import (
    Setup,
    find_unknown_fields,
    make_reservation_violation,
    without_ignored,
)
from mesosctl.shared.marathon_model.app import (
    App,
    AppHealthCheck,
    AppVolume,
    Constraint,
    EnvSecret,
    Fetch,
    PersistentVolume,
    PortDefinition,
    PortMapping,
    ResourceLimits,
    UnreachableStrategy,
)
from mesosctl.shared.marathon_model.app_parser import parse_app, update_app
from mesosctl.shared.marathon_model.constraints import allows
from mesosctl.shared.marathon_model.errors import InvalidJson, ModelError, ValidationError, Violation
from mesosctl.shared.marathon_model.group import (
    Group,
    RunSpec,
    collect_apps,
    collect_pods,
    collect_run_specs,
    dependency_order,
    find_app,
    find_group,
    find_pod,
    is_below,
    is_well_formed,
    make_absolute,
    parent,
    put,
    remove,
    walk,
    with_instances,
)
from mesosctl.shared.marathon_model.group_parser import parse_pod
from mesosctl.shared.marathon_model.output import app_json, group_json, pod_json
from mesosctl.shared.marathon_model.pod import Pod, PodContainer
from mesosctl.shared.marathon_model.secrets import (
    MAX_SECRET_BYTES,
    SECRETS_OFF,
    secret_group,
    secret_name,
    secret_name_problem,
    secret_sources,
    secret_uses,
)
from mesosctl.shared.marathon_model.service_ports import assign_service_ports, keep_service_ports
from mesosctl.shared.marathon_model.validation import SINGLE_INSTANCE, validate_group
from mesosctl.shared.marathon_model.versions import (
    config_version,
    format_version,
    next_version,
    parse_version,
    same_config,
    stamp_versions,
)

__all__ = [
    "MAX_SECRET_BYTES",
    "SECRETS_OFF",
    "SINGLE_INSTANCE",
    "App",
    "AppHealthCheck",
    "AppVolume",
    "Constraint",
    "EnvSecret",
    "Fetch",
    "Group",
    "InvalidJson",
    "ModelError",
    "PersistentVolume",
    "Pod",
    "PodContainer",
    "PortDefinition",
    "PortMapping",
    "ResourceLimits",
    "RunSpec",
    "Setup",
    "UnreachableStrategy",
    "ValidationError",
    "Violation",
    "allows",
    "app_json",
    "assign_service_ports",
    "collect_apps",
    "collect_pods",
    "collect_run_specs",
    "config_version",
    "dependency_order",
    "find_app",
    "find_group",
    "find_pod",
    "find_unknown_fields",
    "format_version",
    "group_json",
    "is_below",
    "is_well_formed",
    "keep_service_ports",
    "make_absolute",
    "make_reservation_violation",
    "next_version",
    "parent",
    "parse_app",
    "parse_pod",
    "parse_version",
    "pod_json",
    "put",
    "remove",
    "same_config",
    "secret_group",
    "secret_name",
    "secret_name_problem",
    "secret_sources",
    "secret_uses",
    "stamp_versions",
    "update_app",
    "validate_group",
    "walk",
    "with_instances",
    "without_ignored",
]
