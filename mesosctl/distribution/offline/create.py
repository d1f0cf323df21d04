"""Creates an offline bundle, for `mesosctl bundle create`.

`BundleMaker` works out what is needed, and downloads it into a working folder. `make_bundle` then writes the file. The
downloads stay in the working folder until the bundle is written, so that an interrupted run can resume.
"""

import time
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path

from mesosctl import __version__
from mesosctl.distribution import bundled, tarball
from mesosctl.distribution.offline import images, requirements
from mesosctl.distribution.offline.apt import AptRoot
from mesosctl.distribution.offline.contents import (
    FORMATS,
    BundledImage,
    BundledRuntime,
    BundleManifest,
    OfflineBundle,
    TargetSystem,
    write,
)
from mesosctl.distribution.offline.dnf import DnfRoot
from mesosctl.distribution.offline.root import ARCHITECTURES, Download, PackageRoot
from mesosctl.errors import UsageError
from mesosctl.model import Cluster, Role
from mesosctl.model.distribution import Platform
from mesosctl.tasks.mesos.python import platform_of, runs_bundled

ReportProgress = Callable[[str, int, int], None]
"""A progress callback. Its arguments are a description of the download, the bytes received, and the total bytes.

The total is 0 if it is unknown.
"""


@dataclass(slots=True)
class BundleMaker:
    """Collects the contents of a bundle for a cluster. Call `prepare` first, and then `fetch`."""

    cluster: Cluster
    systems: Sequence[TargetSystem]
    """The operating systems of the hosts."""
    images: Sequence[str]
    """The names of the Docker images to include."""
    folder: Path
    """The working folder for the downloads."""
    repo_files: Sequence[Path] = ()
    """The .repo files that define the distribution's repositories. Only dnf needs them."""
    _roots: dict[str, PackageRoot] = field(default_factory=dict)
    """The private apt or dnf installation for each system, by `TargetSystem.folder`."""
    downloads: dict[str, set[Download]] = field(default_factory=dict)
    """The packages that remain to be downloaded for each system, by `TargetSystem.folder`."""

    def prepare(self, report_progress: ReportProgress) -> None:
        """Validate the options, update the package lists, and fill in `downloads`. Raises MesosctlError."""
        self._check_repo_files()
        images.check(tuple(self.images))
        if self.images and len({system.architecture for system in self.systems}) > 1:
            raise UsageError(
                "a bundle with images can have only one architecture",
                fix="make a bundle for each architecture, with --os",
            )

        for system in self.systems:
            report_progress(f"package lists of {system.name}", 0, 0)
            root = self._create_package_root(system)
            self._roots[system.folder] = root
            root.update()
            needed = [root.find_missing_downloads(names) for names in root.list_package_groups()]
            self.downloads[system.folder] = set().union(*needed)

    def list_tarballs(self) -> list[tarball.DeclaredTarball]:
        """Return the tarballs that the hosts need and that have to be downloaded. Local files are left out.

        Most tarballs are declared in the inventory. The list also has mesosctl's default ("pinned") release of
        ZooKeeper, if a freshly installed host would need that release.
        """
        needed = list(tarball.list_declared(self.cluster))
        if self.cluster.with_role(Role.ZOOKEEPER):
            needed += tarball.list_needed_pinned(self.cluster, map(requirements.make_fresh_host_facts, self.systems))
        return [declared for declared in needed if declared.tarball.is_remote]

    def fetch(self, on_progress: ReportProgress) -> tuple[BundleManifest, dict[str, Path]]:
        """Download the packages, tarballs and images, and pack the runtime for each Python on the hosts.

        Returns the manifest, and a mapping from each path in the bundle to the local
        file. Raises MesosctlError.
        """
        files: dict[str, Path] = {}
        for system in self.systems:
            files |= self._fetch_packages(system, on_progress)

        for declared in self.list_tarballs():
            # `location` is an inventory key, such as `zookeeper.tarball.location`. Show it without its last part.
            on_progress(declared.location.rpartition(".")[0], 0, 0)
            files[f"tarballs/{declared.tarball.sha256}"] = tarball.ensure_one(self.cluster, declared)

        runtimes = []
        for platform in self._list_platforms():
            on_progress(f"Mesos for Python {platform.python[0]}.{platform.python[1]}", 0, 0)
            # Pack the runtime into an archive. Despite its name, `ensure_bundle` returns only that archive, which
            # becomes one file inside the offline bundle.
            packed = bundled.ensure_bundle(platform, self.cluster.state_dir / "bundles", self.cluster)
            name = f"runtime/{packed.sha256}.tar.gz"
            files[name] = packed.path
            runtimes.append(BundledRuntime(file=name, version=__version__, **asdict(platform)))

        saved_images: list[BundledImage] = []
        for name in self.images:
            on_progress(f"image {name}", 0, 0)
            image, path = images.fetch(name, ARCHITECTURES[self.systems[0].architecture], self.folder)
            saved_images.append(image)
            files[image.file] = path

        manifest = BundleManifest(
            created=time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime()),
            version=__version__,
            cluster=self.cluster.name,
            systems=tuple(self.systems),
            runtimes=tuple(runtimes),
            images=tuple(saved_images),
            format=max(FORMATS[system.manager] for system in self.systems),
        )
        return manifest, files

    def _fetch_packages(self, system: TargetSystem, on_progress: ReportProgress) -> dict[str, Path]:
        """Download a system's packages, and return them and their index by their paths in the bundle."""
        root = self._roots[system.folder]
        size = sum(download.size for download in self.downloads[system.folder])
        from_earlier_runs = root.count_downloaded_bytes()
        for names in root.list_package_groups():
            root.fetch(names, lambda total: on_progress(f"packages of {system.name}", total - from_earlier_runs, size))
        return {f"{system.folder}/{name}": path for name, path in root.build_repository().items()}

    def _check_repo_files(self) -> None:
        """Raise UsageError unless the `--repo` files match the systems.

        A bundle can have at most one system of the RHEL family. If it has such a system, `--repo` is required.
        Otherwise `--repo` is not allowed.
        """
        rhel_systems = sorted({system.os for system in self.systems if system.manager == "dnf"})
        if len(rhel_systems) > 1:
            raise UsageError(
                f"a bundle can have only one system of the RHEL family, not {' and '.join(rhel_systems)}",
                fix="make one for each, with --os, and install them with --bundle and --limit",
            )

        if rhel_systems and not self.repo_files:
            raise UsageError(
                f"the repositories of {rhel_systems[0]} are not known",
                fix="copy the files that define BaseOS and AppStream from /etc/yum.repos.d on a host, "
                "and pass each with --repo FILE",
            )

        if self.repo_files and not rhel_systems:
            raise UsageError(
                "--repo applies only to the RHEL family", fix="leave it out: apt uses this machine's mirrors"
            )

    def _create_package_root(self, system: TargetSystem) -> PackageRoot:
        """Return a private apt or dnf installation that downloads the packages for one system."""
        folder = self.folder / system.folder
        others = requirements.list_extra_repositories(self.cluster, system)
        if system.manager == "dnf":
            return DnfRoot(folder, system, self.repo_files, others)
        return AptRoot(folder, system, others)

    def _list_platforms(self) -> list[Platform]:
        """Return the distinct platforms (Python, architecture, libc) for which the runtime must be packed."""
        platforms: dict[Platform, None] = {}
        # A host's platform is normally derived from its facts. No host is asked here, so use the facts that a freshly
        # installed host of each system would report.
        host_facts = [requirements.make_fresh_host_facts(system) for system in self.systems]
        # On the RHEL family, the bundle provides Python as a package, and `offered_python` is that package's name. But
        # existing hosts may have been set up with python3.11, and they keep using python3.11. So pack the runtime for
        # that version too.
        host_facts += [replace(facts, offered_python="python3.11") for facts in host_facts if facts.offered_python]

        for facts in host_facts:
            for host in self.cluster.hosts:
                if runs_bundled(self.cluster, host, facts) and (platform := platform_of(host, facts)):
                    platforms[platform] = None
        return list(platforms)


def make_bundle(maker: BundleMaker, path: Path, report_progress: ReportProgress) -> OfflineBundle:
    """Download everything for a prepared `maker`, and write the bundle to `path`. Raises MesosctlError."""
    manifest, files = maker.fetch(report_progress)
    report_progress(f"writing {path}", 0, 0)
    return write(path, manifest, files)
