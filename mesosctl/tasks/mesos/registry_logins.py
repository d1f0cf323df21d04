"""Gives Mesos agents the credentials for Docker registries from the inventory's `docker.logins`.

They are written to a file in the format of Docker's config.json, which the agent reads when it pulls an image.
"""

import json

from mesosctl.model import Cluster, Host, Role
from mesosctl.tasks.common import configuration_directory

FILE = "registry-logins.json"
"""The file's name in Mesos' configuration directory. Only root can read it, and no task gets a copy."""


def files(cluster: Cluster, host: Host) -> dict[str, str]:
    """Return the file's content under its name, or nothing if the host has no agent or there are no credentials."""
    if not (cluster.docker.logins and host.has(Role.AGENT)):
        return {}
    logins = {
        registry: {"username": login.username, "password": login.password.reveal()}
        for registry, login in cluster.docker.logins.items()
    }
    return {FILE: json.dumps({"auths": logins}, indent=2) + "\n"}


def agent_flags(cluster: Cluster) -> dict[str, str]:
    return {"docker_config": f"file://{configuration_directory(cluster)}/{FILE}"} if cluster.docker.logins else {}
