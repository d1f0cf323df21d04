"""The status that Marathon gives each app, and its cause."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from mesosctl.runtime.marathon.core.diagnosis import OFFER_WAIT_SECONDS
from mesosctl.runtime.marathon.core.effects import LastFailureChanged
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.protocol.basics import URL, Address, Label, Labels
from mesosctl.runtime.protocol.tasks import TaskState, TaskStatus
from mesosctl.runtime.task_labels import HOST_SHUTDOWN
from mesosctl.shared.marathon_model import format_version
from mesosctl.shared.marathon_model.answers.diagnosis import Diagnosis
from mesosctl.shared.marathon_model.answers.release import PATIENCE, find_release_failure
from tests.helpers.runtime.marathon_api import Api, api_test
from tests.helpers.runtime.marathon_core import World, offer
from tests.unit.marathon import pods
from tests.unit.marathon.diagnoses import APP, CHECK, crash, crash_loop, diagnosis, launch, told
from tests.unit.marathon.residents import Site, database


def test_an_app_without_trouble_has_no_cause() -> None:
    world = World()
    world.put(APP)
    assert told(world) == ("deploying", "", "")
    world.settle()
    assert told(world) == ("running", "", "")
    world.put({"id": "a", "instances": 0})
    world.settle()
    assert told(world) == ("suspended", "", "")


def test_a_crash_loop_has_count_exit_status_and_next_start() -> None:
    world = crash_loop(8)
    assert told(world) == ("failing", "crash", "crashed 8 times in 2 min 55 s, exit status 3, next start in 12 s")
    failing = msgspec.to_builtins(diagnosis(world))["failing"]
    assert [failing[key] for key in ("crashes", "exitStatus", "nextStartSeconds", "host")] == [8, 3, 12, "a1"]


def test_a_crashed_instance_that_finds_no_room_waits_although_another_one_runs() -> None:
    world = World()
    world.put(APP | {"instances": 2})
    world.settle()
    crash(world, world.running("/a")[0].task_id)
    assert told(world)[:2] == ("failing", "crash")

    world.clock.advance(60)
    assert told(world)[:2] == ("waiting", "no-offers")


def test_the_executors_explanation_follows_the_exit_status() -> None:
    world = crash_loop(1)
    world.clock.advance(12)
    crash(world, launch(world), "Container exited with status 1: the image is for arm64")
    assert "exit status 1 (the image is for arm64)" in told(world)[2]


def test_a_crash_loop_is_over_when_a_task_outlives_the_earlier_ones() -> None:
    world = crash_loop(3)
    world.clock.advance(12)
    launch(world)
    assert told(world)[:2] == ("failing", "crash")
    world.clock.advance(11)
    assert told(world) == ("running", "", "")


def test_two_restarts_of_docker_are_no_lasting_crash_loop() -> None:
    world = crash_loop(1)
    world.clock.advance(12)
    task = launch(world)
    world.clock.advance(200)
    crash(world, task, "Container exited with status 125")
    world.clock.advance(12)
    launch(world)
    world.clock.advance(11)
    assert told(world) == ("running", "", "")


def test_one_crash_is_over_with_the_restart_and_a_long_run_begins_a_new_count() -> None:
    world = crash_loop(1)
    world.clock.advance(12)
    task = launch(world)
    assert told(world) == ("running", "", "")
    world.clock.advance(3600)
    crash(world, task, "Command terminated with signal Killed")
    assert told(world)[2] == "crashed once, Command terminated with signal Killed, next start in 12 s"


def crashed_and_then_unhealthy() -> World:
    world = World()
    world.put(APP | {"healthChecks": [CHECK]})
    crash(world, launch(world))
    world.clock.advance(12)
    task = launch(world)
    world.clock.advance(60)
    world.status(task, TaskState.TASK_KILLED, healthy=False, message="No answer")
    return world


def test_ends_of_different_kinds_are_not_all_counted_as_the_last_kind() -> None:
    message = "failed 2 times in 1 min 12 s in different ways, last killed as unhealthy on a1: "
    message += "No answer, next start in 12 s"
    assert told(crashed_and_then_unhealthy()) == ("failing", "health-check", message)


def test_a_healthy_app_is_not_failing_for_unrelated_ends() -> None:
    world = World()
    world.put(APP | {"healthChecks": [CHECK]})
    for message in ("Container exited with status 1", "Abnormal executor termination"):
        task = launch(world)
        world.clock.advance(5)
        world.answer(200)
        world.clock.advance(100)
        world.answer(200)
        crash(world, task, message)
        world.clock.advance(12)

    launch(world)
    assert told(world)[0] == "failing"
    world.clock.advance(5)
    world.answer(200)
    assert told(world) == ("running", "", "")


def test_ends_of_different_kinds_still_fail_a_release() -> None:
    world = crashed_and_then_unhealthy()
    world.clock.advance(12)
    crash(world, launch(world))
    assert find_release_failure(diagnosis(world).symptoms)


def test_a_new_definition_does_not_inherit_crashes() -> None:
    world = crash_loop(3)
    world.put({"id": "a", "cmd": "fixed"}, force=True)
    assert told(world) == ("deploying", "", "")


def test_a_lost_agent_is_not_a_crash() -> None:
    world = World()
    world.put(APP)
    world.status(launch(world), TaskState.TASK_GONE)
    assert told(world) == ("starting", "", "")


@pytest.mark.parametrize("state", [TaskState.TASK_DROPPED, TaskState.TASK_LOST, TaskState.TASK_GONE])
def test_three_launches_that_an_agent_drops_fail_the_release(state: TaskState) -> None:
    world = World()
    world.put(APP)
    for _ in range(3):
        assert not find_release_failure(diagnosis(world).symptoms)
        (task,) = world.offer()
        world.status(task.task_id.value, state, source=TaskStatus.Source.SOURCE_AGENT, message="No such user 'shop'")
        world.clock.advance(12)
    assert told(world)[:2] == ("failing", "launch")
    assert "failed to launch 3 times" in told(world)[2]
    assert "No such user 'shop'" in told(world)[2]
    assert find_release_failure(diagnosis(world).symptoms)


def test_a_launch_that_the_master_drops_is_not_a_crash() -> None:
    world = World()
    world.put(APP)
    (task,) = world.offer()
    world.status(task.task_id.value, TaskState.TASK_DROPPED, source=TaskStatus.Source.SOURCE_MASTER)
    assert told(world)[:2] != ("failing", "launch")


@pytest.mark.parametrize("state", [TaskState.TASK_KILLED, TaskState.TASK_FINISHED, TaskState.TASK_GONE])
def test_a_reboot_does_not_bring_back_crashes_from_which_an_app_has_recovered(state: TaskState) -> None:
    world = crash_loop(1)
    world.clock.advance(12)
    task = launch(world)
    world.clock.advance(400)
    crash(world, task)
    world.clock.advance(12)
    task = launch(world)
    world.clock.advance(3600)

    is_graceful = state is not TaskState.TASK_GONE
    world.status(task, state, labels=Labels((Label(HOST_SHUTDOWN, "true"),)) if is_graceful else None)
    assert diagnosis(world).failing is None
    world.clock.advance(12)
    launch(world)
    assert told(world) == ("running", "", "")


def test_a_launch_that_fails_or_hangs_names_the_agent() -> None:
    world = World(Options(launch_timeout=60))
    world.put(APP)
    (task,) = world.offer()
    reason = TaskStatus.Reason.REASON_CONTAINER_LAUNCH_FAILED
    world.status(task.task_id.value, TaskState.TASK_FAILED, reason=reason, message="No such\nimage")
    assert told(world) == ("failing", "launch", "failed to launch once, last on a1: No such image, next start in 12 s")
    world.clock.advance(12)
    (task,) = world.offer("a2")
    world.status(task.task_id.value, TaskState.TASK_STARTING)
    world.clock.advance(110)
    assert told(world)[2] == "failed to launch 2 times in 2 min 2 s, last on a2: not running after 60 s"


@pytest.mark.parametrize(
    ("fields", "cause", "message"),
    [
        ({"constraints": [["rack", "LIKE", "c"]]}, "constraint", "the constraint rack:LIKE:c matches 0 of 2 agents"),
        (
            {"constraints": [["rack", "LIKE", "c\nd"]]},
            "constraint",
            r"the constraint rack:LIKE:'c\nd' matches 0 of 2 agents",
        ),
        (
            {"constraints": [["rack", "IS", "a"], ["hostname", "IS", "a2"]]},
            "constraint",
            "no agent meets all constraints: rack:IS:a matches 1 of 2 agents, hostname:IS:a2 matches 1 of 2 agents",
        ),
        ({"mem": 4096}, "resources", "needs 4096 MB of memory; the largest offer has 2048"),
        (
            {"mem": 2000, "constraints": [["rack", "IS", "a"]]},
            "resources",
            "needs 2000 MB of memory; the largest offer that meets its constraints has 1024",
        ),
        (
            {"cpus": 4, "mem": 2000},
            "resources",
            "needs 4 CPUs and 2000 MB of memory; no single offer has everything it needs",
        ),
        ({"portDefinitions": [{"port": 80}], "requirePorts": True}, "ports", "no agent offers its host ports (80)"),
    ],
)
def test_a_waiting_app_names_the_obstacle(fields: dict[str, Any], cause: str, message: str) -> None:
    world = World()
    world.put(APP | fields)
    world.offer("a1", resources="cpus:4;mem:1024;ports:[31000-31009]", attributes={"rack": "a"})
    world.offer("a2", resources="cpus:2;mem:2048;ports:[31000-31009]", attributes={"rack": "b"})
    assert told(world) == ("waiting", cause, message)


def test_old_instances_that_hold_the_room_are_named() -> None:
    world = World()
    world.put(APP)
    launch(world)
    world.put({"id": "a", "cmd": "new"})
    world.offer(resources="cpus:0.5;mem:1024;ports:[31000-31009]")
    assert told(world)[2] == "needs 1 CPU; the largest offer has 0.5; the old instances still hold their resources"


@pytest.mark.parametrize(
    ("fields", "advice"),
    [
        ({"mem": 134217728}, "mem and disk are in MB"),
        ({"portDefinitions": [{"port": 80}], "requirePorts": True}, "let the agent choose the host port"),
        ({"mem": 1030}, "lower minimumHealthCapacity"),
    ],
)
def test_stopping_old_instances_is_advised_only_if_that_can_make_room(fields: dict[str, Any], advice: str) -> None:
    world = World()
    world.put(APP)
    launch(world)
    world.put({"id": "a"} | fields)
    world.clock.advance(1)
    world.offer(resources="cpus:4;mem:1024;ports:[31000-31009]")
    (symptom,) = diagnosis(world).symptoms or ()
    assert advice in symptom.fix
    assert ("old instances" in symptom.reason) == ("old instances" in symptom.fix)


def test_an_unanswered_check_points_to_the_port() -> None:
    world = World()
    world.put(APP | {"healthChecks": [CHECK]})
    launch(world)
    (symptom,) = diagnosis(world).symptoms or ()
    assert "on all addresses, at $PORT0 or its containerPort" in symptom.fix


def progress(world: World) -> tuple[str, bool, str]:
    deploying = diagnosis(world).deploying
    assert deploying
    return deploying.waits_for, deploying.stuck, deploying.message


def test_a_release_is_stuck_after_three_crashes_in_a_row() -> None:
    world = World()
    world.put(APP | {"healthChecks": [CHECK | {"gracePeriodSeconds": 300}]})
    launch(world)
    world.clock.advance(5)
    world.answer(200)
    world.put({"id": "a", "cmd": "new"})
    task = launch(world)
    world.clock.advance(5)
    world.answer(404, app=task)
    numbers = "0 of 1 new instances healthy, 1 old still serving"
    assert progress(world) == ("health-check", False, f"{numbers}; waiting for the health check: HTTP status 404")
    for stuck in (False, False, True):
        crash(world, task)
        assert progress(world)[:2] == ("crashes", stuck)
        world.clock.advance(12)
        task = launch(world)
    assert progress(world)[2] == f"{numbers}; crashed 3 times in 36 s, exit status 3"


def failure(world: World, **options: Any) -> str:
    failed = find_release_failure(diagnosis(world).symptoms or (), **options)
    return failed.message if failed else ""


def test_a_release_is_stuck_once_a_check_has_failed_beyond_the_patience_even_if_it_kills_nothing() -> None:
    world = World()
    world.put(APP | {"healthChecks": [CHECK | {"maxConsecutiveFailures": 0}]})
    launch(world)
    for stuck in (False, False, False, True):
        world.clock.advance(5)
        world.answer(503)
        assert progress(world)[:2] == ("health-check", stuck)
    assert failure(world) == "is not healthy after 20 s: the health check fails on a1: HTTP status 503"
    assert failure(world, patience=60) == failure(world, grace=300) == ""


@pytest.mark.parametrize(("grace", "seconds"), [(300, 320), (100, 120)])
def test_the_grace_period_extends_the_patience(grace: int, seconds: int) -> None:
    world = World()
    world.put(APP | {"healthChecks": [CHECK | {"gracePeriodSeconds": grace}]})
    launch(world)
    world.clock.advance(seconds - 1)
    assert not failure(world)
    world.clock.advance(1)
    assert failure(world) == f"is not healthy after {seconds} s: no health check has passed on a1"


def test_one_failed_check_of_an_old_instance_is_no_failure() -> None:
    world = World()
    world.put(APP | {"healthChecks": [CHECK]})
    launch(world)
    for status in (*[200] * 20, 503):
        world.clock.advance(5)
        world.answer(status)
    assert (told(world)[0], failure(world)) == ("unhealthy", "")


def test_a_restart_after_three_crashes_is_judged_by_its_own_instances() -> None:
    world = crash_loop(3)
    assert failure(world) == "keeps failing: crashed 3 times in 50 s, exit status 3"
    world.clock.advance(1)
    world.marathon.update_root(lambda root: root, restart=["/a"], force=True)
    world.clock.advance(0)
    for _ in range(3):
        assert not failure(world)
        crash(world, launch(world), "Command exited with status 4")
        world.clock.advance(12)
    assert failure(world) == "keeps failing: crashed 3 times in 36 s, exit status 4"


def test_crashes_before_a_release_count_only_if_they_continue() -> None:
    world = crash_loop(3)
    world.clock.advance(12)
    since = format_version(world.clock.now())
    assert not failure(world, since=since)
    crash(world, launch(world))
    assert failure(world, since=since)


@pytest.mark.parametrize(
    "message",
    [
        "Memory limit exceeded: Requested: 42MB Maximum Used: 42MB",
        "Memory limit exceeded: Requested: 42MB; container exited with status 137",
    ],
)
def test_a_kill_for_lack_of_memory_is_named_in_the_diagnosis_and_the_history(message: str) -> None:
    world = World()
    world.put(APP)
    reason = TaskStatus.Reason.REASON_CONTAINER_LIMITATION_MEMORY
    world.status(launch(world), TaskState.TASK_FAILED, reason=reason, message=message)
    assert told(world)[2] == "crashed once, out of memory (mem: 10), next start in 12 s"
    (incident,) = world.marathon.history.get_history("/a").incidents
    assert incident.message == "instance crashed on a1, out of memory (mem: 10)"


def test_a_diagnosis_of_the_previous_release_decodes() -> None:
    failing = {"instances": 1, "crashes": 3, "nextStartSeconds": None, "exitStatus": 1, "host": "a1", "inARow": 3}
    counts = {"desired": 1, "running": 0, "healthy": None, "old": 0}
    sent = {"id": "/a", "kind": "app", "status": "failing", "instances": counts, "failing": failing}
    decoded = msgspec.convert(sent, Diagnosis)
    assert (decoded.hosts, decoded.symptoms, decoded.urls) == (("a1",), None, ())


def test_a_release_that_cannot_be_placed_is_stuck_unless_room_is_being_made() -> None:
    world = World()
    world.put(APP)
    old = launch(world)
    world.put({"id": "a", "cmd": "new", "upgradeStrategy": {"minimumHealthCapacity": 0}})
    world.offer(resources="cpus:0.5;mem:1024;ports:[31000-31009]")
    world.clock.advance(PATIENCE)
    assert progress(world)[:2] == ("placement", False)
    world.status(old, TaskState.TASK_KILLED)
    world.clock.advance(PATIENCE - 1)
    assert progress(world)[:2] == ("placement", False)
    world.clock.advance(1)
    assert progress(world) == ("placement", True, "0 of 1 instances running; needs 1 CPU; the largest offer has 0.5")


def test_an_app_that_cannot_be_placed_waits_while_another_of_its_release_moves() -> None:
    world = World()
    world.put(APP, APP | {"id": "b", "mem": 10**6})
    (task,) = world.offer()

    def is_stuck() -> bool:
        world.clock.advance(PATIENCE)
        deploying = world.marathon.diagnose_all()[1].deploying
        return bool(deploying and deploying.stuck)

    assert not is_stuck()
    world.status(task.task_id.value)
    assert is_stuck()


def test_a_deployment_names_the_dependency_that_it_waits_for() -> None:
    world = World()
    world.put(APP, APP | {"id": "b", "dependencies": ["/a"]})
    deploying = world.marathon.diagnose_all()[1].deploying
    assert deploying
    assert (deploying.waits_for, deploying.reason) == ("other-apps", "waiting for /a")


def test_a_deployment_says_why_an_app_waits_for_one_that_it_does_not_need() -> None:
    world = World()
    world.put(APP, APP | {"id": "b", "instances": 0}, APP | {"id": "c", "dependencies": ["/b"]})
    deploying = world.marathon.diagnose_all()[2].deploying
    assert deploying
    assert deploying.reason == "waiting for /a, because they share a deployment"


@api_test
async def test_the_metrics_name_each_troubled_app_and_its_cause(api: Api) -> None:
    await api("POST", "/v2/apps", APP | {"mem": 10**6})
    await api.settle()
    lines = (await api("GET", "/metrics/prometheus")).body.decode().splitlines()
    assert 'service_mesosphere_marathon_trouble{id="/a",kind="app",status="waiting",cause="resources"} 1' in lines


def test_offers_declined_for_a_former_definition_do_not_count() -> None:
    world = World()
    world.put(APP | {"mem": 100000})
    world.offer()
    world.put({"id": "a", "mem": 10}, force=True)
    assert told(world) == ("deploying", "", "")


def test_an_app_without_offers_or_master_waits() -> None:
    world = World()
    world.put(APP)
    world.clock.advance(OFFER_WAIT_SECONDS)
    assert told(world)[:2] == ("waiting", "no-offers")
    world.marathon.on_disconnected()
    assert told(world)[:2] == ("waiting", "no-master")


def test_an_instance_with_a_volume_names_its_agent() -> None:
    site = Site()
    site.put(database())
    task = launch(site, host="a4")
    site.status(task, TaskState.TASK_UNREACHABLE)
    assert told(site) == ("waiting", "volume", "its volume is on a4, which is unreachable")
    site.status(task, TaskState.TASK_KILLED)
    site.offer("a1")
    assert told(site) == ("waiting", "volume", "its volume is on a4, which is unreachable or does not offer it")
    assert diagnosis(site).hosts == ("a4",)


def test_a_pinned_app_names_its_unreachable_host_instead_of_the_constraint() -> None:
    world = World()
    world.put(APP | {"constraints": [["hostname", "LIKE", "a2"]]})
    world.status(launch(world, host="a2"), TaskState.TASK_UNREACHABLE)
    world.clock.advance(1)
    world.clock.advance(OFFER_WAIT_SECONDS)
    lost = "it ran on a2, which is unreachable; its task may still be running there, and is still used"
    assert told(world)[2].startswith(f"{lost}; it cannot be replaced yet: no agent offers resources")

    world.offer(host="a1")
    assert told(world) == (
        "waiting",
        "constraint",
        f"{lost}; it cannot be replaced yet: no other agent meets its constraints",
    )

    world.put({"id": "a", "constraints": [["hostname", "LIKE", "a9"]]}, force=True)
    world.offer(host="a1")
    assert told(world)[2].startswith("the constraint hostname:LIKE:a9 matches 0 of 1 agent")


@pytest.mark.parametrize("has_started", [False, True])
def test_a_launch_that_never_reached_a_lost_agent_is_no_failure(has_started: bool) -> None:
    world = World()
    world.put(APP)
    task = launch(world) if has_started else world.offer()[0].task_id.value
    world.status(task, TaskState.TASK_UNREACHABLE)
    world.status(task, TaskState.TASK_GONE, reason=TaskStatus.Reason.REASON_RECONCILIATION)
    assert any(isinstance(change, LastFailureChanged) for change in world.effects.changes) is has_started


def test_a_reinstalled_host_is_not_called_unreachable() -> None:
    site = Site()
    site.put(database())
    site.status(launch(site, host="a4"), TaskState.TASK_UNREACHABLE)
    site.offer("a1")
    assert told(site)[2] == "its volume is on a4, which is unreachable"

    site.marathon.handle_offers([msgspec.structs.replace(offer("new"), hostname="a4")])
    site.offer("a1")
    assert told(site) == ("waiting", "volume", "its volume was on a4, which came back as a new agent without it")


def test_an_unhealthy_app_has_the_last_error_also_after_it_was_killed() -> None:
    world = World()
    world.put(APP | {"healthChecks": [CHECK | {"maxConsecutiveFailures": 2}]})
    task = launch(world)
    world.clock.advance(5)
    world.answer(503)
    assert told(world) == ("unhealthy", "health-check", "the health check fails on a1: HTTP status 503")
    world.clock.advance(5)
    world.answer(503)
    world.status(task, TaskState.TASK_KILLED)
    assert told(world)[2] == "killed as unhealthy once, last on a1: HTTP status 503, next start in 12 s"


@pytest.mark.parametrize(("ip", "asked"), [("10.0.0.7", "10.0.0.7"), ("127.0.1.1", "a1"), (None, "a1")])
def test_checks_go_to_the_address_of_the_agent(ip: str | None, asked: str) -> None:
    world = World()
    ports = [{"port": 0, "name": "http"}]
    world.put(APP | {"healthChecks": [CHECK], "portDefinitions": ports, "readinessChecks": [{"portName": "http"}]})
    launch(world, url=URL(scheme="http", address=Address(hostname="a1", ip=ip, port=5051)))
    world.clock.advance(5)
    (health,) = world.effects.probes
    world.answer(200)
    agent, readiness = world.effects.probes
    assert (health.host, agent.host, readiness.host) == (asked, asked, asked)


def test_a_pod_counts_one_crash_for_all_its_containers() -> None:
    site = pods.Site()
    site.put_pod(pods.shop())
    web, log = (task.task_id.value for task in site.offer())
    for task in (web, log):
        site.status(task)
    crash(site, log)
    site.status(web, TaskState.TASK_KILLED)
    failing = diagnosis(site).failing
    assert failing
    assert (diagnosis(site).kind, failing.crashes, failing.exit_status, failing.task_id) == ("pod", 1, 3, log)


@api_test
async def test_every_route_has_the_same_diagnosis(api: Api) -> None:
    await api("POST", "/v2/apps", APP)
    await api("POST", "/v2/pods", pods.shop())
    app, pod = (await api("GET", "/v2/diagnoses")).json["diagnoses"]
    assert (app["id"], pod["id"], pod["kind"]) == ("/a", "/shop", "pod")
    assert "diagnosis" not in (await api("GET", "/v2/apps/a")).json["app"]
    assert (await api("GET", "/v2/apps/a?embed=app.diagnosis")).json["app"]["diagnosis"]["status"] == app["status"]
    assert (await api("GET", "/v2/pods/shop::status")).json["diagnosis"]["status"] == pod["status"]
    assert (await api("GET", "/v2/diagnoses?status=failing")).json == {"diagnoses": [], "masterConnected": True}
    assert [each["id"] for each in (await api("GET", "/v2/diagnoses?id=shop")).json["diagnoses"]] == ["/shop"]
    assert (await api("GET", "/v2/diagnoses?troubled=true")).json["diagnoses"] == []
    assert (await api("GET", "/v2/diagnoses?status=sad")).status == 422


def test_an_app_that_waits_for_a_gpu_is_told_that_none_is_free() -> None:
    world = World()
    world.put(APP | {"gpus": 1})
    world.clock.advance(1)
    world.offer(resources="cpus:4;mem:1024;ports:[31000-31009]")
    (symptom,) = diagnosis(world).symptoms or ()
    assert "free GPUs" in symptom.fix
