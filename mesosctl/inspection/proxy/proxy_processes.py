"""Finds out which proxy the running Mesos agents and their tasks really use.

A process keeps the environment that it was started with. After the proxy has changed, agents and tasks may therefore
still have the old variables. This module compares an agent's variables with the inventory. It also compares a task's
variables with the variables that a new task on the same agent would get. A task is *outdated* if a restart would change
its variables.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field

from mesosctl.clients import specs
from mesosctl.clients.answers import Spec
from mesosctl.clients.apis import ClusterApis
from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.engine.scripts import render_script
from mesosctl.errors import MesosctlError
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Role
from mesosctl.model.distribution import Capability
from mesosctl.shared.proxy_variables import REPLACED_NO_PROXY
from mesosctl.support.text import list_some, plural, printable
from mesosctl.tasks.common import no_proxy, proxy_url
from mesosctl.tasks.mesos.package import CURRENT
from mesosctl.tasks.proxy import agent

Variables = Mapping[str, str]
"""The proxy variables of a process, by lower-case name. The values may contain the password."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TaskProxy:
    """The proxy variables of a running task of Marathon."""

    app: str
    id: str
    in_docker: bool
    environments: Sequence[Variables] = field(repr=False)
    """The distinct sets of variables among the task's processes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentProxy:
    """The proxy variables of a running agent, and of its tasks."""

    variables: Variables = field(repr=False)
    """The agent's own variables, which its fetcher inherits."""
    containers: Variables = field(repr=False)
    """The variables that a new Docker task gets."""
    tasks: Sequence[TaskProxy] = ()
    hides_login: bool = False
    """Whether the agent removes the credentials from its variables for tasks."""

    @property
    def task_variables(self) -> Variables:
        """The variables that a new task outside Docker gets."""
        if not self.hides_login:
            return self.variables
        return {name: proxy_url.remove_login(value) for name, value in self.variables.items()}


@dataclass(frozen=True, slots=True, kw_only=True, order=True)
class OutdatedTask:
    app: str
    task: str
    host: str


def gather(run: Run, *, with_tasks: bool = False) -> dict[str, AgentProxy]:
    """Ask the hosts that `run` is connected to, and return the proxy variables of each running agent, by host name.

    With `with_tasks`, the variables of the agents' tasks are read too.
    """
    # The agent of Apache Mesos does not pass its environment to tasks, so no restart would change a task's proxy.
    with_tasks = with_tasks and run.cluster.can(Capability.CONTAINER_PROXY)

    hosts = [host for host in run.alive if host.has(Role.AGENT)]
    program = build_program(with_tasks=with_tasks)
    answers = ask(run, "proxy of the agents", lambda host: program, hosts=hosts)
    return {
        host.name: agent_proxy
        for host in hosts
        if host.name in answers and (agent_proxy := parse_agent_proxy(answers[host.name]))
    }


def build_program(*, with_tasks: bool = False) -> str:
    """Return the shell program that prints the proxy variables of a host's agent, and optionally of its tasks."""
    variables = {
        "containers": agent.CONTAINER_PROXY_FILE,
        "release": CURRENT,
        "module": agent.CONTAINERS_MODULE,
        "with_tasks": "1" if with_tasks else "",
    }
    return agent.read_shell_functions() + render_script("inspection/proxy/proxy_processes.sh", variables)


def parse_agent_proxy(answer: PrintedValues) -> AgentProxy | None:
    """Parse what the shell program printed on a host. Return None if the host's agent is not running."""
    if not answer.first("running"):
        return None

    by_task: dict[tuple[str, ...], list[Variables]] = defaultdict(list)
    for words in (line.split(" ") for line in answer.all("task")):
        # A line begins with the task's kind (`container` for Docker), the app's id and the task's id. The variables
        # follow as NAME=VALUE.
        if len(words) >= 3:
            by_task[tuple(words[:3])].append(_parse_variables(words[3:]))

    tasks = [
        TaskProxy(app=app, id=id, in_docker=kind == "container", environments=environments)
        for (kind, app, id), environments in by_task.items()
    ]
    return AgentProxy(
        variables=_parse_variables(answer.all("agent")),
        containers=_parse_variables(answer.all("containers")),
        tasks=tasks,
        hides_login=bool(answer.first("hides_login")),
    )


def _parse_variables(assignments: Iterable[str]) -> Variables:
    pairs = (assignment.partition("=") for assignment in assignments)
    return {name: value.replace(" ", "") for name, _, value in pairs}


def describe_deviations(cluster: Cluster, agent_proxy: AgentProxy) -> Iterator[str]:
    """Yield a sentence for each way in which an agent's new tasks would not get the inventory's proxy.

    Two settings of the inventory say what mesosctl configures. `tools.agent` covers the agent's own variables, and
    `tools.containers` covers the variables of Docker tasks. The sentences show no credentials.
    """
    declared, tools = dict(proxy_url.list_variables(cluster)), cluster.proxy.tools
    if tools.configures_agent and (deviation := _describe_deviation(agent_proxy.variables, declared)):
        yield f"the running agent gives fetches and new tasks {deviation}"
    elif tools.configures_agent and agent_proxy.hides_login != cluster.proxy.hides_login_from_tasks:
        yield f"the running agent gives new tasks {'no' if agent_proxy.hides_login else 'the'} credentials of the proxy"
    if tools.containers and (deviation := _describe_deviation(agent_proxy.containers, declared)):
        yield f"the running agent gives new Docker tasks {deviation}"


def _describe_deviation(present: Variables, declared: Variables) -> str:
    """Describe the first declared variable that is missing or different in `present`. Return "" if there is none."""
    for name, value in declared.items():
        actual = present.get(name, "")
        if not actual:
            return f"no {name}"
        if name == "no_proxy":
            listed = set(actual.split(","))
            if missing := [entry for entry in value.split(",") if entry not in listed]:
                return f"a no_proxy without {list_some(missing, 'entries')}"
        elif proxy_url.extract_server(actual) != proxy_url.extract_server(value):
            return f"the proxy {proxy_url.extract_server(actual)} instead of {proxy_url.extract_server(value)}"
        elif actual != value:
            return "other credentials for the proxy"
    return ""


def find_outdated_apps(agents: Iterable[AgentProxy], apis: ClusterApis) -> list[str]:
    """Return the ids of the apps and pods that would get different proxy settings if they were restarted.

    A restart does not change a variable that the app sets in its own definition. To ignore such variables, the function
    fetches the definitions from Marathon.
    """
    suspects = [
        (task, agent_proxy) for agent_proxy in agents for task in agent_proxy.tasks if _is_outdated(task, agent_proxy)
    ]
    if not suspects:
        return []

    defined_by_app = _fetch_defined_variables(apis)
    if defined_by_app is None:
        # Marathon does not answer. List all suspects, because a needless restart is better than an overlooked app.
        return sorted({printable(task.app) for task, _ in suspects})
    return sorted(
        {
            task.app
            for task, agent_proxy in suspects
            if task.app in defined_by_app and _is_outdated(task, agent_proxy, defined_by_app[task.app])
        }
    )


def find_tasks_with_old_proxy(cluster: Cluster, agents: Mapping[str, AgentProxy]) -> list[OutdatedTask]:
    """Return the tasks that would get a different proxy or different credentials if they were restarted.

    Differences in no_proxy are ignored, because that list changes with every host that joins or leaves. Variables that
    an app sets in its own definition are ignored too, because a restart would not change them. The definitions come
    from Marathon. If Marathon does not answer, such variables cannot be recognized, and count as differences.
    """
    suspects = [
        (host, task, agent_proxy)
        for host, agent_proxy in agents.items()
        for task in agent_proxy.tasks
        if _has_old_proxy(task, agent_proxy)
    ]
    if not suspects:
        return []

    with closing(ClusterApis(cluster, via_ssh=True)) as apis:
        defined_by_app = _fetch_defined_variables(apis)

    outdated: list[OutdatedTask] = []
    for host, task, agent_proxy in suspects:
        if defined_by_app is not None:
            # Skip the task if its app no longer exists, or if it differs only in variables that the app sets itself.
            if task.app not in defined_by_app:
                continue
            if not _has_old_proxy(task, agent_proxy, defined_by_app[task.app]):
                continue
        outdated.append(OutdatedTask(app=printable(task.app), task=printable(task.id), host=host))
    return sorted(outdated)


def _has_old_proxy(task: TaskProxy, agent_proxy: AgentProxy, defined_by_app: Iterable[str] = ()) -> bool:
    """Return whether a restart would change a task's proxy variables, other than no_proxy.

    The variables named in `defined_by_app` are ignored too, because the app's definition sets them.
    """
    set_by_mesosctl = any(map(_comes_from_mesosctl, task.environments))
    if not (agent_proxy.variables or agent_proxy.containers or set_by_mesosctl):
        # Neither the agent nor the task shows any sign of mesosctl's proxy settings. If the task has proxy variables,
        # its own command has probably set them.
        return False
    return _is_outdated(task, agent_proxy, {*defined_by_app, "no_proxy"})


def _comes_from_mesosctl(variables: Variables) -> bool:
    """Return whether mesosctl has set these variables.

    mesosctl always adds the DNS zone of the apps' virtual IPs (`ZONES[-1]`) to no_proxy. So finding that zone shows
    that the variables come from mesosctl. If the app has replaced that list, the agent has left a mark.
    """
    return REPLACED_NO_PROXY in variables or no_proxy.ZONES[-1] in variables.get("no_proxy", "")


def _fetch_defined_variables(apis: ClusterApis) -> dict[str, set[str]] | None:
    """Return the names of the variables that each app and pod sets in its definition, by id.

    Returns None if Marathon does not answer.
    """
    try:
        return {
            workload.id: _list_defined_variables(workload.spec)
            for workload in (*apis.marathon.apps(), *apis.marathon.pods())
        }
    except MesosctlError:
        return None


def connect_and_advise_on_restarts(cluster: Cluster, agents: Iterable[AgentProxy]) -> str:
    """Like `advise_on_restarts`, but open a connection to the cluster's APIs for this call."""
    with closing(ClusterApis(cluster, via_ssh=True)) as apis:
        return advise_on_restarts(agents, apis)


def advise_on_restarts(agents: Iterable[AgentProxy], apis: ClusterApis) -> str:
    """Return the message that asks the operator to restart the outdated apps, or "" if there are none."""
    if not (apps := find_outdated_apps(agents, apis)):
        return ""

    restart = f"mesosctl app restart {' '.join(apps)}"
    lines = [
        f"{apps[0]} still runs with the previous proxy settings\n  → {restart}"
        if len(apps) == 1
        else f"{plural(len(apps), 'app')} still run with the previous proxy settings: {', '.join(apps)}\n"
        f"  → restart them, or only those that use the proxy: {restart}"
    ]
    with suppress(MesosctlError):
        definitions = specs.fetch_definitions(apis.marathon, apps)
        if down := [id for id, definition in definitions.items() if _stops_before_restart(definition)]:
            lines.append(f"Apps restart one at a time. These are down during their own turn: {', '.join(down)}")
    lines.append("If no second instance fits, as with a fixed port on one agent, scale the app to 0 and back.")
    return "\n    ".join(lines)


def _stops_before_restart(definition: Spec) -> bool:
    """Return whether Marathon may stop all instances of an app or a pod before a new one is ready."""
    strategy = definition.get("upgradeStrategy") or (definition.get("scheduling") or {}).get("upgrade") or {}
    has_one_volume_holder = specs.has_volumes(definition) and specs.instances_of(definition) == 1
    return has_one_volume_holder or strategy.get("minimumHealthCapacity") == 0


def _is_outdated(task: TaskProxy, agent_proxy: AgentProxy, ignored_names: Iterable[str] = ()) -> bool:
    """Return whether a restart would change a task's proxy variables, apart from those in `ignored_names`.

    A task may give different variables to its child processes. So the task counts as up to date if at least one of its
    processes has the current values.
    """
    current = agent_proxy.containers if task.in_docker else agent_proxy.task_variables
    if task.in_docker and not current and not _comes_from_mesosctl(task.environments[0]):
        # mesosctl has not set the container's variables. They come from its image or its definition.
        return False

    # The variables are compared by their lower-case names. If an app sets HTTP_PROXY, ignore http_proxy too.
    ignored = {REPLACED_NO_PROXY, *map(str.lower, ignored_names)}

    def differs(environment: Variables) -> bool:
        return any(environment.get(name) != current.get(name) for name in {*environment, *current} - ignored)

    return all(map(differs, task.environments))


def _list_defined_variables(definition: Spec) -> set[str]:
    """Return the names of the variables that an app, or a pod and its containers, set in their definition."""
    parts = (definition, *definition.get("containers", ()))
    return {name for part in parts for name in part.get("env") or part.get("environment") or ()}
