"""Fetches the CPU, memory and disk that an app's instances really use right now, for `/v2/overview/usage`.

The agents do the measuring, and Marathon asks them through the Mesos master. Marathon passes on the credentials of the
user who made the request, so that Mesos decides who may see the numbers.
"""

from __future__ import annotations

from collections.abc import Sequence

import aiohttp
import msgspec
from aiohttp import hdrs

from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.sandboxes import LeadingMaster, list_possible_executor_ids
from mesosctl.runtime.marathon.core.structs import TaskPlace
from mesosctl.shared.marathon_model.answers.status import InstanceUse

MAX_AGENTS = 50
"""One request asks at most this many agents. Asking is costly, because an agent measures all its containers."""
_TIMEOUT = aiohttp.ClientTimeout(total=15, sock_connect=5)


class _ContainerUse(msgspec.Struct):
    """What one container uses, as an agent reports it."""

    framework_id: str | None
    executor_id: str
    container_id: str | None
    """Set only for a container that is nested in an executor's container.

    The executor's numbers already include its nested containers.
    """
    cpus: float | None = None
    mem_bytes: int | None = None
    disk_bytes: int | None = None


class _AgentUse(msgspec.Struct):
    containers: tuple[_ContainerUse, ...] = ()


async def measure_instances(
    master: LeadingMaster, authorization: str | None, framework_id: str, places: Sequence[TaskPlace]
) -> dict[str, InstanceUse]:
    """Return the resources that the instances use, by instance id.

    `places` has the ids and the agent of each task of these instances. `authorization` is the value of the user's
    `Authorization` header.

    An instance is omitted if its agent does not respond. Raise ApiError if the master refuses or cannot be asked.
    """
    agent_ids = list(dict.fromkeys(place.agent_id for place in places))[:MAX_AGENTS]
    if not agent_ids:
        return {}

    agents = await _fetch_agent_usage(master, authorization, agent_ids)
    by_executor: dict[tuple[str, str], _ContainerUse] = {}
    for agent_id, agent in agents.items():
        if not agent:
            continue
        for container in agent.containers:
            is_nested = container.container_id is not None
            if container.framework_id == framework_id and not is_nested:
                by_executor[agent_id, container.executor_id] = container

    by_instance: dict[str, InstanceUse] = {}
    for place in places:
        for executor_id in list_possible_executor_ids(place):
            if used := by_executor.get((place.agent_id, executor_id)):
                by_instance[place.instance] = InstanceUse(
                    cpus=used.cpus, mem_bytes=used.mem_bytes, disk_bytes=used.disk_bytes
                )
    return by_instance


async def _fetch_agent_usage(
    master: LeadingMaster, authorization: str | None, agent_ids: Sequence[str]
) -> dict[str, _AgentUse | None]:
    """Ask the master what the containers on these agents use. An agent that did not respond maps to None."""
    url = master.url.with_path("/page/agents/usage").with_query([("agent_id", id) for id in agent_ids])
    headers = {hdrs.AUTHORIZATION: authorization} if authorization else {}

    try:
        async with (
            aiohttp.ClientSession(timeout=_TIMEOUT, headers=headers) as session,
            master.request(session, "GET", url) as answer,
        ):
            # Report both statuses as 403. If Marathon answered with 401, a browser would forget the user's password for
            # Marathon.
            if answer.status in (401, 403):
                raise ApiError(403, "Mesos does not let this login see what tasks use")
            if answer.status != 200:
                raise ApiError(502, f"The master does not say what tasks use: status {answer.status}")
            return msgspec.json.decode(await answer.read(), type=dict[str, _AgentUse | None])
    except (aiohttp.ClientError, OSError, msgspec.MsgspecError) as error:
        reason = str(error) or "no answer in time"
        raise ApiError(502, f"Cannot ask the master {master.url.authority} what tasks use: {reason}") from None
