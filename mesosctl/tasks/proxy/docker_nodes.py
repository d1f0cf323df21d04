"""Avoids restarting Docker when only the cluster's hosts (nodes) in its NO_PROXY have changed.

mesosctl writes Docker's proxy variables into a file, usually a systemd drop-in. NO_PROXY first has the entries that the
inventory declares in `proxy.no_proxy`, and then the nodes. A comment in the file says how many entries are nodes. The
DNS zones and the network of the apps count as nodes.

Docker reads the file only when it starts, and a restart may stop containers. That is too high a price each time a host
joins or leaves, because Docker rarely pulls images from a node. So if only the nodes change, mesosctl updates the file
but does not restart Docker. The new list takes effect at Docker's next restart.
"""

import re
from collections.abc import Sequence

from mesosctl.model import Cluster
from mesosctl.resources.types import Command, Resource
from mesosctl.tasks.common import no_proxy
from mesosctl.tasks.common.notes import make_note
from mesosctl.templates.filters import sh

POSTPONEMENT_MESSAGE = "Docker is not restarted: the change to the nodes in its NO_PROXY waits for its next restart"

_NO_PROXY_VALUE = re.compile(r"""^[^#\n]*\bNO_PROXY=["']?([^"'\s]*)""", re.MULTILINE)
_NODE_COUNT_COMMENT = re.compile(r"^# Nodes at the end of NO_PROXY: (\d+)\.", re.MULTILINE)
_OWN_LINE = re.compile(
    r'^(?:(?:export |Environment="?)?(?:https?|no)_proxy=|EnvironmentFile=-/etc/mesosctl|# Nodes at the end).*\n',
    re.IGNORECASE | re.MULTILINE,
)


def select_own_lines(text: str) -> str:
    """Return the lines of Docker's file that have the proxy. The site may have added others, which stay as they are."""
    return "".join(_OWN_LINE.findall(text))


def lacks_settings(current_text: str, desired_text: str) -> bool:
    """Return whether Docker's file lacks one of the desired settings. The value of NO_PROXY is ignored."""
    return not set(_list_other_settings(desired_text)) <= set(_list_other_settings(current_text))


def parse_no_proxy(text: str) -> list[str]:
    """Return the entries of NO_PROXY in the text of a file that mesosctl has written for Docker."""
    match = _NO_PROXY_VALUE.search(text)
    return match[1].split(",") if match and match[1] else []


def differs_only_in_nodes(cluster: Cluster, current_text: str, desired_text: str) -> bool:
    """Return whether the current and the desired text of Docker's file are the same, except perhaps for the nodes."""
    if not cluster.proxy.no_proxy.nodes or _list_other_settings(current_text) != _list_other_settings(desired_text):
        return False

    entries = parse_no_proxy(current_text)
    if comment := _NODE_COUNT_COMMENT.search(current_text):
        entries_before_nodes = tuple(entries[: len(entries) - int(comment[1])])
        return entries_before_nodes == no_proxy.list_declared(cluster)
    # mesosctl up to 0.5 wrote no such comment, so it is necessary to guess which entries are nodes.
    return looks_like_declared_plus_nodes(cluster, entries)


def looks_like_declared_plus_nodes(cluster: Cluster, entries: Sequence[str]) -> bool:
    """Return whether the NO_PROXY list `entries` could consist of the declared entries, followed only by nodes.

    The list may contain hosts that have since left the cluster. So any name or address counts as a node, but a network
    such as 10.0.0.0/8 does not.
    """
    declared = no_proxy.list_declared(cluster)
    leading_entries, further_entries = tuple(entries[: len(declared)]), entries[len(declared) :]
    has_further_networks = any("/" in entry and entry != cluster.names.network for entry in further_entries)
    return cluster.proxy.no_proxy.nodes and leading_entries == declared and not has_further_networks


def make_postponement_note() -> Resource:
    """Return the note that tells the operator that Docker has not been restarted."""
    return make_note("nodes in Docker's NO_PROXY", POSTPONEMENT_MESSAGE)


def make_systemd_reload(service: str) -> Resource:
    """Return the resource that runs `systemctl daemon-reload` if Docker's drop-in has changed.

    Without the reload, the next restart of Docker would still use the old drop-in.
    """
    needs_no_reload = f'[ "$(systemctl show -p NeedDaemonReload {sh(f"{service}.service")})" != NeedDaemonReload=yes ]'
    # mesosctl runs `apply` if `check` fails, and a dry run lists the failed checks as planned changes. A dry run does
    # not write the drop-in, so systemd would report no need for a reload, and the plan would leave the reload out. So
    # the check always fails in a dry run. The shell variable `$w` ("write") is 0 in a dry run, and 1 in a real run.
    check = f'[ "$w" = 1 ] && {needs_no_reload}'
    return Command(name="systemd's copy of Docker's drop-in", check=check, apply="systemctl daemon-reload")


def _list_other_settings(text: str) -> list[str]:
    """Return a file's lines, leaving out the comments and the value of NO_PROXY."""
    return [line for line in _NO_PROXY_VALUE.sub("NO_PROXY=", text).splitlines() if line and not line.startswith("#")]
