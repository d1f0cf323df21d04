"""Gives operators read access to selected files of a master or an agent, such as logs and task sandboxes.

The server "attaches" a file or directory of the host under a virtual path, and clients ask for virtual paths. A request
is matched with the longest attached prefix of its path. The rest of the path must stay inside the attached directory
after all symbolic links are resolved. Behaviour and messages follow Apache Mesos (src/files/files.cpp).

A task could replace a path with a symbolic link just after the path was checked. So files and directories are opened
with the `…_in_sandbox` helpers, which follow no links.
"""

from __future__ import annotations

import asyncio
import errno
import grp
import heapq
import os
import pwd
import re
import stat
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from functools import cache
from itertools import count
from pathlib import PurePosixPath
from typing import NamedTuple

from mesosctl.runtime.authorization import ANYTHING, Permit
from mesosctl.runtime.protocol.basics import FileInfo, TimeInfo
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.sandbox_files import directory_in_sandbox, find_executor_sandbox, open_in_sandbox
from mesosctl.shared.log_pages import STREAMS, LogPage, Period

MAX_READ_BYTES = 16 * os.sysconf("SC_PAGE_SIZE")
"""The most bytes of a file in one answer."""
MAX_LISTED_ENTRIES = 10_000
"""The most entries of a directory in one answer."""
_NOT_A_FILE_ERRNOS = (errno.EINVAL, errno.ELOOP, errno.ENOTDIR)
_TASK_LOG = re.compile(r"std(out|err)(\.[0-9]+)?")

ReadLogPage = Callable[[str, int, int, Period | None], LogPage]
"""Returns a page of a task's log, given its path on the host, a position, a length and a period."""
RequiredPermission = tuple[str, str | None]
"""An action of the access control lists, such as `access_sandboxes`, and the action's object if it has one."""


class ResolvedPath(NamedTuple):
    """The result of resolving a virtual path."""

    path: str
    """The path on the host."""
    root: str
    """The attached file or directory on the host, which `path` must not leave."""


class Listing(NamedTuple):
    """The first `MAX_LISTED_ENTRIES` entries of a directory, by name."""

    entries: list[FileInfo]
    omitted: int
    """How many more entries the directory has."""


class Files:
    """Lists and reads the attached files, after checking the caller's permissions."""

    def __init__(
        self,
        attached: Callable[[], Mapping[str, str]],
        needed: Callable[[str], RequiredPermission],
        app_at: Callable[[str], str | None] = lambda path: None,
        read_log_page: ReadLogPage | None = None,
    ) -> None:
        """Create the service from callbacks of the server.

        `attached()` returns the current mapping from virtual paths to paths on the host. `needed(virtual_path)` returns
        the permission that is required to read an attached path. `app_at(virtual_path)` returns the id of the Marathon
        app whose sandbox is attached at that path, or None.
        """
        self._get_attached = attached
        self._get_required_permission = needed
        self._find_app_at = app_at
        self._read_log_page = read_log_page

    def list_attached(self) -> dict[str, str]:
        """Return the mapping from virtual paths to paths on the host, sorted."""
        return dict(sorted(self._get_attached().items()))

    def browse(self, path: str, permit: Permit = ANYTHING) -> list[FileInfo]:
        """Return all entries of a directory, sorted by name, or an empty list for a file.

        Raises Refusal (400, 403, 404), also if the directory has too many entries.
        """
        entries, omitted = _list_directory(self._resolve(path, permit), path)
        if omitted:
            limit = f"more than the limit of {MAX_LISTED_ENTRIES:,} entries"
            raise Refusal(400, f"'{path}' has {limit}. /files/browse lists the first ones.\n")
        return entries

    async def browse_beginning(self, path: str, permit: Permit) -> Listing:
        """Return the first entries of a directory, or none for a file. Raises Refusal (400, 403, 404)."""
        return await asyncio.to_thread(_list_directory, self._resolve(path, permit), path)

    def read(self, path: str, offset: int, length: int | None, permit: Permit = ANYTHING) -> tuple[int, bytes]:
        """Return the size of a file, and up to `length` of its bytes from `offset` on.

        At most MAX_READ_BYTES are returned, also if `length` is None. Raises Refusal (400, 403, 404).
        """
        with self.open(path, "read", permit) as file:
            size = os.fstat(file).st_size
            byte_count = MAX_READ_BYTES if length is None else min(length, MAX_READ_BYTES)
            return size, os.pread(file, byte_count, offset) if offset < size else b""

    async def read_page(
        self, path: str, position: int, length: int, period: Period | None, permit: Permit
    ) -> LogPage | None:
        """Return a page of a task's log, or None if the path is another file. Raises Refusal (400, 403, 404)."""
        resolved = self._resolve(path, permit)
        if self._read_log_page is None or os.path.basename(resolved.path) not in STREAMS:
            return None
        # The path below the sandbox is opened safely only if the sandbox can be recognized in it.
        if find_executor_sandbox(resolved.path) != resolved.root or resolved.path == resolved.root:
            return None
        try:
            return await asyncio.to_thread(self._read_log_page, resolved.path, position, length, period)
        except OSError as error:
            raise Refusal(400, f"Failed to read '{path}': {error.strerror or error}.\n") from None

    @contextmanager
    def open(self, path: str, purpose: str, permit: Permit = ANYTHING) -> Iterator[int]:
        """Open a regular file for reading, and yield its descriptor.

        `purpose` is the verb for the error message if the path is a directory. Raises Refusal (400, 403, 404).
        """
        resolved = self._resolve(path, permit)
        if os.path.isdir(resolved.path):
            raise Refusal(400, f"Cannot {purpose} a directory.\n")

        # `open_in_sandbox` needs a directory to start from. If a single file is attached, such as a log, start from the
        # file's directory.
        base = os.path.dirname(resolved.root) if resolved.path == resolved.root else resolved.root
        try:
            file = open_in_sandbox(base, os.path.relpath(resolved.path, base), os.O_RDONLY)
        except OSError as error:
            if error.errno in _NOT_A_FILE_ERRNOS:
                raise _make_inaccessible_error(path) from None
            raise Refusal(400, f"Failed to open file at '{path}': {error.strerror}.\n") from None

        try:
            yield file
        finally:
            os.close(file)

    def _resolve(self, path: str, permit: Permit) -> ResolvedPath:
        """Translate a virtual path into a path on the host, and check that the caller may read it.

        Raises Refusal: 400 if the path leads out of the attached directory, 403 if the permission is missing, and 404
        if there is no such file.
        """
        if "\0" in path:
            raise Refusal(400, "A path cannot contain a NUL byte.\n")

        attached = self._get_attached()
        requested = PurePosixPath(path)
        for virtual in (requested, *requested.parents):
            root = attached.get(str(virtual))
            if root is None:
                continue

            action, acl_object = self._get_required_permission(str(virtual))
            permit.require(action, [acl_object])

            suffix = requested.relative_to(virtual)
            # There is nothing below an attached file, so the result is 404.
            if suffix.parts and not os.path.isdir(root):
                break
            root = os.path.realpath(root)
            real_path = os.path.realpath(os.path.join(root, suffix))
            if not _is_below(real_path, root):
                raise _make_inaccessible_error(path)

            # A "limited" caller is a user who is not an administrator. Such a user may list a sandbox, and read its
            # stdout and stderr. To read other files, the user needs the right to deploy the app that owns the sandbox.
            if permit.is_limited:
                if action != "access_sandboxes":
                    raise permit.make_refusal("read the log of a master or an agent")
                is_task_log = _TASK_LOG.fullmatch(os.path.basename(real_path))
                if not (is_task_log or os.path.isdir(real_path) or permit.may_deploy(self._find_app_at(str(virtual)))):
                    raise permit.make_refusal("read files of this sandbox other than stdout and stderr")

            if not os.path.lexists(real_path):
                break
            return ResolvedPath(real_path, root)
        raise Refusal(404, "")


def _list_directory(resolved: ResolvedPath, path: str) -> Listing:
    """Return the listing of a directory whose virtual path is `path`. Raises Refusal (400)."""
    if not os.path.isdir(resolved.path):
        return Listing([], 0)
    try:
        with directory_in_sandbox(resolved.root, os.path.relpath(resolved.path, resolved.root)) as directory:
            # A task can make millions of files, so their names are never held all at once.
            numbers = count()
            with os.scandir(directory) as entries:
                first = heapq.nsmallest(MAX_LISTED_ENTRIES, ((entry.name, next(numbers)) for entry in entries))
            described = _describe_entries(str(directory), (name for name, _ in first), path, resolved.root)
            return Listing(list(described), omitted=next(numbers) - len(first))
    except OSError as error:
        raise Refusal(400, f"Failed to list '{path}': {error.strerror}.\n") from None


def _describe_entries(directory: str, names: Iterable[str], path: str, root: str) -> Iterator[FileInfo]:
    """Yield the metadata of these entries of `directory`, whose virtual path is `path`.

    If a symbolic link points to something inside the attached directory `root`, the target's metadata are shown. For
    any other link, the link's own metadata are shown, because even the target's size might reveal something about a
    secret.
    """
    # Each look-up reads /etc/passwd or /etc/group, or asks a directory service.
    get_user_name, get_group_name = cache(_look_up_user_name), cache(_look_up_group_name)

    for name in names:
        try:
            status = os.lstat(f"{directory}/{name}")
            if stat.S_ISLNK(status.st_mode):
                target = os.path.realpath(f"{directory}/{name}")
                if _is_below(target, root):
                    relative = os.path.relpath(target, root)
                    with directory_in_sandbox(root, os.path.dirname(relative)) as parent:
                        status = os.lstat(parent / os.path.basename(relative))
        except OSError:
            continue

        display_name = os.fsencode(name).decode(errors="replace")  # names need not be valid text
        yield FileInfo(
            path=f"{path.rstrip('/')}/{display_name}",
            nlink=status.st_nlink,
            size=status.st_size,
            mtime=TimeInfo(nanoseconds=int(status.st_mtime) * 10**9),
            mode=status.st_mode,
            uid=get_user_name(status.st_uid),
            gid=get_group_name(status.st_gid),
        )


def _is_below(path: str, root: str) -> bool:
    return path == root or path.startswith(f"{root.rstrip('/')}/")


def _make_inaccessible_error(path: str) -> Refusal:
    return Refusal(400, f"'{path}' is inaccessible.\n")


def _look_up_user_name(number: int) -> str:
    try:
        return pwd.getpwuid(number).pw_name
    except KeyError:
        return str(number)


def _look_up_group_name(number: int) -> str:
    try:
        return grp.getgrgid(number).gr_name
    except KeyError:
        return str(number)
