"""The first process of a container, as the host sees it. It shows what the engine cannot say while it is away."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path


class FirstProcess:
    """Must be created while the container runs."""

    def __init__(self, pid: int, container_id: str) -> None:
        self.pid = pid
        self.container_id = container_id
        self._is_visible = self._is_in_container()
        """It is not if the engine runs in a virtual machine, where pids are others than here."""

    @property
    def has_ended(self) -> bool:
        """False if that is unknown."""
        return self._is_visible and not self._is_in_container()

    def signal(self, number: int) -> bool:
        """Returns False if only the engine can send it, as when this agent is not root."""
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
        """The control group tells it from a later process with the same pid."""
        try:
            return self.container_id in Path(f"/proc/{self.pid}/cgroup").read_text()
        except (FileNotFoundError, ProcessLookupError, PermissionError):
            return False
