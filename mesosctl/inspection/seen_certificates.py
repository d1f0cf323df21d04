"""Finds out when the cluster's certificates expire, for commands such as `exec` and `logs`.

Most commands learn that while they gather the facts about each host, but these gather none. The expiry dates are
recorded in `certificate_ends`, so that these commands too can warn about certificates that expire soon.
"""

from contextlib import suppress

from mesosctl.engine.probe import ask_one
from mesosctl.engine.run import Run
from mesosctl.facts.answer import PrintedValues
from mesosctl.tasks.monitoring import certificate_expiry
from mesosctl.transport import TransportError
from mesosctl.transport.http import certificate_ends

ANSWER_TIMEOUT = 10.0
"""How long to wait for the host's answer."""


def record_certificate_expiry(run: Run) -> None:
    """Ask one of the run's hosts when its certificates expire, unless the command already knows some expiry dates.

    One host is enough, because `bootstrap` renews all certificates together.
    """
    script = certificate_expiry.build_certificate_query(run.cluster)
    hosts = [host for host in run.alive if host.roles]
    if not script or not hosts:
        return
    if certificate_ends.get_recorded_expiries() or run.report.interrupted:
        return

    # The command itself has succeeded, and must not fail because of this extra question.
    with suppress(TransportError):
        host = hosts[0]
        answer = ask_one(run, host, script, PrintedValues, timeout=ANSWER_TIMEOUT)
        expiries = certificate_expiry.parse_certificate_answers(answer.all("certificates"))
        certificate_ends.record_expiries(host.name, expiries)
