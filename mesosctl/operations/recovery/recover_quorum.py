"""`recover quorum`: makes a new ZooKeeper ensemble of the servers that survived the loss of a majority.

This gives up ZooKeeper's guarantee: the survivors may lack the last changes, and the lost servers are a quorum of their
own if they return. Hence the steps: cut the lost hosts off, stop the servers, copy their data, configure everything
without the lost hosts, and start the newest survivor first, so that no election is held without it.

The inventory is written last. Until then the same command finds the same hosts, on any control machine, and continues.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

from mesosctl import tasks
from mesosctl.engine import probe
from mesosctl.engine.scripts import script
from mesosctl.engine.step import Step
from mesosctl.errors import RefusedError, UsageError
from mesosctl.facts import Facts
from mesosctl.inspection import disasters
from mesosctl.inventory import edit
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.addresses import AddressKind
from mesosctl.operations.backup import server_files, trees
from mesosctl.operations.backup.recovery_steps import BEFORE_MARATHON, DECISIVE, run_steps, stop
from mesosctl.operations.backup.server_files import ServerState
from mesosctl.operations.base import Operation, Outcome, Plan, PlannedRun
from mesosctl.operations.context import ClusterReader, ClusterWriter, raise_if_failed
from mesosctl.operations.hosts import remove
from mesosctl.operations.parts import services
from mesosctl.operations.recovery import orphaned_workloads
from mesosctl.operations.recovery.orphaned_workloads import Losses
from mesosctl.operations.refusals import SafetyRefusal, refuse
from mesosctl.operations.storage import volume_moves
from mesosctl.problems import Problem
from mesosctl.resources.types import Command, Resource, Service
from mesosctl.support.text import host_list
from mesosctl.tasks import components
from mesosctl.tasks.network import lost_hosts
from mesosctl.tasks.status import majority
from mesosctl.tasks.zookeeper import service as zookeeper_service
from mesosctl.tasks.zookeeper.members import server_data
from mesosctl.templates.filters import sh

ANSWER = "off"
AGAIN = "The recovery is not finished. Run the same command again."
NO_ANSWER = ("unreachable", "timeout", "unresolvable", "proxy-command")
"""How a login to a host that is off fails."""
OVERRIDDEN = (
    *("zookeeper-members", "zookeeper-unfinished", "zookeeper-data"),
    *("mesos-master-left", "mesos-quorum-to-one", "mesos-quorum-step"),
)
"""The safety checks that forbid what this operation is for."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Rebuild(Plan):
    lost: Sequence[Host]
    inventory: bytes
    """Its text without them."""
    after: Cluster
    survivors: Mapping[str, ServerState]
    """The servers that have data, the newest first."""
    resumed: bool
    """An earlier run has copied the data, and begun to configure the new ensemble."""
    losses: Losses

    @property
    def newest(self) -> str:
        return next(iter(self.survivors))

    @property
    def copy_name(self) -> str:
        """The folder beside `version-2` that keeps a survivor's data as they were."""
        return f"before-recovery-{self.survivors[self.newest].zxid:x}"


class RebuildRefusal(SafetyRefusal):
    """The recovery would release the volumes that its `plan` lists."""

    def __init__(self, plan: Rebuild, refusals: Sequence[Problem]) -> None:
        self.plan = plan
        super().__init__(refusals, "recover quorum")


class RecoverQuorum(Operation[Rebuild, Outcome]):
    action = "recover quorum"
    # Other edits of the inventory are applied as well. A dangerous one has to wait until the cluster works again.
    accepts_with = ""

    def __init__(self, cluster: Cluster, lost: Sequence[str]) -> None:
        """Raises UsageError and RefusedError unless the loss of these hosts is the loss of the quorum."""
        self._lost = [remove.host_named(cluster, name) for name in dict.fromkeys(lost)]
        servers = cluster.with_role(Role.ZOOKEEPER)
        survivors = [host.name for host in servers if host.name not in lost]
        if not servers:
            raise UsageError("no host has the role zookeeper", where=str(cluster.path))
        if not survivors:
            fix = "give the role to other hosts, run mesosctl bootstrap, then mesosctl restore FILE"
            raise RefusedError("no ZooKeeper server would be left to rebuild from", fix=fix)
        if len(survivors) >= majority(len(servers)):
            raise RefusedError(
                f"{host_list(survivors, 60)} are enough for a quorum; nothing was changed",
                fix="list all lost hosts. If there are no others: mesosctl replace HOST NEW=ADDRESS --force, or "
                "mesosctl remove HOST --force",
            )

    def lost(self) -> Sequence[str]:
        return [host.name for host in self._lost]

    def hosts(self, context: ClusterReader) -> Sequence[Host]:
        return [host for host in context.cluster.hosts if host.name not in self.lost()]

    def plan(self, context: ClusterReader) -> Rebuild:
        inventory = self._inventory(context.cluster)
        after = context.with_inventory(inventory)
        servers = after.cluster.with_role(Role.ZOOKEEPER)
        self._check_survivors(after)
        members = {host.zookeeper_id for host in servers}
        resumed = any(set(context.facts[host.name].zookeeper.peers) == members for host in servers)
        if not resumed:  # afterwards the lost hosts are cut off, and there is no way back
            refuse(self._signs_of_life(context))
        survivors = server_states(after.on(*servers))
        state = next(iter(survivors.values())).data(after.cluster)
        is_or_are = "Is" if len(self._lost) == 1 else "Are"
        rebuilding = after.accepting(*OVERRIDDEN)
        return Rebuild(
            question=f"{is_or_are} {host_list(self.lost(), 60)} permanently switched off? To confirm, type {ANSWER}",
            answer=ANSWER,
            changes=[
                PlannedRun(rebuilding, [_step("prepare"), *_software(after), _step("configure"), *_services()]),
                PlannedRun(after, services.start_steps()),
            ],
            lost=self._lost,
            inventory=inventory,
            after=after.cluster,
            survivors=survivors,
            resumed=resumed,
            losses=orphaned_workloads.of(after, orphaned_workloads.ask(after), state, trees.framework_id(state)),
        )

    def check(self, plan: Rebuild, context: ClusterReader) -> None:
        losses = plan.losses.refusals(f"the data of {plan.newest} may lack the last changes")
        if refused := [loss for loss in losses if not context.accepted.covers(loss)]:
            raise RebuildRefusal(plan, refused)

    def apply(self, plan: Rebuild, context: ClusterWriter) -> Outcome:
        after = context.with_inventory(plan.inventory).accepting(*OVERRIDDEN)
        # One run each: a host that fails drops out of a run, and the others must not continue without it.
        run_steps(after, [Step(tasks.stage("prepare"), _prepared), *_software(after)], AGAIN)
        run_steps(after, stop("marathon", "mesos-master", "zookeeper"), AGAIN)
        if not plan.resumed:
            run_steps(after, [Step(tasks.Stage("copy", "A copy of ZooKeeper's data", ()), partial(_copy, plan))], AGAIN)
        run_steps(after, [_step("configure")], AGAIN)
        run_steps(after, [Step(tasks.Stage("newest", "The newest server", ()), partial(_started_first, plan))], AGAIN)
        start = [services.start_steps()[0], *_services()]
        run_steps(after, [step for step in start if step.stage.name in BEFORE_MARATHON], AGAIN)
        # A new master does not know the tasks of a lost agent, so Marathon learns of their end only when it subscribes.
        for host in plan.lost:
            remove.mark_agent_gone(after, host)
        run_steps(after, [step for step in start if step.stage.name not in BEFORE_MARATHON], AGAIN)
        for host in plan.lost:
            remove.cancel_drain(after, host)
            remove.give_up_or_warn(after, host, volume_moves.hostnames(context.cluster, host))
        orphaned_workloads.end_former_marathons(after, plan.losses.former_marathons)
        if after.cluster.keys.operator_public:  # without it, the next bootstrap updates the hosts' SSH files
            run_steps(after, [_step("access")], AGAIN)
        orphaned_workloads.await_release(after, plan.losses)
        context.write_inventory(plan.inventory)
        return Outcome()

    def _inventory(self, cluster: Cluster) -> bytes:
        text = edit.with_automatic_quorum(cluster.path, edit.read(cluster.path))
        for host in self._lost:
            text = edit.without_host(cluster.path, host.name, text)
            text = edit.with_lost_host(cluster.path, text, remove.address_of(host))
        return text

    def _check_survivors(self, after: ClusterReader) -> None:
        """A server that is neither lost nor asked might have the newest data, and would keep the old ensemble."""
        silent = [host.name for host in after.cluster.hosts if host.roles & DECISIVE and host.name not in after.facts]
        if silent:
            raise RefusedError(
                f"{host_list(silent, 60)} cannot be reached either; nothing was changed",
                fix=f"bring it back, or list it too: mesosctl recover quorum {' '.join([*self.lost(), *silent])}",
            )

    def _signs_of_life(self, context: ClusterReader) -> list[Problem]:
        """A refusal for each lost host that this machine or another host still reaches."""
        witnesses: dict[str, list[str]] = {host.name: [] for host in self._lost}
        logins = context.on(*self._lost).log_in(context.connect(context.cluster))
        for host in self._lost:
            failure = logins.failures.get(host.name)
            # A forwarded port refuses connections when the machine behind it is off.
            is_forwarded = failure is not None and failure.cause == "refused" and _may_be_forwarded(host)
            if not failure or not (failure.cause in NO_ANSWER or is_forwarded):
                witnesses[host.name].append("this machine")
        with context.on(*(host for host in self.hosts(context) if host.name in context.facts)).open_run() as run:
            answers = probe.ask(run, "lost hosts", lambda host: _knocks(context.cluster, self._lost))
        raise_if_failed(run.report, "then run this again")
        for name in sorted(answers):
            for reached in set(answers[name].all("reached")):
                witnesses[reached].append(name)
        fix = "switch it off, or start its ZooKeeper to regain the quorum. Two ensembles would both run the apps"
        if any(host.name not in logins.failures for host in self._lost):
            fix += ". If it was only reinstalled or emptied, it can stay: mesosctl recover quorum"
        refusals = [
            Problem("host-not-lost", (name,), f"it can still be reached from {host_list(reaching, 60)}", fix)
            for name, reaching in witnesses.items()
            if reaching
        ]
        if not refusals and (serving := [host.name for host in disasters.serving(context.cluster, context.facts)]):
            what = "its ZooKeeper is part of a quorum, so it still reaches one of the others"
            return [Problem("host-not-lost", tuple(serving), what, "mesosctl status shows the ensemble")]
        return refusals


def _may_be_forwarded(host: Host) -> bool:
    """Whether SSH goes somewhere else than to the address at which the other hosts reach it."""
    return bool(host.ssh.address or (host.place and host.place.kind in (AddressKind.FOUND, AddressKind.GIVEN)))


def _knocks(cluster: Cluster, lost: Sequence[Host]) -> str:
    ports = (cluster.zookeeper.client_port, cluster.zookeeper.election_port, cluster.mesos.master.port)
    lines = (f"{host.name} {host.address} {port}" for host in lost for port in (host.sshd_port, *ports))
    return script("operations/recovery/recover_quorum.sh", {"knocks": "\n".join(lines)})


def server_states(servers: ClusterReader) -> dict[str, ServerState]:
    """The data of the servers that have any, the newest first. Raises MesosctlError."""
    states = {}
    with servers.open_run() as run:
        for host in run.hosts:
            facts = servers.facts[host.name]
            try:
                if server_data(servers.cluster, facts).commits:
                    states[host.name] = server_files.fetch(run, host, facts.zookeeper)
            except server_files.DamagedFiles as error:
                fix = "move its version-2 folders away, then run this again: it will copy the data of another survivor"
                raise RefusedError(f"{error.what}; nothing was changed", where=host.name, fix=fix) from None
    if not states:
        fix = "set up a new cluster, then mesosctl restore FILE"
        raise RefusedError("no surviving ZooKeeper server has any data; nothing was changed", fix=fix)
    return dict(sorted(states.items(), key=lambda item: (item[1].epoch, item[1].zxid), reverse=True))


def _step(name: str) -> Step:
    return Step(tasks.stage(name), partial(tasks.resources_of, tasks.stage(name)))


def _services() -> list[Step]:
    """The stages of ZooKeeper's clients, with their services started. Some have settings that name the lost hosts."""
    return [services.started(step.stage) for step in services.start_steps()[1:]]


def _prepared(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """The routes that cut the lost hosts off must be set now, even if no master runs."""
    resources = tasks.resources_of(tasks.stage("prepare"), cluster, host, facts)
    fence = lost_hosts.SERVICE
    return [
        replace(resource, start=True) if isinstance(resource, Service) and resource.name == fence else resource
        for resource in resources
    ]


def _software(after: ClusterReader) -> list[Step]:
    """Only for hosts that take over a role of the lost ones: a recovery must not upgrade the others."""
    new = {
        host.name
        for host in after.cluster.hosts
        if host.name in after.facts
        and any(component.service not in after.facts[host.name].enabled for component in components.of(host))
    }
    step = _step("packages")

    def resources(cluster: Cluster, host: Host, facts: Facts) -> Sequence[Resource]:
        return step.resources(cluster, host, facts) if host.name in new else []

    return [Step(step.stage, resources)] if new else []


def _copy(plan: Rebuild, cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    if host.name not in plan.survivors:
        return []
    copies: list[Resource] = []
    for folder in dict.fromkeys((facts.zookeeper.data_dir, facts.zookeeper.log_dir)):
        path = f"{folder}/{plan.copy_name}"
        source, target, partial_copy = sh(f"{folder}/version-2"), sh(path), sh(f"{path}.partial")
        apply = (
            f"rm -rf {partial_copy} && cp -a {source} {partial_copy} && sync -f {source} && mv {partial_copy} {target}"
        )
        copies.append(Command(name=f"copy {path}", check=f"[ -d {target} ]", apply=apply))
    return copies


def _started_first(plan: Rebuild, cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """The newest server, as far as it comes without the others: it answers, and waits for an election."""
    if host.name != plan.newest:
        return []
    answers = f"{zookeeper_service.srvr(cluster)} | grep -q ."
    resources = zookeeper_service.resources(cluster, host, facts)
    return [
        replace(resource, start=True, ready=answers) if isinstance(resource, Service) else resource
        for resource in resources
    ]
