"""Prints a warning at the end of any command if a TLS certificate that it has come across expires soon.

While a command runs, `transport/http/certificate_ends.py` records the expiry dates of the certificates that it sees.
"""

lazy from datetime import UTC, datetime

from mesosctl.transport.http import certificate_ends
lazy from mesosctl.cli import screen
lazy from mesosctl.support.expiry import INGRESS, INGRESS_FIX, find_expiring
lazy from mesosctl.support.text import host_list
lazy from mesosctl.transport.http import server_time

FIX = "`mesosctl status`, on a machine with the cluster's inventory, says how to renew it"


def warn_of_expiry(command: str | None) -> None:
    """Warn on standard error about each certificate that expires soon. `command` names the command that has just
    run.
    """
    if not (seen := certificate_ends.get_recorded_expiries()):
        return

    expiries = dict(sorted(seen.items()))
    now = datetime.fromtimestamp(server_time.now(), UTC)  # by the servers' clocks, as this machine's may be wrong
    for expiring in find_expiring(expiries, now):
        fix = "" if command == "status" else f"; {INGRESS_FIX if expiring.kind == INGRESS else FIX}"
        screen.echo(f"warning: {host_list(expiring.hosts, width=60)}: {expiring.message}{fix}", wrap=True, err=True)
