"""Turns the cluster that an inventory declares into the cluster that mesosctl sets up.

An inventory may be as short as `masters: [db1]`. It does not say at which address the other hosts reach `db1`, or which
ZooKeeper id and certificate that host already has. Those answers come from two sources:

    facts           what each host reports about itself, gathered over SSH before anything is planned
    cluster record  what the servers (ZooKeeper, masters, Marathon) remember about the cluster; part of their facts

Loading an inventory returns a `DeclaredCluster`. `resolve_cluster` combines it with those two and returns a `Cluster`,
the only type that components (the code in `mesosctl.tasks`, which computes a host's files and services) accept.
Operations such as `bootstrap`, their safety checks, `check`, `doctor` and the Ansible roles all call it, and call it
again when they have newer facts.

Its result is the state that the cluster should end up in. A running cluster must take some changes in phases, such as
turning on ZooKeeper's TLS. Those intermediate states are derived from the result later, in
`mesosctl.operations.preparation` and `mesosctl.operations.hooks`.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import fields

from mesosctl.facts import Facts
from mesosctl.inventory.edition_choice import choose_edition
from mesosctl.model import Cluster, DeclaredCluster
from mesosctl.tasks.network.addresses import forget_addresses_of_former_members, resolve_addresses
from mesosctl.tasks.network.ssh_ports import resolve_ssh_ports
from mesosctl.tasks.optional_roles import drop_unsupported_roles
from mesosctl.tasks.record.certificates import issue_missing_certificates
from mesosctl.tasks.record.recall import add_unrecorded_members, apply_cluster_record
from mesosctl.tasks.zookeeper.ids import assign_zookeeper_ids


def resolve_cluster(
    declared: DeclaredCluster, facts: Mapping[str, Facts] | None = None, *, refresh_only: bool = False
) -> Cluster:
    """Return the declared cluster, completed with the cluster record and with what the hosts report.

    `facts` has the hosts that answered, by name. Any other host keeps what earlier runs have learned about it.

    Without `facts`, the cluster has only what earlier runs have learned. That is enough for the commands that
    ask no host, such as `render`. An operation also starts that way, to reach its hosts and gather their facts.

    With `refresh_only`, only the record, the addresses and the certificates are brought up to date. That is for
    callers who have asked only some hosts, or who are halfway through an operation, like the safety checks before each
    run. The other steps would take a half-installed cluster for an old one, or a half-changed ZooKeeper ensemble for
    the final one.

    This contacts no host and writes nothing: new certificates exist only in memory, until a run installs them.
    Resolving the result again with the same facts gives the same cluster, except that such certificates are made anew.

    Raises MesosctlError if the control machine's state folder cannot be read, and RefusedError if no ZooKeeper id is
    left for a new server.
    """
    cluster = _convert_to_cluster(declared)
    if facts is None:
        return cluster  # loading the inventory has already applied what earlier runs have learned

    # The record comes first. It holds the addresses and ids that hosts already have, and the steps below keep those.
    cluster = apply_cluster_record(cluster, facts)

    # One host's address can decide another's, so this step repeats until no address changes.
    cluster = resolve_addresses(cluster, facts)

    # The servers' configuration lists hosts by address. Only now can we tell which of those the inventory lacks.
    cluster = add_unrecorded_members(cluster, facts)
    cluster = forget_addresses_of_former_members(cluster)

    if not refresh_only:
        cluster = resolve_ssh_ports(cluster, facts)
        cluster = assign_zookeeper_ids(cluster, facts)  # after the addresses: an id belongs to a server's address
        cluster = drop_unsupported_roles(cluster, facts)
        cluster = choose_edition(cluster, facts)  # the set of defaults, if the inventory names none

    # Certificates come last. They contain the hosts' addresses, and roles and defaults decide who needs one.
    return issue_missing_certificates(cluster, facts)


def _convert_to_cluster(declared: DeclaredCluster) -> Cluster:
    """Return the same values as a `Cluster`."""
    if isinstance(declared, Cluster):
        return declared
    return Cluster(**{field.name: getattr(declared, field.name) for field in fields(declared) if field.init})
