"""Prints the warnings about the operator's SSH configuration at the end of any command."""

from mesosctl.transport.configuration import config_warnings
lazy from mesosctl.cli import screen


def print_ssh_config_warnings() -> None:
    for warning, hosts in config_warnings.take_all().items():
        screen.echo(f"warning: {warning.replace('{hosts}', ','.join(sorted(hosts)))}", wrap=True, err=True)
