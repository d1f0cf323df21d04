"""Stores the next revision of the cluster record on the servers, before a run changes anything else.

The record is what the servers remember about their cluster, such as its members. Every control machine (a machine on
which mesosctl runs) reads the record from the servers. `tasks/record` decides its content.

A "run" is one pass over a set of hosts, in stages. Each stage applies some "components", such as ZooKeeper, by bringing
their "resources", such as files, into the desired state. The component `identity` stores on a host which cluster it
belongs to. "Facts" are what a host has reported about itself.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial

from mesosctl.engine import lock
from mesosctl.engine.run import ApplyingRun
from mesosctl.engine.stage import StageRun
from mesosctl.engine.step import Step
from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.model.record import Author, Record
from mesosctl.model.report import HostFailure
from mesosctl.resources.program import Mode
from mesosctl.resources.types import Resource
from mesosctl.tasks import Stage, identity, resources_of
from mesosctl.tasks.record import cache, revision

STAGE = Stage("record", "The cluster's record on its servers", components=())
_IDENTITY_STAGE = replace(STAGE, components=("identity",))
STEP = Step(_IDENTITY_STAGE, partial(resources_of, _IDENTITY_STAGE))
"""The step of a run that only brings the record up to date."""


def compute_next_revision(
    cluster: Cluster, facts: Mapping[str, Facts], components: Collection[str], *, write: bool
) -> Record | None:
    """Return the record as it will be after a run that applies these components, or None if they do not affect it."""
    if not cluster.record:
        return None

    # New SSH keys go into a stored record, but are no reason to create one. Revision 0 has never been stored.
    updates_keys = "ssh_keys" in components and cluster.record.revision
    if not (configures(components) or updates_keys):
        return None

    now = time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime())
    author = Author(user=lock.owner(), machine=cache.read_machine_token(cluster, create=write), time=now)
    return revision.plan_next_revision(cluster, facts, author, configures=configures(components))


def configures(components: Collection[str]) -> bool:
    """Return whether these components make hosts members of the cluster."""
    return "identity" in components


def store_next_revision(
    run: ApplyingRun, cluster: Cluster, facts: Mapping[str, Facts], components: Collection[str], mode: Mode
) -> Cluster:
    """Store the next revision on all servers that have `facts`, and return the cluster with that revision.

    This includes servers that are not part of the run. Raises MesosctlError if servers answer but none stores the
    revision. Other control machines would then not learn of the run's changes, and would undo them. A dry run, in which
    `mode.write` is false, stores nothing.
    """
    servers = [host for host in identity.servers(cluster) if host.name in facts]
    record = compute_next_revision(cluster, facts, components, write=mode.write) if servers else None
    if not record:
        return cluster

    def compute_resources(hosts: Sequence[Host]) -> dict[str, list[Resource]]:
        return {
            host.name: revision.resources(cluster, record, host, facts[host.name], configures=configures(components))
            for host in hosts
        }

    failures: dict[str, HostFailure] = {}
    servers_outside_run = [host for host in servers if host.name not in run.report.hosts]
    if mode.write and servers_outside_run:
        with run.for_other_hosts(servers_outside_run) as other_run:
            failures |= _apply_record(other_run, compute_resources(servers_outside_run), mode)
    failures |= _apply_record(run, compute_resources([cluster.host(host.name) for host in run.alive]), mode)

    if mode.write:
        if all(host.name in failures for host in servers):
            name, failure = servers[0].name, failures[servers[0].name]
            what = f"the cluster's record cannot be stored: {failure.cause}: {failure.message}"
            raise MesosctlError(what, where=name, fix=failure.fix or "run this again")
        cache.store_record(cluster, record)
    return replace(cluster, record=record)


def _apply_record(run: ApplyingRun, resources: Mapping[str, list[Resource]], mode: Mode) -> Mapping[str, HostFailure]:
    """Apply the record's resources as a stage of their own, and return the failures of the run's hosts."""
    if any(resources.values()):
        StageRun(run=run, name=STAGE.name, resources=resources, mode=mode, is_last=False).apply()
    return run.report.failures
