"""Work inside the namespaces of tasks, by system calls of a thread that ends afterwards. No program runs there."""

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
from mesosctl.runtime.process.spawn import Mount, bind

log = logging.getLogger(__name__)
T = TypeVar("T")

_CLONE_FS = 0x200
_NS_GET_USERNS = 0xB701
_MNT_DETACH = 2
_DOCKER_NETWORKS = Path("/run/docker/netns")
_libc = ctypes.CDLL(None, use_errno=True)


def mount_resolv_conf(run_dir: str, *, serving: bool) -> None:
    """Give running command tasks our resolv.conf, or the host's own.

    The kernel detaches ours whenever the host renames a new file over its own, as NetworkManager and dhclient do.
    """
    folder = Path(run_dir, published.FOLDER).resolve()
    ours = str(folder / published.HOST_FILE)
    try:
        replaced = os.stat(published.RESOLV_CONF if serving else ours)
    except FileNotFoundError:
        return

    def replace() -> None:
        if not os.path.samestat(os.stat(published.RESOLV_CONF), replaced):
            return  # it is done already, or the task has a volume there
        if serving:
            bind(Mount(ours, published.RESOLV_CONF, read_only=True))
        else:
            _call(_libc.umount2(published.RESOLV_CONF.encode(), _MNT_DETACH))

    for namespace in _marked_namespaces(folder):
        try:
            _inside(namespace, replace)
        except OSError as error:
            log.warning("cannot change the resolv.conf of a task: %s", error)


def in_containers(work: Callable[[], T]) -> Iterator[T]:
    """The results of `work` in the network of each Docker container that has its own, unless it raises OSError."""
    for path in _DOCKER_NETWORKS.glob("????????????"):
        with contextlib.suppress(OSError):
            with path.open("rb") as namespace:
                result = _inside(namespace.fileno(), work)
            yield result


def _marked_namespaces(folder: Path) -> Iterable[int]:
    """Descriptors of the tasks' mount namespaces, without those that a task has created in its own user namespace."""
    seen, users = {os.stat("/proc/self/ns/mnt").st_ino}, os.stat("/proc/self/ns/user")
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError), (process / "ns" / "mnt").open("rb") as namespace:  # it may have ended
            if (inode := os.fstat(namespace.fileno()).st_ino) in seen:
                continue
            is_marked = f" {folder} ".encode() in (process / "mountinfo").read_bytes()
            seen.add(inode)
            with open(fcntl.ioctl(namespace, _NS_GET_USERNS), "rb") as owner:
                is_marked = is_marked and os.path.samestat(os.fstat(owner.fileno()), users)
            if is_marked:
                yield namespace.fileno()


def _inside(namespace: int, work: Callable[[], T]) -> T:
    def enter() -> T:
        _call(_libc.unshare(_CLONE_FS))  # a thread that shares its root directory cannot change its mounts
        _call(_libc.setns(namespace, 0))
        return work()

    with ThreadPoolExecutor(1) as thread:
        return thread.submit(enter).result()


def _call(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
