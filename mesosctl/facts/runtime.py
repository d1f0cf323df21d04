"""Facts about the builds of the bundled runtime that a host uses. `runtime.sh` prints them.

A *build* consists of mesosctl's own sources, and of the libraries that pip has chosen on the control machine which
packed it. So two installations of one release of mesosctl often make different builds.
"""

import posixpath

from mesosctl.facts.answer import PrintedValues
from mesosctl.model.distribution import Bundle, Libraries, parse_libraries
from mesosctl.support.frozen import frozen

MARKER = ".mesosctl-archive"
"""The file in an unpacked archive whose first line is the archive's SHA-256."""


@frozen(kw_only=True)
class InstalledRuntime:
    """The build that a symlink such as /opt/mesos/current points to."""

    name: str
    """The name of its folder, such as `0.13.0-1f0c33e9`."""
    sha256: str
    """The checksum of its archive, or "" if the marker is lost."""
    sources: str
    """See `Bundle.sources`."""
    libraries: Libraries
    missing_file: str
    """The path of the first file that it lacks, or "" if it is complete."""
    former_name: str
    """The name of the build that is kept for a rollback, or "" if there is none."""

    @property
    def version(self) -> str:
        return self.name.rpartition("-")[0]

    def is_same_release(self, bundle: Bundle) -> bool:
        """Return whether this build differs from a bundle in nothing but its libraries and any missing files."""
        # A tarball from the inventory has another name, even if it was made from the same sources.
        if self.version != bundle.version:
            return False
        # The checksum of the sources may be among the missing files.
        return self.sources == bundle.sources if self.sources else bool(self.missing_file)


def read(answer: PrintedValues) -> dict[str, InstalledRuntime]:
    """Return the build behind each symlink in /opt/mesos, by the symlink's path."""
    checksums = dict(answer.pairs("release"))
    missing_files = dict(answer.pairs("incomplete_release"))

    runtimes = {}
    for link, description in answer.pairs("linked_release"):
        name, former_name, sources, metadata_folders = description.split("|", 3)
        folder = posixpath.normpath(posixpath.join(posixpath.dirname(link), name))
        missing_file = missing_files.get(folder, "") if link in checksums else MARKER
        runtimes[link] = InstalledRuntime(
            name=posixpath.basename(folder),
            sha256=checksums.get(link, ""),
            sources=sources,
            libraries=parse_libraries(metadata_folders.split()),
            missing_file=f"{folder}/{missing_file}" if missing_file else "",
            former_name=former_name,
        )
    return runtimes
