"""Formats how to open a cluster's web UIs and how to log in, and the command with which a new user can go on."""

import os
import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path

from mesosctl.inspection.status.pages import WebUiTunnel, find_web_uis, plan_tunnels
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.inventory import find
from mesosctl.model import Cluster
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import OPERATOR
from mesosctl.tasks.marathon import browser_certificate
from mesosctl.tasks.marathon.component import MarathonHealth

COMMAND_PREFIX = "    mesosctl "
"""The prefix of a line with a command for the user to copy. Such a line is never wrapped."""
_CONTENTS = {"Marathon": "apps, jobs and their logs", "Mesos": "hosts and their capacity"}
"""What the user finds in each web UI, by its title."""


def format_addresses(cluster: Cluster, status: ClusterStatus) -> Iterator[str]:
    """Yield the addresses of the web UIs that have a leader, and how to reach them and log in."""
    tunnels = plan_tunnels(cluster, status)
    if urls := find_web_uis(cluster, status) | {tunnel.title: tunnel.url for tunnel in tunnels}:
        yield ""
        yield "Web UIs:"
        title_width, url_width = max(map(len, urls)), max(map(len, urls.values()))
        for title, url in urls.items():
            yield f"  {title:<{title_width}}  {url:<{url_width}}  {_CONTENTS[title]}"

        for same_host in _group_by_host(tunnels):
            yield f"To reach {' and '.join(tunnel.title for tunnel in same_host)} through SSH, keep this running:"
            yield _format_ssh_command(cluster, same_host)
        yield from format_login_hints(cluster)


def format_next_steps(cluster: Cluster, status: ClusterStatus) -> Iterator[str]:
    """Yield the last lines of `start-cluster`: the addresses of the web UIs, how to log in, and the next command."""
    yield from format_addresses(cluster, status)
    yield ""
    inventory = _list_inventory_option(cluster)
    marathon = status.healths.get("marathon")
    if not isinstance(marathon, MarathonHealth):
        goal, command = "test the cluster", ["verify", *inventory]
    elif marathon.apps:
        goal, command = "look at the apps", ["app", "list", *inventory]
    else:
        goal, command = "run a first app", ["app", "run", *inventory, "--id", "/hello", "--cmd", "echo Hello; sleep 1d"]
    yield f"Next, {goal}:"
    yield COMMAND_PREFIX + shlex.join(command)


def format_tunnel_commands(cluster: Cluster, status: ClusterStatus) -> Iterator[str]:
    """Yield `mesosctl ssh` commands that open tunnels to the web UIs that this machine cannot reach directly."""
    for tunnels in _group_by_host(plan_tunnels(cluster, status)):
        titles_and_urls = " and ".join(f"{tunnel.title} at {tunnel.url}" for tunnel in tunnels)
        yield f"To open {titles_and_urls} through SSH, keep this running:"
        yield _format_ssh_command(cluster, tunnels)


def format_login_hints(cluster: Cluster) -> Iterator[str]:
    """Yield the lines that tell people how to log in to the web UIs of a secured cluster."""
    state = ClusterState(cluster.state_dir)
    if cluster.secure and state.password.exists():
        yield f"Log in to the web UIs and APIs as {OPERATOR}, with the password in {state.password}"
        yield f"To make a browser trust the web UIs, import the CA certificate {state.authorities}"
        if url := browser_certificate.describe_url(cluster):
            yield f"Browsers that trust your own CA need no import for Marathon at {url}"


def _group_by_host(tunnels: Sequence[WebUiTunnel]) -> list[list[WebUiTunnel]]:
    """Group the tunnels that go through the same host, because one SSH command can open all of them."""
    by_host: dict[str, list[WebUiTunnel]] = {}
    for tunnel in tunnels:
        by_host.setdefault(tunnel.via, []).append(tunnel)
    return list(by_host.values())


def _format_ssh_command(cluster: Cluster, tunnels: Sequence[WebUiTunnel]) -> str:
    forwardings = [word for tunnel in tunnels for word in ("-L", tunnel.forwarding)]
    return COMMAND_PREFIX + shlex.join(["ssh", *_list_inventory_option(cluster), tunnels[0].via, "-N", *forwardings])


def _list_inventory_option(cluster: Cluster) -> list[str]:
    """Return the words that make a command use this cluster's inventory, or [] if it would find the file by itself."""
    default = Path(os.environ.get(find.INVENTORY_VARIABLE) or find.DEFAULT_FILE_NAME)
    return [] if default.resolve() == cluster.path.resolve() else ["-i", str(cluster.path)]
