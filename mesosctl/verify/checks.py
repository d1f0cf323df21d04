"""Marks a test of the suite with the hosts that it applies to.

    @check(Role.MASTER)
    def test_unit(host: Host) -> None:
        \"\"\"The master starts with the host\"\"\"

The docstring says what must be true, in the words of the report. Such a test runs once for each host with the role:
`node` is the inventory's host, `host` is testinfra's. With `once=True` it runs once for the whole cluster, and reaches
hosts through the fixture `on`.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TypeVar

import pytest

from mesosctl.model import Cluster, Host, Role

Test = TypeVar("Test", bound=Callable[..., None])
When = Callable[[Cluster], bool]

MARK = "check"
CHAPTERS = ("SSH", "Proxy", "SELinux", "Firewall", "Docker", "ZooKeeper", "Mesos", "HA", "Marathon", "Files")
"""In the order in which they build on each other and are reported. Others follow."""


@dataclass(frozen=True, slots=True)
class Scope:
    """The hosts and clusters that a test applies to."""

    role: Role | None
    """Hosts with it; None: all hosts."""
    when: When | None
    """Clusters that it applies to; None: all."""
    once: bool

    def applies(self, cluster: Cluster, host: Host | None, role: Role | None) -> bool:
        """Whether the check is for a host (None: for the whole cluster). `role` restricts it to one role."""
        if self.when and not self.when(cluster):
            return False
        if role and self.role is not role:
            return False
        if host is None:
            return self.role is None or bool(cluster.with_role(self.role))
        return self.role is None or host.has(self.role)


def check(role: Role | None = None, *, when: When | None = None, once: bool = False) -> Callable[[Test], Test]:
    """Mark a test of the suite."""
    return pytest.mark.check(Scope(role, when, once))
