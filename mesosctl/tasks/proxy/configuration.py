"""Configures the programs on a host, such as wget and Docker, to use the HTTP proxy that the inventory names.

Each such program is a "tool", and `TOOLS` lists them. `proxy/tools/tool.py` explains their descriptions.
"""

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.model.purpose import Brief, Purpose, Topic
from mesosctl.resources.purposes import with_purpose
from mesosctl.resources.types import Block, File, Resource
from mesosctl.tasks.proxy import agent, agent_environment, ca, docker, shells
from mesosctl.tasks.proxy.overrides.commands import build_edit_commands, build_reset_commands
from mesosctl.tasks.proxy.tools import users, wget
from mesosctl.tasks.proxy.tools.catalog import FILE_TOOLS

TITLE = "Proxy"

_FIRST_CHAPTERS_OF_GUIDE = (shells.TOOL, wget.TOOL, docker.TOOL)
TOOLS = tuple(dict.fromkeys((*_FIRST_CHAPTERS_OF_GUIDE, *FILE_TOOLS, agent_environment.TOOL, agent.TOOL)))
"""One tool for each on/off key in the inventory's section `proxy.tools`, in the order of configuration."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return a host's resources for the proxy: its CA, the edits of older settings, and every tool's files."""
    desired = [*ca.resources(cluster, host, facts), *build_edit_commands(cluster, host, facts)]

    # The tools' files refer to the login files, which also mark the homes that have credentials. So the login files are
    # written first, and removed last.
    login_files = _describe("users with credentials", users.build_login_files(cluster, host, facts))
    written = [file for file in login_files if isinstance(file, File | Block) and file.content]
    desired += written
    for tool in TOOLS:
        files = tool.resources(cluster, host, facts)
        if tool.written:
            files = [tool.written.add_patterns(file) for file in files]
        desired += _describe(tool.title or tool.switch, files)
    desired += [file for file in login_files if file not in written]
    return [*desired, *build_reset_commands(cluster, facts), *users.missing_user_notes(cluster, facts)]


def _describe(name: str, files: list[Resource]) -> list[Resource]:
    """Return the resources with the words that a plan uses for them."""
    action = "configure the proxy for"
    purpose = Purpose(
        Topic.SYSTEM,
        action,
        "remove the proxy settings of",
        subject=name,
        brief=Brief(action, name),
        covers_own_files=True,
    )
    return with_purpose(purpose, files)
