"""The command group `mesosctl lab`, which manages throw-away hosts on the local machine.

A lab is a named set of Docker containers with systemd and sshd. Users can try mesosctl on these hosts, and rehearse
failures such as a power cut or a network partition. The package `mesosctl.lab` does the work, and is imported here as
`labs`. This module parses the options and prints the results.
"""

import os
import shutil
import sys
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from mesosctl import lab as labs
from mesosctl.cli.common import dry_run_option, output_option
from mesosctl.cli.output.progress_line import ProgressLine
from mesosctl.cli.screen import echo, render, show_would_change
from mesosctl.cli.user_command import WithUserCommand
from mesosctl.errors import ExitCode, UsageError
from mesosctl.lab.state import Progress
from mesosctl.support.text import plural

name_option = click.option("--name", default="lab", show_default=True, metavar="NAME", help="Name of the lab.")


class _LabGroup(click.Group):
    """A click group whose help lists the two essential commands, `up` and `down`, first and in a separate section."""

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        basic = ("up", "down")
        others = [name for name in self.list_commands(ctx) if name not in basic]
        width = max(map(len, self.commands))
        for title, names in (("Commands", basic), ("Inspect the hosts and simulate failures", others)):
            with formatter.section(title):
                rows = [(name.ljust(width), self.commands[name].get_short_help_str(limit=80)) for name in names]
                formatter.write_dl(rows)


@click.group(cls=_LabGroup)
def lab() -> None:
    """Create disposable test hosts on this machine.

    A lab is a set of containers that behave like servers: each has its own systemd, sshd, address and host name. Use it
    to try an installation before you touch real hosts.

    Labs need root and a Docker engine on this machine. If no engine is running, mesosctl starts one, and stops it when
    you remove the last lab.

    The lab's SSH key logs in to three accounts on each host: root, ops and opw. The user ops can use sudo without a
    password. The user opw needs the lab's password, which is in the file `password` next to the key.

    \b
    Examples:
      mesosctl lab up --hosts 3 --inventory inventory.yaml
      mesosctl lab down
    """


@lab.command()
@click.option("--hosts", default=5, show_default=True, metavar="N", help="Number of hosts.")
@name_option
@click.option(
    "--inventory",
    type=click.Path(dir_okay=False, path_type=Path),
    metavar="FILE",
    help="Write the inventory to this file instead of printing it.",
)
@click.option(
    "--baked/--plain",
    default=True,
    show_default=True,
    help="Create hosts with Docker, Java, ZooKeeper and other packages already installed, or hosts without them.",
)
@click.option(
    "--release",
    type=click.Choice([release.value for release in labs.Release]),
    default=labs.Release.BOOKWORM.value,
    show_default=True,
    help="Debian release of the hosts.",
)
@click.option(
    "--from",
    "image",
    metavar="IMAGE",
    help="Create the hosts from this Docker image, such as ubuntu:24.04. It must have apt or dnf, and is pulled if "
    "necessary.",
)
@output_option
@dry_run_option
def up(
    hosts: int,
    name: str,
    inventory: Path | None,
    baked: bool,
    release: str,
    image: str | None,
    output: str,
    dry_run: bool,
) -> ExitCode:
    """Create a lab, and print an inventory for its hosts.

    The first time that you use a Debian release or a --from image, mesosctl builds an image for the hosts. That takes a
    few minutes.

    \b
    Examples:
      mesosctl lab up --hosts 3 --inventory inventory.yaml
      mesosctl lab up --from ubuntu:24.04 --hosts 2
    """
    operating_system = labs.Release(release) if image is None else _parse_from_option(image, baked=baked)
    if inventory and not inventory.parent.is_dir():
        raise UsageError(
            f"the folder {inventory.parent} for --inventory does not exist", fix="create it, and run this again"
        )
    if dry_run:
        if _lab_exists(name):
            echo(f"the lab {name} already exists", err=True)
            return ExitCode.OK
        return show_would_change(f"create the lab {name} with {plural(hosts, 'host')}", output)

    # A "baked" image has Docker, Java and the other packages preinstalled.
    kind = labs.ImageKind.BAKED if baked else labs.ImageKind.PLAIN
    with _show_progress() as progress:
        new_lab = labs.up(name, hosts, kind, progress, operating_system)
    inventory_text = new_lab.read_inventory()
    if inventory:
        new_lab.copy_inventory(inventory)

    render(
        new_lab,
        output,
        text=partial(_show_new_lab, inventory),
        document=lambda new_lab: {**_build_lab_document(new_lab), "inventory": inventory_text},
    )
    return ExitCode.OK


def _parse_from_option(image: str, *, baked: bool) -> labs.UserImage:
    """Return the image that `--from` selects.

    Raises UsageError if `--release` or `--baked` is given too. Those options apply only to mesosctl's built-in Debian
    images.
    """
    source_of = click.get_current_context().get_parameter_source
    if source_of("release") is not ParameterSource.DEFAULT:
        raise UsageError("--from and --release both select the hosts' system", fix="leave one of them out")
    if baked and source_of("baked") is not ParameterSource.DEFAULT:
        raise UsageError("hosts from an image have no preinstalled packages", fix="leave out --baked")
    return labs.UserImage(image)


def _show_new_lab(inventory: Path | None, new_lab: labs.Lab) -> None:
    """Print the new lab's inventory, or the inventory's path if it was written to a file."""
    if inventory:
        names = ", ".join(host.name for host in new_lab.hosts)
        echo(f"up: {names}; the inventory is {inventory}")
    else:
        echo(new_lab.read_inventory(), nl=False)


@lab.command("list")
@output_option
def list_(output: str) -> None:
    """List the labs and their hosts."""
    render(
        labs.list_labs(), output, text=_show_labs, document=lambda existing: list(map(_build_lab_document, existing))
    )


def _show_labs(existing: Sequence[labs.Lab]) -> None:
    """Print a table with a row for each host of each lab.

    If a lab still exists but has no hosts, it gets one row that says "left over".
    """
    rows: list[tuple[str, ...]] = []
    for listed_lab in existing:
        for host in listed_lab.hosts:
            state = _describe_host_state(listed_lab, host)
            rows.append((listed_lab.name, host.name, host.address, listed_lab.image, listed_lab.release, state))
    for listed_lab in existing:
        if not listed_lab.hosts:
            rows.append((listed_lab.name, "-", "-", "-", "-", "left over: mesosctl lab down"))

    if not rows:
        echo("no labs", err=True)
        return

    min_release_width = 9
    release_width = max(min_release_width, *(len(listed_lab.release) for listed_lab in existing))
    for row in [("LAB", "HOST", "ADDRESS", "IMAGE", "RELEASE", "STATE"), *rows]:
        echo("{:<12} {:<5} {:<15} {:<6} {:<{width}} {}".format(*row, width=release_width))


@lab.command(cls=WithUserCommand, context_settings={"ignore_unknown_options": True})
@name_option
@click.argument("host", metavar="[USER@]HOST")
@click.argument("command", nargs=-1, type=click.UNPROCESSED)
def ssh(name: str, host: str, command: tuple[str, ...]) -> None:
    """Log in to a host of the lab, or run a command there.

    Exits with the exit code of the command.

    \b
    Examples:
      mesosctl lab ssh h1
      mesosctl lab ssh ops@h2 uptime
    """
    if not shutil.which("ssh"):
        raise UsageError("ssh is not installed on this machine", fix="apt-get install openssh-client")
    user, _, machine = host.rpartition("@")
    ssh_argv = labs.find(name).ssh_command(machine, *command, user=user or "root")
    sys.stdout.flush()
    os.execvp(ssh_argv[0], ssh_argv)


@lab.command()
@name_option
@click.argument("hosts", nargs=-1, required=True, metavar="HOST...")
@dry_run_option
def stop(name: str, hosts: tuple[str, ...], dry_run: bool) -> ExitCode:
    """Power hosts off without a shutdown, as in a power cut.

    \b
    Example:
      mesosctl lab stop h2 h3
    """
    if dry_run:
        return show_would_change(f"power off {_format_host_names(name, hosts)}")
    labs.find(name).cut_power(*hosts)
    echo(f"off: {', '.join(hosts)}")
    return ExitCode.OK


@lab.command()
@name_option
@click.argument("hosts", nargs=-1, required=True, metavar="HOST...")
@dry_run_option
def start(name: str, hosts: tuple[str, ...], dry_run: bool) -> ExitCode:
    """Power hosts on again, and wait until they accept SSH.

    \b
    Example:
      mesosctl lab start h2 h3
    """
    if dry_run:
        return show_would_change(f"power on {_format_host_names(name, hosts)}")
    labs.find(name).start(*hosts)
    echo(f"on: {', '.join(hosts)}")
    return ExitCode.OK


@lab.command()
@name_option
@click.argument("a")
@click.argument("b")
@dry_run_option
def partition(name: str, a: str, b: str, dry_run: bool) -> ExitCode:
    """Cut the network between two groups of hosts.

    A and B are each a host name, or several names separated by commas. The network stays cut, even after a reboot,
    until you run `mesosctl lab heal`.

    \b
    Example:
      mesosctl lab partition h1 h2,h3
    """
    if dry_run:
        return show_would_change(
            f"cut {_format_host_names(name, a.split(','))} from {_format_host_names(name, b.split(','))}"
        )
    labs.find(name).partition(a.split(","), b.split(","))
    echo(f"cut: {a} from {b}")
    return ExitCode.OK


@lab.command()
@name_option
@dry_run_option
def heal(name: str, dry_run: bool) -> ExitCode:
    """Reconnect all hosts after `mesosctl lab partition`."""
    if dry_run:
        # `cuts()` maps each host to the hosts that it cannot reach.
        if any(labs.find(name).cuts().values()):
            return show_would_change("reconnect all hosts")
        echo("no host is cut off")
        return ExitCode.OK
    labs.find(name).heal()
    echo("healed")
    return ExitCode.OK


@lab.command()
@name_option
@click.argument("image")
@click.argument("hosts", nargs=-1, metavar="[HOST...]")
@dry_run_option
def load(name: str, image: str, hosts: tuple[str, ...], dry_run: bool) -> ExitCode:
    """Copy a Docker image from this machine to the lab's hosts.

    The hosts can then run IMAGE without a registry. If you give no HOST, the image is copied to every host on which
    Docker is running.

    If you ask for nginx and this machine has no such image, mesosctl builds one from Debian's nginx package.

    \b
    Example:
      mesosctl lab load nginx
    """
    if dry_run:
        return show_would_change(
            f"load {image} on {_format_host_names(name, hosts) or 'all hosts with a running engine'}"
        )
    with _show_progress() as progress:
        loaded = labs.load(labs.find(name), image, hosts, progress)
    echo(f"loaded: {image} on {', '.join(host.name for host in loaded)}")
    return ExitCode.OK


@lab.command()
@name_option
@dry_run_option
def down(name: str, dry_run: bool) -> ExitCode:
    """Remove a lab and its hosts.

    This deletes everything that was created for the lab, even after a crash. Nothing else is touched.
    """
    if dry_run:
        if _lab_exists(name):
            return show_would_change(f"remove the lab {name} with all its hosts")
        echo(f"there is no lab {name}")
        return ExitCode.OK
    echo(f"removed the lab {name}" if labs.down(name) else f"there is no lab {name}")
    return ExitCode.OK


def _lab_exists(name: str) -> bool:
    return any(existing_lab.name == name for existing_lab in labs.list_labs())


def _format_host_names(lab_name: str, hosts: Sequence[str]) -> str:
    """Return the given hosts' names, joined by commas. `lab_name` is the name of their lab.

    Raises UsageError if the lab has no such host, so that a dry run fails as the real command would.
    """
    named_lab = labs.find(lab_name)
    return ", ".join(named_lab.host(host).name for host in hosts)


@contextmanager
def _show_progress() -> Iterator[Progress]:
    with closing(ProgressLine()) as line:
        yield lambda text: line.show(f"lab: {text}")


def _build_lab_document(shown_lab: labs.Lab) -> dict[str, Any]:
    """Return a lab and its hosts for the JSON or YAML output."""
    return {
        "name": shown_lab.name,
        "image": shown_lab.image,
        "release": shown_lab.release,
        "key": str(shown_lab.key),
        "hosts": [
            {
                "name": host.name,
                "address": host.address,
                "running": host.running,
                "cut_from": shown_lab.cuts().get(host.name, []),
            }
            for host in shown_lab.hosts
        ],
    }


def _describe_host_state(host_lab: labs.Lab, host: labs.LabHost) -> str:
    """Return whether a host is on or off. During a network partition, also list the hosts that it cannot reach."""
    cut_from = host_lab.cuts().get(host.name)
    return ("on" if host.running else "off") + (f", cut from {', '.join(cut_from)}" if cut_from else "")
