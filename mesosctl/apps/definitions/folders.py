"""Lists the files with definitions in the folders that a user has passed to a command."""

import stat
from collections.abc import Iterator, Sequence
from pathlib import Path

from mesosctl.errors import UsageError
from mesosctl.support.file_structure import TOO_DEEP
from mesosctl.support.user_files import FOLDER, MAX_DEPTH, MAX_FILES, STDIN, LimitExceeded, UnreadableFile

SUFFIXES = (".json", ".yaml", ".yml")
_LINK_FIX = "correct or remove it, or begin its name with a dot"


def list_files(sources: Sequence[str]) -> list[str]:
    """Return the sources, with each folder replaced by the JSON and YAML files below it.

    Links are followed, and hidden names are skipped. A file that has several names is listed once. Raises UsageError
    for a folder that cannot be read, has no such files or exceeds a limit, and for a link that may hide definitions.
    """
    files: dict[tuple[int, int] | str, str] = {}
    for source in sources:
        try:
            is_folder = source != STDIN and Path(source).is_dir()
            paths = _list_folder(source) if is_folder else [source]
        except OSError as error:
            raise UnreadableFile(str(error.strerror), str(error.filename or source)) from None
        if not paths:
            raise UsageError(f"contains no file that ends with {', '.join(SUFFIXES)}", where=source)
        for path in paths:
            files.setdefault(_identify_file(path), path)

    return list(files.values())


def _list_folder(folder: str) -> list[str]:
    files: list[str] = []
    total_size = 0
    for path, size in _walk(Path(folder), set(), depth=1):
        files.append(str(path))
        total_size += size
        FOLDER.check(total_size, folder)
        if len(files) > MAX_FILES:
            raise LimitExceeded(f"it has more than {MAX_FILES:,} files with definitions", folder, fix=FOLDER.fix)
    return files


def _walk(folder: Path, visited: set[Path], depth: int) -> Iterator[tuple[Path, int]]:
    """Yield each file with definitions below a folder, and its size. `visited` has the real paths of folders seen."""
    if depth > MAX_DEPTH:
        raise LimitExceeded(TOO_DEEP, str(folder), fix=FOLDER.fix)
    real_folder = folder.resolve()
    visited.add(real_folder)

    for path in sorted(folder.iterdir(), key=str):
        if path.name.startswith("."):
            continue
        has_suffix = path.suffix.lower() in SUFFIXES
        try:
            status = path.stat()
        except OSError as error:
            if has_suffix or not path.is_symlink():
                raise
            what = f"is a link that cannot be followed ({error.strerror})"
            raise UsageError(what, where=str(path), fix=_LINK_FIX) from None

        if stat.S_ISDIR(status.st_mode):
            target = path.resolve()
            if target in visited:
                continue
            # A link such as `up -> ..` would add all neighbours of the folder, for example another environment.
            if target in real_folder.parents:
                raise UsageError("is a link to a folder above itself", where=str(path), fix=_LINK_FIX)
            yield from _walk(path, visited, depth + 1)
        elif has_suffix:
            yield path, status.st_size


def _identify_file(path: str) -> tuple[int, int] | str:
    """Return a key that all names of a file share. A file that cannot be examined is reported when it is read."""
    try:
        status = Path(path).stat()
    except OSError:
        return path
    # Some network file systems report 0 as the inode of every file.
    return (status.st_dev, status.st_ino) if status.st_ino else path
