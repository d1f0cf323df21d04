"""Finds the Docker engine for the local cluster of `mesosctl dev`, and removes that cluster's containers."""

import json
import os
import socket
from contextlib import closing, suppress

from mesosctl.errors import MesosctlError
from mesosctl.transport.http.client import HttpClient

DEFAULT_SOCKET = "/var/run/docker.sock"
AGENT_LABEL = "mesos.agent.work_dir"
"""The Docker label that the Mesos agent puts on each of its containers. Its value is the agent's work directory."""


def find_reachable_socket() -> str:
    """Return the socket of the engine that `docker` would use, or "" if this user cannot connect to it.

    The result is also "" if the engine is on another machine. Such an engine could not mount the tasks' sandboxes,
    which are folders on this machine.
    """
    scheme, _, path = (os.environ.get("DOCKER_HOST") or f"unix://{DEFAULT_SOCKET}").partition("://")
    if scheme == "unix":
        with suppress(OSError), _connect(path):
            return path
    return ""


def remove_containers(path: str, work_dir: str) -> None:
    """Remove the containers of the agent that has this work directory. `path` is the engine's socket.

    Errors are ignored, since the engine may no longer be running.
    """
    engine = HttpClient("http://docker", dial=lambda host, port: _connect(path))
    query = {"all": "true", "filters": json.dumps({"label": [f"{AGENT_LABEL}={work_dir}"]})}
    with suppress(MesosctlError, ValueError), closing(engine):
        answer = engine.get("/containers/json", query)
        for container in answer.json if answer.status == 200 else ():
            engine.request("DELETE", f"/containers/{container['Id']}", query={"force": "true", "v": "true"})


def _connect(path: str) -> socket.socket:
    client = socket.socket(socket.AF_UNIX)
    try:
        client.connect(path)
    except OSError:
        client.close()
        raise
    return client
