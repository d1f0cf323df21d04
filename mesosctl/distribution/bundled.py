"""Packs the runtime into an archive for a host.

The archive is called a *bundle*. A separate bundle is needed for each `Platform`, which is a combination of a Python,
a CPU architecture and a C library. A bundle is laid out like an installation prefix of Apache Mesos:

    sbin/         mesos-master, mesos-agent, and scripts that start and stop a cluster
    libexec/      mesos-executor
    marathon/     bin/start, and an example app
    etc/mesos/    templates of configuration files
    lib/mesosctl/ a virtual environment for the host's Python, with the runtime and its dependencies

Two more files describe the bundle itself: `CONTENTS_FILE` and `SOURCES_FILE`.

A bundle needs nothing from the host but Python, and works wherever it is unpacked. Packing the same content always
gives the same bytes, so the archive's SHA-256 digest identifies a build.

Bundles are cached on this machine as `DIGEST.tar.gz`. But the digest is only known after packing, so a bundle is
looked up by a fingerprint of its inputs instead. For each bundle, the cache has a small file `FINGERPRINT.sha256` that
contains the digest. The code calls this file the bundle's *mark*.
"""

import functools
import gzip
import hashlib
import io
import itertools
import os
import tarfile
import zipfile
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path, PurePosixPath
from typing import BinaryIO

from mesosctl import __version__
from mesosctl.distribution import dependencies, library_cache
from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.distribution import Bundle, Platform, parse_libraries
from mesosctl.support.atomic_files import write_atomically
from mesosctl.support.frozen import frozen
from mesosctl.tasks.common import runtime_programs
from mesosctl.tasks.mesos.python import platform_of, runs_bundled

FORMAT = "4"
"""The version of the archive's format. Changing it invalidates the cached archives."""
MAX_CACHED_BUNDLES = 4
"""The number of archives that the cache keeps."""
COMPRESSION = 4
"""gzip's compression level. The default level would save only 4 % more, but take twice as long while all hosts wait."""
MTIME = 315532800
"""The modification time of every file in the archive: 1980-01-01."""
CONTENTS_FILE = ".mesosctl-contents"
"""The list of a bundle's other files, by which a host notices that one is missing."""
SOURCES_FILE = ".mesosctl-sources"
"""The file that has `Bundle.sources`, by which every installation of a release recognizes the others' bundles."""

LAUNCHERS = {
    **{program.path: program.module for program in runtime_programs.ALL},
    "libexec/mesos/mesos-executor": "mesosctl.runtime.executor",
}
"""The Python module that each launcher script runs, by the script's path in the archive."""
LINKS = {
    "sbin/mesos-slave": "mesos-agent",
    "sbin/mesos-start-slaves.sh": "mesos-start-agents.sh",
    "sbin/mesos-stop-slaves.sh": "mesos-stop-agents.sh",
}
"""Symbolic links for the older names that contain "slave". Each link's path maps to its target."""
# A launcher is the shell script that starts one program of the runtime. It first finds its own real path. It then cuts
# its path in the archive, `{path}`, off the end, which leaves the folder of the unpacked bundle (`$release`). Next it
# runs the optional line `{first_step}`. Finally it runs the Python module `{module}` with the bundle's Python, in
# isolated mode (`-I`).
LAUNCHER_TEMPLATE = """\
#!/bin/sh
# Runs {module} with the Python packages next to it, wherever this prefix is.
self=$(readlink -f "$0")
release=${{self%/{path}}}
{first_step}exec "$release/lib/mesosctl/bin/python3" -I -m {module} "$@"
"""
FIRST_STEPS = {runtime_programs.MARATHON.path: '. "$release/lib/mesosctl/marathon-by-hand.sh"\n'}
"""Shell lines that a launcher runs before its program, by the launcher's path."""
_PACKAGE_FOLDER = Path(__file__).parents[1]
_PREFIX_FOLDER = Path(__file__).with_name("prefix")
"""The scripts, templates and examples, which are copied into the archive as they are."""
_ROOT = "mesos"
"""The top-level folder in the archive. It is dropped when the archive is unpacked."""


@frozen()
class ArchiveEntry:
    """A file of the archive: its content, or the target of a symbolic link."""

    content: bytes = b""
    executable: bool = False
    link: str = ""


def attach_bundles(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster:
    """Return a copy of the cluster whose `bundles` has a bundle for each platform that its hosts need.

    Hosts that do not run the runtime, such as hosts with Apache Mesos, need no bundle. Bundles that are not cached are
    packed first. Raises MesosctlError if that fails.
    """
    platforms = _list_platforms(cluster, facts)
    return replace(cluster, bundles={platform: _ensure_cluster_bundle(cluster, platform) for platform in platforms})


def attach_placeholders(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster:
    """Like `attach_bundles`, but pack nothing. That is enough for a dry run on hosts that have no runtime yet."""
    placeholder = Bundle(cluster.state_dir / "bundles/pending.tar.gz", sha256="pending", version=__version__)
    return replace(cluster, bundles=dict.fromkeys(_list_platforms(cluster, facts), placeholder))


def _list_platforms(cluster: Cluster, facts: Mapping[str, Facts]) -> list[Platform]:
    hosts = [host for host in cluster.hosts if host.name in facts and runs_bundled(cluster, host, facts[host.name])]
    platforms = (platform_of(host, facts[host.name]) for host in hosts)
    return list(dict.fromkeys(platform for platform in platforms if platform))


@once_per_cluster
def _ensure_cluster_bundle(cluster: Cluster, platform: Platform) -> Bundle:
    """Return the cluster's bundle for a platform. A command needs it for its checks, its plan and its run."""
    return ensure_bundle(platform, cluster.state_dir / "bundles", cluster)


def ensure_bundle(platform: Platform, folder: Path, cluster: Cluster | None = None) -> Bundle:
    """Return the bundle for a platform from the cache in `folder`. Pack it first if it is missing or damaged.

    If the runtime's Python dependencies are installed on this machine in builds that run on the platform, the installed
    files are packed. Otherwise the dependencies are downloaded, possibly through the proxy of `cluster`. Raises
    MesosctlError if the download or the packing fails.
    """
    try:
        folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        mark = folder / f"{_fingerprint_inputs(platform)}.sha256"
        if mark.exists():
            cached = folder / f"{mark.read_text()}.tar.gz"
            if _is_intact(cached):
                # The mark's modification time records the last use, for `_evict_old_bundles`.
                os.utime(mark)
                return _read_bundle(cached)

        data = pack(collect_entries(platform, _find_libraries(platform, cluster)))
        digest = hashlib.sha256(data).hexdigest()
        path = folder / f"{digest}.tar.gz"
        write_atomically(path, data)
        write_atomically(mark, digest.encode())
        _evict_old_bundles(folder)
    except OSError as error:
        raise MesosctlError(f"the runtime cannot be packed: {error}", where=str(folder)) from None
    return _read_bundle(path)


def _find_libraries(platform: Platform, cluster: Cluster | None) -> Mapping[PurePosixPath, Path | zipfile.Path]:
    if dependencies.installed_fits(platform):
        return dependencies.list_package_files(dependencies.resolve_dependencies(platform).found.values())
    return library_cache.ensure_libraries(platform, cluster)


def _read_bundle(path: Path) -> Bundle:
    """Return the description of a cached archive, which may have been packed on another machine."""
    texts = {}
    with tarfile.open(path) as archive:
        # The members are sorted, so these two come first, and the rest need not be decompressed.
        for member in itertools.islice(archive, 2):
            if file := archive.extractfile(member):
                texts[member.name.removeprefix(f"{_ROOT}/")] = file.read().decode()

    return Bundle(
        path,
        sha256=path.name.removesuffix(".tar.gz"),
        version=__version__,
        sources=texts.get(SOURCES_FILE, "").strip(),
        libraries=parse_libraries(texts.get(CONTENTS_FILE, "").splitlines()),
    )


def _is_intact(archive: Path) -> bool:
    """Return whether a cached bundle exists, and its content still has the digest that is in its file name."""
    return archive.exists() and archive.name == f"{hashlib.sha256(archive.read_bytes()).hexdigest()}.tar.gz"


def fits_platform(platform: Platform, version: str, interpreter: str, architecture: str) -> bool:
    """Return whether a bundle that was packed elsewhere can be used on `platform`.

    The other arguments describe the bundle: the version of mesosctl that packed it, and the Python interpreter and the
    architecture that it was packed for.
    """
    return (version, interpreter, architecture) == (__version__, platform.interpreter, platform.architecture)


def adopt(platform: Platform, folder: Path, archive: BinaryIO, digest: str) -> None:
    """Add a bundle from another machine to the cache. The same release of mesosctl must have packed the bundle.

    Nothing is done if the platform already has a cached bundle, or if this machine can pack a bundle without
    downloading anything.
    """
    mark = folder / f"{_fingerprint_inputs(platform)}.sha256"
    if not mark.exists() and not dependencies.installed_fits(platform):
        folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        write_atomically(folder / f"{digest}.tar.gz", archive.read())
        write_atomically(mark, digest.encode())


def collect_entries(
    platform: Platform, packages: Mapping[PurePosixPath, Path | zipfile.Path]
) -> dict[str, ArchiveEntry]:
    """Return all files and links of a bundle, by their path in the archive.

    `packages` has the files of the dependencies. It maps each path below site-packages to the file on this machine.
    """
    environment = "lib/mesosctl"
    site = f"{environment}/lib/python{platform.python[0]}.{platform.python[1]}/site-packages"
    home = platform.interpreter.rpartition("/")[0]

    content = {
        f"{environment}/pyvenv.cfg": ArchiveEntry(f"home = {home}\ninclude-system-site-packages = false\n".encode()),
        f"{environment}/bin/python3": ArchiveEntry(link=platform.interpreter),
        **{path: ArchiveEntry(link=target) for path, target in LINKS.items()},
    }

    for path, file in _list_runtime_files():
        content[f"{site}/{path}"] = ArchiveEntry(Path(file).read_bytes())
    for path, file in _walk_files(_PREFIX_FOLDER, ""):
        content[path] = ArchiveEntry(Path(file).read_bytes(), executable=path.startswith("sbin/"))

    for path, module in LAUNCHERS.items():
        launcher = LAUNCHER_TEMPLATE.format(module=module, path=path, first_step=FIRST_STEPS.get(path, ""))
        content[path] = ArchiveEntry(launcher.encode(), executable=True)

    content[SOURCES_FILE] = ArchiveEntry(f"{_hash_sources(platform, content)}\n".encode())
    for package_path, source in packages.items():
        content[f"{site}/{package_path}"] = ArchiveEntry(source.read_bytes(), executable=".so" in source.suffixes)

    content[CONTENTS_FILE] = ArchiveEntry("".join(f"{path}\n" for path in sorted(content)).encode())
    return content


def _hash_sources(platform: Platform, content: Mapping[str, ArchiveEntry]) -> str:
    """Return a checksum of mesosctl's own files that is the same on every control machine."""
    digest = hashlib.sha256(platform.architecture.encode())
    for path, entry in sorted(content.items()):
        digest.update(f"{path} {entry.executable} {entry.link} {len(entry.content)}\n".encode() + entry.content)
    return digest.hexdigest()


def pack(content: Mapping[str, ArchiveEntry]) -> bytes:
    """Return the entries as a gzipped tarball. The bytes depend only on the content, not on the user or the time."""
    data = io.BytesIO()
    with (
        gzip.GzipFile(filename="", mode="wb", compresslevel=COMPRESSION, fileobj=data, mtime=0) as compressed,
        tarfile.open(fileobj=compressed, mode="w", format=tarfile.GNU_FORMAT) as archive,
    ):
        for path, entry in sorted(content.items()):
            info = tarfile.TarInfo(f"{_ROOT}/{path}")
            info.mtime = MTIME
            info.mode = 0o755 if entry.executable or entry.link else 0o644
            if entry.link:
                info.type, info.linkname = tarfile.SYMTYPE, entry.link
            info.size = len(entry.content)
            archive.addfile(info, io.BytesIO(entry.content))
    return data.getvalue()


def _list_runtime_files() -> Iterator[tuple[str, os.PathLike[str]]]:
    """Yield each file of mesosctl that hosts need, with its path. These are `runtime/`, `shared/` and `__init__.py`."""
    yield "mesosctl/__init__.py", _PACKAGE_FOLDER / "__init__.py"
    for package in ("runtime", "shared"):
        yield from _walk_files(_PACKAGE_FOLDER / package, f"mesosctl/{package}/")


def _walk_files(folder: os.PathLike[str], prefix: str) -> Iterator[tuple[str, os.PathLike[str]]]:
    """Yield each file below a folder with its path, which begins with `prefix`. Bytecode and Markdown are skipped."""
    for item in sorted(os.scandir(folder), key=lambda item: item.name):
        # Only a source checkout has Markdown files, and they are documentation for developers.
        if item.is_file() and not item.name.endswith((".pyc", ".md")):
            yield prefix + item.name, item
        elif item.is_dir() and item.name != "__pycache__":
            yield from _walk_files(item, f"{prefix}{item.name}/")


def _fingerprint_inputs(platform: Platform) -> str:
    """Return a hash of everything that goes into a platform's bundle, as the key of the cache.

    For a file, only the size and the modification time are hashed, so that the file need not be read.
    """
    parts = [
        FORMAT,
        repr(platform),
        repr(dependencies.DIRECT),
        repr(LAUNCHERS),
        repr(LINKS),
        LAUNCHER_TEMPLATE,
        repr(FIRST_STEPS),
    ]
    parts += _installed_versions(platform)

    own_files = [*_list_runtime_files(), *_walk_files(_PREFIX_FOLDER, "")]
    for path, file in own_files:
        status = os.stat(file)
        parts.append(f"{path} {status.st_size} {status.st_mtime_ns}")

    return hashlib.sha256("\n".join(parts).encode()).hexdigest()[:32]


# The result is cached, because `mesosctl bootstrap` needs it once for planning and again for applying.
@functools.cache
def _installed_versions(platform: Platform) -> tuple[str, ...]:
    return tuple(
        f"{name} {distribution.version}"
        for name, distribution in dependencies.resolve_dependencies(platform).found.items()
    )


def _evict_old_bundles(folder: Path) -> None:
    """Delete all but the `MAX_CACHED_BUNDLES` most recently used bundles, and their marks."""
    marks = sorted(folder.glob("*.sha256"), key=lambda path: path.stat().st_mtime, reverse=True)
    kept = {f"{mark.read_text()}.tar.gz" for mark in marks[:MAX_CACHED_BUNDLES]}
    for mark in marks[MAX_CACHED_BUNDLES:]:
        mark.unlink()
    for path in folder.glob("*.tar.gz"):
        if path.name not in kept:
            path.unlink()
