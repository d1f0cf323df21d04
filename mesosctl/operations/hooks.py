"""Hooks, which do extra work between the stages of a run.

A run such as `bootstrap` takes all hosts through a series of stages. Some changes do not fit into that series, because
they need several restarts in a particular order. A hook makes such a change, and is called before every stage.

There are three hooks. The first changes the members of the ZooKeeper ensemble, and the second turns ZooKeeper's TLS on
or off. The third changes Marathon's principal, which is the name under which Marathon logs in to Mesos.
"""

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
    """The base class of hooks. Each run creates one instance of every hook, before it changes anything."""

    run: ApplyingRun
    steps: Sequence[Step]
    mode: Mode
    has_work_after: bool = False
    """A hook sets this if it wants its method `after` to be called. The hosts then stay locked after the last stage."""

    def before(self, stage: Stage, cluster: Cluster) -> Cluster | None:
        """Do the hook's work before a stage.

        `cluster` is the desired state of the cluster. Return the state that the stage must set up, which may be a
        modified copy of `cluster`. Return None to end the run.
        """
        return cluster

    def after(self, cluster: Cluster) -> None:
        """Do the hook's work after the last stage. This is not called if a host has failed."""


class ZooKeeperMembers(Hook):
    """Adds and removes ZooKeeper servers one at a time, before any of ZooKeeper's clients is configured."""

    def __init__(self, run: ApplyingRun, steps: Sequence[Step], mode: Mode) -> None:
        super().__init__(run, steps, mode)
        self._changes = members.plan_changes(run.cluster, run.facts) if can_change_zookeeper_members(run, steps) else ()

    def before(self, stage: Stage, cluster: Cluster) -> Cluster:
        if stage.name == CONFIGURE and self.mode.write:
            return ensemble.change_members(self.run, cluster, self._changes, self.mode)
        # A dry run changes nothing. It announces the changes just before `ensemble.STAGE`, the stage that starts
        # ZooKeeper.
        if stage.name == ensemble.STAGE and not self.mode.write:
            ensemble.announce_member_changes(self.run, self._changes)
        return cluster


class ZooKeeperTls(Hook):
    """Takes ZooKeeper's servers through the phases of turning TLS on or off.

    The phases are OFF, ACCEPTED (servers accept TLS), USED (servers connect to each other with TLS) and REQUIRED.
    Turning TLS off goes through them in reverse. The servers must offer TLS before their clients begin to use it, and
    must keep offering TLS until the clients have stopped using it.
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

        # The following stages write ZooKeeper's configuration, so tell them which phase to write: the last in `phases`.
        # If no server is running, the servers go straight to that phase, because there are no connections to preserve.
        return tls.with_phase(cluster, phases[-1]) if phases else cluster

    def after(self, cluster: Cluster) -> None:
        ensemble.change_tls(self.run, cluster, [TlsPhase.OFF], self.mode)

    def _list_phases(self, cluster: Cluster) -> list[TlsPhase]:
        """Return the phases that the servers have to go through in this run.

        The list is empty unless the run reaches every ZooKeeper server. Two servers can talk to each other only if
        their phases are at most one step apart. So a server that is left behind might not be able to rejoin.

        The list is also empty unless the run covers all hosts and all stages. That excludes `mesosctl upgrade`, which
        runs only some stages. An upgrade must not change the phase, because a rollback could not undo the change.
        """
        run = self.run
        has_all_stages = set(tasks.STAGES) <= {step.stage for step in self.steps}
        is_full_bootstrap = has_all_stages and len(run.hosts) == len(cluster.hosts)
        if is_full_bootstrap and all(run.is_alive(host.name) for host in cluster.with_role(Role.ZOOKEEPER)):
            return tls.plan_phases(cluster, run.facts)
        return []


class MarathonPrincipal(Hook):
    """Changes Marathon's principal, if Marathon cannot simply be restarted with the new principal.

    The masters of Apache Mesos reject a Marathon that comes back with a different principal. The masters of mesosctl's
    own implementation of Mesos accept such a Marathon, so with them this hook does nothing.
    """

    def before(self, stage: Stage, cluster: Cluster) -> Cluster:
        if stage.name != principal.STAGE or cluster.can(Capability.CHANGE_PRINCIPAL):
            return cluster

        if principal.needs_change(self.run, cluster):
            if self.mode.write:
                principal.change_principal(self.run, cluster)
            else:
                principal.announce_change(self.run, cluster)
        return cluster


HOOKS = (ZooKeeperMembers, ZooKeeperTls, MarathonPrincipal)
"""All hooks, in the order in which they are called."""


def can_change_zookeeper_members(run: Run, steps: Sequence[Step]) -> bool:
    """Return whether the run is able to add and remove ZooKeeper servers one at a time.

    The run needs the stages that configure and start ZooKeeper. The run must also include all hosts of the cluster. The
    future ZooKeeper servers are not enough, because a host that stops being a server has to be changed too.
    """
    stages = {step.stage.name for step in steps}
    return {CONFIGURE, ensemble.STAGE} <= stages and len(run.hosts) == len(run.cluster.hosts)
