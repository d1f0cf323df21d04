"""Refuses an operation that would delete a folder in which something is mounted.

The code that deletes folders never enters a mount. But it would fail halfway through the operation, when the services
have already stopped. So plans look for mounts first.
"""

import shlex
from collections.abc import Callable, Sequence
from fnmatch import fnmatchcase

from mesosctl.facts import Facts
from mesosctl.model import Host
from mesosctl.model.distribution import Capability
from mesosctl.operations.context import ClusterReader
from mesosctl.problems import Problem
from mesosctl.resources.types import Command
from mesosctl.support.text import printable

_MOUNTS_OF_TASKS = ("*/slaves/*/frameworks/*/executors/*/runs/*/*", "*/provisioner/containers/*")
"""Where Apache's agent mounts the volumes and images of a task. It unmounts them when the task is stopped."""


def find_refusals(context: ClusterReader, build_query: Callable[[Host, Facts], str]) -> list[Problem]:
    """Return a refusal for each selected host that has a mount in the way.

    `build_query` returns shell code that calls the prelude's `list_mounts` with each path that will be deleted.
    """
    ignored = () if context.cluster.can(Capability.PRIVATE_MOUNTS) else _MOUNTS_OF_TASKS
    mounts_by_host: dict[str, list[str]] = {}

    with context.open_run() as run:

        def ask(host: Host) -> None:
            query = build_query(host, run.facts[host.name])
            command = Command(name="mounts", check=f"{{\n{query}\n}} | sed 's/^/note: /'", apply="false")
            for mount in run.dry_run(host, [command]).notes:
                if not any(fnmatchcase(mount, pattern) for pattern in ignored):
                    mounts_by_host.setdefault(host.name, []).append(mount)

        run.gather()
        run.on_hosts("mounts", run.alive, ask, shown=False)

    return [make_refusal(host, mounts) for host, mounts in sorted(mounts_by_host.items())]


def make_refusal(host: str, mounts: Sequence[str]) -> Problem:
    # In this order, an inner mount is unmounted before the one around it.
    paths = sorted(set(map(printable, mounts)), reverse=True)
    what = f"this would delete what is mounted at {', '.join(paths)}"
    return Problem("mounted-folder", (host,), what, f"unmount it on the host first: `umount {shlex.join(paths)}`")
