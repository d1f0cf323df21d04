"""Lets a command that has gathered no facts, such as `exec` or `logs`, warn of certificates that expire soon."""

from __future__ import annotations

from contextlib import suppress

from mesosctl.engine.probe import ask_one
from mesosctl.engine.run import Run
from mesosctl.facts.answer import PrintedValues
from mesosctl.tasks.monitoring import certificate_expiry
from mesosctl.transport import TransportError, certificate_ends

SECONDS = 10.0


def look_at_certificates(run: Run) -> None:
    """Ask one of the run's hosts, unless the command has seen certificates. `bootstrap` renews them all together."""
    question = certificate_expiry.question(run.cluster)
    hosts = [host for host in run.alive if host.roles]
    if not (question and hosts) or certificate_ends.seen() or run.report.interrupted:
        return

    with suppress(TransportError):  # the command itself has succeeded
        answer = ask_one(run, hosts[0], question, PrintedValues, timeout=SECONDS)
        certificate_ends.note(hosts[0].name, certificate_expiry.read(answer.all("certificates")))
