"""The commands `mesosctl secret set`, `list`, `rollback` and `remove`.

A secret is a value, such as a password, that Marathon stores encrypted and passes to the tasks of apps. Each command
that changes a secret creates an operation, which does the work, and a view, which prints. `perform_on_marathon` then
runs the operation.

Commands that never ask for confirmation accept and ignore --yes (`ignored_yes_option`), so that a script can pass --yes
to every command.
"""

from __future__ import annotations

import functools
import io
import sys

import click

from mesosctl.cli.common import dry_run_option, ignored_yes_option, yes_option
from mesosctl.cli.connection import connection_options
from mesosctl.cli.envelope import conclude, with_output_document
from mesosctl.cli.output import secrets as views
from mesosctl.cli.perform import perform_on_marathon
from mesosctl.cli.questions import ask_secret
from mesosctl.cli.screen import echo
from mesosctl.definitions.secret_values import read_value, validate_secret_name
from mesosctl.errors import ExitCode, UsageError
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.inspection.apps.secrets import list_secrets
from mesosctl.operations.apps.secrets import RemoveSecret, RollBackSecret, SetSecret


@click.group(short_help="Set, list and remove the secrets of apps.")
def secret() -> None:
    """Set, list and remove the secrets of apps.

    Marathon stores them encrypted, and hands them to tasks as variables or files. Values cannot be read back. The
    secret shop/db-password is for the apps of the group /shop.
    """


@secret.command("set", short_help="Store a secret from standard input.", context_settings={"allow_extra_args": True})
@with_output_document("secret set")
@click.argument("name")
@click.option("--raw", is_flag=True, help="Store the input byte for byte, even if it is empty.")
@click.option("--force", is_flag=True, help="Replace a value that Marathon cannot decrypt.")
@dry_run_option
@connection_options
@ignored_yes_option
def set_(name: str, raw: bool, force: bool, dry_run: bool, connection: ClusterConnection) -> ExitCode:
    """Store a secret from standard input, or from a hidden prompt on a terminal.

    The value may be binary, and have up to 64 KiB. A single line of text is stored as UTF-8, without a byte-order mark
    and the newline at its end; anything else is stored byte for byte. Running tasks keep the old value until they are
    restarted, and a restart that fails returns to it.
    """
    # Reject extra arguments here, because click's own error message would repeat the secret value.
    if click.get_current_context().args:
        raise UsageError("the value cannot be an argument, which other users can see", fix="pipe it to this command")

    name = validate_secret_name(name)
    read_value_once = functools.cache(lambda: _read_secret_value(name, raw=raw))
    if not sys.stdin.isatty():
        # Read piped input now, so that a dry run validates the input too. On a terminal, the value is only read when
        # the operation needs it, so a dry run does not prompt.
        read_value_once()
    operation = SetSecret(name=name, value=read_value_once, force=force)
    return perform_on_marathon(operation, views.SetSecretView(connection, name), connection, dry_run=dry_run)


def _read_secret_value(name: str, *, raw: bool) -> bytes:
    """Read the value from a prompt on a terminal, or else from standard input, and print any warnings about it."""
    source = io.BytesIO(_prompt_for_value(name).encode()) if sys.stdin.isatty() else sys.stdin.buffer
    value = read_value(source, raw=raw)
    for warning in value.warnings:
        echo(f"warning: {warning}", escape=True, err=True)
    return value.data


def _prompt_for_value(name: str) -> str:
    """Ask for the value with hidden input. Ask twice, because a stored value cannot be read back to check for typos."""
    return ask_secret(f"value of {name}", detail="(one line)", twice=True, fix="pipe it to this command")


@secret.command("list", short_help="List the secrets, and the apps that use them.")
@with_output_document("secret list")
@connection_options
def list_(connection: ClusterConnection) -> ExitCode:
    """List the secrets, and the apps that use them. Exits with 1 if Marathon cannot decrypt one."""
    secrets = list_secrets(connection)
    views.show_secrets(secrets, connection.name)
    # `problem` is set if Marathon cannot decrypt the secret.
    code = ExitCode.FAILED if any(secret.problem for secret in secrets) else ExitCode.OK
    # `conclude` prints the JSON or YAML document if --output asks for one, and returns the exit code.
    return conclude(
        code, lambda: {"cluster": connection.name, "secrets": list(map(views.build_secret_document, secrets))}
    )


@secret.command(short_help="Return a secret to its previous value.")
@with_output_document("secret rollback")
@click.argument("name")
@dry_run_option
@connection_options
@ignored_yes_option
def rollback(name: str, dry_run: bool, connection: ClusterConnection) -> ExitCode:
    """Return a secret to its previous value. The value that it had becomes the previous one."""
    name = validate_secret_name(name)
    return perform_on_marathon(
        RollBackSecret(name=name), views.SecretRollbackView(connection, name), connection, dry_run=dry_run
    )


@secret.command(short_help="Remove a secret that nothing uses.")
@with_output_document("secret remove")
@click.argument("name")
@click.option("--force", is_flag=True, help="Remove it although it is in use. New tasks will wait for it.")
@dry_run_option
@yes_option
@connection_options
def remove(name: str, force: bool, dry_run: bool, yes: bool, connection: ClusterConnection) -> ExitCode:
    """Remove a secret that nothing uses, with its previous value. Only a backup brings it back."""
    name = validate_secret_name(name)
    operation = RemoveSecret(name=name, force=force)
    return perform_on_marathon(
        operation, views.SecretRemovalView(connection, name), connection, dry_run=dry_run, yes=yes
    )
