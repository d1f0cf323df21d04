"""The `@check` decorator. It says which hosts and clusters an acceptance test of `mesosctl verify` applies to.

    @check(Role.MASTER)
    def test_unit(host: Host) -> None:
        '''The master starts with the host'''

The test's docstring states what must be true, and is printed in the report. The test runs once for each host with the
role. The fixture `node` is that host's entry in the inventory. The fixture `host` is the testinfra object that runs
commands on the host.

With `once=True`, the test runs once for the whole cluster. It then gets the testinfra object of any host from the
fixture `on`.
"""

from collections.abc import Callable
from dataclasses import dataclass

import pytest

from mesosctl.model import Cluster, Host, Role

When = Callable[[Cluster], bool]

MARK = "check"
CHAPTERS = ("SSH", "Proxy", "SELinux", "Firewall", "Docker", "ZooKeeper", "Mesos", "HA", "Marathon", "Files")
"""The titles under which the report groups the checks.

They are ordered so that each subject builds on the earlier subjects. Checks with any other title come last.
"""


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

        `role` is the value of the option `--role`. If it is given, a test applies only if `self.role` is that same
        role.
        """
        if self.when and not self.when(cluster):
            return False
        if role and self.role is not role:
            return False
        if host is None:
            return self.role is None or bool(cluster.with_role(self.role))
        return self.role is None or host.has(self.role)


def check[Test: Callable[..., None]](
    role: Role | None = None, *, when: When | None = None, once: bool = False
) -> Callable[[Test], Test]:
    """Return a decorator that marks a test with its `Scope`."""
    return pytest.mark.check(Scope(role, when, once))
