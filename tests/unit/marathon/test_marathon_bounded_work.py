"""One app cannot hold up Marathon or the other apps, also if an earlier release has stored it."""

from __future__ import annotations

import asyncio
import gzip
from collections import Counter
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from mesosctl.runtime.coordination.registry import FileStorage, MemoryStorage
from mesosctl.runtime.marathon.core import launch_queue
from mesosctl.runtime.marathon.core.set_aside import RETRY_SECONDS
from mesosctl.runtime.marathon.core.structs import Snapshot
from mesosctl.runtime.marathon.fair_share import FairShare
from mesosctl.runtime.marathon.options import Options
from mesosctl.shared.limits import ServerLimits
from mesosctl.shared.marathon_model import Group, Setup, ValidationError, parse_app, put, stamp_versions
from mesosctl.shared.marathon_model.job_admission import admit_job
from tests.helpers import at_limits
from tests.helpers.at_limits import APP
from tests.helpers.calls import calls
from tests.helpers.runtime.marathon_api import serving
from tests.helpers.runtime.marathon_core import World

OTHER = {**APP, "id": "/other"}


def with_stored(raw: dict[str, Any], **limits: int) -> World:
    """A Marathon that finds this app in its store, beside an ordinary one."""
    root = put(put(Group(), parse_app(raw)), parse_app(OTHER))
    options = Options(role="r", principal="p", limits=ServerLimits(tuple(limits.items())))
    world = World(options, snapshot=Snapshot(stamp_versions(Group(), root, "2020-01-01T00:00:00.000Z")))
    world.clock.advance(0)
    return world


def test_a_million_stored_instances_wait_as_far_as_the_limit_and_can_be_scaled_down() -> None:
    world = with_stored({**APP, "cpus": 4, "instances": 10**6}, instances=150)
    assert len(world.marathon.instances("/a")) == 150
    world.settle(hosts=["a1"], rounds=1)
    assert (len(world.running("/a")), len(world.running("/other"))) == (1, 1)
    assert len(world.marathon.instances("/a")) == 151, "another one waits in its place"
    world.put({"id": "/a", "instances": 1})
    world.settle()
    assert len(world.marathon.instances("/a")) == 1


@pytest.mark.parametrize(
    ("raw", "reason"),
    [
        (at_limits.app_at("volume_name", 232), "no agent can create its volume"),
        ({**APP, "constraints": [["hostname", "LIKE", "(a{1000}){1000}"]]}, "regular expression"),
    ],
    ids=["volume", "expression"],
)
def test_a_stored_app_that_cannot_be_launched_is_set_aside_and_can_be_deleted(raw: Any, reason: str) -> None:
    world = with_stored(raw)
    world.settle()
    (item,) = world.marathon.set_aside()
    assert (item.kind, item.id, reason in item.reason) == ("app", "/a", True)
    assert (len(world.effects.accepted), len(world.running("/other"))) == (1, 1)
    world.delete("/a")
    assert (world.marathon.set_aside(), world.marathon.deployments) == ([], [])


def test_an_exception_sets_only_its_app_aside_until_a_launch_succeeds(monkeypatch: pytest.MonkeyPatch) -> None:
    real = launch_queue.make_task_info
    monkeypatch.setattr(
        launch_queue, "make_task_info", lambda app, *rest: 1 / 0 if app.id == "/a" else real(app, *rest)
    )
    world = with_stored(APP)
    world.settle()
    (item,) = world.marathon.set_aside()
    assert item.reason == "Marathon cannot launch it: ZeroDivisionError: division by zero"
    assert len(world.running("/other")) == 1
    monkeypatch.undo()
    world.clock.advance(RETRY_SECONDS)
    world.settle()
    assert (world.marathon.set_aside(), len(world.running("/a"))) == ([], 1)


def test_a_slow_expression_is_the_reason_why_its_app_waits() -> None:
    world = with_stored({**APP, "constraints": [["name", "UNLIKE", "(a|aa)+$"]]})
    for _ in range(2):  # the other app may use the first offer
        world.offer(attributes={"name": "a" * 70 + "b"})
    assert "takes too long to match on a1" in world.marathon.diagnose(world.marathon.specs["/a"]).message


def test_a_stored_app_over_a_limit_is_launched_in_a_call_of_its_own() -> None:
    world = with_stored({**at_limits.app_at("variables", 2001), "instances": 2})
    assert [len(world.offer()) for _ in range(4)] == [1, 1, 1, 0]


def test_a_damaged_record_is_listed_and_can_be_deleted() -> None:
    async def check() -> None:
        storage = MemoryStorage()
        await storage.apply({"history:/a": b"{", "job:j": b"{}"})
        async with serving(storage=storage) as api:
            listed = (await api("GET", "/v2/set-aside")).json["set_aside"]
            assert {item["id"] for item in listed} == {"history:/a", "job:j"}
            assert (await api("DELETE", "/v2/set-aside?record=job:j")).status == 204
            assert (await api("DELETE", "/v2/set-aside?record=framework")).status == 404
            assert len((await api("GET", "/v2/set-aside")).json["set_aside"]) == 1
        assert {"history:/a", "job:j"} & (await storage.take_over()).keys() == {"history:/a"}

    asyncio.run(check())


# Work grows no faster than the definition.


def deploy(raw: dict[str, Any]) -> None:
    world = World(Options(role="r", principal="p"))
    world.put(raw)
    world.clock.advance(0)
    for task in world.offer(resources="cpus:8;mem:8192;disk:10000;ports:[31000-32000]")[:1]:
        world.status(task.task_id.value)
    world.marathon.diagnose_all()


@pytest.mark.parametrize(
    ("limit", "amount"),
    [
        ("instances", 1200),
        ("ports", 256),
        ("constraints", 32),
        ("fetches", 100),
        ("variables", 2000),
        ("list_length", 1000),
    ],
)
def test_four_times_the_amount_takes_at_most_six_times_the_work(limit: str, amount: int) -> None:
    deploy(at_limits.app_at(limit, 1))  # fills caches
    small, large = (calls(partial(deploy, at_limits.app_at(limit, size))) for size in (amount // 4, amount))
    assert large < 6 * small


# Fair shares.


def taken(pool: FairShare[str]) -> Counter[str]:
    return Counter(iter(pool.take, None))


def test_apps_whose_probes_hang_leave_slots_to_the_others() -> None:
    pool, held = FairShare[str](256), Counter[str]()
    for app_id in (f"/hangs-{number}" for number in range(40)):
        for _ in range(300):
            pool.add(app_id, app_id)
        held += taken(pool)
    assert max(held.values()) == 96
    pool.add("/other", "/other")
    assert taken(pool) == {"/other": 1}


def test_a_full_pool_gives_the_next_slot_to_an_app_without_one() -> None:
    pool = FairShare[str](2)
    for app_id in ("/a", "/a", "/b", "/b", "/c"):
        pool.add(app_id, app_id)
    assert taken(pool) == {"/a": 1, "/b": 1}
    pool.release("/a")
    assert taken(pool) == {"/c": 1}


def with_jobs(*ids: str, **limits: int) -> World:
    world = World(Options(limits=ServerLimits(tuple(limits.items()))))
    for id in ids:
        world.marathon.jobs.put(admit_job(at_limits.job(id), Setup()))
    return world


def test_jobs_take_turns_on_an_offer() -> None:
    world = with_jobs("many", "one")
    for id in [*["many"] * 5, "one"]:
        world.marathon.jobs.run(id)
    launched = world.offer(resources="cpus:1;mem:64")
    assert [task.task_id.value.partition("_")[0] for task in launched] == ["many", "one"]


def test_the_totals_of_jobs_and_runs_leave_each_job_one_run() -> None:
    jobs = with_jobs("a", "b", total_jobs=2, total_job_runs=2).marathon.jobs
    for id in "aab":
        jobs.run(id)
    with pytest.raises(ValidationError, match="'total_job_runs' is 2"):
        jobs.run("a")
    with pytest.raises(ValidationError, match="'total_jobs' is 2"):
        jobs.put(admit_job(at_limits.job("c"), Setup()))


# A store that release 0.3.0 wrote: a million instances, 9,995 ports, 300 health checks, a slow regular expression
# and a volume name of 230 characters, each in an app of its own.

RECORDED = Path(__file__).parents[2] / "data/over-limits/marathon-0.3.0.registry.gz"


def test_marathon_leads_with_all_that_an_earlier_release_has_accepted(tmp_path: Path) -> None:
    async def check() -> None:
        (tmp_path / "registry").write_bytes(gzip.decompress(RECORDED.read_bytes()))
        async with serving("--limits", "instances=500", storage=FileStorage(str(tmp_path))) as api:
            assert len(api.context.marathon.apps) == 5
            assert [item["id"] for item in (await api("GET", "/v2/set-aside")).json["set_aside"]] == ["/a/vol"]
            assert (await api("PUT", "/v2/apps/a/many?force=true", {"instances": 900_000})).status == 200
            assert (await api("PUT", "/v2/apps/a/hang?force=true", {"instances": 0})).status == 200
            assert (await api("DELETE", "/v2/groups/a?force=true")).status == 200
            assert (await api("GET", "/v2/set-aside")).json == {"set_aside": []}

    asyncio.run(check())
