"""Proves that agents work: launches a short-lived task on each, reads its log, and connects to its port.

The tasks belong to a framework of their own, which ends with its connection. Masters and agents are reached through
SSH to the leading master, or directly if its sshd does not forward.
"""

from __future__ import annotations

import socket
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Executor, ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from enum import StrEnum
from typing import Protocol

from mesosctl.clients import endpoints
from mesosctl.clients.master import Agent, Master
from mesosctl.clients.sandbox import Tail
from mesosctl.clients.scheduler import TransientFramework
from mesosctl.clients.state import Instance
from mesosctl.errors import MesosctlError
from mesosctl.inspection.probe_route import SshRoute
from mesosctl.inspection.probe_tasks import NAME, NEEDS, ProbeTask, launch
from mesosctl.model import Cluster, Host, Role
from mesosctl.tasks.mesos.flags import agent_flags
from mesosctl.transport.http import HttpServer

LOG_SECONDS = 15.0
_THREADS = 32
_LISTENING, _IDLE = "probe: listening", "probe: idle: "
"""The lines that probe_task.sh prints."""


class ProbeVerdict(StrEnum):
    PASSED = "passed"
    NOT_PROBED = "not-probed"
    LAUNCH = "launch-failed"
    LOG = "log-unreadable"
    PORT = "port-blocked"


@dataclass(frozen=True, slots=True)
class AgentProbe:
    host: str
    verdict: ProbeVerdict
    message: str = ""

    @property
    def failed(self) -> bool:
        return self.verdict not in (ProbeVerdict.PASSED, ProbeVerdict.NOT_PROBED)


class ProbeRoute(Protocol):
    """How the probe reaches the cluster."""

    def dial(self, host: str, port: int) -> socket.socket: ...

    def knock(self, source: Host, targets: Sequence[tuple[str, int]]) -> Mapping[tuple[str, int], str]:
        """Connect from a host to addresses and ports. Returns those that failed, with the reason."""


def probe_agents(
    cluster: Cluster, agents: Sequence[Host], masters: Sequence[Host], marathons: Sequence[Host]
) -> list[AgentProbe]:
    """The result for each agent. `masters`: those that may lead. `marathons`: the hosts that connect to the tasks."""
    with closing(SshRoute(cluster)) as route:
        return probe_over(route, cluster, agents, masters, marathons)


def probe_over(
    route: ProbeRoute, cluster: Cluster, agents: Sequence[Host], masters: Sequence[Host], marathons: Sequence[Host]
) -> list[AgentProbe]:
    if not agents:
        return []
    login = endpoints.login(cluster, Role.MASTER)

    def connect(url: str) -> HttpServer:
        shown = endpoints.agent_login(cluster, url)  # the same as `login` for masters
        return HttpServer(url, login=shown, authorities=endpoints.authorities(cluster), dial=route.dial)

    urls = [endpoints.url(cluster, host, Role.MASTER) for host in masters]
    info = {"name": NAME, "user": cluster.hardening.task_user or cluster.marathon.flags.get("mesos_user", "root")}
    pool = ThreadPoolExecutor(_THREADS)
    try:
        endpoints.require_vault(cluster)
        with TransientFramework(connect, urls, info | ({"principal": login.user} if login else {})) as framework:
            registered = Master(connect, [framework.leader]).agents()
            tasks = [_task(cluster, host, registered) for host in agents]
            launch(framework, {task.agent_id: task for task in tasks}, pool)
            results = list(pool.map(lambda task: _read_log(cluster, task, connect), tasks))
            listening = [task for task, result in zip(tasks, results, strict=True) if result is None]
            blocked = _knock(route, marathons, listening, pool)
    except MesosctlError as error:
        return [AgentProbe(host.name, ProbeVerdict.NOT_PROBED, error.what) for host in agents]
    finally:
        pool.shutdown(wait=False, cancel_futures=True)
    return [
        result or blocked.get(host.name) or AgentProbe(host.name, ProbeVerdict.PASSED)
        for host, result in zip(agents, results, strict=True)
    ]


def _task(cluster: Cluster, host: Host, registered: Sequence[Agent]) -> ProbeTask:
    own = (listed for listed in registered if host.name == listed.hostname or _address(listed) == host.address)
    agent = max(own, key=lambda listed: listed.connected, default=None)  # one with a new id is listed twice for a while
    task = ProbeTask(host, agent.id if agent else "")
    if agent and agent.deactivated:
        task.skipped = "it is drained"
    elif not agent or not agent.connected:
        task.skipped = "it is not registered"
    elif any(agent.free[name] < need - 1e-6 for name, need in NEEDS.items()):
        task.skipped = "it is full"
    elif "mesos" not in agent_flags(cluster, host).get("containerizers", "mesos"):
        task.skipped = "it runs only Docker containers"
    return task


def _address(agent: Agent) -> str:
    return agent.endpoint.rpartition(":")[0].strip("[]")


def _read_log(cluster: Cluster, task: ProbeTask, connect: Callable[[str], HttpServer]) -> AgentProbe | None:
    """Wait for the task's first line. None if it listens; otherwise the probe ends here."""
    name = task.host.name
    if not task.running:
        verdict = ProbeVerdict.LAUNCH if task.failure else ProbeVerdict.NOT_PROBED
        return AgentProbe(name, verdict, task.failure or task.skipped)
    instance = Instance(task=task.id, state="TASK_RUNNING", host=name, ports=(task.port,), agent=task.agent_id)
    end = time.monotonic() + LOG_SECONDS
    with closing(connect(endpoints.url(cluster, task.host, Role.AGENT))) as server:
        tail = Tail(server, instance, "stdout")
        try:
            while time.monotonic() < end:
                for line in tail.more():
                    if line == _LISTENING:
                        return None
                    if line.startswith(_IDLE):
                        return AgentProbe(name, ProbeVerdict.NOT_PROBED, line.removeprefix(_IDLE))
                time.sleep(0.05)
        except MesosctlError as error:
            return AgentProbe(name, ProbeVerdict.LOG, f"the agent's API: {error.what}")
    return AgentProbe(name, ProbeVerdict.LOG, f"the task's output was not in its stdout after {LOG_SECONDS:g} s")


def _knock(
    route: ProbeRoute, sources: Sequence[Host], tasks: Sequence[ProbeTask], pool: Executor
) -> dict[str, AgentProbe]:
    """The results of agents whose task cannot be reached from some of Marathon's hosts.

    A host that cannot be logged in to is left out. Raises MesosctlError if that leaves none.
    """
    targets = [(task.host.address, task.port) for task in tasks]
    attempts = {source.name: pool.submit(route.knock, source, targets) for source in sources if targets}
    answered = {name: attempt for name, attempt in attempts.items() if not attempt.exception()} or attempts
    failures = {name: attempt.result() for name, attempt in answered.items()}
    blocked = {}
    for task, target in zip(tasks, targets, strict=True):
        if reasons := {name: failed[target] for name, failed in failures.items() if target in failed}:
            told = f"{', '.join(reasons)} cannot connect: {min(reasons.values())}"
            message = f"a task listens on port {task.port}, but {told}"
            blocked[task.host.name] = AgentProbe(task.host.name, ProbeVerdict.PORT, message)
    return blocked
