"""Lists the apps that a planned restart of Docker will interrupt."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.model.report import Action, Report, Status
from mesosctl.operations.dependents.listing import Json
from mesosctl.support.text import host_list
from mesosctl.tasks.docker.restart import TASKS_RESTART, explain_unavailable_live_restore

_STOPPED = "Docker will restart on {hosts}, and stop the instances of these apps there: {apps}"
_UNREACHABLE = (
    "while Docker restarts on {hosts}, containers on the same host will reach these apps only through a VIP or the "
    "ingress: {apps}"
)


def find_restarts(cluster: Cluster, facts: Mapping[str, Facts], dry_run: Report) -> list[tuple[Host, bool]]:
    """Return each host whose Docker will restart, and whether that stops its tasks."""
    restarting, replacing_tasks = set(), set()
    for name, result in dry_run.results():
        if result.status is not Status.PENDING or name not in facts:
            continue
        if Action.RESTART in result.actions and result.subject == facts[name].docker_engine.service:
            restarting.add(name)
        elif result.resource == TASKS_RESTART:
            replacing_tasks.add(name)

    return [
        (host, host.name in replacing_tasks or bool(explain_unavailable_live_restore(facts[host.name].docker_engine)))
        for host in cluster.hosts
        if host.name in restarting
    ]


def describe_interruptions(
    restarts: Sequence[tuple[Host, bool]], facts: Mapping[str, Facts], apps: Sequence[Json]
) -> Iterator[str]:
    """Yield a warning for each kind of interruption, with its hosts and apps. `restarts` is from `find_restarts`."""
    tasks_by_host: dict[str, list[tuple[Json, Json]]] = {}
    for app in apps:
        if (app.get("container") or {}).get("type") == "DOCKER":
            for task in app.get("tasks", ()):
                tasks_by_host.setdefault(task.get("host"), []).append((app, task))

    affected: dict[str, dict[str, set[str]]] = {}
    for host, stops_tasks in restarts:
        agent = facts[host.name].mesos.agent
        hostnames = {*host.aliases, agent.flags.get("hostname", "") if agent else ""}
        tasks = [task for hostname in hostnames for task in tasks_by_host.get(hostname, ())]
        if ids := {app["id"] for app, _ in tasks} if stops_tasks else _find_proxied_apps(tasks):
            affected.setdefault(_STOPPED if stops_tasks else _UNREACHABLE, {})[host.name] = ids

    for message, ids_by_host in affected.items():
        all_ids = sorted(set().union(*ids_by_host.values()))
        yield message.format(hosts=host_list(list(ids_by_host), 60), apps=", ".join(all_ids))


def _find_proxied_apps(tasks: Sequence[tuple[Json, Json]]) -> set[str]:
    """Return the apps that another container of one host reaches through `docker-proxy`, which exits with Docker."""
    bridged = [(app, task) for app, task in tasks if _has_own_network(app)]
    return {app["id"] for app, task in bridged if task.get("ports")} if len(bridged) > 1 else set()


def _has_own_network(app: Json) -> bool:
    return any(network.get("mode") != "host" for network in app.get("networks") or ())
