"""The operation behind `mesosctl replace`, in which a new host takes the place of a failing or lost host.

The new host is added to the inventory with the old host's roles, and is set up. The old host then leaves as with
`mesosctl remove` (see `remove.py`). With `--force` the old host counts as lost: it is never contacted, and the two
hosts are swapped in one edit of the inventory.
"""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass, replace

from mesosctl.errors import MesosctlError, UsageError
from mesosctl.inventory import edit
from mesosctl.inventory.gateways import forwarded_name
from mesosctl.inventory.initial import GivenHost, parse_given_hosts
from mesosctl.inventory.lists import derive_host_name
from mesosctl.model import Cluster, Host, Role, Ssh, learned
from mesosctl.model.known_hosts import format_known_hosts_name
from mesosctl.operations import workflow
from mesosctl.operations.base import Impact, Operation, Outcome, Plan, PlannedRun, Precondition
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.hosts import remove
from mesosctl.operations.preconditions import require_quorum_without
from mesosctl.operations.storage import volume_moves
from mesosctl.support.addresses import is_address, is_loopback
from mesosctl.transport.configuration.endpoint import get_ssh_destination
from mesosctl.transport.host_key_scan import HostKeyScan, State, scan, store


@dataclass(frozen=True, slots=True, kw_only=True)
class Succession(Plan):
    """The plan for a new host to join, and for the old one to leave."""

    new: Host
    host_keys: Sequence[HostKeyScan]
    """The SSH host keys of the new host that are not trusted yet."""
    inventory: bytes
    """The text of the inventory with the new host. The old host is still listed, unless it is lost."""
    departure: remove.Departure
    """The plan for the old host to leave."""


class Replace(Operation[Succession, Outcome]):
    """Replaces a host. The new host joins first, and then the old one leaves as with `remove`."""

    action = "replace"

    def __init__(self, cluster: Cluster, removal: remove.Remove, new: str) -> None:
        """Prepare to replace the host that `removal` describes.

        `new` is the new host as the operator typed it, such as `NAME=ADDRESS`. Raises UsageError if `new` cannot be
        used, for example because the inventory already lists that host.
        """
        self._removal = removal
        self._new = _parse_new_host(new, cluster, removal.host.name, was_swapped=bool(removal.inventory))

    def hosts(self, context: ClusterReader) -> Sequence[Host]:
        return self._removal.hosts(context)

    def list_lost_hosts(self) -> Sequence[str]:
        return self._removal.list_lost_hosts()

    def preconditions(self) -> Sequence[Precondition]:
        return [require_quorum_without(self._removal.host.name)]

    def plan(self, context: ClusterReader) -> Succession:
        """Plan the joining of the new host and the departure of the old one."""
        old, force = self._removal.host, self._removal.force
        text = self._edit_inventory(context.cluster)
        # Plan for the cluster as it will be with the new host.
        context_with_new_host = context.with_inventory(text)
        new = context_with_new_host.cluster.host(self._new.name)

        # The new host can be contacted now only if its SSH host key is trusted already.
        untrusted_keys = _scan_unknown_keys(context_with_new_host.cluster, new)
        if not untrusted_keys:
            # Ask the new host for its facts, and take its missing addresses from them.
            context_with_new_host.survey_hosts([new, *self._select_resolving_servers(context_with_new_host)])
            context_with_new_host = context_with_new_host.with_resolved_cluster()
        joining_dry_run = remove.dry_run_inventory(context_with_new_host)
        upgrade = remove.plan_implicit_upgrade(context_with_new_host, joining_dry_run)

        if force:
            members = [member.name for member in context_with_new_host.cluster.with_role(Role.ZOOKEEPER)]
            volumes = volume_moves.plan_giving_up(context, old)
            departure = remove.Departure(
                host=old, force=True, inventory=text, zookeeper_members=members, volumes=volumes
            )
            departure = self._removal.add_lost_host(departure, context)
        else:
            departure = self._plan_departure(context, new, text)
        departure = replace(
            departure, upgrade=departure.upgrade or upgrade, dry_runs=[joining_dry_run, *departure.dry_runs]
        )

        question = departure.question if force else f"Replace {old.name} by {new.name}?"
        changes = [
            PlannedRun(context_with_new_host, workflow.build_bootstrap_steps(context_with_new_host.limit)),
            *departure.changes,
        ]
        return Succession(
            question=question,
            answer=departure.answer,
            changes=changes,
            new=new,
            host_keys=untrusted_keys,
            inventory=text,
            departure=departure,
        )

    def impact(self, plan: Succession, context: ClusterReader) -> Impact:
        cluster_with_new_host = context.with_inventory(plan.inventory).cluster
        departure = plan.departure
        return Impact(
            desired_cluster=cluster_with_new_host, leaving=[departure.host.name], interrupted=departure.interrupted
        )

    def apply(self, plan: Succession, context: ClusterWriter) -> Outcome:
        """Trust and check the new host, set it up, and remove the old one."""
        old = plan.departure.host
        context_with_new_host = context.with_inventory(plan.inventory)
        # From now on, trust the new host's SSH host keys.
        store(context_with_new_host.cluster, plan.host_keys)

        # A host can be contacted only once its key is trusted. If the key was unknown during planning, the safety
        # checks could not cover the new host, so they are made now.
        context_with_new_host.lock_hosts([plan.new], self._select_resolving_servers(context_with_new_host))
        context_with_new_host = context_with_new_host.with_resolved_cluster()
        if plan.host_keys:
            context_with_new_host.check_steps(workflow.build_bootstrap_steps(context_with_new_host.limit))

        if plan.departure.force:
            remove.abandon_lost_host(context, plan.departure)
            return Outcome()

        context_with_new_host = remove.write_inventory(context, old.name, plan.inventory)
        remove.apply_inventory(context_with_new_host)

        # Plan the departure again, now that the new host has joined. The new plan must not lose more tasks or volumes
        # than the plan that the operator has confirmed.
        departure = self._plan_departure(context_with_new_host, plan.new)
        fix = f"see the new plan: mesosctl remove {old.name}"
        if departure.moves and plan.departure.moves:
            departure.moves.check_against(plan.departure.moves, old.name, fix)
        if departure.moves_volumes:
            departure.volumes.check_against(plan.departure.volumes, old.name, fix)
        for change in departure.changes:
            change.check()

        remove.remove_host(context_with_new_host, departure, self._removal.timeout, self._removal.meter)
        return Outcome()

    def _select_resolving_servers(self, joined: ClusterReader) -> list[Host]:
        """Return the servers that must be contacted again, to report the IP address of the new host's name.

        `joined` is the context with the new host. The list is empty if the new host was given by its IP address.
        """
        if is_address(self._new.address):
            return []
        return [host for host in joined.cluster.hosts if host.is_server and host.name in joined.facts]

    def _plan_departure(self, context: ClusterReader, new: Host, inventory: bytes | None = None) -> remove.Departure:
        old = context.cluster.host(self._removal.host.name)
        delete_volumes = self._removal.delete_volumes
        plan = remove.plan_departure(
            context, old, delete_volumes=delete_volumes, inventory=inventory, successor=new.name
        )
        return self._removal.add_holds(plan, context)

    def _edit_inventory(self, cluster: Cluster) -> bytes:
        """Return the text of the inventory with the new host.

        If the old host is lost, the text lists the old host only under `lost_hosts`.
        """
        old, force = self._removal.host, self._removal.force
        text = self._removal.inventory or cluster.path.read_bytes()

        if not cluster.has_host(self._new.name):
            new, default_ssh = self._new, Ssh()
            text = edit.with_successor(
                cluster.path,
                old.name,
                new.name,
                new.address,
                keep=not force,
                zookeeper_id=learned.next_zookeeper_id(cluster),
                data=text,
                user=None if new.user == default_ssh.user else new.user,
                port=None if new.port == default_ssh.port else new.port,
            )
        elif force:
            # The operator or an interrupted run has added the new host already. It only remains to delete the old host.
            text = edit.without_host(cluster.path, old.name, text)

        return edit.with_lost_host(cluster.path, text, remove.require_ip_address(old)) if force else text


def _parse_new_host(text: str, cluster: Cluster, old: str, *, was_swapped: bool) -> GivenHost:
    """Parse the new host as it was given on the command line. Raises UsageError if the host cannot be added.

    The new host's name and address must not be in the inventory yet, unless the host was added for this very
    replacement. An interrupted run or the operator may have done that. `was_swapped` means that the inventory file no
    longer lists the `old` host.
    """
    # The new host is declared like the old one: by its address in the lists, or with a name and settings in `hosts`.
    is_for_lists = cluster.origins.is_declared_by_list(old)
    [target] = parse_given_hosts([text], are_named_after_address=is_for_lists)
    has_custom_login = (target.user, target.port) != (Ssh().user, Ssh().port)
    if has_custom_login and not is_for_lists:
        raise UsageError(
            "the new host uses the SSH login of the old one",
            fix=f"specify only NAME=ADDRESS; or add the host to the inventory, bootstrap, and then remove {old}",
        )

    # Several hosts can be behind one address, which forwards a different SSH port to each host. The port then tells the
    # hosts apart, and becomes part of the new host's default name.
    destinations = {host.name: get_ssh_destination(host) for host in cluster.hosts}
    ports_at_address = {name: ssh.port for name, (address, ssh) in destinations.items() if address == target.address}
    is_forwarded = target.port != Ssh().port and bool(ports_at_address or is_loopback(target.address))
    if is_forwarded and target.name == derive_host_name(target.address):
        target = target._replace(name=forwarded_name(target.address, target.port))

    if is_forwarded:
        same_destination = {name for name, port in ports_at_address.items() if port == target.port}
    else:
        same_destination = {host.name for host in cluster.hosts if target.address in (host.entry, host.address)}
    is_name_taken = target.name in destinations
    # The inventory has exactly this host, with the same name and the same destination.
    is_listed = same_destination == {target.name}
    was_added = is_listed and target.name != old and (was_swapped or remove.get_departure_marker(cluster, old).exists())
    if (same_destination or is_name_taken) and not was_added:
        fix = f"specify a new host; to remove the old one without a replacement: mesosctl remove {old}"
        raise UsageError(f"{target.name} or its address is already in the inventory", fix=fix)
    return target


def _scan_unknown_keys(cluster: Cluster, host: Host) -> list[HostKeyScan]:
    """Scan the host's SSH host keys, and return the keys that are not known yet.

    Raises MesosctlError if the host does not answer, or if it presents a key that differs from its known key.
    """
    results = scan(cluster, [host])
    for result in results:
        if result.problem:
            raise result.problem
        if result.state is State.CHANGED:
            raise _make_changed_key_error(cluster, result)
    return [result for result in results if result.state is State.UNKNOWN]


def _make_changed_key_error(cluster: Cluster, result: HostKeyScan) -> MesosctlError:
    """Return the error for a new host whose SSH host key differs from the known key.

    The usual remedy, `mesosctl hosts trust --replace`, works only for hosts that are already in the inventory. So the
    error suggests other remedies.
    """
    assert result.key
    what = f"its SSH host key has changed, or is revoked: it presents {result.key.fingerprint}"
    # A key is "pinned" if the inventory itself sets it.
    if result.pinned or not result.stored:
        return MesosctlError(what, where=result.host, fix=f"check that key, and host_keys in {cluster.path.name}")
    known = result.stored[0]
    forget_command = shlex.join(
        ["ssh-keygen", "-R", format_known_hosts_name(result.address, result.port), "-f", known.file]
    )
    return MesosctlError(
        f"its SSH host key has changed: it presents {result.key.fingerprint}, but {known.source} has another",
        where=result.host,
        fix=f"if the host was reinstalled, compare that fingerprint and forget the old key: {forget_command}",
    )
