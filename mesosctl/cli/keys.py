"""`mesosctl keys`: the cluster's own SSH keys, the operator's and the nodes'.

`mesosctl.operations.key_files` replaces them without locking anybody out, and `mesosctl.tasks.ssh_keys`
installs them on the hosts.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import click

from mesosctl.cli.apply import apply, need_terminal
from mesosctl.cli.common import (
    RunOptions,
    confirm,
    dry_run_option,
    inventory_option,
    output_option,
    print_document,
    run_options,
    yes_option,
)
from mesosctl.cli.session import Session
from mesosctl.cli.summary import host_list
from mesosctl.engine.step import Step
from mesosctl.errors import ExitCode, RefusedError
from mesosctl.inventory.load import load_inventory
from mesosctl.model import Keys, Secret
from mesosctl.model.state import ClusterState
from mesosctl.report import Report
from mesosctl.resources.program import APPLY
from mesosctl.tasks import resources_of, stage

ACCESS = stage("access")
STEPS = [Step(ACCESS, lambda cluster, host, facts: resources_of(ACCESS, cluster, host, facts))]
NO_WAY_IN = ("authentication", "passphrase")
"""Causes of a failed login that a key or a password can solve."""
NAMES_SHOWN = 60
"""Characters of host names in a message."""
TO_BE_MADE = Keys(
    operator_public="(the operator's new public key)",
    node_public="(the nodes' new public key)",
    node_private=Secret("to be made", "(the nodes' new private key)"),
)
"""Stands in a dry run for keys that do not exist yet."""


@click.group()
def keys() -> None:
    """Create, push, rotate and revoke the cluster's SSH keys.

    There are two: mesosctl logs in from this machine with the operator's key, and the masters reach all nodes with the
    nodes' key. Each operator has their own key, and the hosts accept the keys of all operators. The nodes' key is
    shared. Other lines of authorized_keys are never changed.
    """


@keys.command()
@inventory_option
@dry_run_option
@run_options
def push(inventory: Path, dry_run: bool, options: RunOptions) -> ExitCode:
    """Create the keys if they do not exist, and install them on the hosts.

    The first login can use a password: from the inventory, or prompted for with --ask-password.
    """
    session = Session(inventory, options)
    if dry_run:
        return _preview(
            session, "keys push", session.cluster.keys if session.cluster.keys.operator_public else TO_BE_MADE
        )
    make_keys(session)
    return session.finish(_install(session, "keys push"))


@keys.command()
@inventory_option
@dry_run_option
@run_options
def rotate(inventory: Path, dry_run: bool, options: RunOptions) -> ExitCode:
    """Replace both keys with new ones, without locking you out.

    The new keys are installed next to the old ones and tried on every host. The old ones are removed once all hosts
    accept the new key. Until then the old keys stay in use; run the same command again to finish.
    """
    from mesosctl.operations import key_files as files
    from mesosctl.transport.ssh import OnlyKey

    session = Session(inventory, options)
    _whole(session, "rotated")
    if dry_run:
        former = session.cluster.keys
        replaced = "\n".join(filter(None, (former.replaced, former.operator_public, former.node_public)))
        return _preview(session, "keys rotate", replace(TO_BE_MADE, replaced=replaced))
    session.use_keys(files.stage(session.cluster))
    report = _install(session, "keys rotate")
    if not report.failed:
        tried = session.log_in("keys rotate", OnlyKey(session.cluster, files.staged_operator_key(session.cluster)))
        report.interrupted = tried.interrupted
        for name, host in tried.hosts.items():
            report.hosts[name].failure = host.failure
    if report.failed:
        code = session.finish(report)
        why = "it was interrupted" if report.interrupted else f"{_failed(report)} did not accept the new keys"
        click.echo(
            f"\nNot rotated yet: {why}. All hosts still accept the old keys.\n"
            "Run it again once the hosts are back or removed from the inventory.",
            err=True,
        )
        return code
    session.use_keys(files.adopt(session.cluster))
    report = _install(session, "keys rotate")
    code = session.finish(report)
    if report.failed:
        click.echo(
            f"\nThe new keys are in use. {_failed(report)} still accept the old ones too. To finish, run\n"
            f"    mesosctl keys push {inventory}",
            err=True,
        )
    return code


@keys.command()
@inventory_option
@click.option(
    "--operator",
    metavar="KEY",
    help="Remove only the key of another operator: its line in authorized_keys, or its .pub file.",
)
@dry_run_option
@yes_option
@run_options
def revoke(inventory: Path, operator: str | None, dry_run: bool, yes: bool, options: RunOptions) -> ExitCode:
    """Remove both keys from the hosts, then delete them here. Other operators' keys stay.

    Refused if the operator has no other way to log in to a host. The keys are kept here until every host has removed
    them.
    """
    from mesosctl.operations import key_files as files

    session = Session(inventory, options)
    if operator:
        revoked = files.revoke_operator(session.cluster, operator, store=not dry_run)
        if dry_run:
            return _preview(session, "keys revoke", revoked)
        session.use_keys(revoked)
        return session.finish(_install(session, "keys revoke"))
    if not (yes or dry_run):
        need_terminal(session, "--yes, or --dry-run")
    logins, without = locked_out(session, "keys revoke")
    if logins.interrupted:
        return session.finish(logins)
    if without:
        raise RefusedError(
            f"without the cluster's key nobody can log in to {host_list(sorted(without), NAMES_SHOWN)}; "
            "nothing was changed",
            fix="install another key there, or name one (ssh.key) or a password (ssh.password) in the inventory",
        )
    if dry_run:
        return _preview(session, "keys revoke", files.revoked(session.cluster))
    if not yes:
        confirm(f"Remove the keys of {session.cluster.name} from {len(session.limit.hosts)} hosts?")
    session.use_keys(files.revoked(session.cluster))
    report = _install(session, "keys revoke")
    if not report.failed and len(session.limit.hosts) == len(session.cluster.hosts):
        files.remove(session.cluster)
    return session.finish(report)


@keys.command()
@inventory_option
@output_option
def show(inventory: Path, output: str) -> None:
    """Show the public halves and fingerprints of the keys."""
    from mesosctl.transport.host_keys import parse_key

    cluster = load_inventory(inventory, require_secrets=False)
    state = ClusterState(cluster.state_dir)
    found = []
    for name, path, public in (
        ("operator", state.operator_key, cluster.keys.operator_public),
        ("nodes", state.node_key, cluster.keys.node_public),
    ):
        key = parse_key(public, str(path))
        found.append({"key": name, "file": str(path), "public": public, "fingerprint": key.fingerprint if key else ""})
    if output != "text":
        print_document(found, output)
    elif not cluster.keys.operator_public:
        click.echo(f"{cluster.name} has no keys yet; create them with: mesosctl keys push", err=True)
    else:
        for one in found:
            click.echo(f"{one['key']}: {one['fingerprint']}\n  {one['file']}\n  {one['public']}")


def make_keys(session: Session) -> None:
    """Create the cluster's keys if there are none, and use them."""
    from mesosctl.operations.key_files import ensure

    session.use_keys(ensure(session.cluster))


def locked_out(session: Session, action: str) -> tuple[Report, frozenset[str]]:
    """Log in to all hosts without the operator's key. Returns the report, and the hosts where no login works."""
    if not ClusterState(session.cluster.state_dir).operator_key.exists():
        return Report(run_id="", cluster=session.cluster.name, action=action), frozenset()
    from mesosctl.transport.ssh import WithoutOperatorKey

    report = session.log_in(action, WithoutOperatorKey(session.cluster))
    failures = {name: host.failure for name, host in report.hosts.items() if host.failure}
    return report, frozenset(name for name, failure in failures.items() if failure.cause in NO_WAY_IN)


def _preview(session: Session, action: str, keys: Keys) -> ExitCode:
    """Report what would change on the hosts with these keys."""
    session.use_keys(keys)
    return session.finish(apply(session, STEPS, action=action, yes=True, dry_run=True))


def _install(session: Session, action: str) -> Report:
    """Install the keys of the session on the hosts."""
    return session.execute(STEPS, APPLY, action=action, guarded=False)


def _whole(session: Session, what: str) -> None:
    if len(session.limit.hosts) != len(session.cluster.hosts):
        raise RefusedError(f"keys are {what} on all hosts at once", fix="leave out --limit")


def _failed(report: Report) -> str:
    return host_list([name for name, host in report.hosts.items() if host.failure], NAMES_SHOWN)
