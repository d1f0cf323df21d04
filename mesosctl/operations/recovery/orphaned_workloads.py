"""Finds the tasks and persistent volumes that are lost when Marathon continues from an older state.

`mesosctl restore` and `mesosctl recover` give Marathon a state that may be out of date. Marathon then kills every task
and releases every volume that this state does not know. ZooKeeper cannot list these tasks and volumes, because
ZooKeeper's own data is lost or outdated. So this module asks the agents, and reads the files of agents that are
stopped.

A "former Marathon" is an earlier registration of Marathon with the masters, under another framework id.
"""

import re
import secrets
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from mesosctl.clients.volumes import Task, Volume, report_from_disk
from mesosctl.facts import Facts
from mesosctl.model import Host, Role
from mesosctl.model.distribution import Capability
from mesosctl.operations.agents.drain import find_drained_hosts
from mesosctl.operations.backup import trees
from mesosctl.operations.backup.contents import Data
from mesosctl.operations.backup.recovery_steps import run_steps
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.parts import services
from mesosctl.problems import Problem
from mesosctl.shared.disk_space import TOO_FULL_FOR_TRASH
from mesosctl.support.text import host_list, plural
from mesosctl.tasks.marathon.component import COMPONENT as MARATHON
from mesosctl.tasks.marathon.flags import build_marathon_flags
from mesosctl.tasks.marathon.service import get_framework_name
from mesosctl.tasks.mesos.flags import agent_flags

LOST_VOLUMES = "lost-volumes"
"""The id with which the operator accepts the loss of volumes: `--accept lost-volumes`."""
EXPORT_FIRST_ADVICE = "save the data that you need first: mesosctl volume export APP FILE"
END_SECONDS = 90
"""How long `await_release` waits at most for the orphaned tasks to be killed."""
OFFER_SECONDS = 15
"""How long Marathon may take to release a volume once its task is gone. It needs an offer from the master first."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Workloads:
    """The tasks and volumes on the agents that belong to the present Marathon or to a former Marathon."""

    tasks: tuple[Task, ...] = ()
    volumes: tuple[Volume, ...] = ()
    unasked: tuple[str, ...] = ()
    """The hosts whose agents gave no complete answer. They may have more tasks and volumes than are listed here."""
    summary: trees.OnAgents = trees.NOT_ASKED
    """The same information as sets of ids and host names, for the code that edits Marathon's state."""
    too_full: frozenset[str] = frozenset()
    """The ids of the volumes that cannot be kept in the trash, because their disk is too full."""
    trash_caveats: Mapping[str, str] = field(default_factory=dict)
    """A warning for each volume whose disk is nearly full, by volume id. The plan appends it to the volume's line."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Losses:
    """The tasks and volumes that are lost if Marathon runs with a certain state."""

    tasks: tuple[Task, ...] = ()
    """The tasks that will be killed."""
    volumes: tuple[Volume, ...] = ()
    """The volumes that will be released."""
    trash: Mapping[str, str] = field(default_factory=dict)
    """How long each agent keeps released volumes in its trash, by host name. An unlisted agent deletes them at once."""
    too_full: Collection[str] = ()
    """The ids of the volumes that cannot be kept in the trash, because their disk is too full."""
    trash_caveats: Mapping[str, str] = field(default_factory=dict)
    """A warning for each volume whose disk is nearly full, by volume id. The plan appends it to the volume's line."""
    ownerless: tuple[Volume, ...] = ()
    """Volumes of former Marathons. Nobody will use or release them."""
    former_marathons: tuple[str, ...] = ()
    """The framework ids of the former Marathons that still have tasks."""
    unasked: tuple[str, ...] = ()
    """Hosts whose tasks and volumes are unknown."""
    may_have_volumes: bool = False
    """Whether this cluster's Marathon can create volumes at all."""

    def describe_volumes(self) -> Iterator[str]:
        """Yield a text for each volume that will be released, and one for the agents whose volumes are unknown."""
        for volume in self.volumes:
            yield f"the volume of {volume.app} on {volume.host} {self._describe_fate(volume)}\n    {volume.path}"
        if self.unasked and self.may_have_volumes:
            yield (
                f"{host_list(self.unasked, 60)} is not responding: any newer volumes there will be released once the "
                "agent is back"
            )

    def goes_to_trash(self, volume: Volume) -> bool:
        return volume.host in self.trash and volume.id not in self.too_full

    def _describe_fate(self, volume: Volume) -> str:
        if self.goes_to_trash(volume):
            return f"will go to the trash, for {self.trash[volume.host]}{self.trash_caveats.get(volume.id, '')}"
        return TOO_FULL_FOR_TRASH if volume.host in self.trash else "will be deleted: this agent has no trash"

    def find_refusals(self, reason: str) -> Iterator[Problem]:
        """Yield one problem if any volume may be released. The operation stops unless the operator accepts that
        problem.

        `reason` explains why Marathon's state lacks the volumes.
        """
        if lines := list(self.describe_volumes()):
            hosts = tuple(sorted({*(volume.host for volume in self.volumes), *self.unasked}))
            apps = tuple(sorted({volume.app for volume in self.volumes}))
            text = "\n    ".join([f"{reason}:", *lines])
            yield Problem(LOST_VOLUMES, hosts, text, EXPORT_FIRST_ADVICE, apps=apps, may_be_accepted=True)


def gather_workloads(context: ClusterReader) -> Workloads:
    """Return Marathon's tasks and volumes on all agents, even on agents that are stopped or not registered."""
    cluster, facts = context.cluster, context.facts
    agents = cluster.with_role(Role.AGENT)
    with context.apis() as apis:
        answers = apis.agent_reports([host for host in agents if host.name in facts])
        # Ask the agents that have volumes whether their trash has room for them.
        holders = [cluster.host(agent.host) for agent in answers if agent.volumes and cluster.can(Capability.TRASH)]
        holdings = apis.trash().holdings(holders) if holders else []

    # For an agent that does not answer, use the facts that were read from its host over SSH. The facts cover the
    # agent's work directory, but no other disks.
    reports = [report_from_disk(agent.host, facts[agent.host].mesos) if agent.error else agent for agent in answers]
    fully_known = {agent.host for agent in answers if not agent.error or _has_one_disk(facts[agent.host])}

    framework_name = get_framework_name(cluster)
    # Keep only Marathon's tasks. `task.framework` is normally the name of the task's framework. But the files of
    # Apache's agent lack that name, and `task.framework` then equals the framework's id. Such a task may be Marathon's,
    # so it is kept too.
    tasks: list[Task] = []
    for report in reports:
        for task in report.tasks:
            if task.app and task.framework in (framework_name, task.framework_id):
                tasks.append(task)
    volumes = [volume for agent in reports for volume in agent.volumes if volume.app]

    def hostnames(hosts: Sequence[Host]) -> frozenset[str]:
        return frozenset(agent_flags(cluster, host)["hostname"] for host in hosts)

    unasked = [host for host in agents if host.name not in fully_known]
    summary = trees.OnAgents(
        frameworks=frozenset({task.framework_id for task in tasks} | {volume.framework_id for volume in volumes}),
        volumes=frozenset(volume.id for volume in volumes),
        tasks=frozenset(() if cluster.can(Capability.REGISTRY_IN_ZOOKEEPER) else (task.id for task in tasks)),
        asked=hostnames([host for host in agents if host.name in fully_known]),
        unasked=hostnames(unasked),
    )

    return Workloads(
        tasks=tuple(tasks),
        volumes=tuple(volumes),
        unasked=tuple(host.name for host in unasked),
        summary=summary,
        too_full=frozenset(volume.id for agent in holdings for volume in agent.volumes if not volume.trash_keeps()),
        trash_caveats={volume.id: volume.trash_caveat() for agent in holdings for volume in agent.volumes},
    )


def compute_losses(
    context: ClusterReader, workloads: Workloads, state: Data, framework_id: str, *, former: str = ""
) -> Losses:
    """Return which of the `workloads` are lost if Marathon runs with this `state` and `framework_id`.

    `framework_id` is "" if the id is unknown, as with Apache's Marathon. `former` is the framework id that Marathon has
    now, and will give up when `state` is restored.
    """
    cluster = context.cluster
    instances = trees.collect_instance_ids(state)
    # The operator has chosen to leave the tasks of these former Marathons running.
    abandoned = trees.list_abandoned_frameworks(state)

    def is_own(owner: str) -> bool:
        """Whether the framework id `owner` belongs to the restored Marathon. True if either id is unknown."""
        return not framework_id or owner in ("", framework_id)

    tasks = [task for task in workloads.tasks if task.framework_id not in abandoned]
    former_ids = {task.framework_id for task in tasks if not is_own(task.framework_id)}
    unknown_volumes = [volume for volume in workloads.volumes if not instances.has_volume(volume.id)]
    marathons = cluster.with_role(Role.MARATHON)
    return Losses(
        tasks=tuple(task for task in tasks if task.framework_id in former_ids or not instances.has_task(task.id)),
        volumes=tuple(volume for volume in unknown_volumes if is_own(volume.framework_id)),
        trash={name: retention for name, facts in context.facts.items() if (retention := _read_trash_retention(facts))},
        too_full=workloads.too_full,
        trash_caveats=workloads.trash_caveats,
        ownerless=tuple(
            volume
            for volume in unknown_volumes
            if not is_own(volume.framework_id) and volume.framework_id in (former, *former_ids)
        ),
        former_marathons=tuple(sorted(former_ids)),
        unasked=workloads.unasked,
        may_have_volumes=any("mesos_role" in build_marathon_flags(cluster, host) for host in marathons),
    )


def end_former_marathons(context: ClusterWriter, framework_ids: Sequence[str]) -> None:
    """Tear down the frameworks of Marathons that will never subscribe again.

    The master kills their tasks, but keeps their volumes.
    """
    for framework_id in framework_ids:
        context.record_change(f"teardown of the previous Marathon {framework_id}")
        with context.apis() as apis:
            apis.master().tear_down(framework_id)


def await_release(context: ClusterWriter, losses: Losses) -> None:
    """Wait until Marathon has released the lost volumes, so that this happens while the operator watches.

    Marathon can release a volume only when the master offers that volume. Apache's Marathon asks for no offers
    while it is idle, but gets all offers after a restart. So if volumes remain, Marathon is restarted.

    A warning lists each volume that still remains afterwards. Volumes on drained agents are never offered, so they get
    the warning without a wait.
    """
    drained = find_drained_hosts(context).values() if losses.volumes else ()
    not_offered = {volume for volume in losses.volumes if volume.host in drained}
    unreleased = _poll_for_release(context, set(losses.volumes) - not_offered, losses.tasks)
    if unreleased:
        restart_marathon = services.make_restart_step(MARATHON, secrets.token_hex(4))
        run_steps(context, [restart_marathon], "The volumes are not released yet. Next: mesosctl restart marathon")
        unreleased = _poll_for_release(context, unreleased, losses.tasks)

    unreleased |= not_offered
    if released := len(losses.volumes) - len(unreleased):
        context.events.say(f"Released {plural(released, 'volume')}")
    for volume in sorted(unreleased, key=lambda volume: volume.id):
        context.events.warn(
            f"{volume.host}: {volume.path} is not released yet, and will be once Marathon is offered it"
        )


def _poll_for_release(context: ClusterReader, volumes: Collection[Volume], ending: Collection[Task]) -> set[Volume]:
    """Poll the agents until these volumes are gone. Return the volumes that are still there when the time is up.

    `ending` has the tasks that Marathon is about to kill. The wait ends `OFFER_SECONDS` after the last of these tasks
    was seen, and after `END_SECONDS` at the latest.
    """
    remaining = set(volumes)
    ending_ids = {task.id for task in ending}
    began = last_task_seen = time.monotonic()

    with context.apis() as apis:
        while remaining and time.monotonic() < min(began + END_SECONDS, last_task_seen + OFFER_SECONDS):
            time.sleep(1)
            hosts = [context.cluster.host(name) for name in {volume.host for volume in remaining}]
            for report in apis.agent_reports(hosts):
                if not report.error:
                    present = {volume.id for volume in report.volumes}
                    on_host = {volume for volume in remaining if volume.host == report.host}
                    remaining -= {volume for volume in on_host if volume.id not in present}
                if any(task.id in ending_ids for task in report.tasks):
                    last_task_seen = time.monotonic()
    return remaining


def _has_one_disk(facts: Facts) -> bool:
    """Whether all volumes of an agent are certain to be in its work_dir.

    Further disks are declared with the JSON key `source` in the agent's `resources` flag. If that flag only points to a
    file, further disks cannot be ruled out.
    """
    resources = facts.mesos.agent.flags.get("resources", "") if facts.mesos.agent else ""
    return not resources.startswith("file://") and '"source"' not in resources


def _read_trash_retention(facts: Facts) -> str:
    """Return how long the host's agent keeps released volumes, or "" if it deletes them at once.

    This reads the agent's actual flags, because the inventory's value may not have been applied yet.
    """
    retention = facts.mesos.agent.flags.get("volume_retention", "") if facts.mesos.agent else ""
    is_nonzero = re.search("[1-9]", retention)
    return retention if is_nonzero else ""
