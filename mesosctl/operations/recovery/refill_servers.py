"""Regains the quorum after most ZooKeeper servers were reinstalled or emptied.

This is what `mesosctl recover quorum` does if it is given no hosts. The servers that still have their data are the
"survivors". The empty servers stay members of the ensemble, and copy the data from the survivors.

If all empty servers were started, they would have a majority, and could elect a leader without data. So only as many
are started as the survivors need for a quorum. Once there is a leader, an ordinary `mesosctl bootstrap` starts the
rest.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

from mesosctl import tasks
from mesosctl.engine.step import Step
from mesosctl.errors import RefusedError
from mesosctl.inspection.status import disasters
from mesosctl.model import Role
from mesosctl.operations.backup import trees
from mesosctl.operations.backup.recovery_steps import make_stop_steps, run_steps
from mesosctl.operations.backup.server_files import ServerState
from mesosctl.operations.base import Impact, Operation, Outcome, Plan, PlannedRun
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.parts import services
from mesosctl.operations.recovery import orphaned_workloads
from mesosctl.operations.recovery.orphaned_workloads import Losses
from mesosctl.operations.recovery.recover_quorum import RETRY_ADVICE, fetch_server_states
from mesosctl.problems import Problem
from mesosctl.problems.refusals import SafetyRefusal, refuse
from mesosctl.support.text import host_list
from mesosctl.tasks.zookeeper import minority
from mesosctl.tasks.zookeeper.minority import Minority

OVERRIDDEN_CHECKS = ("zookeeper-data", "zookeeper-members")
"""The ids of the safety checks that this operation overrides.

An empty server is first configured, and started only later. In between, the check `zookeeper-members` would wrongly
report an interrupted change of members.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Refill(Plan):
    """The plan to start some empty servers next to the survivors."""

    servers: Minority
    """The ZooKeeper servers, divided into `survivors` and `empty` servers. `needed` lists the empty servers to
    start.
    """
    survivors: Mapping[str, ServerState]
    """The servers that have data, by host name. The server with the newest data comes first."""
    losses: Losses
    """The tasks and volumes that are missing from the newest survivor's data. Marathon will kill or release them."""

    @property
    def newest(self) -> str:
        """The name of the survivor with the newest data."""
        return next(iter(self.survivors))


class RefillRefusal(SafetyRefusal):
    """Raised if the recovery would release volumes that the operator has not agreed to lose. `plan` lists the
    volumes.
    """

    def __init__(self, plan: Refill, refusals: Sequence[Problem]) -> None:
        self.plan = plan
        super().__init__(refusals, "recover quorum")


class RefillServers(Operation[Refill, Outcome]):
    """Sets up just enough empty ZooKeeper servers for a quorum, and starts them with the survivors."""

    action = "recover quorum"
    # An empty `command_for_accept_hint` keeps the errors of safety checks from suggesting `--accept`.
    command_for_accept_hint = ""

    def plan(self, context: ClusterReader) -> Refill:
        cluster = context.cluster
        servers = _require_minority(context)
        _require_same_members(context, servers)
        survivors = fetch_server_states(_select_hosts(context, servers.survivors))
        newest_survivor = next(iter(survivors.values()))
        newest_data = newest_survivor.extract_data(cluster)
        workloads = orphaned_workloads.gather_workloads(context)

        return Refill(
            question=f"Continue with the data of {host_list(servers.survivors, width=60)}?",
            changes=[
                PlannedRun(_select_hosts(context, servers.needed), _make_install_steps()),
                PlannedRun(_select_hosts(context, (*servers.survivors, *servers.needed)), _make_start_steps()),
            ],
            servers=servers,
            survivors=survivors,
            losses=orphaned_workloads.compute_losses(
                context, workloads, newest_data, trees.find_framework_id(newest_data)
            ),
        )

    def check(self, plan: Refill, context: ClusterReader) -> None:
        losses = plan.losses.find_refusals(f"the data of {plan.newest} may lack the last changes")
        if refused := [loss for loss in losses if not context.accepted.covers(loss)]:
            raise RefillRefusal(plan, refused)

    def impact(self, plan: Refill, context: ClusterReader) -> Impact:
        # The apps are not checked afterwards: Marathon cannot answer without a quorum, and this operation touches no
        # task.
        return Impact(checks_apps_afterwards=False)

    def apply(self, plan: Refill, context: ClusterWriter) -> Outcome:
        """Stop the empty servers, install those that a quorum needs, and start them together with the survivors."""
        servers = plan.servers
        # A server whose data was lost may still be running, so stop the empty servers first.
        run_steps(_select_hosts(context, servers.empty), make_stop_steps("zookeeper"), RETRY_ADVICE)
        run_steps(_select_hosts(context, servers.needed), _make_install_steps(), RETRY_ADVICE)
        run_steps(_select_hosts(context, (*servers.survivors, *servers.needed)), _make_start_steps(), RETRY_ADVICE)
        return Outcome()


def _require_minority(context: ClusterReader) -> Minority:
    """Return which servers still have the data and which are empty.

    Raises RefusedError unless so many servers are empty that the survivors alone have no quorum.
    """
    cluster, facts = context.cluster, context.facts
    if servers := minority.find_minority(cluster, facts):
        return servers

    # If the cluster is broken in another known way, raise the error for that case. It is more helpful than the general
    # error below.
    refuse(disasters.diagnose(cluster, facts, context.unreachable))
    raise RefusedError(
        "ZooKeeper does not need empty servers to regain its quorum; nothing was changed",
        fix="`mesosctl bootstrap` sets up a reinstalled server, and `mesosctl start-cluster` starts stopped ones. "
        "`mesosctl doctor` explains a server that does not rejoin",
    )


def _require_same_members(context: ClusterReader, servers: Minority) -> None:
    """Raise RefusedError if a survivor's list of members differs from the inventory's."""
    declared = {host.zookeeper_id for host in context.cluster.with_role(Role.ZOOKEEPER)}
    for name in servers.survivors:
        peers = context.facts[name].zookeeper.peers
        if peers.keys() != declared:
            members = ", ".join(peer.address for peer in peers.values())
            raise RefusedError(
                f"its ZooKeeper has other members ({members}) than the inventory; nothing was changed",
                where=name,
                fix="declare exactly those, and run this again. The members can change once there is a quorum",
            )


def _select_hosts[Reader: ClusterReader](context: Reader, names: tuple[str, ...]) -> Reader:
    """Return a context for these hosts, in which the safety checks of `OVERRIDDEN_CHECKS` are overridden."""
    return context.on(*map(context.cluster.host, names)).waiving(*OVERRIDDEN_CHECKS)


def _make_install_steps() -> list[Step]:
    """Return the steps that install and configure ZooKeeper on an empty host.

    Mesos is not installed, because the inventory's version of Mesos may differ from the version on the survivors.
    Installing Mesos is left to `bootstrap`, which knows how to upgrade.
    """
    stages = (
        tasks.get_stage("access"),
        tasks.get_stage("prepare"),
        replace(tasks.get_stage("packages"), components=("tools", "java", "zookeeper_package")),
        replace(tasks.get_stage("configure"), components=("identity", "zookeeper")),
    )
    return [Step(stage, partial(tasks.resources_of, stage)) for stage in stages]


def _make_start_steps() -> list[Step]:
    return [services.make_starting_step(tasks.get_stage("zookeeper"))]
