"""Settings from Marathon's flags: for its decisions, and for its registration with the master."""

from __future__ import annotations

import getpass
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from mesosctl.runtime import agent_news, needed_images
from mesosctl.runtime.marathon.task_users import TaskUsers
from mesosctl.runtime.protocol.basics import Credential, FrameworkID, Labels
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.shared.limits import ServerLimits
from mesosctl.shared.marathon_model import Setup

if TYPE_CHECKING:
    from mesosctl.runtime.flags.marathon import MarathonFlags

_Kind = FrameworkInfo.Capability.Type


class Options(msgspec.Struct, frozen=True, kw_only=True):
    """Settings of Marathon's decisions, from its flags. Times are in seconds."""

    role: str = "*"
    """`--mesos_role`; `*` for none."""
    principal: str | None = None
    """`--mesos_authentication_principal`."""
    default_accepted_roles: tuple[str, ...] = ()
    """`--default_accepted_resource_roles`; empty means `role` and `*`."""
    env_vars_prefix: str = ""
    executor: str = "//cmd"
    task_user: str | None = None
    """Each task names it, because the master keeps the user that the framework first registered with."""
    group_users: bool = False
    decline_seconds: float = 120.0
    """How long declined resources are not offered again."""
    revive_seconds: float | None = None
    """Minimum time between two revives. None leaves their pace to `Revives`."""
    launch_timeout: float = 300.0
    """`--task_launch_timeout`: a task that is still staging after it is killed."""
    confirm_timeout: float = 300.0
    """`--task_launch_confirm_timeout`: a launch that the master has not confirmed after it is given up."""
    reconcile_first: float = 15.0
    reconcile_interval: float = 600.0
    scale_first: float = 15.0
    scale_interval: float = 300.0
    kill_chunk: int = 100
    """Number of kills in progress at a time."""
    kill_retry: float = 30.0
    max_deployments: int = 100
    max_instances_per_offer: int | None = None
    """None means as many as fit."""
    gpu_policy: str = "unrestricted"
    """`--gpu_scheduling_behavior`."""
    maintenance: bool = True
    """Decline offers of agents under maintenance (the feature `maintenance_mode`)."""
    draining_seconds: float = 0.0
    """How long before its maintenance an agent gets no new tasks."""
    local_port_min: int = 10000
    """The first service port that is assigned."""
    local_port_max: int = 20000
    """One more than the last."""
    apache_mesos: bool = False
    limits: ServerLimits = ServerLimits()

    @property
    def task_users(self) -> TaskUsers:
        return TaskUsers(self.task_user, self.group_users)


def options(flags: MarathonFlags) -> Options:
    """The settings of the core."""
    role = flags.mesos_role or "*"
    by_behavior = {"unreserved": "*", "reserved": role}.get(flags.accepted_resource_roles_default_behavior or "", "")
    roles = (flags.default_accepted_resource_roles or by_behavior).split(",")
    most, revive_interval = flags.max_instances_per_offer, flags.min_revive_offers_interval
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
        confirm_timeout=flags.task_launch_confirm_timeout / 1000,
        reconcile_first=flags.reconciliation_initial_delay / 1000,
        reconcile_interval=flags.reconciliation_interval / 1000,
        scale_first=flags.scale_apps_initial_delay / 1000,
        scale_interval=flags.scale_apps_interval / 1000,
        kill_chunk=flags.kill_chunk_size,
        kill_retry=flags.kill_retry_timeout / 1000,
        max_deployments=flags.max_running_deployments,
        max_instances_per_offer=flags.max_tasks_per_offer if most is None else most,
        gpu_policy=flags.gpu_scheduling_behavior,
        maintenance="maintenance_mode" in flags.features if flags.maintenance_mode is None else flags.maintenance_mode,
        draining_seconds=flags.draining_seconds,
        local_port_min=flags.local_port_min,
        local_port_max=flags.local_port_max,
        apache_mesos=flags.apache_mesos,
        limits=flags.limits,
    )


def setup(flags: MarathonFlags) -> Setup:
    """The settings that decide which definitions are accepted."""
    role = flags.mesos_role or "*"
    return Setup(
        network_name=flags.default_network_name,
        features=flags.features,
        role=role,
        apache_mesos=flags.apache_mesos,
        reserves=role != "*" and flags.mesos_authentication_principal is not None,
        secrets=flags.secret_keys is not None,
        limits=flags.limits,
        restores_apps=True,
    )


def framework_info(flags: MarathonFlags, own: str, framework_id: str | None) -> FrameworkInfo:
    """The FrameworkInfo of Marathon. `own`: its host:port; `framework_id`: that of the previous leader."""
    kinds = [_Kind.PARTITION_AWARE, _Kind.REGION_AWARE]
    if "task_killing" in flags.features:
        kinds.append(_Kind.TASK_KILLING_STATE)
    if "gpu_resources" in flags.features:
        kinds.append(_Kind.GPU_RESOURCES)
    scheme = "http" if flags.http else "https"
    return FrameworkInfo(
        user=flags.mesos_user or getpass.getuser(),
        name=flags.framework_name,
        id=None if framework_id is None else FrameworkID(framework_id),
        failover_timeout=flags.failover_timeout,
        checkpoint=flags.checkpoint,
        role=flags.mesos_role,
        hostname=own.rpartition(":")[0].strip("[]"),
        principal=flags.mesos_authentication_principal,
        webui_url=flags.webui_url or f"{scheme}://{own}",
        capabilities=tuple(FrameworkInfo.Capability(type=kind) for kind in kinds),
        labels=Labels((needed_images.LABEL, agent_news.LABEL)),
    )


def credential(flags: MarathonFlags) -> Credential | None:
    """Marathon's login at the master. Raises OSError, and ValueError for flags that exclude each other."""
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
