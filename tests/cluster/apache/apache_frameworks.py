"""The step of the scenario with Apache Mesos that runs the example framework as an entry of `frameworks`."""

import json
import shlex
import subprocess
import sys
from collections.abc import Sequence
from typing import Any

from tests.cluster.conftest import Cluster
from tests.helpers.waiting import TIMEOUT, wait_until_started

NAME = "batch"
LIMIT = {"cpus": 0.25, "mem": 256}
"""Each task of the example needs 0.1 CPUs, so two fit."""
MAY_EXIT = "/run/batch-may-exit"
COMMAND = f'test "$(id -un)" = mesos-fw-{NAME} && until test -e {MAY_EXIT}; do sleep 1; done'


def run_within_a_limit(cluster: Cluster, agents: Sequence[str]) -> None:
    """Declare the framework, run it, and delete its entry again."""
    inventory = cluster.inventory.read_text()
    cluster.edit(lambda document: document.update(frameworks={NAME: {"limit": LIMIT}}))
    cluster.mesosctl("bootstrap", "--yes")
    assert _fetch_limits(cluster) == {NAME: LIMIT}
    cluster.mesosctl("plan")

    _run_three_commands(cluster, agents)

    cluster.inventory.write_text(inventory)
    cluster.mesosctl("bootstrap", "--yes")
    assert _fetch_limits(cluster) == {}


def _run_three_commands(cluster: Cluster, agents: Sequence[str]) -> None:
    credentials = _read_credentials(cluster)
    example = [sys.executable, "-m", "mesosctl.runtime.framework.example", credentials["MESOS_MASTER"], *[COMMAND] * 3]

    with subprocess.Popen(example, env=cluster.environment() | credentials) as scheduler:
        try:
            # Without a limit, the first offer would fit all three, and the example would launch them in one call.
            wait_until_started(scheduler, lambda: _fetch_framework(cluster)["tasks"] >= 2)
            framework = _fetch_framework(cluster)
            assert (framework["state"], framework["roles"], framework["tasks"]) == ("connected", [NAME], 2)
            assert [role["limit"] for role in framework["limits"]] == [LIMIT]

            for agent in agents:
                cluster.sh(agent, f"touch {MAY_EXIT}")
            assert scheduler.wait(TIMEOUT) == 0, "the third command runs once another has exited"
        finally:
            scheduler.kill()


def _read_credentials(cluster: Cluster) -> dict[str, str]:
    """Return the variables that `framework credentials` prints, as a shell reads them."""
    words = shlex.split(cluster.mesosctl("framework", "credentials", NAME).stdout)
    return dict(word.split("=", 1) for word in words if word != "export")


def _fetch_framework(cluster: Cluster) -> dict[str, Any]:
    (framework,) = (row for row in cluster.report("framework", "list")["frameworks"] if row["principal"] == NAME)
    return framework


def _fetch_limits(cluster: Cluster) -> dict[str, dict[str, float]]:
    """Return the limit of each role that has one. `framework list` would not show a role that is no longer declared."""
    roles = json.loads(cluster.mesosctl("api", "/roles").stdout)["roles"]
    return {role["name"]: limit for role in roles if (limit := role.get("quota", {}).get("limit"))}
