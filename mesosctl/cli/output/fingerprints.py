"""Shows the host keys that servers present, and asks whether they are the right ones."""

from __future__ import annotations

import click

from mesosctl.cli import questions
from mesosctl.cli.common import table
from mesosctl.cli.layout import GAP, fitted, width
from mesosctl.cli.screen import echo
from mesosctl.operations.access.host_trust import KeyDecision, KeyVerdict, TrustPlan

ON_THE_HOST = "ssh-keygen -l -f /etc/ssh/ssh_host_{algorithm}_key.pub"


def show(plan: TrustPlan) -> None:
    rows = [("HOST", "ADDRESS", "TYPE", "FINGERPRINT", "STATE"), *map(_row, plan.decisions)]
    if sum(max(map(len, column)) + len(GAP) for column in zip(*rows, strict=True)) > width():
        rows = [(host, state, fingerprint) for host, _, _, fingerprint, state in rows]
    table(rows)
    for decision in plan.decisions:
        if alarm := _alarm(decision):
            echo(click.style(fitted(f"\n{alarm}"), fg="red", bold=True))
        elif decision.server.problem:
            echo(fitted(f"\n{decision.server.problem}"))


def confirm(plan: TrustPlan) -> None:
    """Ask one question for all keys. Raises RefusedError if the answer is no."""
    questions.require_operator("compare them, then use --yes")
    keys = [decision.server.key for decision in plan.unconfirmed if decision.server.key]
    commands = dict.fromkeys(ON_THE_HOST.format(algorithm=_algorithm(key.type)) for key in keys)
    how = "\n  ".join(["\nOn its console, a host prints its fingerprint with:", *commands])
    question = f"Are these {len(keys)} fingerprints correct?" if len(keys) > 1 else "Is this fingerprint correct?"
    questions.confirm(question, preface=how, declined="no key was stored")


def _algorithm(key_type: str) -> str:
    """As in the name of sshd's key file: `ecdsa` for ecdsa-sha2-nistp256."""
    return key_type.removeprefix("ssh-").partition("-")[0]


def _row(decision: KeyDecision) -> tuple[str, ...]:
    server = decision.server
    key = (server.key.type, server.key.fingerprint) if server.key else ("-", "-")
    return server.host, f"{server.address}:{server.port}", *key, str(server.state)


def _alarm(decision: KeyDecision) -> str:
    server = decision.server
    if decision.verdict is KeyVerdict.UNEXPECTED:
        return (
            f"THE KEY OF {server.host} IS NOT THE EXPECTED ONE. Another machine may be answering in its place. "
            "It is NOT trusted."
        )
    if decision.verdict not in (KeyVerdict.CHANGED, KeyVerdict.REPLACED):
        return ""
    stored = ", ".join(f"{key.type} {key.fingerprint} ({key.source})" for key in server.stored)
    how_to_trust = f"If the fingerprint is right, run: mesosctl hosts trust --replace {server.host}"
    consequence = "is replaced." if decision.is_trusted else f"is NOT trusted.\n{how_to_trust}"
    return (
        f"THE KEY OF {server.host} HAS CHANGED. Stored: {stored}.\n"
        f"Someone may be intercepting the connection, or the host was reinstalled. The new key {consequence}"
    )
