"""The leadership of a Marathon that does not lead."""

from __future__ import annotations

from mesosctl.runtime.coordination.address import HostPort
from mesosctl.runtime.marathon.leader import MarathonLeadership

OWN = HostPort("127.0.0.1", 7)


class Follower(MarathonLeadership):
    """It knows who leads: another one."""

    def __init__(self, leader: str) -> None:
        super().__init__(OWN, None, 1.0)
        self._other = leader

    @property
    def leader(self) -> str | None:
        return self._other
