"""Finds the apps, pods and job runs whose agent has lost its connection to the Mesos master.

The master tells Marathon nothing until it gives up on such an agent, which takes more than a minute. Until then,
Marathon has only the last state of the agent's tasks. So it asks the master, with the credentials of the user.
"""

from __future__ import annotations

import aiohttp
import msgspec

from mesosctl.runtime.marathon.api.sandboxes import LeadingMaster
from mesosctl.runtime.marathon.core.marathon import Marathon

_TIMEOUT = aiohttp.ClientTimeout(total=3)


class DisconnectedAgent(msgspec.Struct):
    id: str
    host: str
    instances: dict[str, int] = {}
    """How many instances of each app and pod have a task there."""
    runs: list[str] = []
    """The ids of the jobs' runs that have a task there."""


class _ListedAgent(msgspec.Struct):
    id: str
    hostname: str
    active: bool
    deactivated: bool = False
    disconnected: bool = False


class _AgentList(msgspec.Struct):
    slaves: list[_ListedAgent]


async def find_disconnected_agents(
    marathon: Marathon, master: LeadingMaster, authorization: str | None
) -> list[DisconnectedAgent] | None:
    """Return the disconnected agents that have tasks of Marathon, or None if the master refuses the credentials.

    The list is empty if the master does not respond.
    """
    try:
        body = await master.fetch(master.url.with_path("/slaves"), authorization, _TIMEOUT)
        listed = msgspec.json.decode(body, type=_AgentList).slaves
    except aiohttp.ClientResponseError as error:
        return None if error.status in (401, 403) else []
    except (aiohttp.ClientError, OSError, msgspec.MsgspecError):
        return []

    # An agent that an operator has deactivated is never `active`, so the bundled master adds `disconnected`.
    agents = {
        agent.id: DisconnectedAgent(agent.id, agent.hostname)
        for agent in listed
        if agent.disconnected or not (agent.active or agent.deactivated)
    }
    if not agents:
        return []

    for instance in marathon.instances():
        if instance.task and instance.agent and (agent := agents.get(instance.agent.id)):
            agent.instances[instance.app_id] = agent.instances.get(instance.app_id, 0) + 1
    for job_id in marathon.jobs.jobs:
        for run in marathon.jobs.state(job_id).active:
            if run.task and (agent := agents.get(run.task.agent_id)):
                agent.runs.append(run.id)
    return [agent for agent in agents.values() if agent.instances or agent.runs]
