"""The proxy that running agents and tasks really have. A process keeps the environment with which it started."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, field

from mesosctl.clients.answers import Spec
from mesosctl.clients.apis import ClusterApis
from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.engine.scripts import script
from mesosctl.errors import MesosctlError
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Role
from mesosctl.model.distribution import Capability
from mesosctl.support.text import plural, printable, some
from mesosctl.tasks.common import no_proxy, proxy_url
from mesosctl.tasks.mesos.package import CURRENT
from mesosctl.tasks.proxy import agent

Variables = Mapping[str, str]
"""Proxy variables in lower case. They hold the password."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TaskProxy:
    app: str
    id: str
    in_docker: bool
    environments: Sequence[Variables] = field(repr=False)
    """The distinct ones among the task's processes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentProxy:
    """The proxy on a host whose agent is running."""

    variables: Variables = field(repr=False)
    """What the fetcher and a new command task get."""
    containers: Variables = field(repr=False)
    """What a new Docker task gets."""
    tasks: Sequence[TaskProxy] = ()


@dataclass(frozen=True, slots=True, kw_only=True, order=True)
class OutdatedTask:
    app: str
    task: str
    host: str


def gather(run: Run, *, with_tasks: bool = False) -> dict[str, AgentProxy]:
    """The running agents among the hosts of a run."""
    # Apache's agent passes its environment to no task, so no restart would change a task's proxy.
    with_tasks = with_tasks and run.cluster.can(Capability.CONTAINER_PROXY)
    hosts, text = [host for host in run.alive if host.has(Role.AGENT)], program(with_tasks=with_tasks)
    answers = ask(run, "proxy of the agents", lambda host: text, hosts=hosts)
    return {host.name: running for host in hosts if host.name in answers and (running := read(answers[host.name]))}


def program(*, with_tasks: bool = False) -> str:
    variables = {
        "containers": agent.CONTAINERS,
        "release": CURRENT,
        "module": agent.CONTAINERS_MODULE,
        "with_tasks": "1" if with_tasks else "",
    }
    return agent.functions() + script("inspection/proxy/proxy_processes.sh", variables)


def read(answer: PrintedValues) -> AgentProxy | None:
    """None if the host's agent is not running."""
    if not answer.first("running"):
        return None
    by_task: dict[tuple[str, ...], list[Variables]] = defaultdict(list)
    for words in (line.split(" ") for line in answer.all("task")):
        if len(words) >= 3:  # kind, app and task
            by_task[tuple(words[:3])].append(_variables(words[3:]))
    tasks = [
        TaskProxy(app=app, id=id, in_docker=kind == "container", environments=environments)
        for (kind, app, id), environments in by_task.items()
    ]
    return AgentProxy(
        variables=_variables(answer.all("agent")), containers=_variables(answer.all("containers")), tasks=tasks
    )


def _variables(assignments: Iterable[str]) -> Variables:
    pairs = (assignment.partition("=") for assignment in assignments)
    return {name: value.replace(" ", "") for name, _, value in pairs}


def deviations(cluster: Cluster, running: AgentProxy) -> Iterator[str]:
    """How the proxy of new tasks differs from the declared one, without any login."""
    declared, tools = dict(proxy_url.variables(cluster)), cluster.proxy.tools
    if tools.profile and (deviation := _deviation(running.variables, declared)):
        yield f"the running agent gives fetches and new tasks {deviation}"
    if tools.containers and (deviation := _deviation(running.containers, declared)):
        yield f"the running agent gives new Docker tasks {deviation}"


def _deviation(present: Variables, declared: Variables) -> str:
    for name, value in declared.items():
        actual = present.get(name, "")
        if not actual:
            return f"no {name}"
        if name == "no_proxy":
            listed = set(actual.split(","))
            if missing := [entry for entry in value.split(",") if entry not in listed]:
                return f"a no_proxy without {some(missing, 'entries')}"
        elif proxy_url.server(actual) != proxy_url.server(value):
            return f"the proxy {proxy_url.server(actual)} instead of {proxy_url.server(value)}"
        elif actual != value:
            return "another login for the proxy"
    return ""


def outdated_apps(agents: Iterable[AgentProxy], apis: ClusterApis) -> list[str]:
    """The apps and pods to which a restart would give other proxy settings."""
    suspects = [(task, running) for running in agents for task in running.tasks if _is_outdated(task, running)]
    if not suspects:
        return []
    own = _own_names_by_app(apis)
    if own is None:
        return sorted({printable(task.app) for task, _ in suspects})  # better one too many
    return sorted(
        {task.app for task, running in suspects if task.app in own and _is_outdated(task, running, own[task.app])}
    )


def tasks_with_old_proxy(cluster: Cluster, agents: Mapping[str, AgentProxy]) -> list[OutdatedTask]:
    """The tasks to which a restart would give another proxy or login.

    Their exceptions do not count, because those change with every host that joins or leaves.
    """
    suspects = [
        (host, task, running)
        for host, running in agents.items()
        for task in running.tasks
        if _has_old_proxy(task, running)
    ]
    if not suspects:
        return []

    with closing(ClusterApis(cluster, via_ssh=True)) as apis:
        own = _own_names_by_app(apis)
    return sorted(
        OutdatedTask(app=printable(task.app), task=printable(task.id), host=host)
        for host, task, running in suspects
        if own is None or (task.app in own and _has_old_proxy(task, running, own[task.app]))
    )


def _has_old_proxy(task: TaskProxy, running: AgentProxy, own_names: Iterable[str] = ()) -> bool:
    is_ours = any(no_proxy.ZONES[-1] in variables.get("no_proxy", "") for variables in task.environments)
    if not (running.variables or running.containers or is_ours):
        return False  # on a host without a proxy, the task's command may have set one
    return _is_outdated(task, running, {*own_names, "no_proxy"})


def _own_names_by_app(apis: ClusterApis) -> dict[str, set[str]] | None:
    """None if Marathon does not answer."""
    try:
        return {shown.id: _own_names(shown.spec) for shown in (*apis.marathon.apps(), *apis.marathon.pods())}
    except MesosctlError:
        return None


def outdated_apps_of(cluster: Cluster, agents: Iterable[AgentProxy]) -> list[str]:
    """The same for a caller that has no connection to the cluster's APIs."""
    with closing(ClusterApis(cluster, via_ssh=True)) as apis:
        return outdated_apps(agents, apis)


def restart_advice(apps: Sequence[str]) -> str:
    """What to tell the operator about `outdated_apps`."""
    if len(apps) == 1:
        return f"{apps[0]} still runs with the previous proxy settings\n  → mesosctl app restart {apps[0]}"
    return (
        f"{plural(len(apps), 'app')} still run with the previous proxy settings: {', '.join(apps)}\n"
        "  → restart those that use the proxy: mesosctl app restart ID"
    )


def _is_outdated(task: TaskProxy, running: AgentProxy, own_names: Iterable[str] = ()) -> bool:
    """One process with the current values is enough: a task may change the variables of its children."""
    current = running.containers if task.in_docker else running.variables
    if task.in_docker and not current and no_proxy.ZONES[-1] not in task.environments[0].get("no_proxy", ""):
        return False  # whatever it has comes from its image or definition
    own = {name.lower() if task.in_docker else name for name in own_names}
    return all(
        any(environment.get(name) != current.get(name) for name in {*environment, *current} - own)
        for environment in task.environments
    )


def _own_names(definition: Spec) -> set[str]:
    """The variables that an app, or a pod or its containers, set themselves."""
    parts = (definition, *definition.get("containers", ()))
    return {name for part in parts for name in part.get("env") or part.get("environment") or ()}
