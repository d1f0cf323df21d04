"""Lists the apps that a planned restart of Docker will interrupt."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.facts.extras import Skippable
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


class _DockerTask(NamedTuple):
    app_id: str
    has_own_network: bool
    has_ports: bool


def find_restarts(cluster: Cluster, facts: Mapping[str, Facts], dry_run: Report) -> list[tuple[Host, bool]]:
    """Return each host whose Docker will restart, and whether that stops its tasks."""
    restarting, replacing_tasks = set(), set()
    for name, result in dry_run.results():
        if result.status is not Status.PENDING or name not in facts:
            continue
        if not Skippable.DOCKER.is_in(facts[name]):  # a step that restarts Docker needs these facts itself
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
    tasks_by_hostname = _group_docker_tasks(apps)
    hosts_by_warning: dict[str, list[str]] = defaultdict(list)
    apps_by_warning: dict[str, set[str]] = defaultdict(set)

    for host, stops_tasks in restarts:
        agent = facts[host.name].mesos.agent
        hostnames = {*host.aliases, agent.flags.get("hostname", "") if agent else ""}
        tasks = [task for hostname in hostnames for task in tasks_by_hostname.get(hostname, ())]

        warning = _STOPPED if stops_tasks else _UNREACHABLE
        interrupted = tasks if stops_tasks else _select_proxied_tasks(tasks)
        if interrupted:
            hosts_by_warning[warning].append(host.name)
            apps_by_warning[warning].update(task.app_id for task in interrupted)

    for warning, hosts in hosts_by_warning.items():
        yield warning.format(hosts=host_list(hosts, 60), apps=", ".join(sorted(apps_by_warning[warning])))


def _group_docker_tasks(apps: Sequence[Json]) -> dict[str, list[_DockerTask]]:
    """Return the tasks of Marathon's Docker apps, by their agent's hostname."""
    tasks = defaultdict(list)
    for app in apps:
        if (app.get("container") or {}).get("type") != "DOCKER":
            continue
        has_own_network = any(network.get("mode") != "host" for network in app.get("networks") or ())
        for task in app.get("tasks", ()):
            tasks[task.get("host")].append(_DockerTask(app["id"], has_own_network, has_ports=bool(task.get("ports"))))
    return tasks


def _select_proxied_tasks(tasks: Sequence[_DockerTask]) -> list[_DockerTask]:
    """Return the tasks that another container of their host reaches through `docker-proxy`, which exits with Docker."""
    bridged = [task for task in tasks if task.has_own_network]
    return [task for task in bridged if task.has_ports] if len(bridged) > 1 else []
