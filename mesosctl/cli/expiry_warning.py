"""The warning with which every command ends if a certificate that it has seen expires soon."""

from __future__ import annotations

from mesosctl.transport import certificate_ends

FIX = "`mesosctl status`, on a machine with the cluster's inventory, says how to renew it"


def warn_of_expiry(command: str | None) -> None:
    if not (seen := certificate_ends.seen()):
        return
    # Most clusters' commands never get here, and start faster without these.
    from datetime import UTC, datetime

    from mesosctl.cli.screen import echo
    from mesosctl.support.expiry import ending_soon
    from mesosctl.support.text import host_list
    from mesosctl.transport import server_time

    fix = "" if command == "status" else f"; {FIX}"
    for ending in ending_soon(dict(sorted(seen.items())), datetime.fromtimestamp(server_time.now(), UTC)):
        echo(f"warning: {host_list(ending.hosts, 60)}: {ending.message}{fix}", wrap=True, err=True)
