"""What components do between the stages of a run: changes that need several restarts, in an order of their own."""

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


@dataclass
class Hook:
    """One run's hook. It is created before the first change."""

    run: ApplyingRun
    steps: Sequence[Step]
    mode: Mode
    has_work_after: bool = False

    def before(self, stage: Stage, cluster: Cluster) -> Cluster | None:
        """Called before each stage. Returns the cluster that the stage is to set up, or None to end the run."""
        return cluster

    def after(self, cluster: Cluster) -> None:
        """Called after the last stage, if `has_work_after` is set and no host has failed."""


class ZooKeeperMembers(Hook):
    """Servers join and leave one at a time, before any client is configured."""

    def __init__(self, run: ApplyingRun, steps: Sequence[Step], mode: Mode) -> None:
        super().__init__(run, steps, mode)
        self._changes = members.changes(run.cluster, run.facts) if changes_members(run, steps) else ()

    def before(self, stage: Stage, cluster: Cluster) -> Cluster:
        if stage.name == CONFIGURE and self.mode.write:
            return ensemble.change_members(self.run, cluster, self._changes, self.mode)
        if stage.name == ensemble.STAGE and not self.mode.write:
            ensemble.announce(self.run, self._changes)
        return cluster


class ZooKeeperTls(Hook):
    """The servers go through the phases of TLS before their clients use it, and after they have stopped using it."""

    def before(self, stage: Stage, cluster: Cluster) -> Cluster | None:
        phases = self._phases(cluster) if stage.name == CONFIGURE else []
        if phases and any(self.run.facts[host.name].zookeeper.serves for host in cluster.with_role(Role.ZOOKEEPER)):
            self.has_work_after = self.mode.write and phases[-1] is TlsPhase.OFF
            phases = phases[:-1] if self.has_work_after else phases
            if not ensemble.change_tls(self.run, cluster, phases, self.mode):
                return None
        return tls.in_phase(cluster, phases[-1]) if phases else cluster

    def after(self, cluster: Cluster) -> None:
        ensemble.change_tls(self.run, cluster, [TlsPhase.OFF], self.mode)

    def _phases(self, cluster: Cluster) -> list[TlsPhase]:
        """Only a whole bootstrap that reaches all servers has any: a server that missed two could not rejoin, and a
        rollback could not undo those of an upgrade."""
        run = self.run
        is_whole = set(tasks.STAGES) <= {step.stage for step in self.steps} and len(run.hosts) == len(cluster.hosts)
        if is_whole and all(run.is_alive(host.name) for host in cluster.with_role(Role.ZOOKEEPER)):
            return tls.phases(cluster, run.facts)
        return []


class MarathonPrincipal(Hook):
    """Apache's masters would refuse a Marathon that restarts with another principal."""

    def before(self, stage: Stage, cluster: Cluster) -> Cluster:
        if (
            stage.name == principal.STAGE
            and not cluster.can(Capability.CHANGE_PRINCIPAL)
            and principal.is_due(self.run, cluster)
        ):
            (principal.change if self.mode.write else principal.announce)(self.run, cluster)
        return cluster


HOOKS = (ZooKeeperMembers, ZooKeeperTls, MarathonPrincipal)
"""In the order in which they are called."""


def changes_members(run: Run, steps: Sequence[Step]) -> bool:
    """Whether the run can change ZooKeeper's members one at a time: it must include all of them, former ones too."""
    stages = {step.stage.name for step in steps}
    return {CONFIGURE, ensemble.STAGE} <= stages and len(run.hosts) == len(run.cluster.hosts)
