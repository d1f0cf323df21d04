"""Configures the proxy for every tool, each in its own file and format.

A tool's module also returns its files when the tool is switched off, or when the inventory no longer has a proxy: a
`FileReverted` or an empty `Block` then restores what the host had before. CONTRIBUTING.md says how to add a tool.
"""

from __future__ import annotations

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import Resource
from mesosctl.tasks.proxy import agent, ca, docker, git, maven, package_managers, shells, users, wget

TITLE = "Proxy"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    return [
        *ca.resources(cluster, host, facts),
        shells.profile(cluster, host),
        *wget.resources(cluster, facts),
        *docker.resources(cluster, host, facts),
        *maven.resources(cluster, facts),
        *git.resources(cluster, facts),
        *package_managers.resources(cluster, facts),
        shells.sudoers(cluster),
        *agent.resources(cluster, host, facts),
        *users.missing_user_notes(cluster, facts),
    ]
