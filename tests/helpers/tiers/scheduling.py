"""Which tier a test belongs to, and which tests pytest-xdist may run at the same time.

A test that uses one of HOST_FIXTURES is marked `hosts`. It belongs to `make test-hosts`, unless it is marked `slow`.
"""

from __future__ import annotations

import pytest
from xdist.scheduler import LoadScopeScheduling

from tests.helpers.tiers import slow_parts

HOST_FIXTURES = {"make_lab", "plain_host", "one_host", "open_cluster", "two_agents", "browser_page"}

SHARED = {
    "open_cluster": (
        "cluster/changes/test_bootstrap",
        "cluster/changes/test_locks",
        "cluster/apps/test_marathon",
        "cluster/faults/test_mesos",
        "cluster/health/test_verify",
    ),
    "one_host": (
        "integration/changes/test_cli",
        "integration/upgrades/test_released_documents",
        "cluster/apache/test_strict_mesos",
        "cluster/proxy/test_proxy",
        "cluster/changes/test_takeover",
    ),
    "plain_host": (
        "integration/changes/test_safety_checks_hosts",
        "integration/changes/test_safety_checks_zookeeper_hosts",
        "integration/changes/test_resources",
        "integration/tooling/test_unit_health",
    ),
    "two_agents": (
        "cluster/volumes/test_etcd",
        "cluster/volumes/test_one_database",
        "cluster/volumes/test_volume_backup",
    ),
    "docker_engine": (
        "integration/apps/test_cli_exec",
        "integration/apps/test_dev_docker",
        "integration/docker/test_docker_session",
        "integration/docker/test_docker_tasks",
        "integration/apps/test_first_mistakes",
        "integration/docker/test_image_pruning",
        "integration/docker/test_image_pulls",
        "integration/docker/test_registry_login",
        "integration/apps/test_marathon",
    ),
}
"""Fixtures that exist once in a run, and the modules that use them. One worker runs these modules, in this order."""

SOURCE_READERS = (
    "unit/apps/test_app_boundaries",
    "unit/cli/test_advised_commands",
    "unit/cli/test_explain",
    "unit/cli/test_one_way",
    "unit/compatibility/test_released_surface",
    "unit/distribution/test_bundled",
    "unit/project/test_docs",
    "unit/project/test_import_cycles",
    "unit/project/test_layers",
    "unit/project/test_runtime_layers",
)
"""These share the syntax trees of mesosctl. One worker runs them all, so that the others need not parse it."""

GROUPS = {module: fixture for fixture, modules in SHARED.items() for module in modules}
GROUPS |= dict.fromkeys(SOURCE_READERS, "source_readers")
# Each of these creates the same mount point, and deletes it at its end.
GROUPS |= dict.fromkeys(("integration/changes/test_budgets", "integration/changes/test_lock"), "loopback_targets")

SCENARIOS = {
    "open_cluster",
    "one_host",
    "cluster/ensemble/test_membership",
    "cluster/rhel/test_rhel",
    "cluster/upgrades/test_open_releases",
    "cluster/upgrades/test_upgraded_shop",
    "cluster/upgrades/test_upgrades",
    "cluster/vagrant/test_virtual_machines",
}
"""Groups in which each test is a step that builds on the earlier ones."""

LONGEST = (
    "machines/test_selinux",
    "machines/test_reboot",
    "cluster/upgrades/test_upgrades",
    "cluster/ensemble/test_membership",
    "open_cluster",
    "one_host",
    "plain_host",
    "two_agents",
    "cluster/apps/test_shop",
    "cluster/rhel/test_rhel",
    "cluster/faults/test_killed",
    "cluster/readme/test_vagrant",
    "cluster/ansible/test_molecule",
    "integration/pages/test_marathon_page",
    "integration/pages/test_marathon_page_connection",
    "integration/pages/test_page",
    "integration/pages/test_secured_pages",
    "cluster/readme/test_readme_commands",
    "docker_engine",
    "integration/logins/test_transport",
    "unit/simulation/test_simulation",
    "source_readers",
)
"""These start first, so that no worker begins a long one when the others are about to finish."""


def module_of(node_id: str) -> str:
    return node_id.partition("::")[0].removesuffix(".py").removeprefix("tests/")


def group_of(node_id: str) -> str:
    """The tests of a group run on one worker: those of a module, or of all modules that share a fixture."""
    module = module_of(node_id)
    return GROUPS.get(module, module)


def assign_tier(item: pytest.Item) -> None:
    fixtures = set(getattr(item, "fixturenames", ()))
    for fixture in fixtures & SHARED.keys():
        if group_of(item.nodeid) != fixture:
            raise pytest.UsageError(
                f"{item.path} uses {fixture}: add it to SHARED in tests/helpers/tiers/scheduling.py"
            )
    if fixtures & HOST_FIXTURES:
        item.add_marker("hosts")
    if "browser_page" in fixtures:
        item.add_marker("browser")
    if item.get_closest_marker("slow"):
        _assign_part(item)


def _assign_part(item: pytest.Item) -> None:
    marks = slow_parts.marks_of(module_of(item.nodeid))
    if not marks:
        raise pytest.UsageError(f"{item.path} has a slow test: list its folder in tests/helpers/tiers/slow_parts.py")
    for mark in marks:
        item.add_marker(mark)


def turn(item: pytest.Item) -> tuple[int, int]:
    """Sorts by group, and within a shared fixture by module."""
    group = group_of(item.nodeid)
    if group in SHARED:
        return LONGEST.index(group), SHARED[group].index(module_of(item.nodeid))
    return LONGEST.index(group) if group in LONGEST else len(LONGEST), 0


class Groups(LoadScopeScheduling):
    """Gives each worker that runs out of tests the next group."""

    def _split_scope(self, nodeid: str) -> str:
        return group_of(nodeid)
