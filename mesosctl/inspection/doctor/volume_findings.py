"""Finds the persistent volumes that are orphaned or have outgrown their size, for `mesosctl doctor`.

A Marathon that has lost its state registers with the master under a new framework id. The volumes that were created
under the old id are then orphaned. Their data is intact, but no app instance will get these volumes again.

If an instance is still waiting for such a volume, `doctor` reports a "cause", which makes the cluster count as
unhealthy. Otherwise `doctor` only reports a warning.
"""

from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, replace

from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.orphaned_volumes import find_orphaned_volumes
from mesosctl.clients.residents import Residents, ResidentsUnsupported
from mesosctl.clients.trash import StoredVolume
from mesosctl.clients.volumes import Volume
from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts
from mesosctl.inspection.doctor.largest_volumes import describe_largest
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.model import Cluster, Role
from mesosctl.problems import Problem, Severity
from mesosctl.support.text import join_first_lines

ID = "orphaned-volume"


@dataclass(frozen=True, slots=True)
class VolumeFindings:
    """The volumes of a cluster that need attention."""

    still_needed: Sequence[Volume] = ()
    """The orphans that an instance is still waiting for. That instance will never start."""
    left_over: Sequence[Volume] = ()
    """The orphans that no instance is waiting for. They only take up space."""
    over_size: Sequence[StoredVolume] = ()

    def list_causes(self) -> list[Problem]:
        if not self.still_needed:
            return []
        app = self.still_needed[0].app
        fix = (
            f"for each app: mesosctl app scale {app} 0 && mesosctl volume export {app} FILE && "
            f"mesosctl volume import {app} FILE && mesosctl app scale {app} N"
        )
        return [_make_problem(self.still_needed, fix)]

    def list_warnings(self) -> list[Problem]:
        warnings = [_make_size_warning(self.over_size)] if self.over_size else []
        if not self.left_over:
            return warnings
        fix = (
            "`mesosctl volume export ID FILE` saves the data, with an id from `mesosctl volume list -o json`. "
            "The master's /destroy-volumes and /unreserve free the space"
        )
        return [*warnings, replace(_make_problem(self.left_over, fix), severity=Severity.WARNING)]


def examine_volumes(cluster: Cluster, facts: Mapping[str, Facts], status: ClusterStatus) -> VolumeFindings:
    """Return the volumes that need attention. Only agents whose `facts` show volumes or reservations are asked.

    The result is empty while Marathon is unhealthy, because Marathon's current framework id is then unknown. `doctor`
    reports the unhealthy Marathon as a separate cause.
    """
    marathons = status.healths.get("marathon")
    with_volumes = (name for name, host in facts.items() if host.mesos.volume_paths or host.mesos.reserved_paths)
    agent_hosts = [host for host in map(cluster.host, with_volumes) if host.has(Role.AGENT)]
    is_marathon_unhealthy = marathons is not None and not marathons.healthy
    if not agent_hosts or status.disasters or is_marathon_unhealthy:
        return VolumeFindings()

    with suppress(MesosctlError), closing(ClusterApis(cluster, via_ssh=True)) as apis:
        # Despite its name, `trash()` is the client for all of the agents' volumes, not only destroyed volumes.
        # `holdings` returns an entry for each agent, with that agent's volumes.
        agents = apis.trash().holdings(agent_hosts, measure=True, quick=True)
        volumes = [volume for agent in agents for volume in agent.volumes]
        orphan_ids = find_orphaned_volumes(apis, volumes) or ()
        orphans = [volume for volume in volumes if volume.id in orphan_ids]
        awaited_ids = _find_awaited_ids(apis, volumes, status) if orphans else set()
        return VolumeFindings(
            still_needed=[volume for volume in orphans if volume.id in awaited_ids],
            left_over=[volume for volume in orphans if volume.id not in awaited_ids],
            over_size=[volume for volume in volumes if volume.is_over_size],
        )
    return VolumeFindings()


def _find_awaited_ids(apis: ClusterApis, volumes: Sequence[Volume], status: ClusterStatus) -> set[str]:
    """Return the ids of the volumes that Marathon's instances expect to use."""
    try:
        # A resident's `site` says where the volumes are, and is None until the volumes have been created.
        sites = (resident.site for resident in Residents(apis.marathon).list())
        return {volume.id for site in sites if site for volume in site.volumes}
    except ResidentsUnsupported:
        # This Marathon cannot list its instances' volumes, so assume that an app in trouble waits for all its volumes.
        waiting = {app.id for app in status.troubled_apps}
        return {volume.id for volume in volumes if volume.app in waiting}


def _make_problem(volumes: Sequence[Volume], fix: str) -> Problem:
    listing = join_first_lines([f"{volume.app}: {volume.path} on {volume.host}" for volume in volumes])
    remark = "The data are intact, but Marathon has a new framework id, and no instance will get these volumes"
    hosts = tuple(dict.fromkeys(volume.host for volume in volumes))
    return Problem(ID, hosts, f"{listing}\n{remark}", fix, title="orphaned volumes")


def _make_size_warning(volumes: Sequence[StoredVolume]) -> Problem:
    hosts = tuple(dict.fromkeys(volume.host for volume in volumes))
    text = f"at least this much is used: {describe_largest(volumes)}"
    fix = "delete data, or raise `persistent.size` and run `mesosctl app apply`. `mesosctl volume list` has all sizes"
    return Problem("volume-size", hosts, text, fix, title="a volume has outgrown its size", severity=Severity.WARNING)
