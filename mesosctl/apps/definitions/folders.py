"""Lists the files with definitions in the folders that a user has passed to a command."""

import stat
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from mesosctl.errors import UsageError

SUFFIXES = (".json", ".yaml", ".yml")


@dataclass(slots=True)
class FileListing:
    files: list[str] = field(default_factory=list)
    skipped: list[tuple[str, str]] = field(default_factory=list)
    """Each link that was not followed although it may stand for a folder of definitions, with the reason."""


def list_files(sources: Sequence[str]) -> FileListing:
    """Return the sources, with each folder replaced by the JSON and YAML files below it.

    Links are followed, and hidden names are skipped. A file that has several names is listed once. Raises UsageError
    for a folder that cannot be read or has no such files.
    """
    listing = FileListing()
    files: dict[tuple[int, int] | str, str] = {}
    for source in sources:
        try:
            is_folder = source != "-" and Path(source).is_dir()
            paths = list(map(str, _walk(Path(source), set(), listing))) if is_folder else [source]
        except OSError as error:
            raise UsageError(f"cannot be read: {error.strerror}", where=str(error.filename or source)) from None
        if not paths:
            raise UsageError(f"contains no file that ends with {', '.join(SUFFIXES)}", where=source)
        for path in paths:
            files.setdefault(_identify_file(path), path)

    listing.files = list(files.values())
    return listing


def _walk(folder: Path, visited: set[Path], listing: FileListing) -> list[Path]:
    """Return the files with definitions below a folder. `visited` has the real paths of the folders seen so far."""
    real_folder = folder.resolve()
    visited.add(real_folder)

    files = []
    for path in sorted(folder.iterdir()):
        if path.name.startswith("."):
            continue
        has_suffix = path.suffix.lower() in SUFFIXES
        try:
            mode = path.stat().st_mode
        except OSError as error:
            if has_suffix or not path.is_symlink():
                raise
            listing.skipped.append((str(path), f"is a link that cannot be followed ({error.strerror})"))
            continue

        if stat.S_ISDIR(mode):
            target = path.resolve()
            if target in visited:
                continue
            # A link such as `up -> ..` would add all neighbours of the folder, for example another environment.
            if target in real_folder.parents:
                listing.skipped.append((str(path), "is a link to a folder above itself"))
            else:
                files += _walk(path, visited, listing)
        elif has_suffix:
            files.append(path)
    return files


def _identify_file(path: str) -> tuple[int, int] | str:
    """Return a key that all names of a file share. A file that cannot be examined is reported when it is read."""
    try:
        status = Path(path).stat()
    except OSError:
        return path
    # Some network file systems report 0 as the inode of every file.
    return (status.st_dev, status.st_ino) if status.st_ino else path
