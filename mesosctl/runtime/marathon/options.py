"""Converts Marathon's command-line flags into the settings that its parts need.

- `Options` configures the core, which is the part that decides what to run.
- `Setup` determines which app definitions are valid.
- The FrameworkInfo and the credential are sent to the Mesos master when Marathon registers.
"""

from __future__ import annotations

import getpass
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from mesosctl.runtime import agent_news, download_reports, needed_images
from mesosctl.runtime.marathon.task_users import TaskUsers
from mesosctl.runtime.protocol.basics import Credential, FrameworkID, Labels
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.shared.host_and_port import strip_port
from mesosctl.shared.limits import ServerLimits
from mesosctl.shared.marathon_model import Setup

if TYPE_CHECKING:
    from mesosctl.runtime.flags.marathon import MarathonFlags

_CapabilityType = FrameworkInfo.Capability.Type


class Options(msgspec.Struct, frozen=True, kw_only=True):
    """The settings of Marathon's core. Times are in seconds."""

    role: str = "*"
    """The role from `--mesos_role`, or `*` if there is none."""
    principal: str | None = None
    """The principal from `--mesos_authentication_principal`."""
    default_accepted_roles: tuple[str, ...] = ()
    """The roles from `--default_accepted_resource_roles`. Empty means `role` and `*`."""
    env_vars_prefix: str = ""
    executor: str = "//cmd"
    task_user: str | None = None
    """The default Unix user of tasks.

    Marathon writes this user into each task, instead of relying on the default user in its FrameworkInfo. That default
    cannot be changed, because the master keeps the value from the framework's first registration.
    """
    group_users: bool = False
    """Whether the apps of each top-level group run as a Unix user of their own."""
    decline_seconds: float = 120.0
    """How long declined resources are not offered again."""
    revive_seconds: float | None = None
    """The minimum time between two REVIVE calls, which ask the master for new offers.

    If it is None, Marathon chooses the interval itself.
    """
    launch_timeout: float = 300.0
    """How long a task may be staging before it is killed (`--task_launch_timeout`)."""
    is_launch_timeout_explicit: bool = False
    """Whether the operator has set `launch_timeout`. Only then does it include the time for downloads."""
    confirm_timeout: float = 300.0
    """How long Marathon waits for the master to confirm a launch (`--task_launch_confirm_timeout`)."""
    reconcile_first: float = 15.0
    """The delay before tasks are first reconciled with the master."""
    reconcile_interval: float = 600.0
    scale_first: float = 15.0
    """The delay before the number of instances is first checked."""
    scale_interval: float = 300.0
    kill_chunk: int = 100
    """How many kills may be in progress at a time."""
    kill_retry: float = 30.0
    """The time after which an unanswered kill is repeated."""
    volume_grace_period: float | None = None
    """The grace period of apps and pods with persistent volumes that do not set their own."""
    pull_latest: bool = False
    """Whether a release pulls an image with a moving tag again; see `core/image_pins.py`."""
    max_deployments: int = 100
    max_instances_per_offer: int | None = None
    """How many instances are launched from one offer at most. None means as many as fit."""
    gpu_policy: str = "unrestricted"
    """The value of `--gpu_scheduling_behavior`."""
    maintenance: bool = True
    """Whether to decline the offers of agents under maintenance (the feature `maintenance_mode`)."""
    draining_seconds: float = 0.0
    """How long before its maintenance window an agent stops getting new tasks."""
    local_port_min: int = 10000
    """The lowest service port that is assigned."""
    local_port_max: int = 20000
    """One more than the highest service port that is assigned."""
    apache_mesos: bool = False
    """Whether the agents run Apache Mesos, rather than mesosctl's own implementation of Mesos."""
    checkpoint: bool = True
    """Whether agents store the tasks, so that they outlive a restart of the agent."""
    limits: ServerLimits = ServerLimits()

    @property
    def task_users(self) -> TaskUsers:
        return TaskUsers(self.task_user, self.group_users)


def make_core_options(flags: MarathonFlags) -> Options:
    """Return the settings of the core, with the flags' milliseconds converted to seconds."""
    role = flags.mesos_role or "*"
    # `--default_accepted_resource_roles` takes precedence over `--accepted_resource_roles_default_behavior`.
    roles_by_behavior = {"unreserved": "*", "reserved": role}
    roles_from_behavior = roles_by_behavior.get(flags.accepted_resource_roles_default_behavior or "", "")
    roles = (flags.default_accepted_resource_roles or roles_from_behavior).split(",")

    max_instances = flags.max_instances_per_offer
    if max_instances is None:
        max_instances = flags.max_tasks_per_offer  # the flag's older name

    maintenance = flags.maintenance_mode
    if maintenance is None:
        maintenance = "maintenance_mode" in flags.features

    revive_interval = flags.min_revive_offers_interval
    return Options(
        role=role,
        principal=flags.mesos_authentication_principal,
        default_accepted_roles=tuple(accepted.strip() for accepted in roles if accepted.strip()),
        env_vars_prefix=flags.env_vars_prefix or "",
        executor=flags.executor,
        task_user=flags.task_user,
        group_users=flags.group_users,
        decline_seconds=flags.decline_offer_duration / 1000,
        revive_seconds=None if revive_interval is None else revive_interval / 1000,
        launch_timeout=flags.task_launch_timeout / 1000,
        is_launch_timeout_explicit="task_launch_timeout" in flags.given,
        confirm_timeout=flags.task_launch_confirm_timeout / 1000,
        reconcile_first=flags.reconciliation_initial_delay / 1000,
        reconcile_interval=flags.reconciliation_interval / 1000,
        scale_first=flags.scale_apps_initial_delay / 1000,
        scale_interval=flags.scale_apps_interval / 1000,
        kill_chunk=flags.kill_chunk_size,
        kill_retry=flags.kill_retry_timeout / 1000,
        volume_grace_period=None if flags.volume_grace_period is None else flags.volume_grace_period / 1000,
        pull_latest=flags.pull_latest,
        max_deployments=flags.max_running_deployments,
        max_instances_per_offer=max_instances,
        gpu_policy=flags.gpu_scheduling_behavior,
        maintenance=maintenance,
        draining_seconds=flags.draining_seconds,
        local_port_min=flags.local_port_min,
        local_port_max=flags.local_port_max,
        apache_mesos=flags.apache_mesos,
        checkpoint=flags.checkpoint,
        limits=flags.limits,
    )


def make_validation_setup(flags: MarathonFlags) -> Setup:
    """Return the settings that decide which definitions of apps and pods are accepted."""
    role = flags.mesos_role or "*"
    return Setup(
        network_name=flags.default_network_name,
        features=flags.features,
        role=role,
        apache_mesos=flags.apache_mesos,
        # Reserving resources for persistent volumes needs a role and a principal.
        reserves=role != "*" and flags.mesos_authentication_principal is not None,
        secrets=flags.secret_keys is not None,
        limits=flags.limits,
        # Tells the mesosctl client that this Marathon is new enough to restore apps from a backup.
        restores_apps=True,
    )


def make_framework_info(flags: MarathonFlags, own_address: str, framework_id: str | None) -> FrameworkInfo:
    """Return the FrameworkInfo with which Marathon subscribes to the master.

    `own_address` is this Marathon's host:port. `framework_id` is the id that an earlier leader has stored, if any.
    """
    capabilities = [_CapabilityType.PARTITION_AWARE, _CapabilityType.REGION_AWARE]
    if "task_killing" in flags.features:
        capabilities.append(_CapabilityType.TASK_KILLING_STATE)
    if "gpu_resources" in flags.features:
        capabilities.append(_CapabilityType.GPU_RESOURCES)

    scheme = "http" if flags.http else "https"
    return FrameworkInfo(
        user=flags.mesos_user or getpass.getuser(),
        name=flags.framework_name,
        id=None if framework_id is None else FrameworkID(framework_id),
        failover_timeout=flags.failover_timeout,
        checkpoint=flags.checkpoint,
        role=flags.mesos_role,
        hostname=strip_port(own_address),
        principal=flags.mesos_authentication_principal,
        webui_url=flags.webui_url or f"{scheme}://{own_address}",
        capabilities=tuple(FrameworkInfo.Capability(type=kind) for kind in capabilities),
        # With these labels, Marathon asks to receive three kinds of framework messages: an agent's question which
        # Docker images are still needed, the master's news of an agent, and an agent's reports of its downloads.
        labels=Labels((needed_images.LABEL, agent_news.LABEL, download_reports.LABEL)),
    )


def load_credential(flags: MarathonFlags) -> Credential | None:
    """Return Marathon's credential for the master, or None without `--mesos_authentication`.

    Raises OSError if the secret's file cannot be read, and ValueError if the flags are incomplete or contradict each
    other.
    """
    if not flags.mesos_authentication:
        return None
    if flags.mesos_authentication_principal is None:
        raise ValueError("--mesos_authentication needs --mesos_authentication_principal")

    secret = flags.mesos_authentication_secret
    if flags.mesos_authentication_secret_file:
        if secret is not None:
            raise ValueError("Pass --mesos_authentication_secret or --mesos_authentication_secret_file, not both")
        secret = Path(flags.mesos_authentication_secret_file).read_text(encoding="utf-8").rstrip("\n")
    return Credential(flags.mesos_authentication_principal, secret)
