"""The component `docker`: the engine of `docker/`, which must allow for the proxy's edit of daemon.json.

The two are joined here because `proxy/` restarts Docker, and so cannot be imported by `docker/`.
"""

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import Resource
from mesosctl.tasks.docker import engine
from mesosctl.tasks.docker.daemon_writer import ProxyEdit
from mesosctl.tasks.proxy.overrides.commands import format_done_test, list_edits

TITLE = "Docker engine"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    for edit in list_edits(cluster, host, facts):
        if edit.changes and edit.file.path == facts.docker_engine.config:
            return engine.resources(cluster, host, facts, ProxyEdit(edit.text, format_done_test(edit)))
    return engine.resources(cluster, host, facts)
