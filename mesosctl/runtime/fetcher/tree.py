"""Creates files, directories and links inside a task's sandbox, and refuses to write anywhere else.

The fetcher downloads and unpacks a task's files. All its writes go through this module, so that a malicious archive
cannot escape from the sandbox. An archive may create a symbolic link that points anywhere, but nothing is written
through a link that leaves the sandbox. A new entry with the name of such a link replaces the link.

The agent makes the task's volumes available as symbolic links in the sandbox. A downloaded file may be written through
those links, but the contents of an archive may not.

Paths are resolved relative to the sandbox, because the task's user may not be allowed to read the directories above the
sandbox.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import IO

from mesosctl.runtime.fetcher.plan import FetchError

_MAX_LINKS_FOLLOWED = 40
_LOG_FILES = ("stdout", "stderr")
"""The task's log files. The agent opens them after the fetch, so they must not become links or directories."""


class SandboxTree:
    """Writes entries below one sandbox directory.

    All names are relative to the sandbox, and times are in seconds since the epoch. The methods raise FetchError for a
    name that is not allowed, and OSError if the file system fails.
    """

    def __init__(self, root: str) -> None:
        self._root = root
        self._own_links: set[str] = set()
        """The symbolic links that this object has created.

        Any other link in the sandbox was created by the agent, and leads to one of the task's volumes.
        """
        self._directories: dict[str, tuple[int, float]] = {}
        """The mode and modification time for each directory, by path.

        They are only applied at the end, by `finish`. Otherwise the archive's files could not be written into a
        read-only directory.
        """
        self._resolved_parents: dict[str, str] = {}
        """A cache from the names of directories to their resolved paths.

        The cache is cleared when a link is created, and when a link or directory is removed.
        """

    @contextmanager
    def create_file(
        self, name: str, mode: int = 0o644, time: float | None = None, *, into_volumes: bool = False
    ) -> Iterator[IO[bytes]]:
        """Create a file, and yield it open for writing. The file is deleted again if the `with` block fails.

        With `into_volumes`, the path may lead into one of the task's volumes.
        """
        path = self._prepare_path(name, into_volumes=into_volumes)
        self._remove_existing(path, name)

        with open(path, "xb") as file:
            try:
                yield file
                file.flush()
            except BaseException:
                os.unlink(path)
                raise

            os.fchmod(file.fileno(), mode & 0o777)
            if time is not None:
                os.utime(file.fileno(), (time, time))

    def create_directory(self, name: str, mode: int, time: float) -> None:
        """Create a directory unless it exists. Its mode and time are set later, by `finish`."""
        if not name.startswith("/") and os.path.normpath(name) == ".":
            return  # the sandbox keeps its mode

        path = self._prepare_path(name, is_file=False)
        if os.path.islink(path) or not os.path.isdir(path):
            self._remove_existing(path, name)
            os.mkdir(path)
        self._directories[path] = mode & 0o777, time

    def create_symbolic_link(self, name: str, target: str) -> None:
        path = self._prepare_path(name, is_file=False)
        self._remove_existing(path, name)
        os.symlink(target, path)
        self._record_link(path)

    def create_hard_link(self, name: str, existing: str) -> None:
        source, path = self._prepare_path(existing), self._prepare_path(name, is_file=False)
        if source != path:
            self._remove_existing(path, name)
            os.link(source, path, follow_symlinks=False)
            if os.path.islink(path):
                self._record_link(path)

    def finish(self) -> None:
        """Set the modes and times of the directories, once all entries have been written."""
        # The reverse order handles each directory before its parent, because the parent's new mode might deny access to
        # the directory.
        for path, (mode, time) in sorted(self._directories.items(), reverse=True):
            # The agent may have created the directory for a volume. The fetcher runs as the task's user, and is not
            # allowed to change such a directory.
            with suppress(PermissionError):
                os.utime(path, (time, time))
                os.chmod(path, mode)

    def _record_link(self, path: str) -> None:
        self._own_links.add(path)
        self._resolved_parents.clear()

    def _prepare_path(self, name: str, *, is_file: bool = True, into_volumes: bool = False) -> str:
        """Validate the name of an entry, create the directories above the entry, and return the entry's path.

        `is_file` says whether the entry is a regular file. Only a regular file may have the name of a log file.
        """
        parts = [part for part in name.split("/") if part not in ("", ".")]
        if name.startswith("/") or not parts or ".." in parts:
            raise _make_escape_error(name)

        base_name = parts.pop()
        parent_name = "/".join(parts)
        parent = self._resolved_parents.get(parent_name)
        if parent is None:
            parent = self._resolve_directory(parts, name, into_volumes=into_volumes)
            os.makedirs(parent, exist_ok=True)
            # A path into a volume is not cached, because entries without `into_volumes` must not use it.
            if not into_volumes:
                self._resolved_parents[parent_name] = parent

        if parent == self._root and base_name in _LOG_FILES and not is_file:
            raise FetchError(f"'{name}' would replace the task's output")
        return os.path.join(parent, base_name)

    def _resolve_directory(self, parts: list[str], name: str, *, into_volumes: bool) -> str:
        """Follow the symbolic links in a directory's path, and return the resulting path.

        `parts` are the components of the path, and `name` is the entry to mention in errors. Raises FetchError if the
        path leads out of the sandbox. If `into_volumes` is set, however, a link to a volume is accepted and left
        unresolved.
        """
        resolved: list[str] = []
        # A stack, with the next component at its end.
        remaining_parts = parts[::-1]
        links_followed = 0

        while remaining_parts:
            part = remaining_parts.pop()
            path = os.path.join(self._root, *resolved, part)
            if part == "..":
                if not resolved:
                    raise _make_escape_error(name)
                resolved.pop()
            elif not os.path.islink(path):
                resolved.append(part)
            elif into_volumes and path not in self._own_links and ".." not in remaining_parts:
                # The fetcher did not create this link, so it is a volume.
                return os.path.join(path, *remaining_parts[::-1])
            else:
                target = os.readlink(path)
                links_followed += 1
                if target.startswith("/") or links_followed > _MAX_LINKS_FOLLOWED:
                    raise _make_escape_error(name)
                remaining_parts += [
                    component for component in reversed(target.split("/")) if component not in ("", ".")
                ]

        return os.path.join(self._root, *resolved)

    def _remove_existing(self, path: str, name: str) -> None:
        """Remove whatever an earlier download or archive has put at `path`.

        A directory is removed only if it is empty, and the link to a volume is never removed.
        """
        try:
            mode = os.lstat(path).st_mode
        except FileNotFoundError:
            return

        if stat.S_ISLNK(mode) and path not in self._own_links:
            raise FetchError(f"'{name}' would replace a volume")
        if stat.S_ISDIR(mode):
            os.rmdir(path)
        else:
            os.unlink(path)

        self._directories.pop(path, None)
        self._own_links.discard(path)
        if not stat.S_ISREG(mode):
            self._resolved_parents.clear()


def _make_escape_error(name: str) -> FetchError:
    return FetchError(f"'{name}' leads out of the sandbox")
