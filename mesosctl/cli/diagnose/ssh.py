"""The command `mesosctl ssh`, which starts OpenSSH with the inventory's connection settings and trusted host keys.

The command reuses the ssh command line that mesosctl generates for Ansible. The mesosctl process is then replaced with
ssh.
"""

import os
import shutil
import sys
from pathlib import Path

import click

from mesosctl.cli.common import complete_host, inventory_only_option
from mesosctl.cli.user_command import WithUserCommand
from mesosctl.errors import UsageError
lazy from mesosctl.ansible.inventory import AnsibleInventory
lazy from mesosctl.inventory import load


@click.command(
    cls=WithUserCommand,
    short_help="Log in to a host of the cluster, or run a command there.",
    context_settings={"ignore_unknown_options": True},
)
@click.argument("host", shell_complete=complete_host)
@click.argument("command", nargs=-1, type=click.UNPROCESSED)
@inventory_only_option
def ssh(host: str, command: tuple[str, ...], inventory: Path) -> None:
    """Log in to a host of the cluster, or run a command there.

    The command uses the SSH user, key and bastions of the inventory, and accepts only host keys that mesosctl trusts.
    It exits with the exit code of COMMAND. To run a command on several hosts, use `mesosctl exec`.

    You can add any option of OpenSSH after HOST, except -i. The last example forwards Marathon's port. If you need such
    a tunnel to reach the web UIs, `mesosctl status` prints the whole command.

    \b
    Examples:
      mesosctl ssh m1
      mesosctl ssh a1 uptime
      mesosctl ssh m1 -N -L 8080:10.0.0.11:8080
    """
    if not shutil.which("ssh"):
        raise UsageError("ssh is not installed on this machine", fix="install OpenSSH's client")
    cluster = load.load_inventory(inventory, require_secrets=False)
    if not cluster.has_host(host):
        raise UsageError(f"the inventory has no host {host}", fix=f"known: {', '.join(h.name for h in cluster.hosts)}")

    ansible = AnsibleInventory(cluster)
    ansible.write_known_hosts()
    command_line = ansible.ssh_command(cluster.host(host), *command)
    sys.stdout.flush()
    os.execvp(command_line[0], command_line)
