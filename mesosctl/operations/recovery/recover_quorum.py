"""`mesosctl recover quorum HOST…`: rebuilds the ZooKeeper ensemble after the loss of a majority of its servers.

The surviving servers become the new ensemble. Doing so gives up ZooKeeper's guarantees. The survivors may lack the last
changes, and if the lost servers returned, they would form a quorum of their own. So the operation first blocks the
routes to the lost hosts. It then stops the surviving servers, keeps a copy of their data, and configures everything
without the lost hosts. The survivor with the newest data starts first, so that it takes part in the first election.

The inventory is written last. Until then the inventory still lists the lost hosts, so any operator can run the same
command again to continue an interrupted recovery.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

from mesosctl import tasks
from mesosctl.engine import probe
from mesosctl.engine.scripts import render_script
from mesosctl.engine.step import Step
from mesosctl.errors import RefusedError, UsageError
from mesosctl.facts import Facts
from mesosctl.inspection.status import disasters
from mesosctl.inventory import edit
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.addresses import AddressKind
from mesosctl.model.host import SERVER_ROLES
from mesosctl.operations import port_filters
from mesosctl.operations.backup import instances, server_files, trees
from mesosctl.operations.backup.contents import Data
from mesosctl.operations.backup.recovery_steps import (
    STAGES_BEFORE_MARATHON,
    make_stop_steps,
    run_steps,
)
from mesosctl.operations.backup.server_files import ServerState
from mesosctl.operations.base import Operation, Outcome, Plan, PlannedRun
from mesosctl.operations.context import ClusterReader, ClusterWriter, raise_if_failed
from mesosctl.operations.hosts import remove
from mesosctl.operations.parts import services
from mesosctl.operations.recovery import orphaned_workloads
from mesosctl.operations.recovery.orphaned_workloads import Losses
from mesosctl.operations.storage import lost_volumes, volume_moves
from mesosctl.problems import Problem
from mesosctl.problems.refusals import SafetyRefusal, refuse
from mesosctl.resources.types import Command, Resource, Service
from mesosctl.support.text import host_list
from mesosctl.tasks import components
from mesosctl.tasks.firewall.members import find_address_change
from mesosctl.tasks.network import lost_hosts
from mesosctl.tasks.ssh.policy import uses_operator_key
from mesosctl.tasks.status import majority
from mesosctl.tasks.zookeeper import service as zookeeper_service
from mesosctl.tasks.zookeeper.members import get_server_data
from mesosctl.templates.filters import sh

CONFIRMATION_WORD = "off"
"""The word that the operator must type to confirm."""
RETRY_ADVICE = "The recovery is not finished. Run the same command again."
SWITCHED_OFF_CAUSES = ("unreachable", "timeout", "unresolvable", "proxy-command")
"""The causes of a failed SSH login that are consistent with a host that is switched off."""
WAIVED_SAFETY_CHECKS = (
    *("zookeeper-members", "zookeeper-unfinished", "zookeeper-data"),
    *("mesos-master-left", "mesos-quorum-to-one", "mesos-quorum-step"),
)
"""The ids of the safety checks that are skipped, because they forbid the very thing that this operation does."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Rebuild(Plan):
    """The plan to rebuild the ensemble without the lost hosts."""

    lost: Sequence[Host]
    inventory: bytes
    """The text of the inventory without the lost hosts."""
    after: Cluster
    """The cluster that `inventory` declares."""
    survivors: Mapping[str, ServerState]
    """The surviving servers that have data, by host name. The server with the newest data comes first."""
    resumed: bool
    """Whether an interrupted attempt has already copied the data, and begun to configure the new ensemble."""
    losses: Losses
    """The tasks and volumes that are not recorded in the newest survivor's data. Marathon will kill or release them."""
    keeps_stopped: bool = False
    """Whether the lost hosts had volumes, and their instances stay stopped until they are restored."""

    @property
    def newest(self) -> str:
        return next(iter(self.survivors))

    @property
    def copy_name(self) -> str:
        """The name of the folder, next to ZooKeeper's `version-2`, that keeps a copy of a survivor's data."""
        return f"before-recovery-{self.survivors[self.newest].zxid:x}"


class RebuildRefusal(SafetyRefusal):
    """Raised if the recovery would release volumes that the operator has not agreed to lose. `plan` lists the
    volumes.
    """

    def __init__(self, plan: Rebuild, refusals: Sequence[Problem]) -> None:
        self.plan = plan
        super().__init__(refusals, "recover quorum")


class RecoverQuorum(Operation[Rebuild, Outcome]):
    """Rebuilds the ZooKeeper ensemble, and restarts the cluster, without the lost hosts."""

    action = "recover quorum"
    # An empty `command_for_accept_hint` keeps the errors of safety checks from suggesting `--accept`. A check that
    # still fails has found some other dangerous edit in the inventory. The operator should not push that edit through
    # with the recovery, but undo it until the cluster works again. Only the loss of volumes can be accepted; see
    # `check`.
    command_for_accept_hint = ""

    def __init__(self, cluster: Cluster, lost: Sequence[str], *, keeps_stopped: bool = True) -> None:
        """Check that the quorum is lost without the hosts in `lost`, and that at least one server survives.

        Raises UsageError or RefusedError otherwise.
        """
        self._keeps_stopped = keeps_stopped
        self._lost = [remove.require_host(cluster, name) for name in dict.fromkeys(lost)]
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

    def list_lost_hosts(self) -> Sequence[str]:
        return [host.name for host in self._lost]

    def hosts(self, context: ClusterReader) -> Sequence[Host]:
        return [host for host in context.cluster.hosts if host.name not in self.list_lost_hosts()]

    def plan(self, context: ClusterReader) -> Rebuild:
        """Make sure that the lost hosts are really off, and find the survivor with the newest data."""
        inventory = self._edit_inventory(context.cluster)
        new_context = context.with_inventory(inventory)
        servers = new_context.cluster.with_role(Role.ZOOKEEPER)
        self._check_survivors(new_context)

        # If a server already has the new list of members, an earlier attempt was interrupted.
        members = {host.zookeeper_id for host in servers}
        resumed = any(set(context.facts[host.name].zookeeper.peers) == members for host in servers)
        # A resumed recovery does not check whether the lost hosts are alive. The earlier attempt has already cut them
        # off, and the recovery can only be completed.
        if not resumed:
            refuse(self._find_signs_of_life(context))

        survivors = fetch_server_states(new_context.on(*servers))
        newest_data = next(iter(survivors.values())).extract_data(new_context.cluster)
        keeps_stopped = self._keeps_stopped and self._may_lose_volumes(context.cluster, newest_data)
        if keeps_stopped:
            lost_volumes.require_holding_servers(new_context)

        is_or_are = "Is" if len(self._lost) == 1 else "Are"
        rebuilding = new_context.waiving(*WAIVED_SAFETY_CHECKS)
        steps = [
            _make_step("prepare"),
            *_make_install_steps(new_context),
            _make_step("configure"),
            *_make_client_steps(),
        ]
        lost_hosts = host_list(self.list_lost_hosts(), 60)
        return Rebuild(
            question=f"{is_or_are} {lost_hosts} permanently switched off? To confirm, type {CONFIRMATION_WORD}",
            answer=CONFIRMATION_WORD,
            changes=[PlannedRun(rebuilding, steps), PlannedRun(new_context, services.make_start_steps())],
            lost=self._lost,
            inventory=inventory,
            after=new_context.cluster,
            survivors=survivors,
            resumed=resumed,
            keeps_stopped=keeps_stopped,
            losses=orphaned_workloads.compute_losses(
                new_context,
                orphaned_workloads.gather_workloads(new_context),
                newest_data,
                trees.find_framework_id(newest_data),
            ),
        )

    def check(self, plan: Rebuild, context: ClusterReader) -> None:
        losses = plan.losses.find_refusals(f"the data of {plan.newest} may lack the last changes")
        if refused := [loss for loss in losses if not context.accepted.covers(loss)]:
            raise RebuildRefusal(plan, refused)

    def apply(self, plan: Rebuild, context: ClusterWriter) -> Outcome:
        """Rebuild the ensemble, restart the other services, and give up what ran on the lost hosts."""
        new_context = context.with_inventory(plan.inventory).waiving(*WAIVED_SAFETY_CHECKS)

        # `run` raises an error for a failed server only after its last step. Until then, the other servers carry on
        # without the failed server. So the steps are spread over several calls, each of which must succeed before the
        # next begins.
        def run(*steps: Step) -> None:
            run_steps(new_context, list(steps), RETRY_ADVICE)

        # Cut off the lost hosts, stop the services, copy the data, and write the new configuration.
        run(Step(tasks.get_stage("prepare"), _resources_for_prepare), *_make_install_steps(new_context))
        run(*make_stop_steps("marathon", "mesos-master", "zookeeper"))
        if not plan.resumed:
            run(Step(tasks.Stage("copy", "A copy of ZooKeeper's data", ()), partial(_resources_to_copy_data, plan)))
        run(_make_step("configure"))

        # Start the newest survivor, then the other ZooKeeper servers, and then the services that come before Marathon.
        run(Step(tasks.Stage("newest", "The newest server", ()), partial(_resources_to_start_newest, plan)))
        start_zookeeper = services.make_start_steps()[0]
        start_steps = [start_zookeeper, *_make_client_steps()]
        run(*(step for step in start_steps if step.stage.name in STAGES_BEFORE_MARATHON))
        marathon_steps = [step for step in start_steps if step.stage.name not in STAGES_BEFORE_MARATHON]
        self._start_marathon_without_lost_hosts(plan, context.cluster, new_context, marathon_steps)

        # The provider may give a lost host's address to somebody else.
        run(port_filters.make_step(find_address_change(new_context.cluster, (), context.facts)))

        # Update the hosts' SSH files. If the cluster has operator keys but this machine has none, the next bootstrap
        # makes the update.
        if new_context.cluster.keys.operator_public or not uses_operator_key(new_context.cluster):
            run(_make_step("access"))
        orphaned_workloads.await_release(new_context, plan.losses)

        context.write_inventory(plan.inventory)
        return Outcome()

    def _start_marathon_without_lost_hosts(
        self, plan: Rebuild, old_cluster: Cluster, context: ClusterWriter, start_steps: list[Step]
    ) -> None:
        """Start Marathon, and make it give up the tasks and volumes of the lost hosts."""
        # Hold the instances before their agents are marked as gone, or Marathon would replace them by empty ones.
        if plan.keeps_stopped:
            run_steps(context, start_steps, RETRY_ADVICE)
            for host in plan.lost:
                hostnames = volume_moves.list_agent_hostnames(old_cluster, host)
                volume_moves.give_up_volumes(context, host, hostnames, holds=True)
            run_steps(context, list(make_stop_steps("marathon")), RETRY_ADVICE)

        # A new master does not know the tasks of a lost agent, so it sends no updates about them. Marathon learns that
        # these tasks are gone only when it subscribes. The agents must therefore be marked as gone before Marathon
        # starts.
        for host in plan.lost:
            remove.mark_agent_gone(context, host)
        run_steps(context, start_steps, RETRY_ADVICE)

        # Tell Marathon that the volumes on the lost hosts are gone, and tear down its earlier registrations.
        for host in plan.lost:
            remove.cancel_drain(context, host)
            hostnames = volume_moves.list_agent_hostnames(old_cluster, host)
            remove.give_up_or_warn(context, host, hostnames, holds=self._keeps_stopped)
        orphaned_workloads.end_former_marathons(context, plan.losses.former_marathons)

    def _may_lose_volumes(self, cluster: Cluster, data: Data) -> bool:
        """Return whether Marathon's stored state has volumes on a lost host. Apache's format does not tell."""
        hostnames = {name for host in self._lost for name in volume_moves.list_agent_hostnames(cluster, host)}
        if trees.REGISTRY not in data.marathon:
            return bool(hostnames and trees.list_app_versions(data))
        return any(volume.host in hostnames for volume in instances.list_volumes(data))

    def _edit_inventory(self, cluster: Cluster) -> bytes:
        """Return the inventory's text with the lost hosts moved to `lost_hosts`, and `mesos.quorum` set to `auto`."""
        text = edit.with_automatic_quorum(cluster.path, cluster.path.read_bytes())
        for host in self._lost:
            text = edit.without_host(cluster.path, host.name, text)
            text = edit.with_lost_host(cluster.path, text, remove.require_ip_address(host))
        return text

    def _check_survivors(self, new_context: ClusterReader) -> None:
        """Raise RefusedError if a ZooKeeper, master or Marathon host is unreachable, but was not listed as lost.

        Such a server might have the newest data. It would also miss the new configuration, and keep the old list of
        ensemble members.
        """
        unreachable = [
            host.name
            for host in new_context.cluster.hosts
            if host.roles & SERVER_ROLES and host.name not in new_context.facts
        ]
        if unreachable:
            all_lost_hosts = " ".join([*self.list_lost_hosts(), *unreachable])
            raise RefusedError(
                f"{host_list(unreachable, 60)} cannot be reached either; nothing was changed",
                fix=f"bring it back, or list it too: mesosctl recover quorum {all_lost_hosts}",
            )

    def _find_signs_of_life(self, context: ClusterReader) -> list[Problem]:
        """Return a problem for each lost host that this machine or another host can still reach.

        If no lost host can be reached, check the survivors too. A survivor that is part of a quorum must still be in
        contact with a lost server, so that is returned as a problem.
        """
        # Try to log in to the lost hosts from this machine.
        reached_from: dict[str, list[str]] = {host.name: [] for host in self._lost}
        logins = context.on(*self._lost).log_in(context.connect(context.cluster))
        for host in self._lost:
            failure = logins.failures.get(host.name)
            # A refused connection normally shows that the machine is on. But a forwarded port also refuses connections
            # when the machine behind it is off.
            is_forwarded = failure is not None and failure.cause == "refused" and _may_be_forwarded(host)
            if not failure or not (failure.cause in SWITCHED_OFF_CAUSES or is_forwarded):
                reached_from[host.name].append("this machine")

        # Let the other hosts try to connect to the ports of the lost hosts.
        with context.on(*(host for host in self.hosts(context) if host.name in context.facts)).open_run() as run:
            answers = probe.ask(run, "lost hosts", lambda host: _build_port_probe(context.cluster, self._lost))
        raise_if_failed(run.report, "then run this again")
        for name in sorted(answers):
            for reached in set(answers[name].all("reached")):
                reached_from[reached].append(name)

        fix = "switch it off, or start its ZooKeeper to regain the quorum. Two ensembles would both run the apps"
        if any(host.name not in logins.failures for host in self._lost):
            # `mesosctl recover quorum` without arguments keeps emptied servers in the ensemble, and lets them copy the
            # data again.
            fix += ". If it was only reinstalled or emptied, it can stay: mesosctl recover quorum"
        refusals = [
            Problem("host-not-lost", (name,), f"it can still be reached from {host_list(reaching, 60)}", fix)
            for name, reaching in reached_from.items()
            if reaching
        ]
        if refusals:
            return refusals

        if serving := [host.name for host in disasters.list_serving_hosts(context.cluster, context.facts)]:
            what = "its ZooKeeper is part of a quorum, so it still reaches one of the others"
            return [Problem("host-not-lost", tuple(serving), what, "mesosctl status shows the ensemble")]
        return []


def _may_be_forwarded(host: Host) -> bool:
    """Whether SSH may reach the host through a forwarded port, and not at the address that the other hosts use.

    That is possible if the inventory sets a separate SSH address, or if the host's address is not derived from its SSH
    destination.
    """
    if host.ssh.address:
        return True
    # `place` says how the host's address was determined. A `GIVEN` address was set in the inventory, and a `FOUND`
    # address was read from the host itself. Neither is derived from the name that SSH connects to.
    return bool(host.place and host.place.kind in (AddressKind.FOUND, AddressKind.GIVEN))


def _build_port_probe(cluster: Cluster, lost: Sequence[Host]) -> str:
    """Return a shell program that reports which lost hosts answer on their SSH, ZooKeeper or master ports."""
    ports = (cluster.zookeeper.client_port, cluster.zookeeper.election_port, cluster.mesos.master.port)
    # The script tries one connection ("knock") for each of these lines.
    lines = (f"{host.name} {host.address} {port}" for host in lost for port in (host.sshd_port, *ports))
    return render_script("operations/recovery/recover_quorum.sh", {"knocks": "\n".join(lines)})


def fetch_server_states(servers: ClusterReader) -> dict[str, ServerState]:
    """Fetch the data of the ZooKeeper servers, and return it by host name, the newest first.

    Servers without data are left out. Raises RefusedError if no server has data or if a server has damaged files, and
    MesosctlError for other failures.
    """
    states = {}
    with servers.open_run() as run:
        for host in run.hosts:
            facts = servers.facts[host.name]
            try:
                if get_server_data(servers.cluster, facts).commits:
                    states[host.name] = server_files.fetch(run, host, facts.zookeeper)
            except server_files.DamagedFiles as error:
                fix = "move its version-2 folders away, then run this again: it will copy the data of another survivor"
                raise RefusedError(f"{error.what}; nothing was changed", where=host.name, fix=fix) from None

    if not states:
        fix = "set up a new cluster, then mesosctl restore FILE"
        raise RefusedError("no surviving ZooKeeper server has any data; nothing was changed", fix=fix)
    return dict(sorted(states.items(), key=lambda item: (item[1].epoch, item[1].zxid), reverse=True))


def _make_step(name: str) -> Step:
    return Step(tasks.get_stage(name), partial(tasks.resources_of, tasks.get_stage(name)))


def _make_client_steps() -> list[Step]:
    """Return the steps that configure and start ZooKeeper's clients: all services that start after ZooKeeper.

    These steps also rewrite the services' files, because some settings list the lost hosts.
    """
    _start_zookeeper, *later_steps = services.make_start_steps()
    return [services.make_starting_step(step.stage) for step in later_steps]


def _resources_for_prepare(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources of the stage `prepare`, and also start the service that blocks the lost hosts.

    That service installs routes that drop the traffic to these hosts. The routes are needed now, even if no master
    runs.
    """
    resources = tasks.resources_of(tasks.get_stage("prepare"), cluster, host, facts)
    fence = lost_hosts.SERVICE
    return [
        replace(resource, start=True) if isinstance(resource, Service) and resource.name == fence else resource
        for resource in resources
    ]


def _make_install_steps(new_context: ClusterReader) -> list[Step]:
    """Return a step that installs packages on the hosts that take over a role from a lost host.

    The list is empty if there are no such hosts. The other hosts are left out, because a recovery must not upgrade
    them.
    """
    hosts_with_new_role: set[str] = set()
    for member in new_context.cluster.hosts:
        if member.name not in new_context.facts:
            continue
        enabled = new_context.facts[member.name].enabled
        if any(component.service not in enabled for component in components.list_components(member)):
            hosts_with_new_role.add(member.name)

    step = _make_step("packages")

    def resources(cluster: Cluster, host: Host, facts: Facts) -> Sequence[Resource]:
        return step.resources(cluster, host, facts) if host.name in hosts_with_new_role else []

    return [Step(step.stage, resources)] if hosts_with_new_role else []


def _resources_to_copy_data(plan: Rebuild, cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the commands that keep a copy of a survivor's ZooKeeper data on its host.

    Each command copies the folder `version-2` under a temporary name, flushes the disk, and then renames the copy. So a
    folder with the final name is always complete, and the command is skipped if that folder exists.
    """
    if host.name not in plan.survivors:
        return []
    copies: list[Resource] = []
    for folder in dict.fromkeys((facts.zookeeper.data_dir, facts.zookeeper.log_dir)):
        path = f"{folder}/{plan.copy_name}"
        source, target, partial_copy = sh(f"{folder}/version-2"), sh(path), sh(f"{path}.partial")
        apply = (
            f"delete_tree {partial_copy} && cp -a {source} {partial_copy} && "
            f"sync -f {source} && mv {partial_copy} {target}"
        )
        copies.append(Command(name=f"copy {path}", check=f"[ -d {target} ]", apply=apply))
    return copies


def _resources_to_start_newest(plan: Rebuild, cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that start ZooKeeper on the newest survivor, and none for other hosts.

    That server cannot have a quorum until the other servers start. So it counts as ready as soon as it gives any answer
    to ZooKeeper's `srvr` command.
    """
    if host.name != plan.newest:
        return []
    is_answering = f"{zookeeper_service.build_srvr_command(cluster)} | grep -q ."
    resources = zookeeper_service.resources(cluster, host, facts)
    return [
        replace(resource, start=True, ready=is_answering) if isinstance(resource, Service) else resource
        for resource in resources
    ]
