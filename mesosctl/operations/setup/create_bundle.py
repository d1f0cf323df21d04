"""The operation behind `mesosctl bundle create`, which prepares an installation on hosts without internet.

The operation downloads the software that the cluster needs, and any further packages and Docker images. It writes
everything to one file, the "bundle". It runs on the operator's machine, and changes no host.
"""

import hashlib
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from mesosctl.apps.definitions.files import read
from mesosctl.apps.definitions.variables import PLACEHOLDER_START, Variables
from mesosctl.distribution.offline import requirements
from mesosctl.distribution.offline.contents import OfflineBundle, TargetSystem
from mesosctl.distribution.offline.create import BundleMaker, make_bundle
from mesosctl.errors import MesosctlError, RefusedError, UsageError
from mesosctl.model import Cluster
from mesosctl.operations.base import Outcome, Plan
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.local import LocalOperation
from mesosctl.shared.trees import delete_tree


@dataclass(frozen=True, slots=True, kw_only=True)
class BundlePlan(Plan):
    file: Path
    maker: BundleMaker


@dataclass(frozen=True, slots=True, kw_only=True)
class BundleCreated(Outcome):
    bundle: OfflineBundle
    sha256: str


@dataclass(kw_only=True)
class CreateBundle(LocalOperation[BundlePlan, BundleCreated]):
    """Downloads the software for the operating systems in `systems`, and writes the bundle to `file`."""

    cluster: Cluster
    file: Path
    systems: Sequence[TargetSystem]
    packages: Sequence[str]
    images: Sequence[str]
    apps: Sequence[str]
    """The paths of files with app definitions. The Docker images of these apps are added to the bundle."""
    file_variables: Variables = field(default_factory=dict)
    repo_files: Sequence[Path]
    """The .repo files that define the distribution's package repositories. Only dnf needs them."""
    on_progress: Callable[[str, int, int], None]
    """A callback for the progress. It gets what is being fetched, the bytes received, and the expected total."""
    _parts: Path = field(init=False)
    """The folder for the downloads. `scope` sets it."""

    @contextmanager
    def scope(self, *, dry_run: bool) -> Iterator[None]:
        """Provide the folder for the downloads while the operation runs.

        A dry run uses a temporary folder. A real run uses `FILE.parts`. That folder survives a failure, so that the
        next run need not download everything again.
        """
        lasting_folder = f"{self.file}.parts"
        try:
            with tempfile.TemporaryDirectory() if dry_run else nullcontext(lasting_folder) as folder:
                self._parts = Path(folder)
                yield
        except OSError as error:
            raise MesosctlError(
                f"cannot be used: {error.strerror}", where=str(error.filename or lasting_folder)
            ) from None

    def plan(self) -> BundlePlan:
        """Check the request, and work out what has to be downloaded."""
        # A system may be listed more than once.
        systems = list({system.name: system for system in self.systems}.values())
        requirements.check_bundle_possible(self.cluster, systems)
        if not self.file.absolute().parent.is_dir():
            fix = "create it, or choose another file"
            raise RefusedError("the folder does not exist", where=str(self.file.parent), fix=fix)

        maker = BundleMaker(
            cluster=self.cluster,
            systems=[requirements.add_required_packages(self.cluster, system, self.packages) for system in systems],
            images=[*self.images, *_read_images(self.apps, self.file_variables)],
            folder=self._parts,
            repo_files=self.repo_files,
        )
        maker.prepare(self.on_progress)
        return BundlePlan(question=f"Fetch this and write {self.file}?", file=self.file, maker=maker)

    def apply(self, plan: BundlePlan) -> BundleCreated:
        bundle = make_bundle(plan.maker, self.file, self.on_progress)
        delete_tree(self._parts)
        with self.file.open("rb") as content:
            return BundleCreated(bundle=bundle, sha256=hashlib.file_digest(content, "sha256").hexdigest())


def gather_host_systems(context: ClusterReader) -> list[TargetSystem]:
    """Ask the hosts for their operating systems. Raises MesosctlError if a host does not answer."""
    with replace(context, action="bundle create").open_run() as run:
        run.gather()
    for host in run.report.hosts.values():
        if host.failure:
            raise MesosctlError(
                f"its operating system is unknown: {host.failure.message}",
                where=host.host,
                fix="specify the hosts' system instead, for example: --os debian:12",
            )
    return [requirements.detect_system(facts) for facts in run.facts.values()]


def _read_images(sources: Sequence[str], variables: Variables) -> Iterator[str]:
    """Yield the Docker images that the apps, groups and pods in these files use."""
    for source in sources:
        for definition in read(source, variables):
            for image in _find_images(definition.body):
                if PLACEHOLDER_START in image:
                    raise UsageError(f"the image {image} has a variable", where=source, fix="pass --var NAME=VALUE")
                yield image


def _find_images(value: Any) -> Iterator[str]:
    """Yield the images of apps (`container.docker.image`) and of pods (`containers[].image.id`), at any depth."""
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
