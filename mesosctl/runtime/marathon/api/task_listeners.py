"""Asks a task's agent on which TCP ports the task really listens, for `/v2/overview/listeners`.

The request goes through the Mesos master. Marathon passes on the credentials of the user who made the request, so that
Mesos decides who may see the ports.
"""

from __future__ import annotations

import aiohttp
import msgspec

from mesosctl.runtime.marathon.api.sandboxes import LeadingMaster, list_possible_executor_ids
from mesosctl.runtime.marathon.core.structs import TaskPlace
from mesosctl.shared.marathon_model.answers.ports import ListenerList

_TIMEOUT = aiohttp.ClientTimeout(total=3)
"""This is short, because the command that asks shows no progress meanwhile."""


async def fetch_task_listeners(
    master: LeadingMaster, authorization: str | None, framework_id: str, place: TaskPlace
) -> ListenerList:
    """Return the task's listeners. `authorization` is the value of the user's `Authorization` header.

    The result says "unknown" if the master or the agent cannot be reached, refuses, or is Apache Mesos.
    """
    executor_ids = [("executor_id", id) for id in list_possible_executor_ids(place)]
    url = master.url.with_path("/page/agents") / place.agent_id / "monitor/listeners"
    url = url.with_query([("framework_id", framework_id), *executor_ids])

    try:
        return msgspec.json.decode(await master.fetch(url, authorization, _TIMEOUT), type=ListenerList)
    except (aiohttp.ClientError, OSError, msgspec.MsgspecError):
        return ListenerList()
