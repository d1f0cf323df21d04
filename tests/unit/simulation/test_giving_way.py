"""Where only an app's old instances are in the way of its release, they are replaced one at a time."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from mesosctl.runtime.marathon.core.structs import Condition, Goal
from mesosctl.shared.marathon_model import Group, Setup, app_json, stamp_versions
from mesosctl.shared.marathon_model.edits import Edit, TreeDraft
from mesosctl.shared.marathon_model.stated_strategy import has_explicit_strategy
from tests.unit.simulation.agents import Host
from tests.unit.simulation.small_cluster import Json, SmallCluster, small_cluster

RESOURCES = "cpus:2;mem:1024;ports:[1-9]"
WEB = {"id": "/web", "cmd": "old", "cpus": 0.1, "instances": 3}
UNIQUE = WEB | {"constraints": [["hostname", "UNIQUE"]]}
STATED = {"upgradeStrategy": {"minimumHealthCapacity": 1, "maximumOverCapacity": 1}}


@contextmanager
def on_three_agents(raw: Json) -> Iterator[SmallCluster]:
    with small_cluster(resources=RESOURCES) as cluster:
        folder = Path(cluster.host.work_dir).parent
        hosts = [
            Host(cluster.world, cluster.zookeeper, cluster.books, name, folder, RESOURCES) for name in ("h2", "h3")
        ]
        for host in hosts:
            host.start_soon(0)
        cluster.submit("app", raw)
        cluster.world.clock.advance(60)
        assert not cluster.marathon.deployments
        yield cluster
        assert cluster.marathon.set_aside() == []
        for host in hosts:
            host.agent.kill()


def fewest_running(cluster: SmallCluster, commands: tuple[str, ...] = ("old", "new")) -> int:
    """Let two minutes pass."""
    counts = []
    for _ in range(480):
        cluster.world.clock.advance(0.25)
        staying = (i for i in cluster.marathon.instances() if i.goal is Goal.RUNNING and i.app.cmd in commands)
        counts.append(sum(instance.condition is Condition.RUNNING for instance in staying))
    return min(counts)


@pytest.mark.parametrize(
    ("raw", "fewest"),
    [
        (UNIQUE, 2),
        (WEB | {"constraints": [["hostname", "MAX_PER", "2"]], "instances": 6}, 5),
        (WEB | {"portDefinitions": [{"port": 5}], "requirePorts": True}, 2),
        (WEB | {"mem": 600}, 2),
        (WEB | {"mem": 1024, "cpus": 2}, 2),
        (WEB, 3),
    ],
)
def test_the_app_is_at_most_one_instance_short(raw: Json, fewest: int) -> None:
    with on_three_agents(raw) as cluster:
        cluster.submit("app", raw | {"cmd": "new"})
        assert fewest_running(cluster) == fewest
        assert not cluster.marathon.deployments


@pytest.mark.parametrize(
    ("raw", "change", "blames_old"),
    [
        (UNIQUE, STATED, True),
        (WEB | {"instances": 1, "mem": 600, "constraints": [["hostname", "IS", "h1"]]}, {}, True),
        (UNIQUE, {"instances": 4}, True),
        (UNIQUE, {"mem": 2000}, False),
    ],
)
def test_none_stops_if_that_is_forbidden_or_would_not_help(raw: Json, change: Json, blames_old: bool) -> None:
    with on_three_agents(raw) as cluster:
        cluster.submit("app", raw | change | {"cmd": "new"})
        assert fewest_running(cluster, ("old",)) == raw["instances"]
        (symptom,) = cluster.marathon.diagnose_all()[0].symptoms
        assert ("minimumHealthCapacity" in symptom.fix) is blames_old


def test_a_broken_release_costs_one_instance_also_under_a_new_leader_and_is_rolled_back() -> None:
    never_passes = {"protocol": "COMMAND", "command": {"value": "x"}, "gracePeriodSeconds": 100000}
    with on_three_agents(UNIQUE) as cluster:
        cluster.submit("app", UNIQUE | {"cmd": "new", "healthChecks": [never_passes]})
        assert fewest_running(cluster, ("old",)) == 2
        cluster.restart_marathon()
        assert fewest_running(cluster, ("old",)) == 2
        cluster.marathon.cancel(*cluster.marathon.list_deployment_ids("/web"))
        assert fewest_running(cluster, ("old",)) == 2
        assert not cluster.marathon.deployments


def test_a_strategy_is_stated_by_a_file_and_not_by_sending_back_what_marathon_shows() -> None:
    root = Group()

    def is_stated_after(raw: Json, *, is_partial: bool = False) -> bool:
        nonlocal root
        draft = TreeDraft(root, Setup())
        draft.apply(Edit("app", "/web", raw, is_partial=is_partial))
        root = stamp_versions(root, draft.tree, "2030-01-01T00:00:00.000Z")
        return has_explicit_strategy(root.apps["/web"])

    def shown() -> Json:
        return {name: value for name, value in app_json(root.apps["/web"]).items() if name != "version"}

    assert not is_stated_after(WEB)
    assert not is_stated_after(shown() | {"cmd": "edited"})
    assert is_stated_after(WEB | STATED)
    assert is_stated_after({"cmd": "patched"}, is_partial=True)
    assert is_stated_after(shown() | {"cmd": "edited"})
    assert not is_stated_after(WEB)
