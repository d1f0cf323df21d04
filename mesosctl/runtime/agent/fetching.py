"""Downloads the URIs of a task's command into its sandbox, and caches the URIs that have `cache` set.

The download itself is done by the "fetcher process" (`mesosctl.runtime.fetcher`), which runs as the task's user. That
process gets its instructions as a `Plan`, with an `Item` for each URI. The agent starts the process through the fork
server.

The cache holds whole files, separately for each Unix user, and is emptied when the agent starts. When the cache is
full, the least recently used file is deleted first. If somebody has deleted or changed a cached file, the file is
downloaded again.
"""

from __future__ import annotations

import asyncio
import logging
import os
import pwd
import shutil
import stat
from collections import OrderedDict
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import msgspec

from mesosctl.runtime.agent.downloads import Download
from mesosctl.runtime.agent.fork_server_client import ForkServer
from mesosctl.runtime.agent.garbage import Garbage, Kind
from mesosctl.runtime.agent.host import agent_key
from mesosctl.runtime.agent.records import LaunchError
from mesosctl.runtime.download_progress import Progress
from mesosctl.runtime.fetcher.plan import PLAN_VARIABLE, WORKING_DIRECTORY, FetchError, Item, Plan, basename
from mesosctl.runtime.fetcher.progress_file import read_progress
from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.process.spawn import SpawnRequest
from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.runtime.sandbox_files import open_in_sandbox
from mesosctl.runtime.secret_values import without_login
from mesosctl.shared.trees import delete_tree
from mesosctl.shared.url_credentials import without_url_credentials

log = logging.getLogger(__name__)

_STDERR_TAIL_BYTES = 2000
Key = tuple[str, str]
"""Identifies a cached file by its Unix user and its URI. The user is "" for a task that runs as the agent's user."""


@dataclass(frozen=True)
class Destination:
    """The sandbox to download into. The fetcher process writes its output to the files stdout and stderr there."""

    container_id: str
    directory: str
    user: str | None


@dataclass
class _Entry:
    """A file in the cache, which may still be being downloaded."""

    path: Path
    ready: asyncio.Future[bool]
    """Completes when the download is over, with True if it succeeded."""
    size: int = 0
    modified_ns: int = 0
    users: int = 0
    """A reference count: how many running fetches use this file. The file is deleted only if the count is 0."""

    def is_damaged(self) -> bool:
        """Whether the file has been deleted or changed since it was downloaded."""
        if not self.ready.done():
            return False
        try:
            status = self.path.stat()
        except OSError:
            return True
        return (status.st_size, status.st_mtime_ns) != (self.size, self.modified_ns)


class Fetcher:
    """Runs the fetcher process for each sandbox, and manages the cache.

    The agent's garbage collector calls `list_places` and `list_garbage`, to delete cached files when a disk fills up.
    """

    def __init__(self, flags: AgentFlags, fork_server: ForkServer, proxy_with_login: Mapping[str, str]) -> None:
        """`proxy_with_login` has the proxy variables whose credentials no other process gets."""
        self._flags = flags
        self._proxy_with_login = proxy_with_login
        self._fork_server = fork_server
        self._directory = _choose_cache_directory(flags)
        self._entries: OrderedDict[Key, _Entry] = OrderedDict()
        """The cached files, least recently used first."""
        self._last_file_number = 0
        self._failed = self._succeeded = 0

    def start(self) -> None:
        """Delete the files that the previous agent process has cached."""
        with suppress(OSError):
            delete_tree(self._directory)

    def metrics(self) -> dict[str, float]:
        """Return the metrics, by the names that Mesos uses."""
        return {
            "containerizer/fetcher/cache_size_total_bytes": float(self._flags.fetcher_cache_size),
            "containerizer/fetcher/cache_size_used_bytes": float(self._used_bytes()),
            "containerizer/fetcher/task_fetches_failed": float(self._failed),
            "containerizer/fetcher/task_fetches_succeeded": float(self._succeeded),
        }

    def _used_bytes(self) -> int:
        return sum(entry.size for entry in self._entries.values())

    async def fetch(self, uris: Sequence[CommandInfo.URI], destination: Destination, download: Download) -> None:
        """Fetch URIs into a sandbox, and let `download` measure the progress. Raises LaunchError."""
        entries_in_use: list[_Entry] = []
        try:
            items = [await self._plan_item(uri, destination, entries_in_use, download) for uri in uris]
            await self._run_fetcher(destination, WORKING_DIRECTORY, items, destination.container_id, download)
        except BaseException:
            self._failed += 1
            raise
        finally:
            for entry in entries_in_use:
                entry.users -= 1
            self._make_room()
        self._succeeded += 1

    async def _plan_item(
        self, uri: CommandInfo.URI, destination: Destination, entries_in_use: list[_Entry], download: Download
    ) -> Item:
        """Return the fetcher process's instructions for one URI.

        If the URI has `cache` set, the file is first downloaded into the cache. The cache entry's reference count
        (`users`) is then incremented, and the entry is added to `entries_in_use`. The caller must decrement the count
        later.
        """
        item = Item(uri.value, uri.extract, bool(uri.executable), uri.output_file)
        if not uri.cache:
            return item

        entry = await self._get_or_download(uri.value, destination, download)
        if entry is None:
            return item
        entry.users += 1
        entries_in_use.append(entry)
        return msgspec.structs.replace(item, cached=str(entry.path))

    async def _get_or_download(self, uri: str, destination: Destination, download: Download) -> _Entry | None:
        """Return the cache entry for a URI, and download the file first if it is not cached yet.

        If another task is already downloading the file, wait for that download. Returns None if the file cannot be
        cached. The caller then fetches it straight into the sandbox.
        """
        key = (destination.user or "", uri)
        if key in self._entries and self._entries[key].is_damaged():
            damaged = self._entries.pop(key)
            log.warning("The cached file %s was deleted or changed; downloading it again", damaged.path)
            with suppress(OSError):
                damaged.path.unlink()

        if entry := self._entries.get(key):
            self._entries.move_to_end(key)
            # The future is shielded, so that cancelling this launch does not affect other launches that wait for the
            # file.
            return entry if await asyncio.shield(entry.ready) else None

        try:
            entry = self._create_entry(uri, destination.user)
        except (OSError, LookupError, FetchError) as error:
            log.warning(
                "Cannot keep '%s' in the fetcher's cache: %s", without_url_credentials(without_login(uri)), error
            )
            return None

        self._entries[key] = entry
        try:
            item = Item(uri, output_file=entry.path.name)
            name = f"{destination.container_id}.cache{self._last_file_number}"
            await self._run_fetcher(destination, str(entry.path.parent), [item], name, download)
            status = entry.path.stat()
            entry.size, entry.modified_ns = status.st_size, status.st_mtime_ns
            entry.ready.set_result(True)
        except (LaunchError, OSError) as error:
            log.warning(
                "Cannot keep '%s' in the fetcher's cache: %s", without_url_credentials(without_login(uri)), error
            )
        finally:
            if not entry.ready.done():
                # The download has failed or was cancelled. Wake the launches that wait for it, and let the next task
                # try again.
                entry.ready.set_result(False)
                del self._entries[key]
        return entry if entry.ready.result() else None

    def _create_entry(self, uri: str, user: str | None) -> _Entry:
        """Return an entry with an unused path in the user's cache folder. Creates that folder if it is missing."""
        folder = self._directory / (user or "agent")
        if self._directory.parent != Path(self._flags.work_dir):
            # The cache is outside the work directory, perhaps in /tmp. A cleanup job may have deleted the cache
            # directory, and another user may have created a directory with the same name. So check the owner again.
            _make_own_directory(self._directory)
        if not folder.exists():
            folder.mkdir(parents=True, mode=0o700)
            if user is not None:
                shutil.chown(folder, user, pwd.getpwnam(user).pw_gid)

        self._last_file_number += 1
        return _Entry(
            folder / f"c{self._last_file_number:05}-{basename(uri)}", asyncio.get_running_loop().create_future()
        )

    def _make_room(self) -> None:
        """Delete the least recently used idle files until the cache is within its size limit."""
        excess = self._used_bytes() - self._flags.fetcher_cache_size
        for key, entry in list(self._entries.items()):
            if excess > 0 and self._is_idle(key, entry):
                excess -= entry.size
                self._drop(key)

    def _is_idle(self, key: Key, entry: _Entry) -> bool:
        """Check whether an entry is still in the cache, is completely downloaded, and is not in use."""
        return self._entries.get(key) is entry and not entry.users and entry.ready.done()

    def _drop(self, key: Key) -> None:
        with suppress(OSError):
            self._entries.pop(key).path.unlink()

    async def list_places(self) -> tuple[Path, ...]:
        """Return the directories whose disks the garbage collector must watch."""
        return (self._directory,)

    async def list_garbage(self, kind: Kind) -> list[Garbage]:
        """Return the idle cached files, which the garbage collector may delete.

        The list is empty unless `kind` is CACHED_FILE.
        """

        async def remove(key: Key, entry: _Entry) -> None:
            if self._is_idle(key, entry):
                self._drop(key)

        return [
            Garbage(kind, str(entry.path), (self._directory,), partial(remove, key, entry))
            for key, entry in self._entries.items()
            if kind is Kind.CACHED_FILE and self._is_idle(key, entry)
        ]

    async def _run_fetcher(
        self, destination: Destination, directory: str, items: Iterable[Item], name: str, download: Download
    ) -> None:
        """Run a fetcher process that downloads the items into `directory`. Raises LaunchError if it fails.

        `name` must be unique, because the fork server uses it to identify the process.
        """
        flags = self._flags
        plan = Plan(directory, tuple(items), destination.user, flags.fetcher_stall_timeout, flags.frameworks_home)
        environment = {name: value for name, value in os.environ.items() if not name.startswith("MESOS_")}
        environment |= self._proxy_with_login
        environment[PLAN_VARIABLE] = msgspec.json.encode(plan).decode()

        download.measure = partial(read_progress, destination.directory)
        status = await self._fork_server.run(SpawnRequest(f"{name}.fetcher", destination.directory, environment))
        download.measure = Progress
        if status != 0:
            reason = _read_last_error_line(destination.directory)
            raise LaunchError(f"Failed to fetch all URIs for container '{destination.container_id}': {reason}")


def describe_files(uris: Sequence[CommandInfo.URI]) -> str:
    """Return a short name for these downloads, without the credentials or the query of a URI."""
    if len(uris) > 1:
        return f"{len(uris)} files"
    path = without_login(uris[0].value).partition("?")[0]
    return f"file {path.rpartition('/')[2]}"


def _choose_cache_directory(flags: AgentFlags) -> Path:
    """Return the directory for the cache.

    The cache is normally in a subdirectory of `fetcher_cache_dir`, which several agents may share. If that flag is not
    set, or another user controls that directory, the cache is in the agent's work directory.
    """
    if flags.fetcher_cache_dir:
        try:
            _make_own_directory(chosen := Path(flags.fetcher_cache_dir, agent_key(flags.work_dir)))
        except OSError as error:
            log.warning("The fetcher's cache is in the work directory, not in %s: %s", flags.fetcher_cache_dir, error)
        else:
            return chosen
    return Path(flags.work_dir, "fetch")


def _make_own_directory(path: Path) -> None:
    """Create a directory and its parents. Raises OSError if another user could replace anything along the path."""
    for directory in (*reversed(path.absolute().parents), path):
        with suppress(FileExistsError):
            directory.mkdir(0o755)
        for status in (directory.lstat(), directory.stat()):  # a symbolic link itself, and its target
            # In a sticky directory such as /tmp, other users can create files, but cannot replace ours.
            others_can_replace = status.st_mode & stat.S_IWOTH and not status.st_mode & stat.S_ISVTX
            has_foreign_owner = status.st_uid not in (0, os.geteuid())
            if has_foreign_owner or (others_can_replace and stat.S_ISDIR(status.st_mode)):
                raise PermissionError(f"another user can change {directory}")


def _read_last_error_line(sandbox: str) -> str:
    """Return the last line of the sandbox's stderr, where the fetcher process reports why it has failed."""
    try:
        descriptor = open_in_sandbox(sandbox, "stderr", os.O_RDONLY)
    except OSError:
        return "the fetcher failed"
    with os.fdopen(descriptor, "rb") as file:
        file.seek(max(0, os.fstat(descriptor).st_size - _STDERR_TAIL_BYTES))
        lines = file.read(_STDERR_TAIL_BYTES).decode(errors="replace").splitlines()
    return lines[-1] if lines else "the fetcher failed"
