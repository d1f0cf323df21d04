"""The commands `mesosctl bundle create`, `show` and `verify`.

The package `distribution.offline` builds and reads bundles. This module only parses the options and prints the results.
"""

import platform
import time
from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import click
lazy import msgspec

from mesosctl.apps.definitions.variables import Variables
from mesosctl.cli.common import RunOptions, dry_run_option, inventory_option, output_option, var_option, yes_option
from mesosctl.cli.output.progress_line import ProgressLine
from mesosctl.cli.perform import perform_locally
from mesosctl.cli.screen import echo, render
from mesosctl.cli.session import Session, load_and_print_warnings
from mesosctl.cli.view import View
from mesosctl.distribution.offline import contents, requirements
from mesosctl.distribution.offline.contents import BundledFile, OfflineBundle, TargetSystem
from mesosctl.distribution.offline.create import BundleMaker
from mesosctl.errors import ExitCode
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.operations.setup.create_bundle import BundleCreated, BundlePlan, CreateBundle, gather_host_systems
from mesosctl.support.text import plural


@click.group()
def bundle() -> None:
    """Pack all software into one file, for hosts without internet.

    Create the bundle on a machine with internet access. Then copy it to a machine that can reach the hosts, and pass it
    to `mesosctl bootstrap` there.

    \b
    Examples:
      mesosctl bundle create --output cluster.bundle.tar
      mesosctl bootstrap --bundle cluster.bundle.tar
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
    help="The hosts' operating system, such as debian:12 or rocky:9. By default, mesosctl connects to the hosts to "
    "find out. Repeatable.",
)
@click.option(
    "--arch",
    type=click.Choice(["x86_64", "aarch64"]),
    help="With --os, the hosts' CPU architecture. Default: that of this machine.",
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
    "--app",
    "apps",
    metavar="FILE",
    multiple=True,
    help="Add the Docker images that the apps, groups or pods in this file use. Repeatable.",
)
@var_option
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
    file_variables: Variables,
    dry_run: bool,
    yes: bool,
) -> ExitCode:
    """Download everything that the hosts need into one file.

    The bundle contains Mesos and Marathon, the tarballs that the inventory refers to, and Docker images. It also
    contains the packages of Docker, Java, ZooKeeper and Python with all their dependencies, which are downloaded from
    signed repositories.

    This machine needs apt to create a bundle for Debian or Ubuntu, and dnf and createrepo_c for the RHEL family. To
    include images, it needs a Docker engine.

    If the command is interrupted, run it again. It continues where it stopped.

    \b
    Example:
      mesosctl bundle create --os debian:12 --image nginx
    """
    cluster = resolve_cluster(load_and_print_warnings(inventory, require_secrets=False))
    requested_systems = [requirements.parse_system(name, arch or platform.machine()) for name in systems]

    progress = ProgressLine()
    operation = CreateBundle(
        cluster=cluster,
        file=file or cluster.bundle or Path(f"{cluster.name}.bundle.tar"),
        systems=requested_systems or _detect_host_systems(inventory),
        packages=packages,
        images=images,
        apps=apps,
        file_variables=file_variables,
        repo_files=repo_files,
        on_progress=partial(_show_download, progress),
    )

    with closing(progress):
        return perform_locally(operation, BundleView(progress, begun=time.monotonic()), yes=yes, dry_run=dry_run)


@dataclass
class BundleView(View[BundlePlan, BundleCreated]):
    """Shows what `bundle create` will download, and afterwards the size and checksum of the new bundle."""

    ticker: ProgressLine
    """The progress display, which must be erased before anything else is printed."""
    begun: float
    """When the command started, by `time.monotonic`."""

    def show_plan(self, plan: BundlePlan, *, dry_run: bool) -> None:
        self.ticker.close()
        for line in _describe_planned_bundle(plan.maker):
            echo(line)
        if dry_run:
            echo(f"{plan.file} would be written")

    def show_outcome(self, plan: BundlePlan, outcome: BundleCreated) -> None:
        self.ticker.close()
        files, seconds = plural(len(outcome.bundle.manifest.files), "file"), time.monotonic() - self.begun
        echo(f"\n{plan.file}: {outcome.bundle.size / 1e6:.0f} MB, {files}, in {seconds:.0f} s")
        echo(f"SHA-256 {outcome.sha256}")
        echo(
            f"\nNext: take it to the control machine, and run: mesosctl bootstrap --bundle {plan.file.name}", wrap=True
        )


@bundle.command()
@click.argument("file", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@click.option("--files", is_flag=True, help="List every file.")
@output_option
def show(file: Path, files: bool, output: str) -> ExitCode:
    """Show what a bundle contains.

    \b
    Example:
      mesosctl bundle show cluster.bundle.tar
    """
    render(contents.read(file), output, text=partial(_print_bundle, files=files), document=_make_document)
    return ExitCode.OK


def _print_bundle(offline_bundle: OfflineBundle, *, files: bool) -> None:
    for line in _describe_bundle(offline_bundle):
        echo(line)
    if files:
        for name, entry in sorted(offline_bundle.manifest.files.items()):
            echo(f"{entry.sha256}  {entry.size:>11}  {name}")


@bundle.command()
@click.argument("file", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@output_option
def verify(file: Path, output: str) -> ExitCode:
    """Check that a bundle is not damaged.

    The command compares each part of FILE with its SHA-256 checksum, and exits with 4 if the file is damaged.
    `bootstrap --bundle` makes the same check.

    \b
    Example:
      mesosctl bundle verify cluster.bundle.tar
    """
    offline_bundle = contents.read(file)
    offline_bundle.verify()
    files, size = len(offline_bundle.manifest.files), offline_bundle.size
    render(
        file,
        output,
        text=lambda file: echo(f"{file} is complete: {plural(files, 'file')}, {size / 1e6:.0f} MB"),
        document=lambda file: {"result": "ok", "file": str(file), "size": size, "file_count": files},
    )
    return ExitCode.OK


def _show_download(line: ProgressLine, what: str, received: int, total: int) -> None:
    """Show how many bytes of a part of the bundle have arrived. `total` is 0 if the size is unknown."""
    line.show(what, f"{max(received, 0) / 1e6:.0f} of {total / 1e6:.0f} MB" if total else "")


def _detect_host_systems(inventory: Path) -> list[TargetSystem]:
    """Connect to the inventory's hosts and return their operating systems.

    Raises MesosctlError if a host does not answer.
    """
    session = Session(inventory, RunOptions())
    # Another operator may have changed the cluster from another machine. If this machine's information looks
    # incomplete, fetch such changes from the cluster first.
    session.catch_up(only_if_behind=True)
    return gather_host_systems(session.context)


def _describe_planned_bundle(maker: BundleMaker) -> Iterator[str]:
    """Yield lines that list the packages, tarballs and images that a new bundle will contain.

    `maker` is the object that will download these files. It has already determined which files are needed.
    """
    yield f"A bundle for {maker.cluster.name} ({plural(len(maker.cluster.hosts), 'host')}):"
    for system in maker.systems:
        downloads = maker.downloads[system.folder]
        size = sum(download.size for download in downloads)
        yield f"  {system.name}: {plural(len(downloads), 'package')} to download, {size / 1e6:.0f} MB"
        yield from _format_component_packages(system)
    for tarball in maker.list_tarballs():
        yield f"  {tarball.title}"
    for name in maker.images:
        yield f"  image {name}"


def _format_component_packages(system: TargetSystem) -> Iterator[str]:
    """Yield a line for each component, such as ZooKeeper or Docker, with the packages that it needs on this OS."""
    for title, names in system.components.items():
        yield f"    {title}: {', '.join(names)}"


def _describe_bundle(offline_bundle: OfflineBundle) -> Iterator[str]:
    """Yield lines that list what a bundle contains, with sizes: packages, builds of Mesos, tarballs and images."""
    manifest = offline_bundle.manifest
    size = f"{offline_bundle.size / 1e6:.0f} MB"
    yield f"{offline_bundle.path}: {size}, made for {manifest.cluster} on {manifest.created}"

    for system in manifest.systems:
        files = [file for name, file in manifest.files.items() if name.startswith(f"{system.folder}/")]
        # Subtract 1 for the package index, which is in the same folder as the packages.
        yield f"  {system.name}: {plural(len(files) - 1, 'package')}, {_format_total_size(files)}"
        yield from _format_component_packages(system)

    for runtime in manifest.runtimes:
        python = f"{runtime.python[0]}.{runtime.python[1]}"
        size = _format_total_size([manifest.files[runtime.file]])
        yield f"  Mesos and Marathon of mesosctl {runtime.version} for Python {python}, {size}"
    for name, file in manifest.files.items():
        if name.startswith("tarballs/"):
            yield f"  tarball {name.partition('/')[2]}, {_format_total_size([file])}"
    for image in manifest.images:
        yield f"  image {image.name}, {_format_total_size([manifest.files[image.file]])}"


def _format_total_size(files: Sequence[BundledFile]) -> str:
    return f"{sum(file.size for file in files) / 1e6:.0f} MB"


def _make_document(offline_bundle: OfflineBundle) -> dict[str, object]:
    """Return the JSON or YAML output of `bundle show`: the file's name and size, and the fields of its manifest."""
    return {
        "file": str(offline_bundle.path),
        "size": offline_bundle.size,
        **msgspec.to_builtins(offline_bundle.manifest),
    }
