"""The cluster that several scenarios with volumes use in turn."""

import pytest

from mesosctl.lab import ImageKind
from tests.cluster.labs import initialized
from tests.conftest import temporary_lab
from tests.helpers.sites import unit_health
from tests.helpers.waiting import eventually

ROLES = {"h1": "zookeeper master marathon agent", "h2": "agent"}


@pytest.fixture(scope="session")
def two_agents(state_home, tmp_path_factory):
    """A secured cluster of two hosts. Use it through `empty_cluster`. Only its last module may remove a host."""
    with temporary_lab("volumes", len(ROLES), ImageKind.BAKED) as hosts:
        cluster = initialized(hosts, ROLES, tmp_path_factory.mktemp("volumes") / "inventory.yaml")
        cluster.mesosctl("bootstrap", "--yes")
        cluster.mesosctl("start-cluster")
        yield cluster


@pytest.fixture(scope="module")
def empty_cluster(two_agents):
    """That cluster, without the apps and volumes of earlier modules."""
    if apps := [app["id"] for app in two_agents.report("app", "list")["apps"]]:
        two_agents.mesosctl("app", "destroy", *apps, "--yes", "--force")
        eventually(lambda: all(volume["entry"] for volume in two_agents.report("volume", "list")["volumes"]))
        two_agents.mesosctl("volume", "purge", "--all", "--yes")

    yield two_agents
    unit_health.assert_healthy(two_agents.lab)
