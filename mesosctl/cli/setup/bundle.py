"""`mesosctl bundle`: makes and shows the files from which hosts without internet are installed.

The JSON document of `show`: the bundle's manifest, whose fields are those of `BundleManifest`, and `file` and `size`.
"""

from __future__ import annotations

import hashlib
import platform
import shutil
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from mesosctl.cli.common import (
    RunOptions,
    agree,
    dry_run_option,
    inventory_option,
    output_option,
    print_document,
    yes_option,
)
from mesosctl.cli.output.display import lively
from mesosctl.errors import ExitCode, MesosctlError, RefusedError
from mesosctl.support.text import plural

if TYPE_CHECKING:
    from mesosctl.distribution.offline.contents import BundledFile, OfflineBundle, TargetSystem
    from mesosctl.distribution.offline.create import BundleMaker


@click.group()
def bundle() -> None:
    """Pack everything that hosts without internet need into one file.

    `create` runs on a machine with internet, and `mesosctl bootstrap --bundle FILE` where the hosts can be reached.
    """


@bundle.command()
@inventory_option
@click.option(
    "-o",
    "--output",
    "file",
    metavar="FILE",
    type=click.Path(dir_okay=False, path_type=Path),
    help="The file to write. Default: the inventory's `bundle`, or CLUSTER.bundle.tar.",
)
@click.option(
    "--os",
    "systems",
    metavar="NAME:RELEASE",
    multiple=True,
    help="Operating system of the hosts, such as debian:12 or rocky:9. Default: ask the hosts. Repeatable.",
)
@click.option(
    "--arch",
    type=click.Choice(["x86_64", "aarch64"]),
    help="Architecture of the hosts, with --os. Default: that of this machine.",
)
@click.option(
    "--repo",
    "repo_files",
    metavar="FILE",
    multiple=True,
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="For the RHEL family: a .repo file with the distribution's repositories. Repeatable.",
)
@click.option(
    "--package",
    "packages",
    metavar="NAME",
    multiple=True,
    help="Add a package that the hosts must upgrade along with the others. Repeatable.",
)
@click.option("--image", "images", metavar="NAME", multiple=True, help="Add a Docker image. Repeatable.")
@click.option(
    "--app", "apps", metavar="FILE", multiple=True, help="Add the images of an app, group or pod. Repeatable."
)
@dry_run_option
@yes_option
def create(
    inventory: Path,
    file: Path | None,
    systems: tuple[str, ...],
    arch: str | None,
    repo_files: tuple[Path, ...],
    packages: tuple[str, ...],
    images: tuple[str, ...],
    apps: tuple[str, ...],
    dry_run: bool,
    yes: bool,
) -> ExitCode:
    """Fetch everything that an inventory's hosts need, and write it to one file.

    These are the packages of Docker, Java, ZooKeeper and Python with all dependencies, from signed repositories; the
    tarballs that the inventory names; Mesos and Marathon; and Docker images. Needs apt for Debian and Ubuntu, dnf and
    createrepo_c for the RHEL family, and a Docker engine for images. If it is interrupted, run it again: it continues
    where it stopped.
    """
    from mesosctl.cli.session import load
    from mesosctl.distribution.offline import create as creation
    from mesosctl.distribution.offline import requirements

    cluster = load(inventory, require_secrets=False)
    named = [requirements.named(name, arch or platform.machine()) for name in systems]
    wanted = list({system.name: system for system in named or _ask_hosts(inventory)}.values())
    requirements.refuse(cluster, wanted)
    path = file or cluster.bundle or Path(f"{cluster.name}.bundle.tar")
    if not path.absolute().parent.is_dir():
        raise RefusedError("the folder does not exist", where=str(path.parent), fix="create it, or choose another file")
    parts = path.with_name(f"{path.name}.parts")
    wanted = [requirements.complete(cluster, target, packages) for target in wanted]
    begun = time.monotonic()
    ticker = Ticker()
    try:
        with tempfile.TemporaryDirectory() if dry_run else nullcontext(str(parts)) as folder:
            maker = creation.BundleMaker(
                cluster=cluster,
                systems=wanted,
                images=[*images, *_images_of(apps)],
                folder=Path(folder),
                repo_files=repo_files,
            )
            maker.prepare(ticker)
        ticker.end()
        for line in _plan(maker):
            click.echo(line)
        if dry_run:
            click.echo(f"{path} would be written")
            return ExitCode.CHANGES_PENDING
        agree(f"Fetch this and write {path}?", yes)
        made = creation.make(maker, path, ticker)
    except OSError as error:
        raise MesosctlError(f"cannot be used: {error.strerror}", where=str(error.filename or parts)) from None
    finally:
        ticker.end()
    shutil.rmtree(parts)
    with path.open("rb") as content:
        digest = hashlib.file_digest(content, "sha256").hexdigest()
    files = plural(len(made.manifest.files), "file")
    click.echo(f"\n{path}: {made.size / 1e6:.0f} MB, {files}, in {time.monotonic() - begun:.0f} s\nSHA-256 {digest}")
    click.echo(f"\nNext: take it to the control machine, and run: mesosctl bootstrap --bundle {path.name}")
    return ExitCode.OK


@bundle.command()
@click.argument("file", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@click.option("--files", is_flag=True, help="List every file.")
@output_option
def show(file: Path, files: bool, output: str) -> ExitCode:
    """Show what the bundle FILE contains."""
    from mesosctl.distribution.offline import contents

    offline_bundle = contents.read(file)
    if output != "text":
        print_document(_document(offline_bundle), output)
        return ExitCode.OK
    for line in _lines(offline_bundle):
        click.echo(line)
    if files:
        for name, entry in sorted(offline_bundle.manifest.files.items()):
            click.echo(f"{entry.sha256}  {entry.size:>11}  {name}")
    return ExitCode.OK


@bundle.command()
@click.argument("file", type=click.Path(exists=True, dir_okay=False, path_type=Path))
def verify(file: Path) -> ExitCode:
    """Compare all parts of the bundle FILE with their SHA-256 sums.

    `bootstrap --bundle` does this, too. Exits with 4 if the file is damaged.
    """
    from mesosctl.distribution.offline import contents

    offline_bundle = contents.read(file)
    offline_bundle.verify()
    click.echo(
        f"{file} is complete: {plural(len(offline_bundle.manifest.files), 'file')}, {offline_bundle.size / 1e6:.0f} MB"
    )
    return ExitCode.OK


class Ticker:
    """Says what is being fetched: one line that changes on a terminal, a line for each part elsewhere."""

    def __init__(self) -> None:
        self._lively = lively(sys.stderr)
        self._last = ""

    def __call__(self, what: str, arrived: int, total: int) -> None:
        if self._lively:
            size = f": {max(arrived, 0) / 1e6:.0f} of {total / 1e6:.0f} MB" if total else ""
            click.echo(f"\r\033[K{what}{size} …", nl=False, err=True)
        elif what != self._last:
            click.echo(f"{what}{f' ({total / 1e6:.0f} MB)' if total else ''} …", err=True)
        self._last = what

    def end(self) -> None:
        if self._lively and self._last:
            click.echo("\r\033[K", nl=False, err=True)
        self._last = ""


def _ask_hosts(inventory: Path) -> list[TargetSystem]:
    """The systems of the inventory's hosts. Raises MesosctlError if one does not answer."""
    from mesosctl.cli.session import Session
    from mesosctl.distribution.offline import requirements

    session = Session(inventory, RunOptions())
    with session.run("bundle create") as run:
        run.gather()
    if run.report.interrupted:
        raise KeyboardInterrupt
    for host in run.report.hosts.values():
        if host.failure:
            raise MesosctlError(
                f"its operating system is unknown: {host.failure.message}",
                where=host.host,
                fix="specify the hosts' system instead, for example: --os debian:12",
            )
    return [requirements.of_host(facts) for facts in run.facts.values()]


def _images_of(sources: Sequence[str]) -> Iterator[str]:
    """The Docker images in definitions of apps, groups and pods."""
    from mesosctl.definitions.files import read

    for source in sources:
        for definition in read(source):
            yield from _find_images(definition.body)


def _find_images(value: Any) -> Iterator[str]:
    """Images of apps (`container.docker.image`) and of pods (`containers[].image.id`), wherever they are."""
    if isinstance(value, list):
        for item in value:
            yield from _find_images(item)
    elif isinstance(value, dict):
        docker, image = value.get("docker"), value.get("image")
        if isinstance(docker, dict) and isinstance(docker.get("image"), str):
            yield docker["image"]
        if isinstance(image, dict) and image.get("kind") == "DOCKER":
            yield str(image.get("id"))
        for item in value.values():
            yield from _find_images(item)


def _plan(maker: BundleMaker) -> Iterator[str]:
    yield f"A bundle for {maker.cluster.name} ({plural(len(maker.cluster.hosts), 'host')}):"
    for system in maker.systems:
        needed = maker.downloads[system.folder]
        size = sum(download.size for download in needed)
        yield f"  {system.name}: {plural(len(needed), 'package')} to download, {size / 1e6:.0f} MB"
        yield from _components(system)
    for tarball in maker.tarballs():
        yield f"  {tarball.title}"
    for name in maker.images:
        yield f"  image {name}"


def _components(system: TargetSystem) -> Iterator[str]:
    for title, names in system.components.items():
        yield f"    {title}: {', '.join(names)}"


def _lines(offline_bundle: OfflineBundle) -> Iterator[str]:
    manifest = offline_bundle.manifest
    size = f"{offline_bundle.size / 1e6:.0f} MB"
    yield f"{offline_bundle.path}: {size}, made for {manifest.cluster} on {manifest.created}"
    for system in manifest.systems:
        files = [file for name, file in manifest.files.items() if name.startswith(f"{system.folder}/")]
        yield f"  {system.name}: {plural(len(files) - 1, 'package')}, {_size(files)}"
        yield from _components(system)
    for runtime in manifest.runtimes:
        python, size = f"{runtime.python[0]}.{runtime.python[1]}", _size([manifest.files[runtime.file]])
        yield f"  Mesos and Marathon of mesosctl {runtime.version} for Python {python}, {size}"
    for name, file in manifest.files.items():
        if name.startswith("tarballs/"):
            yield f"  tarball {name.partition('/')[2]}, {_size([file])}"
    for image in manifest.images:
        yield f"  image {image.name}, {_size([manifest.files[image.file]])}"


def _size(files: Sequence[BundledFile]) -> str:
    return f"{sum(file.size for file in files) / 1e6:.0f} MB"


def _document(offline_bundle: OfflineBundle) -> dict[str, object]:
    import msgspec

    return {
        "file": str(offline_bundle.path),
        "size": offline_bundle.size,
        **msgspec.to_builtins(offline_bundle.manifest),
    }
