"""The command `mesosctl recover quorum`, which makes ZooKeeper work again after most of its servers lost their data.

The servers that still have data are the "survivors". There are two ways to recover. If the user lists hosts that are
lost for good, `RecoverQuorum` rebuilds ZooKeeper from the survivors, without the listed hosts. Listing no hosts means
that the other servers were only reinstalled or emptied. `RefillServers` then gives those servers a copy of the
survivors' data.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import click

from mesosctl.cli.cluster_view import ClusterView
from mesosctl.cli.common import RunOptions, dry_run_option, inventory_only_option, run_options_without, yes_option
from mesosctl.cli.envelope import reporting_errors, with_output_document
from mesosctl.cli.layout import show_list
from mesosctl.cli.maintain.draining import keep_stopped_option
from mesosctl.cli.output.orphaned_workloads import build_losses_document, format_losses
from mesosctl.cli.screen import Fields, echo
from mesosctl.cli.session import Session
from mesosctl.errors import ExitCode, RefusedError
from mesosctl.model import Role, learned
from mesosctl.operations.backup.server_files import ServerState
from mesosctl.operations.base import Outcome
from mesosctl.operations.recovery.orphaned_workloads import LOST_VOLUMES
from mesosctl.operations.recovery.recover_quorum import Rebuild, RebuildRefusal, RecoverQuorum
from mesosctl.operations.recovery.refill_servers import Refill, RefillRefusal, RefillServers
from mesosctl.support.text import host_list, plural


@click.command(short_help="Rebuild ZooKeeper after most of its servers are lost for good.")
@with_output_document("recover quorum")
@click.argument("hosts", nargs=-1, metavar="[HOST...]")
@inventory_only_option
@click.option(
    "--accept",
    type=click.Choice([LOST_VOLUMES]),
    multiple=True,
    help="Continue even if volumes must be released because the surviving ZooKeeper data have no record of them.",
)
@keep_stopped_option
@dry_run_option
@yes_option
@run_options_without("limit", "output")
def quorum(
    hosts: tuple[str, ...],
    inventory: Path,
    accept: tuple[str, ...],
    keep_stopped: bool | None,
    dry_run: bool,
    yes: bool,
    options: RunOptions,
) -> ExitCode:
    """Rebuild ZooKeeper after most of its servers are lost for good.

    ZooKeeper stores the cluster's state, and works only while a majority of its servers is up. This command rebuilds it
    from the surviving server with the newest data, after saving a copy of the survivors' data. Tasks keep running,
    unless they are missing from those data.

    Pass every lost HOST. These hosts must be switched off, which you confirm by typing `off` or with --yes. The command
    refuses to run if this machine or another host can still reach one of them. They are deleted from the inventory with
    all their roles, and are locked out in case they come back.

    If the servers were only reinstalled, or lost only their data, pass no HOST. They then stay in the cluster, and copy
    the data from the survivors.

    If the command is interrupted, run it again.

    \b
    Example:
      mesosctl recover quorum m2 m3
    """
    session = Session(inventory, options)
    if not hosts:
        return session.perform(RefillServers(), RefillView(session), yes=yes, dry_run=dry_run, accepted=accept)

    # The constructor raises an error if the hosts are not valid. `reporting_errors` adds the given fields to that error
    # in the JSON output.
    with reporting_errors(lambda: {"cluster": session.cluster.name, "lost_hosts": list(hosts)}):
        operation = RecoverQuorum(session.cluster, hosts, keeps_stopped=keep_stopped is not False)
    return session.perform(operation, RebuildView(session, hosts), yes=yes, dry_run=dry_run, accepted=accept)


@dataclass
class RebuildView(ClusterView[Rebuild, Outcome]):
    """Shows the plan and the result of rebuilding ZooKeeper without the lost hosts.

    `plan.after` is the cluster as it will be without those hosts.
    """

    lost_hosts: Sequence[str]
    needs_operator = True

    def show_plan(self, plan: Rebuild, *, dry_run: bool) -> None:
        if plan.resumed:
            echo("This will continue a recovery that was interrupted.")
        show_list(
            f"{self.cluster.name} will continue without {host_list(self.lost_hosts, 60)}:", _describe_rebuild(plan)
        )

    def show_outcome(self, plan: Rebuild, outcome: Outcome) -> None:
        """Print the new number of ZooKeeper servers and, if it is below three, how to add more."""
        server_count = len(plan.after.with_role(Role.ZOOKEEPER))
        echo(f"\nZooKeeper has a quorum again, with {plural(server_count, 'server')}. Next: mesosctl status", wrap=True)
        if server_count < 3:
            # A new server needs a ZooKeeper id that was never used. If the inventory only lists addresses by role
            # (`masters`, `agents` …), mesosctl assigns the ids itself, and the user needs no advice about them.
            highest_used_id = learned.next_zookeeper_id(self.cluster) - 1
            id_advice = (
                "" if self.cluster.origins.has_role_lists else f", each with a zookeeper_id above {highest_used_id}"
            )
            echo(
                "None of them may fail. To get back to three, give further hosts the roles zookeeper, master and "
                "marathon\n"
                f"in {self.cluster.path.name}{id_advice}. "
                "Then: mesosctl hosts trust && mesosctl bootstrap",
                wrap=True,
            )

    def document(self, plan: Rebuild | None, outcome: Outcome | None) -> Fields:
        fields: Fields = {"lost_hosts": list(self.lost_hosts)}
        if plan:
            fields |= {
                "resumed": plan.resumed,
                "keeps_stopped": plan.keeps_stopped,
                "newest": plan.newest,
                "zookeeper_members": _list_remaining_hosts(plan, Role.ZOOKEEPER),
                **build_losses_document(plan.losses),
            }
        return fields

    def refused_plan(self, refusal: RefusedError) -> Rebuild | None:
        """If a safety check has refused the recovery, return its plan, so that the JSON output can include it."""
        return refusal.plan if isinstance(refusal, RebuildRefusal) else None


@dataclass
class RefillView(ClusterView[Refill, Outcome]):
    """Shows the plan and the result of copying the survivors' data to emptied ZooKeeper servers."""

    needs_operator = True

    def show_plan(self, plan: Refill, *, dry_run: bool) -> None:
        show_list(f"{self.cluster.name} will regain its quorum:", _describe_refill(plan))

    def show_outcome(self, plan: Refill, outcome: Outcome) -> None:
        echo("\nZooKeeper has a quorum again. Next: `mesosctl bootstrap`, then `mesosctl start-cluster`", wrap=True)

    def document(self, plan: Refill | None, outcome: Outcome | None) -> Fields:
        fields: Fields = {"lost_hosts": []}
        if plan:
            fields |= {
                "resumed": False,
                "newest": plan.newest,
                "zookeeper_members": [host.name for host in self.cluster.with_role(Role.ZOOKEEPER)],
                **build_losses_document(plan.losses),
            }
        return fields

    def refused_plan(self, refusal: RefusedError) -> Refill | None:
        return refusal.plan if isinstance(refusal, RefillRefusal) else None


def _describe_refill(plan: Refill) -> Iterator[str]:
    """Yield the lines that say which servers will copy whose data, and what will be lost.

    In `plan.servers`, `empty` lists the servers without data, and `silent` lists the unreachable servers. `needed`
    lists just enough of the empty servers to form a quorum with the survivors.
    """
    yield (
        f"ZooKeeper will be set up on {host_list(plan.servers.needed, 60)}, and copy the data of {plan.newest} (last "
        f"transaction: {_format_last_transactions(plan.survivors)})"
    )
    yield f"changes that only {host_list((*plan.servers.empty, *plan.servers.silent), 60)} had will be gone"
    yield from format_losses(plan.losses)


def _format_last_transactions(survivors: Mapping[str, ServerState]) -> str:
    """Return each surviving server with the id (zxid) of its last ZooKeeper transaction."""
    return ", ".join(f"{name} at {state.zxid:#x}" for name, state in survivors.items())


def _list_remaining_hosts(plan: Rebuild, role: Role) -> list[str]:
    """Return the names of the hosts that will have this role after the rebuild."""
    return [host.name for host in plan.after.with_role(role)]


def _describe_rebuild(plan: Rebuild) -> Iterator[str]:
    """Yield the lines that say whose data will be used, which servers remain, what is lost, and what restarts."""
    transactions = _format_last_transactions(plan.survivors)
    yield f"ZooKeeper will be rebuilt from the data of {plan.newest} (last transaction: {transactions})"
    yield "changes that only the lost servers had will be gone"
    if not plan.resumed:
        yield f"each survivor will first copy its data to {plan.after.zookeeper.data_dir}/{plan.copy_name}"

    yield f"ZooKeeper servers afterwards: {host_list(_list_remaining_hosts(plan, Role.ZOOKEEPER), 60)}"
    if masters := _list_remaining_hosts(plan, Role.MASTER):
        yield f"masters afterwards: {host_list(masters, 60)}, with a quorum of {plan.after.mesos.quorum}"
    if marathons := _list_remaining_hosts(plan, Role.MARATHON):
        yield f"Marathons afterwards: {host_list(marathons, 60)}"

    if agents := [host.name for host in plan.lost if host.has(Role.AGENT)]:
        fate = "stay stopped until you restore them" if plan.keeps_stopped else "get an empty one"
        text = f"the tasks of {host_list(agents, 60)} will be replaced; instances with a volume there will {fate}"
        yield click.style(text, fg="yellow")
    yield from format_losses(plan.losses)

    yield "ZooKeeper, masters, agents and Marathon will restart"
    yield f"{plan.after.path.name}: the lost hosts will be deleted, and their addresses added to lost_hosts"
