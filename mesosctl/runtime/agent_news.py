"""How a framework learns that an agent has a new host name, zone or attributes.

Offers do not tell it: a full agent makes none, and an idle framework suppresses them. So a framework with `LABEL` gets
a description of all agents when it subscribes, and of each one that registers again. These are ordinary framework
messages, from an executor that does not exist.
"""

from __future__ import annotations

import msgspec

from mesosctl.runtime.protocol.basics import ExecutorID, Label
from mesosctl.runtime.protocol.cluster import AgentInfo, FrameworkInfo
from mesosctl.runtime.protocol.scheduler import Event

EXECUTOR_ID = ExecutorID("mesosctl.agent-news")
LABEL = Label("mesosctl.agent-news", "1")


def are_wanted(framework: FrameworkInfo) -> bool:
    return framework.labels is not None and LABEL in framework.labels.labels


def event(agent: AgentInfo) -> Event:
    assert agent.id is not None
    data = msgspec.json.encode(msgspec.structs.replace(agent, resources=()))
    return Event(type=Event.Type.MESSAGE, message=Event.Message(agent_id=agent.id, executor_id=EXECUTOR_ID, data=data))


def read(data: bytes) -> AgentInfo | None:
    """Decode a message; None if it is malformed."""
    try:
        return msgspec.json.decode(data, type=AgentInfo)
    except msgspec.MsgspecError:
        return None
