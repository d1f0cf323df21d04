"""The pytest fixtures `cluster`, `on` and `ask`, which acceptance tests share for a whole run.

`on(node)` returns the testinfra object that runs commands on a host of the inventory. `ask(node, role, path)` sends an
HTTP request to the service that this host runs for a role.

The plugin `fixtures.Fixtures` puts the fixtures' values into pytest's stash, and the functions here read them from
there. They are module-level functions because pytest has deprecated session fixtures that are methods of a plugin.
"""

from collections.abc import Callable

import pytest
from testinfra.host import Host

from mesosctl.errors import UsageError
from mesosctl.model import Cluster
from mesosctl.model import Host as Node
from mesosctl.verify.http import Ask

CLUSTER = pytest.StashKey[Cluster]()
ON = pytest.StashKey[Callable[[Node], Host]]()
ASK = pytest.StashKey[Ask]()


@pytest.fixture(scope="session")
def cluster(pytestconfig: pytest.Config) -> Cluster:
    """The cluster that the inventory declares."""
    return pytestconfig.stash[CLUSTER]


@pytest.fixture(scope="session")
def on(pytestconfig: pytest.Config) -> Callable[[Node | str], Host]:
    """testinfra's host for any host of the inventory, or for its name."""
    declared = pytestconfig.stash[CLUSTER]

    def connect(node: Node | str) -> Host:
        if isinstance(node, str) and not declared.has_host(node):
            raise UsageError(f"the inventory has no host {node!r}", fix=f"use a name such as {declared.hosts[0].name}")
        return pytestconfig.stash[ON](declared.host(node) if isinstance(node, str) else node)

    return connect


@pytest.fixture(scope="session")
def ask(pytestconfig: pytest.Config) -> Ask:
    """HTTP to the programs of the cluster."""
    return pytestconfig.stash[ASK]
