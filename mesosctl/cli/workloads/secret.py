"""The commands `mesosctl secret set`, `list`, `rollback` and `remove`."""

import functools
import io
import sys

import click

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.secrets import list_secrets
from mesosctl.apps.operations.secrets import RemoveSecret, RollBackSecret, SetSecret
from mesosctl.cli.aliases import GroupWithAliases
from mesosctl.cli.common import dry_run_option, ignored_yes_option, quiet_option, yes_option
from mesosctl.cli.connection import connection_options
from mesosctl.cli.envelope import conclude, with_output_document
from mesosctl.cli.output import secrets as views
from mesosctl.cli.screen import echo
from mesosctl.errors import ExitCode, UsageError
lazy from mesosctl.apps.definitions.secret_values import read_value, validate_secret_name
lazy from mesosctl.cli.perform import perform_on_marathon
lazy from mesosctl.cli.questions import ask_secret


@click.group(cls=GroupWithAliases, short_help="Store passwords and other secrets for apps.")
def secret() -> None:
    """Store passwords and other secrets for apps.

    Marathon stores secrets encrypted, and passes them to apps as environment variables or files. A stored value cannot
    be read back.

    A secret's name decides which apps may use it. For example, shop/db-password is available to the apps in the group
    /shop. `mesosctl example stateful` prints an app that uses a secret.

    \b
    Example:
      mesosctl secret set shop/db-password < password.txt
    """


@secret.command("set", short_help="Create a secret, or change its value.", context_settings={"allow_extra_args": True})
@with_output_document("secret set")
@click.argument("name")
@click.option("--raw", is_flag=True, help="Store the input byte for byte, even if it is binary or empty.")
@click.option("--force", is_flag=True, help="Overwrite the secret even if Marathon cannot decrypt its current value.")
@quiet_option
@dry_run_option
@connection_options
@ignored_yes_option
def set_(name: str, raw: bool, force: bool, quiet: bool, dry_run: bool, connection: ClusterConnection) -> ExitCode:
    """Create a secret, or change its value.

    The value is read from standard input. On a terminal, you are prompted for it, and your typing is hidden.

    Running instances keep the old value until you restart them with `mesosctl app restart`. If that restart fails, the
    secret gets its old value back.

    A value is UTF-8 text of up to 64 KiB. A single line loses its final newline and any byte-order mark. Several lines
    are stored byte for byte. For a binary value, add --raw.

    \b
    Examples:
      mesosctl secret set shop/db-password
      mesosctl secret set shop/tls-key < key.pem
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
    view = views.SetSecretView(connection, name, quiet=quiet)
    return perform_on_marathon(operation, view, connection, dry_run=dry_run, quiet=quiet)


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
    """List the secrets, and the apps that use them.

    Exits with 1 if Marathon cannot decrypt one of the secrets.
    """
    secrets = list_secrets(connection)
    views.show_secrets(secrets, connection.name)
    code = ExitCode.FAILED if any(secret.problem for secret in secrets) else ExitCode.OK
    return conclude(
        code, lambda: {"cluster": connection.name, "secrets": list(map(views.build_secret_document, secrets))}
    )


@secret.command(short_help="Give a secret its previous value back.")
@with_output_document("secret rollback")
@click.argument("name")
@dry_run_option
@connection_options
@ignored_yes_option
def rollback(name: str, dry_run: bool, connection: ClusterConnection) -> ExitCode:
    """Give a secret its previous value back.

    The current and the previous value swap places, so a second rollback undoes the first.

    \b
    Example:
      mesosctl secret rollback shop/db-password
    """
    name = validate_secret_name(name)
    return perform_on_marathon(
        RollBackSecret(name=name), views.SecretRollbackView(connection, name), connection, dry_run=dry_run
    )


@secret.command(short_help="Delete a secret that is no longer in use.")
@with_output_document("secret remove")
@click.argument("name")
@click.option(
    "--force",
    is_flag=True,
    help="Delete the secret even if it is in use. New tasks that need it cannot start until it is set again.",
)
@dry_run_option
@yes_option
@connection_options
def remove(name: str, force: bool, dry_run: bool, yes: bool, connection: ClusterConnection) -> ExitCode:
    """Delete a secret that is no longer in use.

    Both its current and its previous value are deleted. Only a backup can bring them back.

    \b
    Example:
      mesosctl secret remove shop/db-password
    """
    name = validate_secret_name(name)
    operation = RemoveSecret(name=name, force=force)
    return perform_on_marathon(
        operation, views.SecretRemovalView(connection, name), connection, dry_run=dry_run, yes=yes
    )
