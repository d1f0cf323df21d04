"""Runs code inside the Linux namespaces of Mesos tasks, for mesos-names, the service for the cluster's DNS names.

The service does this to mount its resolv.conf into running tasks, and to test DNS from the network of a container. No
program is executed in those namespaces. Instead, a short-lived thread enters a namespace with setns(2) and makes the
system calls.
"""

from __future__ import annotations

import contextlib
import ctypes
import fcntl
import logging
import os
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TypeVar

from mesosctl.runtime.names import published
from mesosctl.runtime.process.spawn import Mount, bind_mount

log = logging.getLogger(__name__)
T = TypeVar("T")

_CLONE_FS = 0x200
_NS_GET_USERNS = 0xB701
_MNT_DETACH = 2
_DOCKER_NETWORKS = Path("/run/docker/netns")
_libc = ctypes.CDLL(None, use_errno=True)


def mount_resolv_conf(run_dir: str, *, serving: bool) -> None:
    """Mount the service's resolv.conf into all running non-Docker tasks if `serving`, and unmount it otherwise.

    Call this again whenever the host's resolv.conf has been replaced. NetworkManager and dhclient replace that file by
    renaming a new file over it, and the kernel then detaches the mounts in the tasks.
    """
    folder = Path(run_dir, published.FOLDER).resolve()
    service_file = str(folder / published.HOST_FILE)
    # Find the file that a task sees as /etc/resolv.conf before the change. That is the host's file before mounting, and
    # the service's file before unmounting.
    try:
        file_to_replace = os.stat(published.RESOLV_CONF if serving else service_file)
    except FileNotFoundError:
        return

    def replace() -> None:
        if not os.path.samestat(os.stat(published.RESOLV_CONF), file_to_replace):
            return  # the change has been made already, or the task has a volume at this path
        if serving:
            bind_mount(Mount(service_file, published.RESOLV_CONF, read_only=True))
        else:
            _check_libc_result(_libc.umount2(published.RESOLV_CONF.encode(), _MNT_DETACH))

    for namespace in _iter_task_namespaces(folder):
        try:
            _run_in_namespace(namespace, replace)
        except OSError as error:
            log.warning("cannot change the resolv.conf of a task: %s", error)


def run_in_container_networks(work: Callable[[], T]) -> Iterator[T]:
    """Call `work` in each network namespace that belongs to a Docker container, and yield the results.

    A container is skipped if `work` raises OSError there.
    """
    # Docker names the namespace of a container by an id of twelve characters.
    for path in _DOCKER_NETWORKS.glob("????????????"):
        with contextlib.suppress(OSError):
            with path.open("rb") as namespace:
                result = _run_in_namespace(namespace.fileno(), work)
            yield result


def _iter_task_namespaces(folder: Path) -> Iterable[int]:
    """Yield a file descriptor for the mount namespace of each task. It is valid only until the iteration continues.

    The Mesos agent mounts `folder` in the mount namespace of each task, which marks the namespace as a task's. A task
    may create further mount namespaces inside a user namespace of its own. These inner namespaces inherit the mark, but
    are skipped.
    """
    seen_inodes = {os.stat("/proc/self/ns/mnt").st_ino}  # the service's own namespace is skipped
    own_user_namespace = os.stat("/proc/self/ns/user")
    for process in Path("/proc").glob("[0-9]*"):
        # The process may have exited in the meantime.
        with contextlib.suppress(OSError), (process / "ns" / "mnt").open("rb") as namespace:
            if (inode := os.fstat(namespace.fileno()).st_ino) in seen_inodes:
                continue
            is_marked = f" {folder} ".encode() in (process / "mountinfo").read_bytes()
            seen_inodes.add(inode)
            # The ioctl opens the user namespace that owns this mount namespace.
            with open(fcntl.ioctl(namespace, _NS_GET_USERNS), "rb") as owner:
                belongs_to_task = is_marked and os.path.samestat(os.fstat(owner.fileno()), own_user_namespace)
            if belongs_to_task:
                yield namespace.fileno()


def _run_in_namespace(namespace: int, work: Callable[[], T]) -> T:
    """Call `work` in a new thread that has entered the namespace with this file descriptor, and return the result."""

    def enter() -> T:
        # A thread cannot enter a mount namespace while it shares its root directory with other threads.
        _check_libc_result(_libc.unshare(_CLONE_FS))
        _check_libc_result(_libc.setns(namespace, 0))
        return work()

    with ThreadPoolExecutor(1) as thread:
        return thread.submit(enter).result()


def _check_libc_result(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
