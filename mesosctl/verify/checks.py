r"""The `@check` decorator, which says to which hosts and clusters an acceptance test of `mesosctl verify` applies.

    @check(Role.MASTER)
    def test_unit(host: Host) -> None:
        \"\"\"The master starts with the host\"\"\"

The test's docstring states what must be true, and is printed in the report. The test runs once for each host with the
role. Its fixture `node` is that host in the inventory, and `host` is the testinfra object that runs commands on it.
With `once=True` the test runs once for the whole cluster, and reaches hosts through the fixture `on`.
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
"""The titles by which the report groups checks, in the order in which they build on each other. Others come last."""


@dataclass(frozen=True, slots=True)
class Scope:
    """The hosts and clusters that a test applies to."""

    role: Role | None
    """The role that a host must have, or None for all hosts."""
    when: When | None
    """The condition that the cluster must meet, or None for all clusters."""
    once: bool
    """Whether the test runs once for the whole cluster, instead of once for each host."""

    def applies(self, cluster: Cluster, host: Host | None, role: Role | None) -> bool:
        """Return whether the test should run for `host`, or for the whole cluster if `host` is None.

        `role` is the value of the option `--role`. If it is given, only the tests whose own `role` is exactly that
        apply.
        """
        if self.when and not self.when(cluster):
            return False
        if role and self.role is not role:
            return False
        if host is None:
            return self.role is None or bool(cluster.with_role(self.role))
        return self.role is None or host.has(self.role)


def check(role: Role | None = None, *, when: When | None = None, once: bool = False) -> Callable[[Test], Test]:
    """Return a decorator that marks a test with its `Scope`."""
    return pytest.mark.check(Scope(role, when, once))
