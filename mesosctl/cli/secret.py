"""`mesosctl secret set`, `list` and `remove`: the secrets of apps."""

from __future__ import annotations

import io
import sys
from typing import Any

import click

from mesosctl.cli import outcome
from mesosctl.cli.app_connection import Site, connection_options
from mesosctl.cli.common import dry_run_option, table, yes_option
from mesosctl.errors import ExitCode, UsageError
from mesosctl.inspection.apps import secrets


@click.group(short_help="Set, list and remove the secrets of apps.")
def secret() -> None:
    """Set, list and remove the secrets of apps.

    Marathon stores them encrypted, and hands them to tasks as variables or files. Values cannot be read back. The
    secret shop/db-password is for the apps of the group /shop.
    """


@secret.command("set", short_help="Store a secret from standard input.", context_settings={"allow_extra_args": True})
@outcome.documented("secret set")
@click.argument("name")
@click.option("--raw", is_flag=True, help="Keep the newline at the end of a single line, and accept an empty value.")
@click.option("--force", is_flag=True, help="Replace a value that Marathon cannot decrypt.")
@dry_run_option
@connection_options
def set_(name: str, raw: bool, force: bool, dry_run: bool, site: Site) -> ExitCode:
    """Store a secret from standard input, or from a hidden prompt on a terminal.

    The value may be binary, and have up to 64 KiB. A single line of text loses the newline at its end; anything else is
    stored byte for byte. Running tasks keep the old value until they are restarted.
    """
    if click.get_current_context().args:  # click's own message would repeat the value
        raise UsageError("the value cannot be an argument, which other users can see", fix="pipe it to this command")
    name = secrets.checked_name(name)
    present = secrets.replaced(site.marathon, name, force=force)
    site.announce()
    outcome.note(cluster=site.name, name=name, change="update" if present else "create")
    outcome.note(used_by=present["usedBy"] if present else [], outdated=[])
    if not sys.stdin.isatty():
        value = secrets.read_value(sys.stdin.buffer, raw=raw)
    elif not dry_run:
        value = secrets.read_value(io.BytesIO(_prompt(name).encode()), raw=raw)
    if dry_run:
        click.echo(f"{name} would be {'replaced' if present else 'created'}")
        return ExitCode.CHANGES_PENDING
    stored = site.marathon.set_secret(name, value, force=force)
    outcome.note(used_by=stored["usedBy"], outdated=stored["outdated"])
    click.echo(f"{'Replaced' if present else 'Created'} the secret {name}.")
    if stored["outdated"]:
        click.echo("Running tasks will keep the old value until you restart them:")
    for id in stored["outdated"]:
        click.echo(f"  {site.command(f'restart {id}')}")
    return ExitCode.OK


def _prompt(name: str) -> str:
    """Asks twice, because a typing error cannot be seen later."""
    return str(click.prompt(f"Value of {name} (one line)", hide_input=True, confirmation_prompt=True, err=True))


@secret.command("list", short_help="List the secrets, and the apps that use them.")
@outcome.documented("secret list")
@connection_options
def list_(site: Site) -> ExitCode:
    """List the secrets, and the apps that use them. Exits with 1 if Marathon cannot decrypt one."""
    stored = list(secrets.listed(site.marathon).values())
    outcome.note(cluster=site.name, secrets=[_document(each) for each in stored])
    if stored:
        table([("NAME", "CHANGED (UTC)", "BY", "USED BY"), *map(_row, stored)], fold=3)
    else:
        click.echo(f"{site.name} has no secrets for this login. Add one: mesosctl secret set GROUP/NAME")
    problems = dict.fromkeys(each["problem"] for each in stored if each["problem"])
    for problem in problems:
        click.echo(f"error: {problem}", err=True)
    return ExitCode.FAILED if problems else ExitCode.OK


@secret.command(short_help="Remove a secret that nothing uses.")
@outcome.documented("secret remove")
@click.argument("name")
@click.option("--force", is_flag=True, help="Remove it although it is in use. New tasks will wait for it.")
@dry_run_option
@yes_option
@connection_options
def remove(name: str, force: bool, dry_run: bool, yes: bool, site: Site) -> ExitCode:
    """Remove a secret that nothing uses. Only a backup brings it back."""
    name = secrets.checked_name(name)
    site.announce()
    outcome.note(cluster=site.name, name=name)
    used_by = secrets.removed(site.marathon, name, force=force)["usedBy"]
    outcome.note(used_by=used_by)
    if used_by:
        click.echo(f"No new tasks of {', '.join(used_by)} will start until the secret is set again.")
    if dry_run:
        click.echo(f"{name} would be removed")
        return ExitCode.CHANGES_PENDING
    site.agree(f"Remove the secret {name}?", yes)
    site.marathon.remove_secret(name, force=force)
    click.echo(f"Removed the secret {name}.")
    return ExitCode.OK


def _row(stored: dict[str, Any]) -> tuple[str, ...]:
    users = (id + " (old value)" * (id in stored["outdated"]) for id in stored["usedBy"])
    return stored["name"], stored["changedAt"][:16].replace("T", " "), stored["changedBy"] or "-", ", ".join(users)


def _document(stored: dict[str, Any]) -> dict[str, object]:
    return {
        "name": stored["name"],
        "changed": stored["changedAt"],
        "by": stored["changedBy"],
        "used_by": stored["usedBy"],
        "outdated": stored["outdated"],
        "problem": stored["problem"],
    }
