"""`mesosctl render`: all files of all hosts, without contacting one."""

from __future__ import annotations

import functools
import os
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

import click

from mesosctl.cli.common import dry_run_option, inventory_option, output_option, print_document, would
from mesosctl.errors import ExitCode, RefusedError, UsageError
from mesosctl.facts import assumed
from mesosctl.inventory.load import load_inventory
from mesosctl.model import Cluster
from mesosctl.tasks import rendered
from mesosctl.tasks.proxy import tools as proxy
from mesosctl.tasks.safety_checks.authority import has_secrets

COPIES = 100_000_000
"""Characters that all hosts' copies of a file may have together. A larger file is written once."""
SHARED = "_shared"
"""The folder for files that are written once. No host can have this name."""


@click.command(short_help="Write all files of all hosts into a folder, without contacting a host.")
@click.argument("directory", metavar="DIR", type=click.Path(path_type=Path, file_okay=False))
@inventory_option
@click.option(
    "--family", type=click.Choice(["debian", "redhat"]), default="debian", show_default=True, help="Hosts' OS."
)
@click.option("--force", is_flag=True, help="Write into a folder that is not empty.")
@dry_run_option
@output_option
def render(directory: Path, inventory: Path, family: str, force: bool, dry_run: bool, output: str) -> ExitCode:
    """Write all files of all hosts into a folder, without contacting a host.

    DIR/HOST holds the files laid out as on that host. A block that is added to a shared file is written next to it as
    FILE.block-NAME, a single line as FILE.setting-KEY. The files contain the inventory's secrets, so only you can read
    DIR. In a cluster of thousands of hosts, a file that names all of them and is the same on all would fill the disk:
    it is in DIR/_shared instead, laid out likewise.
    """
    cluster = load_inventory(inventory)
    facts = assumed(family)
    trees = rendered.all_files(cluster, facts)
    shared = _too_large_to_copy(trees)
    count = sum(len(files) for files in trees.values())
    if not dry_run or os.path.exists(directory):
        _prepare(directory, force)
    if dry_run:
        return would(f"write {count} files for {len(trees)} hosts to {directory}", output)

    _write_trees(directory, trees, shared)
    _warn(cluster)
    if output != "text":
        paths = {host: [file.path for file in files] for host, files in trees.items()}
        document = {"directory": str(directory), "family": family, "files": paths, "shared": list(shared)}
        print_document(document, output)
    else:
        click.echo(f"{count} files for {len(trees)} hosts were written to {directory}")
        if shared:
            click.echo(f"large files that are the same on all hosts are in {directory / SHARED}")
    return ExitCode.OK


def _write_trees(
    directory: Path, trees: Mapping[str, Sequence[rendered.Rendered]], shared: Mapping[str, rendered.Rendered]
) -> None:
    for host, files in trees.items():
        own = [file for file in files if shared.get(file.path) != file]
        _write(f"{directory}/{host}", own, gone=shared.keys() - {file.path for file in own})
    if shared or (directory / SHARED).is_dir():
        paths = {file.path for files in trees.values() for file in files}
        _write(f"{directory}/{SHARED}", shared.values(), gone=paths - shared.keys())


def _warn(cluster: Cluster) -> None:
    if cluster.secure and not has_secrets(cluster):
        click.echo(
            "warning: this machine has no certificates and passwords yet; the files contain placeholders", err=True
        )
    for warning in proxy.warnings(cluster):
        click.echo(f"warning: {warning}", err=True)


def _prepare(directory: Path, force: bool) -> None:
    """Create the folder. Raises RefusedError if it is not empty, UsageError if it cannot be created."""
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        occupied = any(directory.iterdir())
    except OSError as error:
        raise UsageError(f"cannot use {directory}: {error.strerror}", fix="use another folder") from error
    if occupied and not force:
        raise RefusedError(f"{directory} is not empty", fix="use another folder, or add --force")


def _too_large_to_copy(trees: Mapping[str, Sequence[rendered.Rendered]]) -> dict[str, rendered.Rendered]:
    """Files, by path, whose copies for all hosts would take more than COPIES.

    Such a file names every host, and every host has it: the copies grow with the square of the number of hosts.
    """
    least = COPIES // (len(trees) or 1)
    counts = Counter(file for files in trees.values() for file in files if len(file.content) > least)
    shared: dict[str, rendered.Rendered] = {}
    for file, count in counts.items():
        if count > 1 and len(file.content) * count > COPIES:
            shared.setdefault(file.path, file)
    return shared


def _write(root: str, files: Iterable[rendered.Rendered], gone: Iterable[str] = ()) -> None:
    """Write files into a folder, each whole. `gone` are paths that an earlier run may have left there."""
    path = root
    try:
        new = _make(root)
        made: set[str] = set()
        for file in files:
            path = f"{root}{file.path}"
            for folder in _above(file.path):
                if folder not in made:
                    _make(f"{root}{folder}")
                    made.add(folder)
            if new:
                _create(path, file)
            else:
                folder, _, name = path.rpartition("/")
                temporary = f"{folder}/.{name}.new"
                with suppress(FileNotFoundError):
                    os.unlink(temporary)
                _create(temporary, file)
                os.replace(temporary, path)
        for obsolete in () if new else gone:
            path = f"{root}{obsolete}"
            with suppress(FileNotFoundError, NotADirectoryError):
                os.unlink(path)
    except OSError as error:
        fix = "free some space, or use another folder"
        raise UsageError(f"cannot write {path}: {error.strerror}", fix=fix) from error


def _make(folder: str) -> bool:
    """Create a folder. Returns whether it is new."""
    try:
        os.mkdir(folder)
    except FileExistsError:
        return False
    return True


@functools.cache
def _above(path: str) -> tuple[str, ...]:
    """The parent folders of a path, the outermost first."""
    names = path.split("/")
    return tuple("/".join(names[:end]) for end in range(2, len(names)))


def _create(path: str, file: rendered.Rendered) -> None:
    """Make a file with its final mode from the beginning; nothing is left of one that cannot be written whole."""
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    try:
        os.fchmod(descriptor, int(file.mode, 8))
        left = memoryview(file.content.encode())
        while left:
            left = left[os.write(descriptor, left) :]
    except BaseException:
        os.unlink(path)
        raise
    finally:
        os.close(descriptor)
