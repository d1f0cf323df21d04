"""`mesosctl secret set`, `list`, `rollback` and `remove`: the secrets of apps."""

from __future__ import annotations

import io
import sys
from datetime import datetime

import click

from mesosctl.cli import outcome
from mesosctl.cli.app_connection import Site, connection_options
from mesosctl.cli.common import dry_run_option, table, yes_option
from mesosctl.cli.layout import say
from mesosctl.clients.secrets import SecretClient
from mesosctl.definitions.secret_values import checked_name, read_value
from mesosctl.errors import ExitCode, UsageError
from mesosctl.marathon_model.answers.secrets import SecretStatus
from mesosctl.operations.apps.secrets import RemoveSecret, RollBackSecret, SetSecret

_STORED = {
    "create": "Created the secret {}.",
    "update": "Replaced the secret {}.",
    "none": "The secret {} already has this value.",
}


@click.group(short_help="Set, list and remove the secrets of apps.")
def secret() -> None:
    """Set, list and remove the secrets of apps.

    Marathon stores them encrypted, and hands them to tasks as variables or files. Values cannot be read back. The
    secret shop/db-password is for the apps of the group /shop.
    """


@secret.command("set", short_help="Store a secret from standard input.", context_settings={"allow_extra_args": True})
@outcome.documented("secret set")
@click.argument("name")
@click.option("--raw", is_flag=True, help="Store the input byte for byte, even if it is empty.")
@click.option("--force", is_flag=True, help="Replace a value that Marathon cannot decrypt.")
@dry_run_option
@connection_options
def set_(name: str, raw: bool, force: bool, dry_run: bool, site: Site) -> ExitCode:
    """Store a secret from standard input, or from a hidden prompt on a terminal.

    The value may be binary, and have up to 64 KiB. A single line of text is stored as UTF-8, without a byte-order mark
    and the newline at its end; anything else is stored byte for byte. Running tasks keep the old value until they are
    restarted, and a restart that fails returns to it.
    """
    if click.get_current_context().args:  # click's own message would repeat the value
        raise UsageError("the value cannot be an argument, which other users can see", fix="pipe it to this command")
    client = SecretClient(site.marathon)
    plan = SetSecret.plan(client, checked_name(name), force=force)
    site.announce()
    outcome.note(cluster=site.name, name=plan.name, change="update" if plan.replaced else "create")
    outcome.note(used_by=list(plan.replaced.used_by) if plan.replaced else [], outdated=[])
    if dry_run:
        if not sys.stdin.isatty():
            _value(plan.name, raw=raw)
        click.echo(f"{plan.name} would be {'replaced' if plan.replaced else 'created'}")
        return ExitCode.CHANGES_PENDING
    stored = plan.apply(client, _value(plan.name, raw=raw))
    outcome.note(change=stored.change)
    click.echo(_STORED[stored.change].format(plan.name))
    _show_outdated(site, stored.secret)
    return ExitCode.OK


def _value(name: str, *, raw: bool) -> bytes:
    source = io.BytesIO(_prompt(name).encode()) if sys.stdin.isatty() else sys.stdin.buffer
    value = read_value(source, raw=raw)
    for warning in value.warnings:
        say(f"warning: {warning}", err=True)
    return value.data


def _show_outdated(site: Site, secret: SecretStatus) -> None:
    outcome.note(used_by=list(secret.used_by), outdated=list(secret.outdated))
    if secret.outdated:
        click.echo("Running tasks will keep the old value until you restart them:")
    for id in secret.outdated:
        click.echo(f"  {site.command(f'restart {id}')}")


def _prompt(name: str) -> str:
    """Asks twice, because a typing error cannot be seen later."""
    return str(click.prompt(f"Value of {name} (one line)", hide_input=True, confirmation_prompt=True, err=True))


@secret.command("list", short_help="List the secrets, and the apps that use them.")
@outcome.documented("secret list")
@connection_options
def list_(site: Site) -> ExitCode:
    """List the secrets, and the apps that use them. Exits with 1 if Marathon cannot decrypt one."""
    stored = list(SecretClient(site.marathon).secrets().values())
    outcome.note(cluster=site.name, secrets=[_document(secret) for secret in stored])
    if stored:
        table([("NAME", "CHANGED (UTC)", "BY", "USED BY"), *map(_row, stored)], fold=3)
    else:
        click.echo(f"{site.name} has no secrets for this login. Add one: mesosctl secret set GROUP/NAME")
    problems = dict.fromkeys(secret.problem for secret in stored if secret.problem)
    for problem in problems:
        click.echo(f"error: {problem}", err=True)
    return ExitCode.FAILED if problems else ExitCode.OK


@secret.command(short_help="Return a secret to its previous value.")
@outcome.documented("secret rollback")
@click.argument("name")
@dry_run_option
@connection_options
def rollback(name: str, dry_run: bool, site: Site) -> ExitCode:
    """Return a secret to its previous value. The value that it had becomes the previous one."""
    client = SecretClient(site.marathon)
    plan = RollBackSecret.plan(client, checked_name(name))
    site.announce()
    outcome.note(cluster=site.name, name=plan.secret.name, used_by=list(plan.secret.used_by), outdated=[])
    target = f"the value that was set at {_minute(plan.target.changed_at)} UTC"
    if dry_run:
        click.echo(f"{plan.secret.name} would return to {target}")
        return ExitCode.CHANGES_PENDING
    restored = plan.apply(client)
    click.echo(f"Rolled back the secret {restored.name} to {target}.")
    _show_outdated(site, restored)
    return ExitCode.OK


@secret.command(short_help="Remove a secret that nothing uses.")
@outcome.documented("secret remove")
@click.argument("name")
@click.option("--force", is_flag=True, help="Remove it although it is in use. New tasks will wait for it.")
@dry_run_option
@yes_option
@connection_options
def remove(name: str, force: bool, dry_run: bool, yes: bool, site: Site) -> ExitCode:
    """Remove a secret that nothing uses, with its previous value. Only a backup brings it back."""
    name, client = checked_name(name), SecretClient(site.marathon)
    site.announce()
    outcome.note(cluster=site.name, name=name)
    plan = RemoveSecret.plan(client, name, force=force)
    used_by = list(plan.secret.used_by)
    outcome.note(used_by=used_by)
    if used_by:
        click.echo(f"No new tasks of {', '.join(used_by)} will start until the secret is set again.")
    if dry_run:
        click.echo(f"{name} would be removed")
        return ExitCode.CHANGES_PENDING
    site.agree(f"Remove the secret {name}?", yes)
    plan.apply(client)
    click.echo(f"Removed the secret {name}.")
    return ExitCode.OK


def _row(secret: SecretStatus) -> tuple[str, ...]:
    users = (f"{id} (old value)" if id in secret.outdated else id for id in secret.used_by)
    return secret.name, _minute(secret.changed_at), secret.changed_by or "-", ", ".join(users)


def _minute(time: str) -> str:
    return f"{datetime.fromisoformat(time):%Y-%m-%d %H:%M}"


def _document(secret: SecretStatus) -> dict[str, object]:
    return {
        "name": secret.name,
        "changed": secret.changed_at,
        "by": secret.changed_by,
        "used_by": list(secret.used_by),
        "outdated": list(secret.outdated),
        "problem": secret.problem,
    }
