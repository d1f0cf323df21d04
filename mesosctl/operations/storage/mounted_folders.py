"""Refuses an operation that would delete a folder in which something is mounted.

The code that deletes folders never enters a mount. But it would fail halfway through the operation, when the services
have already stopped. So plans look for mounts first.
"""

import shlex
from collections.abc import Callable, Sequence
from fnmatch import fnmatchcase

from mesosctl.engine.probe import ask
from mesosctl.facts import Facts
from mesosctl.model import Host
from mesosctl.model.distribution import Capability
from mesosctl.operations.context import ClusterReader
from mesosctl.problems import Problem
from mesosctl.support.text import printable

_MOUNTS_OF_TASKS = ("*/slaves/*/frameworks/*/executors/*/runs/*/*", "*/provisioner/containers/*")
"""Where Apache's agent mounts the volumes and images of a task. It unmounts them when the task is stopped."""


def find_refusals(context: ClusterReader, build_query: Callable[[Host, Facts], str]) -> list[Problem]:
    """Return a refusal for each selected host that has a mount in the way.

    `build_query` returns shell code that calls `list_mounts` (resources/trees.sh) with each path that will be deleted.
    """
    with context.open_run() as run:

        def build_script(host: Host) -> str:
            query = build_query(host, run.facts[host.name])
            # `open_state` loads the host's record of which folders mesosctl owns. The query may need it.
            return f'open_state\n{{\n{query}\n}} | while IFS= read -r path; do tell mount "$path"; done\n'

        run.gather()
        answers = ask(run, "mounts", build_script, shown=False)

    ignored = () if context.cluster.can(Capability.PRIVATE_MOUNTS) else _MOUNTS_OF_TASKS
    refusals = []
    for host, answer in sorted(answers.items()):
        mounts = [path for path in answer.all("mount") if not any(fnmatchcase(path, pattern) for pattern in ignored)]
        if mounts:
            refusals.append(make_refusal(host, [run.mask(path) for path in mounts]))
    return refusals


def make_refusal(host: str, mounts: Sequence[str]) -> Problem:
    # In this order, an inner mount is unmounted before the one around it.
    paths = sorted(set(map(printable, mounts)), reverse=True)
    what = f"this would delete what is mounted at {', '.join(paths)}"
    return Problem("mounted-folder", (host,), what, f"unmount it on the host first: `umount {shlex.join(paths)}`")
