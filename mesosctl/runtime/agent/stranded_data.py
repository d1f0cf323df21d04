"""Rescues data that a bug in mesosctl before 0.3 has left in a sandbox instead of in a persistent volume.

The agents of those releases did not mount the volume into a Docker task. By mistake, they mounted a directory of the
task's sandbox. The task's data is "stranded" in that directory: the next task would start with the empty volume, and
the sandbox would be deleted as garbage.

So a starting agent rescues the data with two renames. It moves the directory from the sandbox to
`WORK_DIR/volumes/rescued`, and then replaces the empty volume by that directory. A running container does not notice,
because its mount follows the directory.

If the volume is on another file system, the data waits in `volumes/rescued`, and is copied before the volume's next
task starts. If the volume already has data, the rescued data stays in `volumes/rescued` for an operator to sort out.
"""

from __future__ import annotations

import errno
import logging
import os
import stat
import subprocess
import threading
from collections.abc import Iterable, Iterator
from itertools import chain
from pathlib import Path, PurePosixPath
from typing import NamedTuple

from mesosctl.runtime.agent.recovery.checkpoint_reader import RecoveredState, RecoveredTask
from mesosctl.runtime.agent.volumes import is_volume, persistence_id, volume_key, volume_path
from mesosctl.runtime.container_info import runs_in_docker
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.shared.trees import delete_tree, walk_tree

log = logging.getLogger(__name__)

RESCUED = Path("volumes", "rescued")
_COPYING = "copying"
"""The name of a marker file beside the rescued data.

While the marker exists, the volume holds an unfinished copy, which may be overwritten.
"""
_copy_lock = threading.Lock()
"""Prevents two copies from running at once. A launch that times out leaves its copying thread running."""


class _LastUse(NamedTuple):
    """The most recent task that has used a persistent volume, and its sandbox."""

    volume: Resource
    task: RecoveredTask
    sandbox: str


def rescue(work_dir: str, state: RecoveredState) -> None:
    """Move all stranded data out of the sandboxes. If a rename is enough, also move the data into its volume.

    `state` is what the agent has read from disk at its start. Errors are only logged, because the agent must start in
    any case.
    """
    for use in _find_last_uses(state):
        try:
            if directory := _find_stranded_directory(use):
                _move_out_of_sandbox(work_dir, use.volume, directory)
            _move_into_volume(work_dir, use.volume)
        except OSError as error:
            log.error("Cannot rescue the data of %s from %s: %s", persistence_id(use.volume), use.sandbox, error)


def deliver_rescued_data(work_dir: str, resources: Iterable[Resource]) -> None:
    """Move or copy any waiting rescued data into the volumes among these resources. Raises OSError.

    Call this only while no task is using those volumes.
    """
    for volume in filter(is_volume, resources):
        if not _is_directory(_rescued_data_path(work_dir, volume)):
            continue
        with _copy_lock:
            if not _move_into_volume(work_dir, volume):
                _copy_into_volume(work_dir, volume)


def _find_last_uses(state: RecoveredState) -> Iterable[_LastUse]:
    """Return the most recent use of each persistent volume that still exists."""
    existing_keys = {volume_key(resource) for resource in state.resources if is_volume(resource)}
    runs = [run for framework in state.frameworks for run in framework.runs]
    runs.sort(key=lambda run: run.run.launched_at)

    uses = (
        _LastUse(volume, task, run.run.directory)
        for run in runs
        for task in run.tasks
        for volume in filter(is_volume, task.info.resources)
    )
    # The uses are in the order of their launch, so the last use of each volume remains in the dict.
    last_uses = {volume_key(use.volume): use for use in uses if volume_key(use.volume) in existing_keys}
    return last_uses.values()


def _find_stranded_directory(use: _LastUse) -> Path | None:
    """Return the directory in the sandbox that a Docker task wrote to instead of its volume, or None."""
    container, disk = use.task.info.container, use.volume.disk
    if not (container and runs_in_docker(container)):
        return None
    if not (disk and disk.volume):
        return None
    if not use.task.statuses:  # the task never started
        return None

    # The bug applies only if the volume's `container_path` is a plain name such as `data`. The directory that was
    # mounted by mistake has the same name in the sandbox.
    name = PurePosixPath(disk.volume.container_path)
    if name.is_absolute() or len(name.parts) != 1 or name.name == "..":
        return None

    directory = Path(use.sandbox, name)
    mounted = (PurePosixPath(volume.host_path) for volume in container.volumes if volume.host_path)
    was_mounted = any(path.is_relative_to(name) for path in mounted)
    if not (was_mounted and _is_directory(directory) and os.listdir(directory)):
        return None

    # The directory may merely hold files that the agent downloaded before the task started. A task that is not affected
    # by the bug cannot write to the directory. So the data is stranded only if something was written after the task
    # started.
    started = use.task.statuses[0].timestamp or 0.0
    return directory if any(changed > started for changed in _list_write_times(directory)) else None


def _list_write_times(directory: Path) -> Iterator[float]:
    """Yield, for a directory and everything in it, the time when it was last written to.

    This uses the earlier of mtime and ctime, because only writing updates both. The mtime alone would mislead after an
    archive was unpacked, and the ctime alone after a change of owner.
    """
    below = (entry.status for entry in walk_tree(directory, on_error=lambda error: None))
    for status in chain([directory.lstat()], below):
        yield min(status.st_mtime, status.st_ctime)


def _move_out_of_sandbox(work_dir: str, volume: Resource, directory: Path) -> None:
    """Move a stranded directory to `volumes/rescued`.

    If the volume is empty, the data gets the path from which it will later be moved into the volume. Otherwise the data
    gets a different path, where it stays until an operator deals with it.
    """
    Path(work_dir, RESCUED).mkdir(mode=0o700, parents=True, exist_ok=True)
    data = _rescued_data_path(work_dir, volume)
    if not _is_empty(volume_path(work_dir, volume)):
        kept = directory.rename(f"{data.parent}.{directory.parent.name}")  # a sandbox is named after its container
        log.error("The volume %s is not empty, so its task's other data are kept in %s", persistence_id(volume), kept)
        return

    data.parent.mkdir(exist_ok=True)
    directory.rename(data)
    # The task may have replaced the directory by a link a moment ago. A link must not become the volume.
    if not _is_directory(data):
        data.unlink()
        return
    log.warning("Rescued the data of the volume %s from the sandbox %s", persistence_id(volume), directory)


def _move_into_volume(work_dir: str, volume: Resource) -> bool:
    """Rename a volume's rescued data, if there is any, so that it replaces the empty volume.

    Returns False if the data must be copied instead, and True if nothing is left to do.
    """
    data = _rescued_data_path(work_dir, volume)
    if not _is_directory(data):
        return True
    if data.with_name(_COPYING).exists():
        return False

    try:
        data.rename(volume_path(work_dir, volume))
    except OSError as error:
        if error.errno not in (errno.EXDEV, errno.EBUSY):  # another file system, or a mount point
            raise
        log.warning("The data in %s will be copied to their volume before its next task starts", data)
        return False
    data.parent.rmdir()
    return True


def _copy_into_volume(work_dir: str, volume: Resource) -> None:
    """Copy a volume's rescued data into the volume, and then delete the original. Raises OSError.

    If an earlier copy was interrupted, it is simply repeated. Otherwise the volume must be empty.
    """
    data, target = _rescued_data_path(work_dir, volume), volume_path(work_dir, volume)
    mark = data.with_name(_COPYING)
    if not (mark.exists() or _is_empty(target)):
        raise OSError(f"the volume {target} is not empty, but {data} has its rescued data; remove one of them")

    mark.touch()
    for command in (["cp", "--archive", f"{data}/.", str(target)], ["sync", "--file-system", str(target)]):
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        if result.returncode:
            raise OSError(f"cannot copy the rescued data in {data} to their volume: {result.stderr.strip()}")

    # Rename the original before deleting it, so that a half-deleted directory is never copied again.
    data.rename(data.with_name("copied"))
    delete_tree(data.parent)


def _rescued_data_path(work_dir: str, volume: Resource) -> Path:
    return Path(work_dir, RESCUED, persistence_id(volume).replace("/", " "), "data")


def _is_directory(path: Path) -> bool:
    """Check whether a path is a real directory, and not a link to a directory."""
    try:
        return stat.S_ISDIR(path.lstat().st_mode)
    except OSError:
        return False


def _is_empty(volume: Path) -> bool:
    return all(name == "lost+found" for name in os.listdir(volume))
