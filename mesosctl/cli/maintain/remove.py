"""The commands `mesosctl remove` and `mesosctl replace`, which take a host out of the cluster permanently.

The work is done in `operations/hosts/`, and `departure_views` prints the plans and results.

Both commands also accept a host that the inventory file no longer lists. There are two such cases:

- An interrupted `remove` or `replace` has already deleted the host's entry (`has_left_inventory`). Only the other hosts
  remain to be updated.
- The operator has deleted the entry by hand. The entry is restored first, and the host is then removed as usual.
"""

from typing import Any

import click

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.cli.common import RunOptions, accept_side_effects_option, complete_host
from mesosctl.cli.connection import open_host_session
from mesosctl.cli.envelope import with_output_document
from mesosctl.cli.maintain.departure_views import FinishDepartureView, RemoveView, ReplaceView
from mesosctl.cli.maintain.draining import departure_options
from mesosctl.cli.output.transfer import show_transfer_progress
from mesosctl.cli.screen import echo
from mesosctl.cli.session import Session
from mesosctl.errors import ExitCode
from mesosctl.operations import membership
from mesosctl.operations.hosts.remove import FinishDeparture, Remove, has_left_inventory, require_host
from mesosctl.operations.hosts.replace import Replace


@click.command(short_help="Take a host out of the cluster permanently.")
@with_output_document("remove")
@click.argument("host", shell_complete=complete_host)
@accept_side_effects_option
@departure_options("HOST")
def remove(host: str, **options: Any) -> ExitCode:
    """Take a host out of the cluster permanently.

    The command lists what it will do, and asks for confirmation. It then moves the host's tasks to other agents, as
    `mesosctl drain` does. Apps with persistent volumes move together with their data. If HOST runs a ZooKeeper server,
    that server leaves the ensemble.

    Everything that mesosctl installed on HOST is then deleted, including all data and logs. Only the data of volumes
    that cannot move are left there, and their instances stay stopped. Finally, HOST is deleted from the inventory.

    If the command is interrupted, run it again. If HOST is lost for good, switch it off and pass --force.

    \b
    Example:
      mesosctl remove a3
    """
    return _remove_host(host, successor=None, **options)


@click.command(short_help="Replace a host with a new one.")
@with_output_document("replace")
@click.argument("old", shell_complete=complete_host)
@click.argument("new", metavar="NEW=ADDRESS")
@accept_side_effects_option
@departure_options("OLD")
def replace(old: str, new: str, **options: Any) -> ExitCode:
    """Replace a host with a new one.

    The new host gets the name NEW, and the roles and settings of OLD. The command lists what it will do, and asks for
    confirmation. NEW joins the cluster first, and then OLD is removed as with `mesosctl remove`. If the command is
    interrupted, run it again.

    If OLD is lost for good, switch it off and pass --force. OLD is then not contacted. Its ZooKeeper server loses its
    vote, and NEW joins with a new ZooKeeper id. If OLD ever comes back, the other hosts do not answer it.

    \b
    Example:
      mesosctl replace m2 m4=192.0.2.14
    """
    return _remove_host(old, successor=new, **options)


def _remove_host(
    host: str,
    *,
    successor: str | None,
    force: bool,
    keep_stopped: bool | None,
    delete_volumes: bool,
    dry_run: bool,
    yes: bool,
    timeout: float,
    accepted: tuple[str, ...],
    options: RunOptions,
    connection: ClusterConnection,
) -> ExitCode:
    """Remove a host, or replace it with the `successor`, which has the form NEW=ADDRESS."""
    session = open_host_session(connection, options)
    if has_left_inventory(session.cluster, host):
        echo(f"{host} has already left the inventory; this will update the other hosts.")
        finish = FinishDeparture("remove" if successor is None else "replace", host)
        return session.perform(finish, FinishDepartureView(session, host), yes=yes, dry_run=dry_run, accepted=accepted)

    inventory = _restore_inventory_entry(session, host)
    removal = Remove(
        require_host(session.cluster, host),
        force=force,
        timeout=timeout,
        delete_volumes=delete_volumes,
        keep_stopped=keep_stopped,
        meter=show_transfer_progress,
        inventory=inventory,
    )
    if successor is None:
        return session.perform(removal, RemoveView(session, host), yes=yes, dry_run=dry_run, accepted=accepted)
    replacement = Replace(session.cluster, removal, successor)
    return session.perform(replacement, ReplaceView(session, host), yes=yes, dry_run=dry_run, accepted=accepted)


def _restore_inventory_entry(session: Session, name: str) -> bytes | None:
    """If the operator has deleted a host from the inventory by hand, add it again, so that it can be removed properly.

    Only the session's copy of the inventory is changed. The host's settings come from the cluster record, a list of the
    cluster's hosts (its members) that is stored in the cluster itself. `session.catch_up` fetches that record. Any
    other members that are missing from the inventory are added too, with a warning.

    Return the text of the restored inventory. Return None if the inventory still lists the host, or if the record does
    not know the host.
    """
    record = None if session.cluster.has_host(name) else session.catch_up()
    relisted = membership.relist_members(session.cluster, record, name) if record else None
    if not relisted:
        return None

    text, members = relisted
    session.context = session.context.with_inventory(text)
    for other in (member.name for member in members if member.name != name):
        session.warn(f"note: {other} is still a member too, and will be listed again until: mesosctl remove {other}")
    return text
