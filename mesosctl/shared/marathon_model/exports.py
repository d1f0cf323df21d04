"""The names that can be imported directly from the package `marathon_model`.

They are listed here, and not in `__init__.py`, so that they can be loaded lazily: the package imports this module when
one of them is first used. The form `X as X` marks a name as exported.
"""

from mesosctl.shared.marathon_model.admission import Setup as Setup
from mesosctl.shared.marathon_model.admission import find_unknown_fields as find_unknown_fields
from mesosctl.shared.marathon_model.admission import make_reservation_violation as make_reservation_violation
from mesosctl.shared.marathon_model.admission import without_ignored as without_ignored
from mesosctl.shared.marathon_model.app import App as App
from mesosctl.shared.marathon_model.app import AppHealthCheck as AppHealthCheck
from mesosctl.shared.marathon_model.app import AppVolume as AppVolume
from mesosctl.shared.marathon_model.app import Constraint as Constraint
from mesosctl.shared.marathon_model.app import EnvSecret as EnvSecret
from mesosctl.shared.marathon_model.app import Fetch as Fetch
from mesosctl.shared.marathon_model.app import PersistentVolume as PersistentVolume
from mesosctl.shared.marathon_model.app import PortDefinition as PortDefinition
from mesosctl.shared.marathon_model.app import PortMapping as PortMapping
from mesosctl.shared.marathon_model.app import ResourceLimits as ResourceLimits
from mesosctl.shared.marathon_model.app import UnreachableStrategy as UnreachableStrategy
from mesosctl.shared.marathon_model.app_parser import parse_app as parse_app
from mesosctl.shared.marathon_model.app_parser import update_app as update_app
from mesosctl.shared.marathon_model.constraints import allows as allows
from mesosctl.shared.marathon_model.errors import InvalidJson as InvalidJson
from mesosctl.shared.marathon_model.errors import ModelError as ModelError
from mesosctl.shared.marathon_model.errors import ValidationError as ValidationError
from mesosctl.shared.marathon_model.errors import Violation as Violation
from mesosctl.shared.marathon_model.group import Group as Group
from mesosctl.shared.marathon_model.group import RunSpec as RunSpec
from mesosctl.shared.marathon_model.group import collect_apps as collect_apps
from mesosctl.shared.marathon_model.group import collect_pods as collect_pods
from mesosctl.shared.marathon_model.group import collect_run_specs as collect_run_specs
from mesosctl.shared.marathon_model.group import dependency_order as dependency_order
from mesosctl.shared.marathon_model.group import find_app as find_app
from mesosctl.shared.marathon_model.group import find_group as find_group
from mesosctl.shared.marathon_model.group import find_pod as find_pod
from mesosctl.shared.marathon_model.group import is_below as is_below
from mesosctl.shared.marathon_model.group import is_well_formed as is_well_formed
from mesosctl.shared.marathon_model.group import make_absolute as make_absolute
from mesosctl.shared.marathon_model.group import parent as parent
from mesosctl.shared.marathon_model.group import put as put
from mesosctl.shared.marathon_model.group import remove as remove
from mesosctl.shared.marathon_model.group import walk as walk
from mesosctl.shared.marathon_model.group import with_instances as with_instances
from mesosctl.shared.marathon_model.group_parser import parse_pod as parse_pod
from mesosctl.shared.marathon_model.output import app_json as app_json
from mesosctl.shared.marathon_model.output import group_json as group_json
from mesosctl.shared.marathon_model.output import pod_json as pod_json
from mesosctl.shared.marathon_model.pod import Pod as Pod
from mesosctl.shared.marathon_model.pod import PodContainer as PodContainer
from mesosctl.shared.marathon_model.secrets import MAX_SECRET_BYTES as MAX_SECRET_BYTES
from mesosctl.shared.marathon_model.secrets import SECRETS_OFF as SECRETS_OFF
from mesosctl.shared.marathon_model.secrets import secret_group as secret_group
from mesosctl.shared.marathon_model.secrets import secret_name as secret_name
from mesosctl.shared.marathon_model.secrets import secret_name_problem as secret_name_problem
from mesosctl.shared.marathon_model.secrets import secret_sources as secret_sources
from mesosctl.shared.marathon_model.secrets import secret_uses as secret_uses
from mesosctl.shared.marathon_model.service_ports import assign_service_ports as assign_service_ports
from mesosctl.shared.marathon_model.service_ports import keep_service_ports as keep_service_ports
from mesosctl.shared.marathon_model.validation import SINGLE_INSTANCE as SINGLE_INSTANCE
from mesosctl.shared.marathon_model.validation import validate_group as validate_group
from mesosctl.shared.marathon_model.versions import config_version as config_version
from mesosctl.shared.marathon_model.versions import format_version as format_version
from mesosctl.shared.marathon_model.versions import next_version as next_version
from mesosctl.shared.marathon_model.versions import parse_version as parse_version
from mesosctl.shared.marathon_model.versions import same_config as same_config
from mesosctl.shared.marathon_model.versions import stamp_versions as stamp_versions
