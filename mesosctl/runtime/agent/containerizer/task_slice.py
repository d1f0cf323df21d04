"""The systemd slice (a cgroup) that holds all tasks of a host when `--enforce_container_cpus` is set.

The kernel compares CPU weights only among sibling cgroups. So for a fair split, tasks that run as plain processes and
tasks in Docker need the same parent group. Docker's systemd cgroup driver accepts only a slice as a parent. The parent
group therefore always has a name that ends in `.slice`, even if Docker uses its other driver.
"""

from __future__ import annotations

import logging
import re
from pathlib import Path

from mesosctl.runtime.atomic_files import write_atomically

log = logging.getLogger(__name__)

UNITS = Path("/run/systemd/system")
"""The directory for systemd's temporary unit files. It exists only if the host runs systemd."""
_UNIT = """\
# Written by mesos-agent.
[Unit]
Description=Mesos tasks
# Otherwise a shutdown would end the containers here while the agent is still stopping them.
DefaultDependencies=no

[Slice]
# On cgroup v1, systemd removes the empty groups of controllers that a slice does not use.
CPUWeight=100
CPUAccounting=yes
MemoryAccounting=yes
TasksAccounting=yes
"""


def slice_name(cgroups_root: str) -> str:
    """Return the name of the slice, which is derived from the agent's flag `cgroups_root`.

    Every character other than a letter or a digit becomes an underscore. That includes dashes, because systemd treats
    `a-b.slice` as a child of `a.slice`.
    """
    return re.sub(r"[^A-Za-z0-9]", "_", cgroups_root.strip("/")) + ".slice"


def declare_slice(name: str) -> None:
    """Write the slice's unit file. A failure is only logged.

    systemd reads the file when Docker first asks for the slice.
    """
    if not UNITS.is_dir():
        return
    try:
        write_atomically(UNITS / name, _UNIT.encode(), mode=0o644, sync=False)
    except OSError as error:
        log.warning("At shutdown, systemd may stop Docker tasks before their grace period is over: %s", error)
