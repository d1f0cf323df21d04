"""Asks the agents, through the master and with the login of Marathon's client, what instances use right now."""

from __future__ import annotations

from collections.abc import Sequence

import aiohttp
import msgspec
from aiohttp import hdrs

from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.sandboxes import LeadingMaster, executor_ids
from mesosctl.runtime.marathon.core.structs import TaskPlace
from mesosctl.shared.marathon_model.answers.status import InstanceUse

MOST_AGENTS = 50
"""Asked for one request. Each of them measures all its containers."""
_TIMEOUT = aiohttp.ClientTimeout(total=15, sock_connect=5)


class _ContainerUse(msgspec.Struct):
    framework_id: str | None
    executor_id: str
    container_id: str | None
    """Set for a container within the executor's, whose use includes it."""
    cpus: float | None = None
    mem_bytes: int | None = None
    disk_bytes: int | None = None


class _AgentUse(msgspec.Struct):
    containers: tuple[_ContainerUse, ...] = ()


async def measure(
    master: LeadingMaster, login: str | None, framework_id: str, places: Sequence[TaskPlace]
) -> dict[str, InstanceUse]:
    """By instance, without those whose agent does not answer. `login`: an `Authorization` header. Raises ApiError."""
    agent_ids = list(dict.fromkeys(place.agent_id for place in places))[:MOST_AGENTS]
    if not agent_ids:
        return {}
    agents = await _ask(master, login, agent_ids)
    by_executor = {
        (agent_id, container.executor_id): container
        for agent_id, agent in agents.items()
        for container in (agent.containers if agent else ())
        if container.framework_id == framework_id and container.container_id is None
    }
    return {
        place.instance: InstanceUse(cpus=used.cpus, mem_bytes=used.mem_bytes, disk_bytes=used.disk_bytes)
        for place in places
        for executor_id in executor_ids(place)
        if (used := by_executor.get((place.agent_id, executor_id)))
    }


async def _ask(master: LeadingMaster, login: str | None, agent_ids: Sequence[str]) -> dict[str, _AgentUse | None]:
    url = master.url.with_path("/page/agents/usage").with_query([("agent_id", id) for id in agent_ids])
    headers = {hdrs.AUTHORIZATION: login} if login else {}
    try:
        async with (
            aiohttp.ClientSession(timeout=_TIMEOUT, headers=headers) as session,
            session.get(url, allow_redirects=False, ssl=master.tls.context if master.tls else True) as answer,
        ):
            if answer.status in (401, 403):  # a 401 would make the browser forget its login for Marathon
                raise ApiError(403, "Mesos does not let this login see what tasks use")
            if answer.status != 200:
                raise ApiError(502, f"The master does not say what tasks use: status {answer.status}")
            return msgspec.json.decode(await answer.read(), type=dict[str, _AgentUse | None])
    except (aiohttp.ClientError, OSError, msgspec.MsgspecError) as error:
        reason = str(error) or "no answer in time"
        raise ApiError(502, f"Cannot ask the master {master.url.authority} what tasks use: {reason}") from None
