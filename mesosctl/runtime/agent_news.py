"""Messages by which the master tells a framework that an agent has a new host name, zone or attributes.

A framework cannot rely on offers for this, because a full agent makes no offers and an idle framework suppresses them.
Instead, the framework adds `LABEL` to its FrameworkInfo, as Marathon does. When the framework subscribes, the master
then sends it the AgentInfo of every agent. Later the master sends the AgentInfo of each agent that registers again.

The news travels as ordinary framework messages. Their sender is `EXECUTOR_ID`, an executor that does not exist.
"""

from __future__ import annotations

import msgspec

from mesosctl.runtime.protocol.basics import ExecutorID, Label
from mesosctl.runtime.protocol.cluster import AgentInfo, FrameworkInfo
from mesosctl.runtime.protocol.scheduler import Event

EXECUTOR_ID = ExecutorID("mesosctl.agent-news")
LABEL = Label("mesosctl.agent-news", "1")


def is_requested_by(framework: FrameworkInfo) -> bool:
    """Check whether a framework has asked for news about agents."""
    return framework.labels is not None and LABEL in framework.labels.labels


def make_news_event(agent: AgentInfo) -> Event:
    """Return the scheduler event that describes an agent. The agent's resources are left out."""
    assert agent.id is not None
    data = msgspec.json.encode(msgspec.structs.replace(agent, resources=()))
    return Event(type=Event.Type.MESSAGE, message=Event.Message(agent_id=agent.id, executor_id=EXECUTOR_ID, data=data))


def decode_agent_info(data: bytes) -> AgentInfo | None:
    """Return the agent that a message describes, or None if the message is malformed."""
    try:
        return msgspec.json.decode(data, type=AgentInfo)
    except msgspec.MsgspecError:
        return None
