"""Prints the warnings about the operator's SSH configuration at the end of any command."""

from __future__ import annotations

from mesosctl.transport.configuration import config_warnings


def print_ssh_config_warnings() -> None:
    if not (hosts_by_warning := config_warnings.take_all()):
        return
    # This import is deferred because most commands have no warning, and start faster without it.
    from mesosctl.cli.screen import echo

    for warning, hosts in hosts_by_warning.items():
        echo(f"warning: {warning.replace('{hosts}', ','.join(sorted(hosts)))}", wrap=True, err=True)
