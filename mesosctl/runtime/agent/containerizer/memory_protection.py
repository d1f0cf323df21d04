"""Removes the memory protection that older agents gave to the cgroups of tasks.

Memory protection is the cgroup v2 setting `memory.low`. The kernel avoids reclaiming a group's memory below that
amount. Agents up to mesosctl 0.6.0 set it on the groups of tasks and on their parent groups.

That was harmful, because a parent group's protection also covers the page cache that finished tasks leave behind. When
memory ran short, the kernel kept that useless cache, and took memory from ZooKeeper and the agent instead.

Control groups outlive the agent, so every starting agent clears whatever protection it finds. No task is restarted for
this, and a failure is only logged.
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


def unprotect_own_groups(cgroups_hierarchy: str, cgroups_root: str, work_dir: str) -> None:
    """Clear the protection of this agent's cgroups for tasks outside Docker, and of the parent groups.

    The arguments are the agent's flags with the same names. Depending on other flags, the tasks' groups are either
    below `CGROUPS_ROOT/AGENT`, or in a systemd slice. AGENT is a hash that identifies this agent. Both places are
    searched, because the flags may have changed since the groups were created. Raises OSError.
    """
    hierarchy = find_host_hierarchies(cgroups_hierarchy).get("memory")
    if hierarchy is None or hierarchy.version != 2:
        return

    agent_hash = agent_key(work_dir)
    own_parent, task_slice = hierarchy.path / cgroups_root / agent_hash, hierarchy.path / slice_name(cgroups_root)
    groups = [*own_parent.glob("*/"), *task_slice.glob(f"{agent_hash}-*/")]
    for parent in (own_parent.parent, own_parent, task_slice):
        unprotect_group(parent)
    while groups:
        group = groups.pop()
        unprotect_group(group)
        # Also visit the groups of nested containers.
        groups += group.glob(f"{NESTED}*/")


def unprotect_group(group: Path) -> None:
    """Clear the protection of one control group, if it has any."""
    setting = group / "memory.low"
    with skip_on_failure(log, f"remove the memory protection of {group}"):
        if not setting.exists() or setting.read_text().strip() == "0":
            return

        # systemd remembers the value for its own groups, and would write it back at its next reload. The folder `UNITS`
        # exists if the host runs systemd.
        if group.suffix in (".slice", ".scope") and UNITS.is_dir():
            _clear_systemd_property(group.name)
        setting.write_text("0")
        log.info("Removed the memory protection of %s", group)


def _clear_systemd_property(unit: str) -> None:
    command = ["systemctl", "set-property", "--runtime", unit, "MemoryLow=0"]
    try:
        subprocess.run(command, check=True, capture_output=True, timeout=_SYSTEMD_SECONDS)
    except (OSError, subprocess.SubprocessError) as error:
        log.warning("systemd may protect the memory of %s again, until the agent restarts: %s", unit, error)
