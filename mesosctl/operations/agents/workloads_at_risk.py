"""Finds the tasks and persistent volumes on the hosts that an operation, such as `reset`, is about to empty.

The operation shows them to the operator before it asks for confirmation. The result for one host is a `Holdings`: its
tasks, its volumes, and its "trash", where the data of destroyed volumes is kept for a while. `apis.trash()` is the
client that asks the agents for all three.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import PurePosixPath

from mesosctl.clients.trash import Holdings, StoredVolume
from mesosctl.clients.volumes import Task, app_of_task, app_of_volume
from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts
from mesosctl.model import Role
from mesosctl.model.distribution import Capability
from mesosctl.operations.context import ClusterReader
from mesosctl.tasks.mesos.service import AGENT, work_dir


def list_workloads_at_risk(context: ClusterReader) -> list[Holdings]:
    """Return the tasks and volumes of each selected host that could be reached.

    Running agents are asked through their API. If an agent is stopped or does not answer, the result comes from the
    facts that were gathered about its work directory.
    """
    facts = {host.name: context.facts[host.name] for host in context.limit.hosts if host.name in context.facts}
    agents = (host for host in context.limit.hosts if host.has(Role.AGENT) and host.name in facts)
    running = [host for host in agents if AGENT in facts[host.name].running]

    reports = {}
    if running:
        with context.apis() as apis:
            reports = {agent.host: agent for agent in apis.trash().holdings(running, measure=True)}

    cluster = context.cluster
    holdings = []
    for name, host_facts in facts.items():
        report = reports.get(name)
        if report is None or report.error:
            report = _read_holdings_from_facts(name, host_facts, report.error if report else None)
        # An agent without a trash does not know about the data that volume imports have set aside on its disk.
        elif not cluster.can(Capability.TRASH):
            report = replace(report, trash=_read_holdings_from_facts(name, host_facts, None).trash)
        # Prefer the work directory that is configured on the host to the one in the inventory.
        configured = work_dir(host_facts.mesos.agent)  # a tuple with one path or none
        directory = configured[0] if configured else cluster.agent(cluster.host(name)).work_dir
        holdings.append(replace(report, work_dir=directory))
    return holdings


def _read_holdings_from_facts(host: str, facts: Facts, error: MesosctlError | None) -> Holdings:
    """Return a host's tasks and volumes as far as the paths in its work directory reveal them.

    `error` says why the agent could not be asked, if it was tried.
    """

    def make_volume(path: str, *, trashed: bool) -> StoredVolume:
        name = PurePosixPath(path).name
        unknown = StoredVolume(host=host, app="", id="", path=path, container_path="", role="", megabytes=0.0)
        if trashed:
            return replace(unknown, entry=name)
        return replace(unknown, app=app_of_volume(name), id=name)

    return Holdings(
        host,
        tasks=tuple(
            Task(host=host, app=app_of_task(id), id=id, framework="", framework_id="") for id in facts.mesos.tasks
        ),
        volumes=tuple(make_volume(path, trashed=False) for path in facts.mesos.volume_paths),
        trash=tuple(make_volume(path, trashed=True) for path in facts.mesos.trash_paths),
        error=error,
    )
