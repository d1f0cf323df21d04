"""Builds the steps that start, restart and stop the cluster's services.

`start-cluster`, `restart`, `stop-cluster` and other operations apply these steps.
"""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from mesosctl import tasks
from mesosctl.engine.step import Step
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.resources.types import Command, File, Resource, Service
from mesosctl.tasks import Effect
from mesosctl.tasks.component import Component
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.safety_checks.claims import list_unit_paths
from mesosctl.templates.filters import sh


def make_start_steps() -> list[Step]:
    """Return the steps of `start-cluster`, which start the installed services and wait until they are ready."""
    stages = (tasks.get_stage(component.stage) for component in COMPONENTS)
    return [Step(stage, partial(_list_installed_services, stage), Effect.START) for stage in stages]


def make_starting_step(stage: tasks.Stage) -> Step:
    """Return a step that applies a whole stage as `bootstrap` does, and also starts its stopped services."""

    def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
        declared = tasks.resources_of(stage, cluster, host, facts)
        return [replace(item, start=True) if isinstance(item, Service) else item for item in declared]

    return Step(stage, resources)


def outline_resources(stage: tasks.Stage, cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return a stage's resources, for a caller that only inspects them and does not write their files.

    The resources are computed without the proxy's password, which may not be available to such a caller.
    """
    return tasks.resources_of(stage, _without_proxy_password(cluster), host, facts)


@once_per_cluster
def _without_proxy_password(cluster: Cluster) -> Cluster:
    return replace(cluster, proxy=replace(cluster.proxy, password=None)) if cluster.proxy.password else cluster


def _list_installed_services(stage: tasks.Stage, cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the stage's services that are installed on the host, each set to be started."""
    declared = outline_resources(stage, cluster, host, facts)
    not_installed = find_not_installed(declared, facts)
    return [
        replace(item, start=True) for item in declared if isinstance(item, Service) and item.name not in not_installed
    ]


def find_not_installed(declared: Sequence[Resource], facts: Facts) -> list[str]:
    """Return the names of the services that only `bootstrap` may start.

    Such a service is not enabled yet, and `bootstrap` still has to install it. Either the service's unit file has not
    been written, or somebody else has installed the service and mesosctl has not taken it over yet.
    """
    unwritten = {item.path for item in declared if isinstance(item, File)} - facts.ownership.paths

    # Find the services that somebody else has installed. `foreign_services` are services that use a port from the
    # inventory, but were not started by mesosctl. A ZooKeeper is foreign if it has a configuration that mesosctl did
    # not write.
    foreign = facts.mesos.foreign_services.keys() - facts.mesos.installed_services
    if facts.zookeeper.config != "absent" and not facts.zookeeper.ours:
        foreign.add("zookeeper")

    not_enabled = (item.name for item in declared if isinstance(item, Service) and item.name not in facts.enabled)
    return [name for name in not_enabled if name in foreign or unwritten.intersection(list_unit_paths(name))]


def make_restart_step(component: Component, restart_id: str) -> Step:
    """Return the step that restarts a component's service on all its hosts, in the same order as `bootstrap` would.

    `restart_id` identifies this restart. If the step is applied again with the same id, hosts that have already
    restarted are skipped.
    """
    stage = tasks.get_stage(component.stage)
    marker_path = sh(f"/run/mesosctl-restart-{component.service}")

    def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
        services = _list_installed_services(stage, cluster, host, facts)
        # This command writes `restart_id` to a marker file, unless the file already has that id. Whenever the command
        # runs, its `notify` restarts the service.
        restart_trigger = Command(
            name=f"restart of {component.service}",
            check=f'[ "$(cat {marker_path} 2>/dev/null)" = {sh(restart_id)} ]',
            apply=f"printf %s {sh(restart_id)} >{marker_path}",
            notify=(component.service,),
            purpose=Purpose(Topic.SERVICES, f"request a restart of {component.service}"),
        )
        return [restart_trigger, *services] if services else []

    return Step(stage, resources, Effect.START)


def make_stop_steps() -> list[Step]:
    """Return the steps of `stop-cluster`. The services stay enabled, and start again after a reboot."""
    return [make_stop_step(component) for component in reversed(COMPONENTS)]


def make_stop_step(component: Component) -> Step:
    """Return the step that stops a component on all its hosts."""

    def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
        if not host.has(component.role):
            return []
        if facts.init == "systemd":
            # The service counts as running unless its state is "inactive" or "failed". Testing for "active" would miss
            # a service that is waiting for its automatic restart, and that service must be stopped too.
            state = f"systemctl show -p ActiveState --value {sh(f'{component.service}.service')}"
            running_check = f"case $({state}) in inactive | failed) false ;; esac"
            stop = f"systemctl stop {sh(f'{component.service}.service')}"
        else:
            script = sh(f"/etc/init.d/{component.service}")
            running_check, stop = f"[ -x {script} ] && {script} status", f"{script} stop"
        purpose = Purpose(Topic.SERVICES, f"stop {component.service}")
        return [
            Command(
                name=f"shutdown of {component.service}", check=f"! {{ {running_check}; }}", apply=stop, purpose=purpose
            )
        ]

    return Step(tasks.Stage(component.service, f"Stopping {component.title}", ()), resources)
