"""How frameworks learn that an agent's Docker engine is down, so that they place their containers elsewhere.

The agent tells the master (`Withheld.containers`), which adds `ATTRIBUTE` to the agent's offers. Its resources stay on
offer, because tasks without an image can still use them. A container that was already on its way fails with `LABEL`.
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
