"""Removes the memory protection (`memory.low` of cgroup v2) that agents up to 0.6.0 gave to tasks and their parents.

That protection was harmful. The kernel extends the protection of a parent group to the page cache that finished tasks
leave behind, and then keeps that cache in preference to the memory of ZooKeeper and the agent. Control groups outlive
the agent, so every starting agent clears whatever protection it finds. No task is restarted for this, and a failure is
only logged.
"""

from __future__ import annotations

import logging
import subprocess
from pathlib import Path

from mesosctl.runtime.agent.containerizer.cgroups import NESTED, find_host_hierarchies
from mesosctl.runtime.agent.containerizer.task_slice import UNITS, slice_name
from mesosctl.runtime.agent.host import agent_key
from mesosctl.runtime.background import skip_on_failure

log = logging.getLogger(__name__)

_SYSTEMD_SECONDS = 30.0


def unprotect_own_groups(below: str, root: str, work_dir: str) -> None:
    """Clear the protection of the cgroups of this agent's tasks outside Docker, and of their parents. Raises OSError.

    `below` and `root` are the flags `cgroups_hierarchy` and `cgroups_root`. Depending on the agent's flags, its groups
    are in a folder of its own or in the systemd slice for tasks. Both are searched, because the flags may have changed
    since the groups were created.
    """
    hierarchy = find_host_hierarchies(below).get("memory")
    if hierarchy is None or hierarchy.version != 2:
        return

    agent = agent_key(work_dir)
    own_parent, task_slice = hierarchy.path / root / agent, hierarchy.path / slice_name(root)
    groups = [*own_parent.glob("*/"), *task_slice.glob(f"{agent}-*/")]
    for parent in (own_parent.parent, own_parent, task_slice):
        unprotect_group(parent)
    while groups:
        group = groups.pop()
        unprotect_group(group)
        groups += group.glob(f"{NESTED}*/")  # those of its nested containers


def unprotect_group(group: Path) -> None:
    """Clear the protection of one control group, if it has any."""
    setting = group / "memory.low"
    with skip_on_failure(log, f"remove the memory protection of {group}"):
        if not setting.exists() or setting.read_text().strip() == "0":
            return

        # systemd remembers the value for its own groups, and would write it back at its next reload. The folder `UNITS`
        # exists if the host runs systemd.
        if group.suffix in (".slice", ".scope") and UNITS.is_dir():
            _tell_systemd(group.name)
        setting.write_text("0")
        log.info("Removed the memory protection of %s", group)


def _tell_systemd(unit: str) -> None:
    command = ["systemctl", "set-property", "--runtime", unit, "MemoryLow=0"]
    try:
        subprocess.run(command, check=True, capture_output=True, timeout=_SYSTEMD_SECONDS)
    except (OSError, subprocess.SubprocessError) as error:
        log.warning("systemd may protect the memory of %s again, until the agent restarts: %s", unit, error)
