"""Shows the SSH host keys that servers present, and asks the operator whether to trust them.

A `TrustPlan` has a decision for each server, such as to store its new key or to distrust its changed key. `show_keys`
prints these decisions, with a prominent warning for each suspicious key. `confirm_keys` asks the question.
"""

from collections.abc import Iterator, Sequence

import click

from mesosctl.cli import questions
from mesosctl.cli.common import print_table
from mesosctl.cli.layout import GAP
from mesosctl.cli.screen import echo, get_line_width, wrap_message
from mesosctl.model.changed_host_keys import format_replace_command
from mesosctl.operations.access.host_trust import KeyDecision, KeyVerdict, TrustPlan
from mesosctl.support.text import host_ranges
from mesosctl.transport.host_key_scan import HostKeyScan

FINGERPRINT_COMMAND = "ssh-keygen -l -f /etc/ssh/ssh_host_{algorithm}_key.pub"
"""The command with which an operator can read the true fingerprint on a host's console."""


def show_keys(plan: TrustPlan) -> None:
    """Print a table of the servers' keys, followed by any problems and warnings."""
    rows = [("HOST", "ADDRESS", "TYPE", "FINGERPRINT", "STATE"), *map(_build_row, plan.decisions)]
    table_width = sum(max(map(len, column)) + len(GAP) for column in zip(*rows, strict=True))
    if table_width > get_line_width():
        # The terminal is too narrow, so keep only the essential columns.
        rows = [(host, state, fingerprint) for host, _, _, fingerprint, state in rows]
    print_table(rows)

    for decision in plan.decisions:
        if decision.server.problem:
            echo(f"\n{decision.server.problem}", wrap=True)
    for warning in _format_warnings(plan):
        echo(click.style(wrap_message(f"\n{warning}"), fg="red", bold=True))


def confirm_keys(plan: TrustPlan) -> None:
    """Ask the operator once whether the fingerprints of the new keys are correct. Raise RefusedError if they are not.

    Keys whose fingerprints the operator has already given with --expect need no confirmation.
    """
    # Fail with this advice if nobody is at the terminal to answer.
    questions.require_operator("compare them, then use --yes")
    keys = [decision.server.key for decision in plan.unconfirmed if decision.server.key]
    commands = dict.fromkeys(FINGERPRINT_COMMAND.format(algorithm=_get_algorithm(key.type)) for key in keys)
    instructions = "\n  ".join(["\nOn its console, a host prints its fingerprint with:", *commands])
    question = f"Are these {len(keys)} fingerprints correct?" if len(keys) > 1 else "Is this fingerprint correct?"
    declined = "no further key was stored" if plan.follows_stored_keys else "no key was stored"
    questions.confirm(question, preface=instructions, declined=declined)


def _get_algorithm(key_type: str) -> str:
    """Return the algorithm as it appears in the name of sshd's key file, such as `ecdsa` for ecdsa-sha2-nistp256."""
    return key_type.removeprefix("ssh-").partition("-")[0]


def _build_row(decision: KeyDecision) -> tuple[str, ...]:
    server = decision.server
    key = (server.key.type, server.key.fingerprint) if server.key else ("-", "-")
    return server.host, f"{server.address}:{server.port}", *key, str(server.state)


def _format_warnings(plan: TrustPlan) -> Iterator[str]:
    """Yield the warnings about suspicious keys. There are three kinds:

    - `UNEXPECTED`: the key does not have the fingerprint that was given with --expect. Each key gets its own warning.
    - `REPLACED`: the key differs from the stored key, and the operator has allowed mesosctl to store the new key. All
      such keys share one warning.
    - `CHANGED`: the key differs from the stored key, and will not be trusted. All such keys share one warning.
    """
    for server in plan.servers_with(KeyVerdict.UNEXPECTED):
        yield (
            f"THE KEY OF {server.host} IS NOT THE EXPECTED ONE. Another machine may be answering in its place. "
            "It is NOT trusted."
        )
    if replaced := plan.servers_with(KeyVerdict.REPLACED):
        yield _describe_changed_keys(replaced, "replaced.")
    if changed := plan.servers_with(KeyVerdict.CHANGED):
        yield "\n".join([_describe_changed_keys(changed, "NOT trusted."), *_explain_how_to_trust(changed)])


def _describe_changed_keys(servers: Sequence[HostKeyScan], ending: str) -> str:
    """Return the warning that these servers' keys have changed. `ending` completes the sentence "The new key is …"."""
    if len(servers) > 1:
        names = ", ".join(host_ranges([server.host for server in servers]))
        return (
            f"THE KEYS OF {names} HAVE CHANGED. `mesosctl hosts list` shows the stored ones.\n"
            f"Someone may be intercepting the connections, or the hosts were reinstalled. The new keys are {ending}"
        )
    stored = ", ".join(f"{key.type} {key.fingerprint} ({key.source})" for key in servers[0].stored)
    return (
        f"THE KEY OF {servers[0].host} HAS CHANGED. Stored: {stored}.\n"
        f"Someone may be intercepting the connection, or the host was reinstalled. The new key is {ending}"
    )


def _explain_how_to_trust(servers: Sequence[HostKeyScan]) -> Iterator[str]:
    """Yield instructions for trusting the new keys.

    A server is `pinned` if the inventory file lists its key. The operator must then edit the inventory instead of
    running a command.
    """
    condition = "If the fingerprints are right" if len(servers) > 1 else "If the fingerprint is right"
    if not_pinned := [server.host for server in servers if not server.pinned]:
        yield f"{condition}, run: {format_replace_command(not_pinned)}"
    if pinned := [server.host for server in servers if server.pinned]:
        yield f"{condition}, correct host_keys of {', '.join(host_ranges(pinned))} in the inventory."
