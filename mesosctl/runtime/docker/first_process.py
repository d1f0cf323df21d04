"""Watches and signals a Docker container's main process directly on the host.

`DockerContainer` falls back on this while the Docker engine is down or not responding.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path


class FirstProcess:
    """The process that has pid 1 in a container. `pid` is its pid on the host.

    Create this object while the container is running.
    """

    def __init__(self, pid: int, container_id: str) -> None:
        self.pid = pid
        self.container_id = container_id
        self._is_visible = self._is_in_container()
        """Whether this host can see the process. That is not the case if the engine runs in a virtual machine."""

    @property
    def has_ended(self) -> bool:
        """Whether the process is known to have exited. False if it cannot be seen from this host."""
        return self._is_visible and not self._is_in_container()

    def signal(self, number: int) -> bool:
        """Send a signal to the process, unless the process has exited.

        Returns False if the signal cannot be sent from here, for example because the agent is not root. The caller must
        then ask the engine to send it.
        """
        if not self._is_visible:
            return False
        try:
            with suppress(ProcessLookupError):
                if not self.has_ended:
                    os.kill(self.pid, number)
        except PermissionError:
            return False
        return True

    def _is_in_container(self) -> bool:
        """Return whether a process with this pid exists in the container's control group.

        Checking the group rules out an unrelated process that has been given the same pid.
        """
        try:
            return self.container_id in Path(f"/proc/{self.pid}/cgroup").read_text()
        except (FileNotFoundError, ProcessLookupError, PermissionError):
            return False
