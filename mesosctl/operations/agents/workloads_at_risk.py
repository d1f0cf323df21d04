"""Finds the tasks and persistent volumes on the hosts that an operation, such as `reset`, is about to empty.

The operation shows the result to the operator before asking for confirmation. A `Holdings` lists one host's tasks, its
volumes, and its "trash", where the data of destroyed volumes is kept for a while. The client `apis.trash()` fetches all
three lists from the agents, despite its name.
"""

from dataclasses import replace
from pathlib import PurePosixPath

from mesosctl.clients.trash import Holdings, StoredVolume
from mesosctl.clients.volumes import Task, app_of_task, app_of_volume
from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts
from mesosctl.model import Role
from mesosctl.model.distribution import Capability
from mesosctl.operations.context import ClusterReader
from mesosctl.tasks.mesos.service import AGENT, list_work_dirs


def list_holdings_at_risk(context: ClusterReader) -> list[Holdings]:
    """Return the tasks, volumes and trash of each selected host that could be reached.

    Running agents are asked through their API. If an agent is stopped or does not answer, the result comes from the
    host's facts, which were gathered over SSH and list the paths in the agent's work directory.
    """
    facts = {host.name: context.facts[host.name] for host in context.reached_hosts}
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
        # An agent without the trash feature reports no trash. Its host can still have a trash folder, because mesosctl
        # moves a volume's old data there when it imports new data. So take the trash from the facts.
        elif not cluster.can(Capability.TRASH):
            report = replace(report, trash=_read_holdings_from_facts(name, host_facts, None).trash)
        # Prefer the work directory that is configured on the host, and fall back to the inventory's setting.
        configured = list_work_dirs(host_facts.mesos.agent)  # a tuple with one path or none
        directory = configured[0] if configured else cluster.agent(cluster.host(name)).work_dir
        holdings.append(replace(report, work_dir=directory))
    return holdings


def _read_holdings_from_facts(host: str, facts: Facts, error: MesosctlError | None) -> Holdings:
    """Return a host's tasks, volumes and trash, as far as the paths in its work directory reveal them.

    `error` is the failure of the request to the agent, or None if no request has failed.
    """

    def make_volume(path: str, *, trashed: bool) -> StoredVolume:
        name = PurePosixPath(path).name
        # A path reveals only the name of the volume or trash entry, so the other fields stay empty.
        bare_volume = StoredVolume(host=host, app="", id="", path=path, container_path="", role="", megabytes=0.0)
        if trashed:
            return replace(bare_volume, entry=name)
        return replace(bare_volume, app=app_of_volume(name), id=name)

    return Holdings(
        host,
        tasks=tuple(
            Task(host=host, app=app_of_task(id), id=id, framework="", framework_id="") for id in facts.mesos.tasks
        ),
        volumes=tuple(make_volume(path, trashed=False) for path in facts.mesos.volume_paths),
        trash=tuple(make_volume(path, trashed=True) for path in facts.mesos.trash_paths),
        error=error,
    )
