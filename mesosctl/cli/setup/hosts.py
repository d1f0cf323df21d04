"""The commands `mesosctl hosts list` and `mesosctl hosts trust`, which manage the trusted SSH host keys.

mesosctl connects only to hosts whose keys are stored on this machine. `list` shows the stored keys. `trust` fetches the
hosts' keys and stores them.

"Server" here means any SSH server, whether it is a host of the cluster or a bastion.
"""

from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any

import click

from mesosctl.cli.common import dry_run_option, inventory_option, limit_option, output_option, print_table, yes_option
from mesosctl.cli.screen import echo, render, text_hidden_by
from mesosctl.engine.limit import parse
from mesosctl.errors import ExitCode
from mesosctl.inventory.load import load_inventory
lazy from mesosctl.cli.output import fingerprints
lazy from mesosctl.operations.access.host_trust import TrustPlan, plan_trust, trust_hosts
lazy from mesosctl.transport.host_key_scan import HostKeyScan, list_stored_keys


@click.group()
def hosts() -> None:
    """Trust the hosts' SSH host keys, and list the trusted ones."""


@hosts.command("list")
@inventory_option
@limit_option
@output_option
def list_(inventory: Path, limit: tuple[str, ...], output: str) -> None:
    """List the trusted SSH host keys of the hosts and bastions.

    No host is contacted. mesosctl looks for a host's key in the inventory, among the keys stored by `hosts trust`, in
    ~/.ssh/known_hosts and in /etc/ssh/ssh_known_hosts. It uses the first of these that has one.

    \b
    Example:
      mesosctl hosts list --limit agent
    """
    cluster = load_inventory(inventory, require_secrets=False)
    selected_hosts = parse(limit, cluster).hosts
    scans = list_stored_keys(cluster, selected_hosts)
    render(scans, output, text=_print_stored_keys, document=lambda scans: list(map(_make_server_document, scans)))


def _print_stored_keys(scans: Sequence[HostKeyScan]) -> None:
    """Print a table with a row for each stored key. A server without a stored key gets a row that says "unknown"."""
    rows = []
    for scan in scans:
        server_columns = (scan.host, f"{scan.address}:{scan.port}")
        rows += [(*server_columns, key.type, key.fingerprint, key.source) for key in scan.stored]
        if not scan.stored:
            rows.append((*server_columns, "-", "-", "unknown"))
    print_table([("HOST", "ADDRESS", "TYPE", "FINGERPRINT", "FROM"), *rows], optional=("ADDRESS", "FROM", "TYPE"))


@hosts.command()
@inventory_option
@limit_option
@dry_run_option
@yes_option
@click.option(
    "--replace",
    multiple=True,
    metavar="HOSTS",
    help="Trust the changed keys of these hosts, such as h1,h4-h6 or 10.0.0.21-40. Repeatable.",
)
@click.option(
    "--expect",
    multiple=True,
    metavar="HOST=FINGERPRINT",
    help="Trust HOST without asking if its key has this fingerprint, and refuse any other key. Repeatable.",
)
@output_option
def trust(
    inventory: Path,
    limit: tuple[str, ...],
    dry_run: bool,
    yes: bool,
    replace: tuple[str, ...],
    expect: tuple[str, ...],
    output: str,
) -> ExitCode:
    """Fetch the hosts' SSH host keys, and trust them if you confirm.

    The command shows each key's fingerprint. Compare it with the output of `ssh-keygen -l -f
    /etc/ssh/ssh_host_ed25519_key.pub` on that host. In a script, pass the expected fingerprints with --expect.

    If a host's key has changed, mesosctl keeps the stored key, unless you pass the host to --replace or the new
    fingerprint to --expect.

    \b
    Examples:
      mesosctl hosts trust
      mesosctl hosts trust --replace a3
    """

    def confirm(plan: TrustPlan) -> None:
        if plan.follows_stored_keys:
            echo()
        fingerprints.show_keys(plan)
        if plan.unconfirmed and not yes:
            fingerprints.confirm_keys(plan)

    cluster = load_inventory(inventory, require_secrets=False)
    selected_hosts = parse(limit, cluster).hosts

    # If --output asks for JSON or YAML, the fingerprints are not printed as text.
    with text_hidden_by(output):
        if dry_run:
            plan = plan_trust(cluster, selected_hosts, replace=replace, expect=expect)
            fingerprints.show_keys(plan)
            render(
                plan,
                output,
                document=lambda plan: [_make_server_document(decision.server) for decision in plan.decisions],
            )
            return ExitCode.CHANGES_PENDING if plan.to_store else ExitCode.OK
        plan = trust_hosts(cluster, selected_hosts, confirm=confirm, replace=replace, expect=expect)

    render(
        plan, output, text=partial(_show_stored_count, cluster.state_dir / "known_hosts"), document=_make_trust_document
    )
    return ExitCode.OK if plan.trusts_all else ExitCode.FAILED


def _show_stored_count(file: Path, plan: TrustPlan) -> None:
    if plan.added:
        echo(f"stored {len(plan.added)} in {file}")


def _make_trust_document(plan: TrustPlan) -> list[dict[str, Any]]:
    return [_make_server_document(decision.server) | {"trusted": decision.is_trusted} for decision in plan.decisions]


def _make_server_document(scan: HostKeyScan) -> dict[str, Any]:
    """Return the JSON object for one server: its address, the key that it presented, its stored keys, and any error."""
    document: dict[str, Any] = {
        "host": scan.host,
        "address": scan.address,
        "port": scan.port,
        "state": str(scan.state),
        "shown": scan.key and {"type": scan.key.type, "fingerprint": scan.key.fingerprint},
        "stored": [
            {"type": key.type, "fingerprint": key.fingerprint, "key": key.text, "from": key.source}
            for key in scan.stored
        ],
    }

    if scan.problem:
        document["problem"] = {
            "cause": scan.problem.cause,
            "message": scan.problem.what,
            "fix": scan.problem.fix,
        }
    return document
