"""Secrets for a task, and the places where they must not appear."""

import base64
import json

from mesosctl.runtime.protocol.basics import Secret
from mesosctl.runtime.protocol.containers import Environment
from mesosctl.runtime.protocol.resources import Volume
from tests.integration.agent import AgentProcess

PASSWORD, KEY = "correct-horse-battery", "staple-of-the-key-file"
SECRET_VARIABLE = Environment.Variable(
    "PASSWORD",
    Environment.Variable.Type.SECRET,
    secret=Secret(Secret.Type.VALUE, value=Secret.Value(PASSWORD.encode())),
)
SECRET_VOLUME = Volume(
    Volume.Mode.RO,
    "etc/key",
    source=Volume.Source(Volume.Source.Type.SECRET, secret=Secret(Secret.Type.VALUE, value=Secret.Value(KEY.encode()))),
)


def shown_by(agent: AgentProcess) -> str:
    """All that the agent says of its tasks."""
    state = agent.post("/api/v1", {"type": "GET_STATE"})[1].decode()
    return json.dumps(agent.get("/state")) + state + agent.log.read_text()


def assert_hides_secrets(text: str) -> None:
    for value in (PASSWORD, KEY):
        assert value not in text
        assert base64.b64encode(value.encode()).decode() not in text
