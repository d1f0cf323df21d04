"""A pytest plugin that makes mesosctl's fixtures and acceptance tests available in a user's own pytest run.

It is an alternative to `mesosctl verify`. For example, this runs mesosctl's tests and those in `acceptance/`:

    pytest -p mesosctl.verify.plugin --mesosctl-inventory inventory.yaml --pyargs mesosctl.verify.suite acceptance/
"""

from collections.abc import Sequence

import pytest

from mesosctl.engine.run import Options
from mesosctl.errors import MesosctlError
from mesosctl.inventory.find import find_inventory
from mesosctl.inventory.load import load_inventory
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.model import Host
from mesosctl.verify.checks import MARK
from mesosctl.verify.fixtures import Fixtures, get_tested_host_name
from mesosctl.verify.host_specs import select_hosts


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.getgroup("mesosctl").addoption(
        "--mesosctl-inventory", metavar="FILE", help="Inventory; by default MESOSCTL_INVENTORY, or inventory.yaml."
    )


def pytest_configure(config: pytest.Config) -> None:
    """Load the inventory, select the hosts, and register the fixtures for them."""
    try:
        cluster = resolve_cluster(load_inventory(find_inventory(config.getoption("mesosctl_inventory"))))
        specs = config.getoption("hosts", None)  # testinfra's option, if its plugin is loaded
        hosts: Sequence[Host] = select_hosts(cluster, specs.split(","), source="--hosts") if specs else cluster.hosts
    except MesosctlError as error:
        raise pytest.UsageError(str(error)) from None
    config.pluginmanager.register(UserRunFixtures(cluster, hosts, parallel=Options().parallel), "mesosctl-fixtures")


class UserRunFixtures(Fixtures):
    """Provides the fixtures within a user's own pytest run, which may also contain unrelated tests."""

    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        """Deselect the tests marked with `@check` that do not apply to this cluster."""
        items[:] = [item for item in items if not item.get_closest_marker(MARK) or self.is_wanted(item)]

    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        if isinstance(item, pytest.Function):
            self._tested_host_name = get_tested_host_name(item)
            if "file_comparison" in item.fixturenames:
                self._access.start_comparing_files(self._nodes)

    def pytest_sessionfinish(self) -> None:
        self._access.close()
