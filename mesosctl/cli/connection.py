"""Provides the options that select a Marathon and a user, and builds a connection from those options.

Commands such as `app`, `job`, `secret`, `nodes`, `tasks` and `api` use the decorator `connection_options`, and receive
a `ClusterConnection`. This module also provides the shell completion of app ids.
"""

import functools
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any
lazy import threading

import click
lazy from click.shell_completion import CompletionItem

from mesosctl.apps.inspection.connection import PASSWORD_VARIABLE, ClusterConnection, LocalCluster, MarathonSelection
from mesosctl.cli.screen import print_cluster_name
from mesosctl.cli.suggestions import keep_inventory
lazy from mesosctl import dev
lazy from mesosctl.cli.common import RunOptions
lazy from mesosctl.cli.questions import ask_secret
lazy from mesosctl.cli.session import Session

COMPLETION_SECONDS = 2.0
"""How long shell completion waits for Marathon."""


def connect(
    url: str | None = None,
    inventory: str | None = None,
    user: str | None = None,
    ca_file: Path | None = None,
    via_ssh: bool = False,
) -> ClusterConnection:
    """Return a connection to Marathon. If a password is needed and missing, the user will be prompted for it.

    If neither a URL nor an inventory is found, the connection goes to the local cluster that `mesosctl dev` runs.
    """
    selection = MarathonSelection(url=url, inventory=inventory, user=user, ca_file=ca_file, via_ssh=via_ssh)
    return ClusterConnection(selection, ask_password=_ask_password, find_dev=_find_dev_cluster)


def announce_cluster(connection: ClusterConnection) -> None:
    """Print which cluster the command is about to change."""
    print_cluster_name(connection.name, connection.source)


def open_host_session(
    connection: ClusterConnection, options: RunOptions, *, needs_ssh: bool = True, uses_proxy: bool = True
) -> Session:
    """Return a `Session`, the object through which a command works on the hosts of the connection's cluster.

    The session reaches the cluster's APIs in the same way as `connection`.

    `connection` may have loaded the inventory without resolving its secrets, such as SSH passwords. If `needs_ssh` is
    true, the session gets the inventory's path and loads the file again, this time with the secrets. If `uses_proxy` is
    false, the command configures no host, so it needs neither the proxy's password nor the secrets that hosts get.

    Raises UsageError if there is no inventory.
    """
    cluster = connection.require_inventory()
    session = Session(cluster.path if needs_ssh else cluster, options, uses_proxy=uses_proxy, copies_secrets=uses_proxy)
    session.context = replace(session.context, open_apis=connection.make_apis_factory())
    return session


def _find_dev_cluster() -> LocalCluster | None:
    """Return the cluster of `mesosctl dev`, or None if it is not running."""
    cluster = dev.find_running_cluster()
    return LocalCluster(url=cluster.urls["marathon"], has_docker=bool(cluster.docker)) if cluster else None


def _ask_password(name: str, server: str) -> str:
    fix = f"set {PASSWORD_VARIABLE}, or pass --user {name}:env:VARIABLE"
    return ask_secret(f"password of {name}", detail=f"at {server}", fix=fix)


def connection_options[Function: Callable[..., Any]](function: Function) -> Function:
    """Add --marathon, -i/--inventory, --user, --ca-file and --via-ssh. The command gets them as one `connection`."""

    @functools.wraps(function)
    def inject(*args: Any, **kwargs: Any) -> Any:
        connection = connect(**{name: kwargs.pop(name) for name in ("url", "inventory", "user", "ca_file", "via_ssh")})
        click.get_current_context().call_on_close(connection.close)
        return function(*args, connection=connection, **kwargs)

    decorated: Any = inject
    for option in reversed(_OPTIONS):
        decorated = option(decorated)
    return decorated  # type: ignore[no-any-return]


_OPTIONS: tuple[Callable[[Any], Any], ...] = (
    click.option(
        "-m",
        "--marathon",
        "url",
        metavar="URL",
        help="Marathon's URL, or several separated by commas. Default: $MESOSCTL_MARATHON, or the inventory's Marathon "
        "hosts.",
    ),
    click.option(
        "-i",
        "--inventory",
        metavar="FILE",
        type=click.Path(),
        callback=keep_inventory,
        help="The inventory: the YAML file that describes the cluster. "
        "Default: $MESOSCTL_INVENTORY or ./inventory.yaml.",
    ),
    click.option(
        "-u",
        "--user",
        metavar="NAME[:SECRET]",
        envvar="MESOSCTL_USER",
        help="The user for Marathon. SECRET says where the password is: env:NAME or file:PATH. Without SECRET, the "
        "password comes from $MESOSCTL_PASSWORD or a prompt. Default: $MESOSCTL_USER.",
    ),
    click.option(
        "--ca-file",
        metavar="FILE",
        type=click.Path(exists=True, dir_okay=False, path_type=Path),
        envvar="MESOSCTL_CA_FILE",
        help="A PEM file with the CA certificates to trust. Default: $MESOSCTL_CA_FILE, or the system's certificates.",
    ),
    click.option(
        "--via-ssh",
        is_flag=True,
        help="Connect to Marathon and the agents through an SSH tunnel. Use this if you cannot reach their ports. It "
        "is the default behind a bastion or NAT.",
    ),
)


def complete_id(ctx: click.Context, param: click.Parameter, incomplete: str) -> list[CompletionItem]:
    """Return the shell completions for the id of an app or a pod. The list is empty if Marathon is slow to respond."""
    items: list[CompletionItem] = []

    def fetch_completions() -> None:
        params = ctx.params
        # Ignore all errors during completion. The command itself will report them when the user runs it.
        with suppress(Exception):
            connection = connect(params.get("url"), params.get("inventory"), params.get("user"), params.get("ca_file"))
            ids = connection.list_ids()
            candidates = ids if incomplete.startswith("/") else [id.removeprefix("/") for id in ids]
            items.extend(CompletionItem(id) for id in candidates if id.startswith(incomplete))

    thread = threading.Thread(target=fetch_completions, daemon=True)
    thread.start()
    thread.join(COMPLETION_SECONDS)
    return list(items)


id_argument = click.argument("id", shell_complete=complete_id)
