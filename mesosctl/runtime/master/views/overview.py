"""Builds the responses of `/state` and `/state-summary`, the two endpoints that describe a master's whole cluster.

`/state` lists every agent, framework and task. `/state-summary` has counts in place of the tasks.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from itertools import chain

from mesosctl.runtime.http.pieces import LazyList, map_in_turns, run_in_turn
from mesosctl.runtime.master.records import Framework, MasterTask, RegisteredAgent
from mesosctl.runtime.master.state import State
from mesosctl.runtime.master.views.agents import make_agent_view, make_recovered_agent_view
from mesosctl.runtime.master.views.frameworks import make_framework_summary, make_framework_view
from mesosctl.runtime.protocol.cluster import MasterInfo
from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.runtime.views import Json

_COUNTED_STATES = (
    TaskState.TASK_STAGING,
    TaskState.TASK_STARTING,
    TaskState.TASK_RUNNING,
    TaskState.TASK_KILLING,
    TaskState.TASK_FINISHED,
    TaskState.TASK_KILLED,
    TaskState.TASK_FAILED,
    TaskState.TASK_LOST,
    TaskState.TASK_ERROR,
    TaskState.TASK_UNREACHABLE,
)
"""The task states for which `/state-summary` reports a count."""


def make_state_view(state: State, version: Json, flags: Mapping[str, str] | None) -> Json:
    """Return the response of `/state`: the master itself, its agents, and its frameworks with their tasks.

    `version` is the response of `/version`. `flags` has the master's flags, or is None if the caller may not see them.
    """
    info = state.options.info
    view = version | {
        "start_time": state.started,
        "elected_time": state.elected,
        "id": info.id,
        "pid": info.pid,
        "hostname": info.hostname,
        "capabilities": [*(capability.type for capability in info.capabilities), MasterInfo.Capability.Type.QUOTA_V2],
        "activated_slaves": float(sum(agent.active for agent in state.agents.values())),
        "deactivated_slaves": float(sum(not agent.active for agent in state.agents.values())),
        "unreachable_slaves": float(len(state.unreachable)),
        "leader": info.pid,
        "leader_info": {"id": info.id, "pid": info.pid, "port": info.port, "hostname": info.hostname},
    }

    if flags is not None:
        view |= {name: flags[name] for name in ("cluster", "log_dir") if name in flags}
        view["flags"] = flags

    return view | {
        "slaves": LazyList(make_agent_view, state.agents.values()),
        "recovered_slaves": LazyList(make_recovered_agent_view, state.recovered.values()),
        "frameworks": [make_framework_view(framework) for framework in state.frameworks.values()],
        "completed_frameworks": [make_framework_view(framework) for framework in state.completed.values()],
        "orphan_tasks": [],
        "unregistered_frameworks": [],
    }


async def make_summary_view(state: State) -> Json:
    """Return the response of `/state-summary`: each agent and framework, with the number of its tasks in each state.

    The tasks are counted in small steps, so that other requests can be served in between.
    """
    agent_tallies: defaultdict[str, _TaskTally] = defaultdict(_TaskTally)
    framework_tallies: defaultdict[str, _TaskTally] = defaultdict(_TaskTally)

    def count_task(task: MasterTask) -> None:
        agent_tally = agent_tallies[task.agent_id]
        agent_tally.states[task.state] += 1
        agent_tally.others[task.framework_id] = None

        framework_tally = framework_tallies[task.framework_id]
        framework_tally.states[task.state] += 1
        framework_tally.others[task.agent_id] = None

    frameworks = tuple(state.frameworks.values())
    tasks = (chain(owner.tasks.values(), owner.unreachable.values(), owner.completed) for owner in frameworks)
    # First copy the list of tasks in a single step, because tasks can be added or removed between the steps of the
    # counting.
    all_tasks = await run_in_turn(lambda: tuple(chain.from_iterable(tasks)))
    await map_in_turns(count_task, all_tasks)

    def summarize_agent(agent: RegisteredAgent) -> Json:
        tally = agent_tallies[agent.id]
        return make_agent_view(agent) | tally.to_json() | {"framework_ids": list(tally.others)}

    def summarize_framework(framework: Framework) -> Json:
        tally = framework_tallies[framework.id]
        return make_framework_summary(framework) | tally.to_json() | {"slave_ids": list(tally.others)}

    info = state.options.info
    return {
        "hostname": info.hostname,
        "slaves": LazyList(summarize_agent, state.agents.values()),
        "frameworks": [summarize_framework(live_framework) for live_framework in frameworks],
    }


class _TaskTally:
    """Counts the tasks of one agent or one framework by their state."""

    def __init__(self) -> None:
        self.states = dict.fromkeys(TaskState, 0)
        self.others: dict[str, None] = {}
        """The ids at the other end of the counted tasks, as an ordered set.

        An agent's tally has the ids of the frameworks that have tasks on the agent. A framework's tally has the ids of
        the agents on which the framework has tasks.
        """

    def to_json(self) -> Json:
        return {state.value: self.states[state] for state in _COUNTED_STATES}
