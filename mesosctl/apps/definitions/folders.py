"""Lists the files with definitions in the folders that a user has passed to a command."""

import stat
from collections.abc import Sequence
from pathlib import Path

from mesosctl.errors import UsageError

SUFFIXES = (".json", ".yaml", ".yml")
_LINK_FIX = "correct or remove it, or begin its name with a dot"


def list_files(sources: Sequence[str]) -> list[str]:
    """Return the sources, with each folder replaced by the JSON and YAML files below it.

    Links are followed, and hidden names are skipped. A file that has several names is listed once. Raises UsageError
    for a folder that cannot be read or has no such files, and for a link that may hide definitions.
    """
    files: dict[tuple[int, int] | str, str] = {}
    for source in sources:
        try:
            is_folder = source != "-" and Path(source).is_dir()
            paths = list(map(str, _walk(Path(source), set()))) if is_folder else [source]
        except OSError as error:
            raise UsageError(f"cannot be read: {error.strerror}", where=str(error.filename or source)) from None
        if not paths:
            raise UsageError(f"contains no file that ends with {', '.join(SUFFIXES)}", where=source)
        for path in paths:
            files.setdefault(_identify_file(path), path)

    return list(files.values())


def _walk(folder: Path, visited: set[Path]) -> list[Path]:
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
            what = f"is a link that cannot be followed ({error.strerror})"
            raise UsageError(what, where=str(path), fix=_LINK_FIX) from None

        if stat.S_ISDIR(mode):
            target = path.resolve()
            if target in visited:
                continue
            # A link such as `up -> ..` would add all neighbours of the folder, for example another environment.
            if target in real_folder.parents:
                raise UsageError("is a link to a folder above itself", where=str(path), fix=_LINK_FIX)
            files += _walk(path, visited)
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
