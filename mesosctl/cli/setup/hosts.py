"""`mesosctl hosts`: the SSH host keys that mesosctl trusts."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from mesosctl.cli.common import (
    dry_run_option,
    inventory_option,
    limit_option,
    output_option,
    print_document,
    table,
    yes_option,
)
from mesosctl.engine.limit import parse
from mesosctl.errors import ExitCode, UsageError
from mesosctl.inventory.load import load_inventory

if TYPE_CHECKING:
    from mesosctl.transport.host_key_scan import HostKeyScan


@click.group()
def hosts() -> None:
    """Trust the hosts' SSH host keys, and list the trusted ones."""


@hosts.command("list")
@inventory_option
@limit_option
@output_option
def list_(inventory: Path, limit: tuple[str, ...], output: str) -> None:
    """List the hosts and bastions with their stored host keys.

    No host is contacted. Keys come from the inventory, `hosts trust`, ~/.ssh/known_hosts or
    /etc/ssh/ssh_known_hosts; the first source that knows a host is used.
    """
    from mesosctl.transport.host_key_scan import listed

    cluster = load_inventory(inventory, require_secrets=False)
    findings = listed(cluster, parse(limit, cluster).hosts)
    if output != "text":
        print_document([_document(finding) for finding in findings], output)
        return
    rows = []
    for finding in findings:
        place = (finding.host, f"{finding.address}:{finding.port}")
        rows += [(*place, key.type, key.fingerprint, key.source) for key in finding.stored]
        if not finding.stored:
            rows.append((*place, "-", "-", "unknown"))
    table([("HOST", "ADDRESS", "TYPE", "FINGERPRINT", "FROM"), *rows], fold=3)


@hosts.command()
@inventory_option
@limit_option
@dry_run_option
@yes_option
@click.option(
    "--replace",
    multiple=True,
    metavar="HOST",
    help="Replace the stored key of this host with its current one. Repeatable.",
)
@click.option(
    "--expect",
    multiple=True,
    metavar="HOST=FINGERPRINT",
    help="Trust this host without asking if its key has this fingerprint, and only then. Repeatable.",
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
    """Fetch the hosts' SSH host keys, show the fingerprints, and store the keys once you confirm.

    Compare the fingerprints with those on the hosts (ssh-keygen -l -f /etc/ssh/ssh_host_ed25519_key.pub), or pass the
    expected ones with --expect. If a host's key has changed, the stored one is replaced only with --replace HOST, or if
    the new key is the expected one.
    """
    from mesosctl.cli.output import fingerprints
    from mesosctl.operations.access.host_trust import plan_trust

    cluster = load_inventory(inventory, require_secrets=False)
    plan = plan_trust(cluster, parse(limit, cluster).hosts, replace=replace, expect=expect)
    if output == "text":
        fingerprints.show(plan)
    if dry_run:
        if output != "text":
            print_document([_document(decision.server) for decision in plan.decisions], output)
        return ExitCode.CHANGES_PENDING if plan.to_store else ExitCode.OK
    if plan.unconfirmed and not yes:
        if output != "text" or not terminal():
            raise UsageError(
                "confirmation needed, but standard input is not a terminal", fix="compare them, then use --yes"
            )
        fingerprints.confirm(plan)
    plan.apply()
    if output != "text":
        documents = [_document(decision.server) | {"trusted": decision.is_trusted} for decision in plan.decisions]
        print_document(documents, output)
    elif plan.added:
        click.echo(f"stored {len(plan.added)} in {cluster.state_dir / 'known_hosts'}")
    return ExitCode.OK if all(decision.is_trusted for decision in plan.decisions) else ExitCode.FAILED


def _document(finding: HostKeyScan) -> dict[str, Any]:
    document: dict[str, Any] = {
        "host": finding.host,
        "address": finding.address,
        "port": finding.port,
        "state": str(finding.state),
        "shown": finding.key and {"type": finding.key.type, "fingerprint": finding.key.fingerprint},
        "stored": [
            {"type": key.type, "fingerprint": key.fingerprint, "key": key.text, "from": key.source}
            for key in finding.stored
        ],
    }
    if finding.problem:
        document["problem"] = {
            "cause": finding.problem.cause,
            "message": finding.problem.what,
            "fix": finding.problem.fix,
        }
    return document


def terminal() -> bool:
    """Whether the user can be prompted."""
    return sys.stdin.isatty()
