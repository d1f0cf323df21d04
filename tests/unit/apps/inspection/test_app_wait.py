"""What is told of apps, and how a deployment is followed to its end, with a Marathon that plays a script."""

from collections.abc import Iterator
from typing import Any

import msgspec
import pytest

from mesosctl.apps.inspection.judgement import FailureDetector, ReleaseFailed
from mesosctl.apps.inspection.waiting import (
    POLL_SECONDS,
    UNREADY_GRACE_SECONDS,
    DeploymentError,
    DeploymentReplaced,
    Snapshot,
    WaitGoal,
    watch_deployments,
)
from mesosctl.clients.answers import AppOrPod, DeploymentAnswer, QueueAnswer
from mesosctl.clients.errors import NotFound, Unavailable
from mesosctl.clients.marathon import Deployment
from mesosctl.support.default_timeout import DefaultTimeout
from mesosctl.transport import TransportError
from tests.unit.apps.answers import (
    BEGUN,
    EARLIER,
    LATER,
    Clock,
    Json,
    answered,
    app,
    diagnosis,
    failed,
    queued,
    state,
    task,
    waiting,
)

DEPLOYMENT = Deployment("d-1", BEGUN)


class TestState:
    @pytest.mark.parametrize(
        ("shown", "item", "status", "summary"),
        [
            (app(task()), None, "running", "1 of 1 running"),
            (app(task("TASK_STAGING"), deployments=[{"id": "d"}]), None, "deploying", "0 of 1 running, 1 staged"),
            (app(instances=0), None, "suspended", "no instances"),
            (app({"id": "t", "localVolumes": [{}]}, instances=0), None, "suspended", "no instances"),
            (app(), waiting(), "waiting", "0 of 1 running"),
            (app(), waiting(seconds=3), "delayed", "0 of 1 running"),
            (
                app(task(alive=False), healthChecks=[{}]),
                None,
                "unhealthy",
                "1 of 1 running, 0 healthy, 1 unhealthy",
            ),
            (app(task(alive=True), healthChecks=[{}]), None, "running", "1 of 1 running, 1 healthy"),
            (app(task(), healthChecks=[{}]), None, "unsettled", "1 of 1 running, 0 healthy"),
            (app(task(version=EARLIER), task(number=2)), None, "unsettled", "1 of 1 running, 1 old"),
        ],
    )
    def test_status_and_summary(self, shown: Json, item: Json | None, status: str, summary: str) -> None:
        found = state(shown, item)
        assert (found.status, found.summary) == (status, summary)

    @pytest.mark.parametrize(
        ("item", "words"),
        [
            (
                waiting(("UnfulfilledConstraint", 2, 2), ("InsufficientCpus", 0, 0)),
                "the constraints are not met (2 of 2 offers)",
            ),
            (waiting(("BrandNewReason", 1, 3)), "brand new reason (1 of 3 offers)"),
            (waiting(offers=0), "no offers received yet"),
            (waiting(), "no offer matches yet"),
            (waiting(seconds=7), "retried after another 7 s, because it failed"),
        ],
    )
    def test_why_an_instance_waits(self, item: Json, words: str) -> None:
        assert str(state(app(), item).waiting) == words

    @pytest.mark.parametrize(
        ("instances", "summary"), [(0, "1 still running, 1 healthy"), (2, "1 of 2 running, 1 healthy")]
    )
    def test_a_task_that_is_being_killed_is_not_counted_as_healthy(self, instances: int, summary: str) -> None:
        tasks = task(alive=True), task("TASK_KILLING", alive=True, number=2)
        found = state(app(*tasks, instances=instances, healthChecks=[{}]))
        assert (found.summary, found.ready) == (summary, False)

    def test_addresses(self) -> None:
        shown = app(task(), {**task(number=2), "host": "::1"}, task("TASK_STAGING", number=3))
        assert state(shown).addresses == ("a1:31001", "[::1]:31002")

    def test_takes_an_app_with_nothing_but_an_id(self) -> None:
        assert state({"id": "/web"}, {"count": 1}).summary == "0 of 1 running"


class Script:
    """A Marathon that shows one scene after the other, the last one for ever. A scene is the deployments' ids and the
    app, or an error."""

    def __init__(self, *scenes: tuple[list[str], Json | None] | Exception, queue: list[Json] | None = None) -> None:
        self._scenes = list(scenes)
        self._queue = queue or []
        self._now: tuple[list[str], Json | None] = ([], None)

    def deployments(self) -> list[DeploymentAnswer]:
        scene = self._scenes.pop(0) if len(self._scenes) > 1 else self._scenes[0]
        if isinstance(scene, Exception):
            raise scene
        self._now = scene
        action = {"action": "StartApplication", "app": "/web"}
        listed = [{"id": id, "currentStep": 1, "totalSteps": 2, "currentActions": [action]} for id in scene[0]]
        return msgspec.convert(listed, list[DeploymentAnswer])

    def apps(self, **_: Any) -> list[AppOrPod]:
        return [answered(self._now[1])] if self._now[1] else []

    def pod(self, id: str) -> Json:
        raise NotFound(f"Pod '{id}' does not exist")

    def release_members(self, id: str) -> Json:
        return {}

    def queue(self) -> list[QueueAnswer]:
        return queued(self._queue)


def followed(
    script: Script, deployment: Deployment | None = DEPLOYMENT, *, timeout: float = 30, gone: bool = False
) -> Iterator[Snapshot]:
    clock = Clock()
    return watch_deployments(  # type: ignore[arg-type]
        script,
        ["/web"],
        [deployment] if deployment else [],
        WaitGoal(until_destroyed=gone),
        timeout=timeout,
        clock=clock,
        sleep=clock.sleep,
    )


class TestFollow:
    def test_to_a_good_end(self) -> None:
        under_way = (["d-0", "d-1"], app(task("TASK_STAGING"), deployments=[{"id": "d-1"}]))
        pictures = list(followed(Script(under_way, under_way, ([], app(task())))))
        assert [(each.step, each.steps, each.actions) for each in pictures] == [
            (1, 2, ("StartApplication /web",)),
            (1, 2, ("StartApplication /web",)),
            (0, 0, ()),
        ]
        assert pictures[-1].apps["/web"].running == 1

    def test_a_leader_that_is_away_for_a_while(self) -> None:
        away = [
            TransportError("refused", "nothing is listening on this port", host="m1"),
            Unavailable("Could not determine the current leader"),
        ]
        start = (["d-1"], app(task("TASK_STAGING")))
        pictures = list(followed(Script(start, *away, start, ([], app(task())))))
        assert [each.outage for each in pictures] == [
            "",
            "nothing is listening on this port",
            "Could not determine the current leader",
            "",
            "",
        ]
        assert pictures[1].apps["/web"].staged == 1

    def test_too_late(self) -> None:
        script = Script((["d-1"], app(lastTaskFailure=failed(LATER))), queue=[waiting(("InsufficientMemory", 2, 2))])
        with pytest.raises(DeploymentError) as raised:
            list(followed(script, timeout=3))
        said = str(raised.value)
        assert "timed out after 3 s: /web has 0 of 1 running" in said
        assert "not enough memory (2 of 2 offers)" in said
        assert "TASK_FAILED on a1: exited with status 3" in said
        assert "the deployment d-1 continues" in said

    def test_too_late_without_a_word_of_marathon(self) -> None:
        lost = TransportError("refused", "nothing is listening on this port", host="m1")
        with pytest.raises(DeploymentError, match="nothing is listening on this port"):
            list(followed(Script(lost), timeout=3))

    def test_failures_of_before_are_not_its_own(self) -> None:
        script = Script((["d-1"], app(lastTaskFailure=failed(EARLIER))))
        with pytest.raises(DeploymentError) as raised:
            list(followed(script, timeout=3))
        assert "status 3" not in str(raised.value)

    def test_another_change_took_its_place(self) -> None:
        script = Script((["d-1"], app()), (["d-2"], app(task(), version=LATER)))
        with pytest.raises(DeploymentError, match="another change of /web"):
            list(followed(script))

    def test_destroyed_meanwhile(self) -> None:
        with pytest.raises(DeploymentError, match="has been destroyed"):
            list(followed(Script((["d-1"], app()), ([], None))))

    def test_cancelled(self) -> None:
        script = Script((["d-1"], app()), ([], app()))
        with pytest.raises(DeploymentError, match="d-1 has ended, but /web has 0 of 1 running"):
            list(followed(script, timeout=10 * UNREADY_GRACE_SECONDS))

    def test_an_instance_that_fails_as_the_deployment_ends_has_time_to_come_back(self) -> None:
        away = [([], app())] * int(UNREADY_GRACE_SECONDS / POLL_SECONDS - 2)
        assert list(followed(Script((["d-1"], app(task())), *away, ([], app(task())))))

    def test_until_it_is_gone(self) -> None:
        pictures = list(followed(Script((["d-1"], app(task())), (["d-1"], None), ([], None)), gone=True))
        assert len(pictures) == 3
        with pytest.raises(DeploymentError, match="still exists"):
            list(followed(Script(([], app(task()))), gone=True))

    def test_without_a_deployment_until_it_is_ready(self) -> None:
        busy = {"deployments": [{"id": "d-7"}]}
        scenes = [
            (["d-7"], app(task(), **busy)),
            (["d-7"], app(task(), version=LATER, **busy)),
            ([], app(version=LATER)),
            ([], app(task(), version=LATER)),
        ]
        assert len(list(followed(Script(*scenes), None, timeout=60))) == 4

    def test_an_ingress_that_is_catching_up_is_waited_for(self) -> None:
        def scene(url_state: str) -> tuple[list[str], Json]:
            return [], app(
                task(), diagnosis=diagnosis(urls=[{"url": "http://web/", "portIndex": 0, "state": url_state}])
            )

        pending = [scene("pending")] * int(2 * UNREADY_GRACE_SECONDS / POLL_SECONDS)
        assert len(list(followed(Script(*pending, scene("served"))))) == len(pending) + 1
        assert len(list(followed(Script(scene("unknown"))))) == 1


class TestSomebodyElsesRelease:
    """The goal of `app wait`."""

    GOAL = WaitGoal(stable_seconds=5, counts_uptime=True, is_patient=True)

    def follow(self, *scenes: tuple[list[str], Json]) -> list[Snapshot]:
        clock, script = Clock(), Script(*scenes)
        return list(
            watch_deployments(script, ["/web"], [DEPLOYMENT], self.GOAL, timeout=60, clock=clock, sleep=clock.sleep)
        )  # type: ignore[arg-type]

    @pytest.mark.parametrize(("started", "polls"), [("2020-01-01T00:00:00.000Z", 1), ("2999-01-01T00:00:00.000Z", 11)])
    def test_only_a_young_instance_is_watched(self, started: str, polls: int) -> None:
        assert len(self.follow(([], app(task() | {"startedAt": started})))) == polls

    def test_an_unready_app_gets_the_whole_timeout(self) -> None:
        with pytest.raises(DeploymentError, match="timed out after 60 s"):
            self.follow(([], app()))

    def test_a_cancellation_without_a_rollback_fails(self) -> None:
        with pytest.raises(DeploymentError, match="d-1 has ended, but /web has 0 of 1 running, 1 old"):
            self.follow((["d-1"], app(task(version=EARLIER))), ([], app(task(version=EARLIER))))


@pytest.mark.parametrize("timeout", [DefaultTimeout(5), 5.0])
def test_only_the_default_timeout_waits_for_a_download(timeout: float) -> None:
    progress = (diagnosis("deploying", downloads=[{"workBytes": count}]) for count in range(40))
    script = Script(*((["d-1"], app(task("TASK_STAGING"), diagnosis=each)) for each in progress), ([], app(task())))
    if isinstance(timeout, DefaultTimeout):
        assert len(list(followed(script, timeout=timeout))) == 41
    else:
        with pytest.raises(DeploymentError, match="timed out after 5 s"):
            list(followed(script, timeout=timeout))


def test_the_stable_time_is_not_waited_for_twice() -> None:
    checked = diagnosis("deploying", deploying={"waitsFor": "stable"})
    overlap = (["d-1"], app(task(version=EARLIER), task(number=2), diagnosis=checked))
    script, clock = Script(*[overlap] * 10, ([], app(task(number=2)))), Clock()
    goal = WaitGoal(stable_seconds=5)
    snapshots = watch_deployments(script, ["/web"], [DEPLOYMENT], goal, timeout=60, clock=clock, sleep=clock.sleep)  # type: ignore[arg-type]
    assert len(list(snapshots)) == 11


CRASHES = {"kind": "crashes", "reason": "crashed 3 times", "crashes": 3, "at": LATER}
FAILURE = {"failedApp": "/web", "reason": "has failed, says Marathon", "symptom": CRASHES}


def released(state: str, *, version: str = BEGUN, symptoms: tuple[Json, ...] = (), **fields: Any) -> Json:
    deployment = "d-2" if state in ("rolling-back", "rolled-back") else "d-1"
    release = {"id": "d-1", "version": BEGUN, "state": state, "deployment": deployment, **fields}
    return app(task(), version=version, diagnosis=diagnosis(release=release, symptoms=symptoms))


def count_polls(*scenes: Json, is_resumed: bool = False) -> int:
    """Follow a release whose deployment has ended, and return after how many polls it has succeeded."""
    clock, polls = Clock(), 0
    script: Any = Script(*(([], scene) for scene in scenes))
    detector = FailureDetector({}, 15, is_resumed=is_resumed, clock=clock)
    goal = WaitGoal(stable_seconds=5, trusts_trial=True)
    for snapshot in watch_deployments(script, ["/web"], [DEPLOYMENT], goal, timeout=60, clock=clock, sleep=clock.sleep):
        detector.check(snapshot)
        polls += 1
    return polls


def measure_wait(scenes: list[Json], goal: WaitGoal, timeout: float) -> int:
    clock = Clock()
    script: Any = Script(*(([], scene) for scene in scenes))
    return len(
        list(watch_deployments(script, ["/web"], [DEPLOYMENT], goal, timeout=timeout, clock=clock, sleep=clock.sleep))
    )


def test_only_the_default_timeout_leaves_out_declared_times() -> None:
    release = {"id": "d-1", "version": BEGUN, "state": "deploying"}
    starting = app(version=BEGUN, diagnosis=diagnosis(release=release, withinDeclaredTime=True))
    overdue = app(version=BEGUN, diagnosis=diagnosis(release=release))

    assert measure_wait([*[starting] * 50, released("succeeded")], WaitGoal(), DefaultTimeout(10)) == 51
    for scene, timeout in ((starting, 10), (overdue, DefaultTimeout(10))):
        with pytest.raises(DeploymentError, match="timed out after 10 s"):
            measure_wait([*[scene] * 50, released("succeeded")], WaitGoal(), timeout)


@pytest.mark.parametrize("id", ["d-0", "d-1"], ids=["of a release", "of a plain deployment"])
def test_a_rollback_is_complete_only_when_marathon_has_seen_it_work(id: str) -> None:
    running, complete = (released(state, id=id, deployment="d-1") for state in ("rolling-back", "rolled-back"))
    goal = WaitGoal(awaits_rollback=True)

    assert measure_wait([*[running] * 40, complete], goal, 60) == 41
    with pytest.raises(DeploymentError, match="timed out"):
        measure_wait([running], goal, 60)


def test_a_rollback_that_is_stopped_ends_the_wait_unless_only_the_restored_version_runs() -> None:
    running, stopped = (released(state, id="d-0", deployment="d-1") for state in ("rolling-back", "stopped"))
    goal = WaitGoal(awaits_rollback=True)

    assert measure_wait([running, stopped], goal, 60) == 2
    with pytest.raises(DeploymentReplaced, match="the rollback of /web was cancelled"):
        measure_wait([running, {**stopped, "tasks": [task(version=EARLIER)]}], goal, 60)


class TestVerdictOfMarathon:
    @pytest.mark.parametrize("polls", [1, 40])
    def test_only_the_verdict_ends_the_wait(self, polls: int) -> None:
        assert count_polls(*[released("deploying", symptoms=(CRASHES,))] * polls, released("succeeded")) == polls + 1

    @pytest.mark.parametrize("state", ["failed", "rolling-back", "rolled-back"])
    def test_a_restored_version_that_runs_is_no_success(self, state: str) -> None:
        with pytest.raises(ReleaseFailed, match="/web has failed, says Marathon"):
            count_polls(released(state, version=LATER, **FAILURE))

    def test_scaling_does_not_replace_a_release(self) -> None:
        assert count_polls(released("deploying"), released("succeeded", version=LATER, deployment="d-2")) == 2

    @pytest.mark.parametrize(
        "scene", [released("rolled-back"), released("failed", version=LATER, symptoms=(CRASHES,), id="d-2", **FAILURE)]
    )
    def test_the_change_of_someone_else_is_never_a_failure_to_roll_back(self, scene: Json) -> None:
        with pytest.raises(DeploymentReplaced):
            count_polls(released("deploying"), scene)

    def test_a_repeated_command_gives_a_repaired_release_time(self) -> None:
        assert count_polls(released("failed", **FAILURE), released("succeeded"), is_resumed=True) == 2

    def test_a_repeated_command_fails_a_running_app_only_for_another_crash(self) -> None:
        recovering = released("failed", symptoms=(CRASHES | {"at": BEGUN},), **FAILURE)
        assert count_polls(recovering, released("succeeded"), is_resumed=True) == 2
        with pytest.raises(ReleaseFailed, match="/web keeps failing"):
            count_polls(recovering, released("failed", symptoms=(CRASHES,), **FAILURE), is_resumed=True)

    def test_the_client_judges_once_marathon_has_no_record_of_the_release(self) -> None:
        assert count_polls(released("deploying"), app(task(), diagnosis=diagnosis(symptoms=[]))) == 11
        with pytest.raises(ReleaseFailed, match="/web keeps failing"):
            count_polls(released("deploying"), app(task(), diagnosis=diagnosis(symptoms=[CRASHES])))
