"""Hooks, which make the changes that need several restarts in an order of their own.

A run such as `bootstrap` takes all hosts through a series of stages, and calls each hook before every stage. There are
three hooks. One changes the members of the ZooKeeper ensemble, one turns ZooKeeper's TLS on or off, and one changes
Marathon's principal, the name under which it logs in to Mesos.

In a dry run, `mode.write` is false, and the hooks only announce what they would do.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from mesosctl import tasks
from mesosctl.engine.run import ApplyingRun, Run
from mesosctl.engine.step import Step
from mesosctl.model import Cluster, Role, TlsPhase
from mesosctl.model.distribution import Capability
from mesosctl.operations.parts import ensemble, principal
from mesosctl.resources.program import Mode
from mesosctl.tasks import Stage
from mesosctl.tasks.zookeeper import members, tls

CONFIGURE = "configure"
"""The name of the stage that writes the configuration of ZooKeeper, Mesos and Marathon."""


@dataclass
class Hook:
    """The base class of hooks. `workflow.run_stages` creates one of each for a run, before the first change."""

    run: ApplyingRun
    steps: Sequence[Step]
    mode: Mode
    has_work_after: bool = False
    """A hook sets this to have `after` called. The hosts then stay locked beyond the last stage."""

    def before(self, stage: Stage, cluster: Cluster) -> Cluster | None:
        """Do the hook's work before a stage. Returns the cluster that the stage sets up, or None to end the run."""
        return cluster

    def after(self, cluster: Cluster) -> None:
        """Do the hook's work after the last stage. This is not called if a host has failed."""


class ZooKeeperMembers(Hook):
    """Lets ZooKeeper's servers join and leave one at a time, before any client is configured."""

    def __init__(self, run: ApplyingRun, steps: Sequence[Step], mode: Mode) -> None:
        super().__init__(run, steps, mode)
        self._changes = members.plan_changes(run.cluster, run.facts) if changes_members(run, steps) else ()

    def before(self, stage: Stage, cluster: Cluster) -> Cluster:
        if stage.name == CONFIGURE and self.mode.write:
            return ensemble.change_members(self.run, cluster, self._changes, self.mode)
        # A dry run announces the changes before the stage that starts ZooKeeper.
        if stage.name == ensemble.STAGE and not self.mode.write:
            ensemble.announce_member_changes(self.run, self._changes)
        return cluster


class ZooKeeperTls(Hook):
    """Takes ZooKeeper's servers through the phases of turning TLS on or off.

    The servers must offer TLS before their clients begin to use it, and keep offering it until the clients have stopped
    using it.
    """

    def before(self, stage: Stage, cluster: Cluster) -> Cluster | None:
        phases = self._list_phases(cluster) if stage.name == CONFIGURE else []
        if not phases:
            return cluster

        is_serving = any(self.run.facts[host.name].zookeeper.serves for host in cluster.with_role(Role.ZOOKEEPER))
        if is_serving:
            # The last phase of turning TLS off has to wait until the stages have reconfigured all clients.
            self.has_work_after = self.mode.write and phases[-1] is TlsPhase.OFF
            if self.has_work_after:
                phases = phases[:-1]
            if not ensemble.change_tls(self.run, cluster, phases, self.mode):
                return None

        # The stages must configure the servers for the last phase reached. Servers that are not running skip to it.
        return tls.with_phase(cluster, phases[-1]) if phases else cluster

    def after(self, cluster: Cluster) -> None:
        ensemble.change_tls(self.run, cluster, [TlsPhase.OFF], self.mode)

    def _list_phases(self, cluster: Cluster) -> list[TlsPhase]:
        """Return the phases that the servers have to go through in this run.

        The list is empty unless the run has all stages and all hosts, and reaches every ZooKeeper server. A server that
        was not reached could miss two phases, and could then not rejoin. An upgrade, which has only some stages, must
        not change the phase, because its rollback could not undo that.
        """
        run = self.run
        is_full_bootstrap = set(tasks.STAGES) <= {step.stage for step in self.steps} and len(run.hosts) == len(
            cluster.hosts
        )
        if is_full_bootstrap and all(run.is_alive(host.name) for host in cluster.with_role(Role.ZOOKEEPER)):
            return tls.plan_phases(cluster, run.facts)
        return []


class MarathonPrincipal(Hook):
    """Changes Marathon's principal if the masters, like those of Apache Mesos, would refuse a restart with a new
    one.
    """

    def before(self, stage: Stage, cluster: Cluster) -> Cluster:
        if stage.name != principal.STAGE or cluster.can(Capability.CHANGE_PRINCIPAL):
            return cluster

        if principal.is_due(self.run, cluster):
            if self.mode.write:
                principal.change_principal(self.run, cluster)
            else:
                principal.announce_change(self.run, cluster)
        return cluster


HOOKS = (ZooKeeperMembers, ZooKeeperTls, MarathonPrincipal)
"""All hooks, in the order in which they are called."""


def changes_members(run: Run, steps: Sequence[Step]) -> bool:
    """Return whether the run is able to change ZooKeeper's members one at a time.

    The run needs the stages that configure and start ZooKeeper. It must also include all hosts, because a host that is
    no longer a member takes part in the change too.
    """
    stages = {step.stage.name for step in steps}
    return {CONFIGURE, ensemble.STAGE} <= stages and len(run.hosts) == len(run.cluster.hosts)
