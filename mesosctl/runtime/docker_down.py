"""The markers that tell frameworks that an agent's Docker engine is down, so that they place containers elsewhere.

The agent reports the outage to the master (`Withheld.containers` in `agent_protocol.py`), and the master adds
`ATTRIBUTE` to that agent's offers. The agent's resources are still offered, because tasks without an image can use
them. A task that was already being launched in Docker fails with `LABEL` on its status.
"""

from __future__ import annotations

from mesosctl.runtime.protocol.basics import Label
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.resources import Attribute, Value
from mesosctl.runtime.protocol.tasks import TaskStatus

ATTRIBUTE = Attribute(name="mesosctl.docker", type=Value.Type.TEXT, text=Value.Text("down"))
LABEL = Label("mesosctl.docker", "down")


def marks_offer(offer: Offer) -> bool:
    """Whether the agent of this offer cannot start containers now."""
    return ATTRIBUTE in offer.attributes


def marks_status(status: TaskStatus) -> bool:
    """Whether the task was not started because Docker is down. That is not the task's fault."""
    return status.labels is not None and LABEL in status.labels.labels
