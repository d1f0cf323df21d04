"""Stores the next revision of the cluster record on the servers, before any other change is made to the hosts.

The hosts of ZooKeeper and the masters keep a record of their cluster, with the list of its hosts and the revoked SSH
keys. Several operators may run mesosctl from their own machines, and the record tells each operator what the others
have changed. `tasks/record` computes the record's content.
"""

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
from mesosctl.transport.configuration.endpoint import Endpoints

# The writing of the record is reported under this stage.
STAGE = Stage("record", "The cluster's record on its servers", components=())
_IDENTITY_STAGE = replace(STAGE, components=("identity",))
STEP = Step(_IDENTITY_STAGE, partial(resources_of, _IDENTITY_STAGE))
"""The only step of a run that has nothing to do except update the record.

The step installs the component "identity", because that component makes a run store a new revision (see
`makes_hosts_members`).
"""


def compute_next_revision(
    cluster: Cluster, facts: Mapping[str, Facts], components: Collection[str], *, write: bool
) -> Record | None:
    """Return the record as it will be after these components are installed, or None if they do not affect the record.

    The record identifies the author's machine by a random token. With `write`, the token is created on this machine if
    it does not exist yet.
    """
    if not cluster.record:
        return None

    # A change of SSH keys updates an existing record, but is no reason to create the first one. A record that has never
    # been stored has revision 0.
    updates_keys = "ssh_keys" in components and cluster.record.revision
    if not (makes_hosts_members(components) or updates_keys):
        return None

    now = time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime())
    author = Author(user=lock.describe_operator(), machine=cache.read_machine_token(cluster, create=write), time=now)
    return revision.plan_next_revision(cluster, facts, author, configures=makes_hosts_members(components))


def makes_hosts_members(components: Collection[str]) -> bool:
    """Return whether installing these components makes hosts members of the cluster.

    A host becomes a member through the component "identity", which writes the cluster's identity to a file on the host.
    """
    return "identity" in components


def store_next_revision(
    run: ApplyingRun, cluster: Cluster, facts: Mapping[str, Facts], components: Collection[str], mode: Mode
) -> Cluster:
    """Store the next revision on all reachable servers, and return the cluster with that revision.

    The revision is also stored on servers that are not part of the run, and is cached on this machine. A dry run, in
    which `mode.write` is false, stores nothing.

    Raises MesosctlError if storing fails on every reachable server. The run must stop in that case. Otherwise other
    operators would not learn of the run's changes, and would undo those changes.
    """
    servers = [host for host in identity.servers(cluster) if host.name in facts]
    record = compute_next_revision(cluster, facts, components, write=mode.write) if servers else None
    if not record:
        return cluster

    def compute_resources(hosts: Sequence[Host]) -> dict[str, list[Resource]]:
        """Return the record's files that each host must have or must not have, by host name."""
        return {
            host.name: revision.resources(
                cluster, record, host, facts[host.name], configures=makes_hosts_members(components)
            )
            for host in hosts
        }

    failures: dict[str, HostFailure] = {}
    servers_outside_run = [host for host in servers if host.name not in run.report.hosts]
    if mode.write and servers_outside_run:
        with run.make_run_on_other_hosts(servers_outside_run) as other_run:
            failures |= _apply_record(other_run, compute_resources(servers_outside_run), mode)
    # Include the run's hosts that are not servers, so that a former server's copy of the record is deleted.
    failures |= _apply_record(run, compute_resources([cluster.host(host.name) for host in run.alive]), mode)

    if mode.write:
        if all(host.name in failures for host in servers):
            name, failure = servers[0].name, failures[servers[0].name]
            what = f"the cluster's record cannot be stored: {failure.cause}: {failure.message}"
            raise MesosctlError(what, where=name, fix=failure.fix or "run this again")
        cache.store_record(cluster, record, Endpoints(cluster).is_routed_by_system_config)
    return replace(cluster, record=record)


def _apply_record(run: ApplyingRun, resources: Mapping[str, list[Resource]], mode: Mode) -> Mapping[str, HostFailure]:
    """Write the record's files (`resources`, by host name) to the hosts, and return the run's failures by host name."""
    if any(resources.values()):
        StageRun(run=run, name=STAGE.name, resources=resources, mode=mode, is_last=False).apply()
    return run.report.failures
