"""Tests Mesos agents end to end, for `mesosctl doctor` and `mesosctl verify`.

The test is called the *probe*, and has three steps. It launches a short-lived task on each agent, reads the task's log
through the agent's API, and connects to the task's port from Marathon's hosts. The tasks belong to a temporary
framework, which Mesos removes when mesosctl disconnects.

mesosctl reaches the masters and agents through an SSH tunnel to the leading master. If sshd on that master does not
forward connections, mesosctl connects directly (see `probe_route.py`).
"""

import socket
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Executor, ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from enum import StrEnum
from functools import partial
from typing import Protocol

from mesosctl.clients import endpoints
from mesosctl.clients.master import Agent, Master
from mesosctl.clients.sandbox import SandboxFiles
from mesosctl.clients.scheduler import TransientFramework
from mesosctl.clients.state import Instance
from mesosctl.errors import MesosctlError
from mesosctl.inspection.probes.probe_route import SshRoute
from mesosctl.inspection.probes.probe_tasks import NAME, ProbeTask, has_room, launch
from mesosctl.model import Cluster, Host, Role
from mesosctl.shared.host_and_port import strip_port
from mesosctl.support.background import run_in_background
from mesosctl.support.refused_logins import is_refused_login
from mesosctl.tasks.mesos import task_user
from mesosctl.tasks.mesos.flags import agent_flags
from mesosctl.transport.http.client import HttpClient

_LOG_BYTES = 2**16
LOG_SECONDS = 15.0
"""How long to wait for the task's first line of output."""
_THREADS = 32
_LISTENING, _IDLE = "probe: listening", "probe: idle: "
"""The lines that the task (probe_task.sh) prints.

The task prints `_LISTENING` once it listens on its port. If it cannot listen, it prints `_IDLE` and the reason.
"""


class ProbeVerdict(StrEnum):
    """The outcome for one agent: it passed, it was not tested, or it failed at one of the probe's three steps."""

    PASSED = "passed"
    NOT_PROBED = "not-probed"
    LAUNCH = "launch-failed"
    LOG = "log-unreadable"
    PORT = "port-blocked"


@dataclass(frozen=True, slots=True)
class AgentProbe:
    """The result of probing one agent. `message` explains any verdict other than PASSED."""

    host: str
    verdict: ProbeVerdict
    message: str = ""

    @property
    def failed(self) -> bool:
        return self.verdict not in (ProbeVerdict.PASSED, ProbeVerdict.NOT_PROBED)


class ProbeRoute(Protocol):
    """How the probe reaches the cluster."""

    def dial(self, host: str, port: int) -> socket.socket:
        """Return a socket that is connected to a master or an agent."""
        ...

    def try_connections(self, source: Host, targets: Sequence[tuple[str, int]]) -> Mapping[tuple[str, int], str]:
        """Connect from the host `source` to each (address, port). Returns the reason for each target that failed."""


def probe_agents(
    cluster: Cluster, agents: Sequence[Host], masters: Sequence[Host], marathons: Sequence[Host]
) -> list[AgentProbe]:
    """Probe the agents over SSH, and return a result for each, in the same order.

    `masters` are the hosts on which to look for the leader. `marathons` are the hosts from which to connect to the
    tasks.
    """
    with closing(SshRoute(cluster)) as route:
        return probe_over(route, cluster, agents, masters, marathons)


def probe_over(
    route: ProbeRoute, cluster: Cluster, agents: Sequence[Host], masters: Sequence[Host], marathons: Sequence[Host]
) -> list[AgentProbe]:
    """Do the work of `probe_agents`, reaching the cluster over `route`.

    If the probe itself cannot run, for example because no master leads, every agent is reported as NOT_PROBED.
    """
    if not agents:
        return []

    connect = partial(connect_over, route, cluster)
    urls = [endpoints.build_service_url(cluster, host, Role.MASTER) for host in masters]
    framework_info = build_framework_info(cluster, task_user.list_declared_flags(cluster))

    pool = ThreadPoolExecutor(_THREADS)
    try:
        # Raise an error if the cluster is secured, and this machine lacks its certificates and passwords.
        endpoints.require_vault(cluster)
        listing = run_in_background(Master(connect, urls).agents)
        with TransientFramework(connect, urls, framework_info) as framework:
            registered = listing.result()
            tasks = [prepare_task(cluster, host, registered) for host in agents]

            # `launch` records in each task whether it is running, or why it has failed.
            launch(framework, {task.agent_id: task for task in tasks}, pool)

            # A result is None if the task listens. That agent's result then depends on the test of the port.
            results = list(pool.map(lambda task: _check_task_log(cluster, task, connect), tasks))
            listening = [task for task, result in zip(tasks, results, strict=True) if result is None]
            blocked = _find_blocked_ports(route, marathons, listening, pool)
    except MesosctlError as error:
        return [AgentProbe(host.name, ProbeVerdict.NOT_PROBED, error.what) for host in agents]
    finally:
        pool.shutdown(wait=False, cancel_futures=True)

    return [
        result or blocked.get(host.name) or AgentProbe(host.name, ProbeVerdict.PASSED)
        for host, result in zip(agents, results, strict=True)
    ]


def connect_over(route: ProbeRoute, cluster: Cluster, url: str) -> HttpClient:
    """Return a client of the master or agent at `url`."""
    # Each agent may have a password of its own. If `url` is a master's, `find_agent_login` returns the masters' login.
    login = endpoints.find_agent_login(cluster, url)
    return HttpClient(url, login=login, authorities=endpoints.get_ca_certificates(cluster), dial=route.dial)


def build_framework_info(cluster: Cluster, marathon_flags: Mapping[str, str]) -> dict[str, object]:
    """Return the FrameworkInfo for test tasks with the Unix account of the apps of a Marathon with these flags."""
    login = endpoints.find_login(cluster, Role.MASTER)
    account = task_user.read_default_account(marathon_flags)

    # Without this capability, the master would not offer the agents that have GPUs.
    info: dict[str, object] = {"name": NAME, "user": account, "capabilities": [{"type": "GPU_RESOURCES"}]}
    if login:
        info["principal"] = login.user
    return info


def prepare_task(cluster: Cluster, host: Host, registered: Sequence[Agent]) -> ProbeTask:
    """Return the probe task for a host. If the host's agent cannot run the task, `task.skipped` says why."""
    matching = (
        listed for listed in registered if host.name == listed.hostname or strip_port(listed.endpoint) == host.address
    )
    # An agent that got a new id is listed twice for a while, so prefer the connected entry.
    agent = max(matching, key=lambda listed: listed.connected, default=None)

    task = ProbeTask(host, agent.id if agent else "")
    if agent and agent.deactivated:
        task.skipped = "it is drained"
    elif not agent or not agent.connected:
        task.skipped = "it is not registered"
    elif not has_room(agent.free):
        task.skipped = "it is full"
    elif "mesos" not in agent_flags(cluster, host).get("containerizers", "mesos"):
        task.skipped = "it runs only Docker containers"
    return task


def should_be_offered(agent: Agent) -> bool:
    """Return whether an agent is in service, and has free resources that no framework holds."""
    return agent.connected and not agent.deactivated and has_room(agent.unclaimed)


def _check_task_log(cluster: Cluster, task: ProbeTask, connect: Callable[[str], HttpClient]) -> AgentProbe | None:
    """Wait until the task's stdout shows whether the task listens on its port.

    Returns None if the task listens, so that its port can be tested next. Otherwise returns the agent's final result:
    the task did not start, the task could not listen, or its log could not be read.
    """
    name = task.host.name
    if not task.running:
        verdict = ProbeVerdict.LAUNCH if task.failure else ProbeVerdict.NOT_PROBED
        return AgentProbe(name, verdict, task.failure or task.skipped)

    instance = Instance(task=task.id, state="TASK_RUNNING", host=name, ports=(task.port,), agent=task.agent_id)
    began = time.monotonic()
    with closing(connect(endpoints.build_service_url(cluster, task.host, Role.AGENT))) as server:
        files = SandboxFiles(server, instance)
        try:
            while (waited := time.monotonic() - began) < LOG_SECONDS:
                output = files.read_file("stdout", 0, _LOG_BYTES).data.decode(errors="replace")
                for line in output.split("\n")[:-1]:
                    if line == _LISTENING:
                        return None
                    if line.startswith(_IDLE):
                        return AgentProbe(name, ProbeVerdict.NOT_PROBED, line.removeprefix(_IDLE))
                # The requests for all agents pass through the leading master's host.
                time.sleep(min(0.05 + waited / 2, 1))
        except MesosctlError as error:
            if is_refused_login(error):
                return AgentProbe(name, ProbeVerdict.NOT_PROBED, error.what)
            return AgentProbe(name, ProbeVerdict.LOG, f"the agent's API: {error.what}")
    return AgentProbe(name, ProbeVerdict.LOG, f"the task's output was not in its stdout after {LOG_SECONDS:g} s")


def _find_blocked_ports(
    route: ProbeRoute, sources: Sequence[Host], tasks: Sequence[ProbeTask], pool: Executor
) -> dict[str, AgentProbe]:
    """Connect from each of the hosts in `sources` to each task, and return the failures by the agent's host name.

    An agent fails if any source cannot reach its task. A source is ignored if mesosctl cannot log in to that source.
    Raises MesosctlError if all the logins fail.
    """
    targets = [(task.host.address, task.port) for task in tasks]
    if not targets:
        return {}

    attempts = {source.name: pool.submit(route.try_connections, source, targets) for source in sources}
    answered = {name: attempt for name, attempt in attempts.items() if not attempt.exception()}
    # Normally only the sources that have answered count. If no source has answered, call `result()` on a failed
    # attempt, which raises that attempt's error.
    failures = {name: attempt.result() for name, attempt in (answered or attempts).items()}

    blocked = {}
    for task, target in zip(tasks, targets, strict=True):
        if reasons := {name: failed[target] for name, failed in failures.items() if target in failed}:
            detail = f"{', '.join(reasons)} cannot connect: {min(reasons.values())}"
            message = f"a task listens on port {task.port}, but {detail}"
            blocked[task.host.name] = AgentProbe(task.host.name, ProbeVerdict.PORT, message)
    return blocked
