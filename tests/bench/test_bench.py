"""The bench itself, small: two targets, mesosctl beside the ssh loop, a crowd of five. Nothing is asserted on time."""

import asyncio
from collections.abc import Callable
from contextlib import AbstractContextManager
from functools import partial
from pathlib import Path

import pytest

from tests.bench import (
    app,
    backup_pause,
    beside_nomad,
    controllers,
    failover,
    fake_ssh_hosts,
    false_alarms,
    health,
    large_plan,
    limits,
    lost_host,
    marathon,
    master,
    payload,
    report,
    state,
    tasks,
    volume_export,
)
from tests.bench.__main__ import one_round
from tests.bench.commands import __main__ as commands
from tests.bench.compared_tools import CONTENDERS
from tests.bench.measure import measure
from tests.bench.targets import Targets, is_possible

pytestmark = pytest.mark.slow

needs_root = pytest.mark.skipif(not is_possible(), reason="needs root and mount namespaces")


@needs_root
def test_all_hold_the_payload_and_the_second_run_changes_nothing(tmp_path: Path) -> None:
    results = report.Results(machine="", date="")
    with Targets(tmp_path, 2) as targets:
        for name in ("mesosctl", "ssh", "paramiko"):
            folder = tmp_path / name
            folder.mkdir()
            contender = CONTENDERS[name](targets, targets.list, folder, Path("bin"))
            assert payload.wrong(targets.list[0]) or name != "mesosctl"
            first, second = one_round(contender, targets.list, folder / "log")  # raises where a target is not right
            results.add(2, name, first, second)
        changed = (tmp_path / "mesosctl" / "log").read_text().splitlines()
        assert changed == [f"changed {2 * payload.RESOURCES} failed 0", "changed 0 failed 0"]
        loop = (tmp_path / "ssh" / "log").read_text().splitlines()
        assert len(loop) == 2 * payload.RESOURCES
    table = report.comparison(results, 2)
    assert [line.split()[0] for line in table.splitlines()[2:]] == ["mesosctl", "ssh", "paramiko"]


@needs_root
def test_a_target_that_is_not_right_is_found(tmp_path: Path) -> None:
    with Targets(tmp_path, 1) as targets:
        assert len(payload.wrong(targets.list[0])) == len(payload.FILES) + 1


def test_a_crowd(tmp_path: Path) -> None:
    found = fake_ssh_hosts.sample(tmp_path / "crowd", 5, latency=0.02, timeout=60)
    assert found.status == 0
    assert (tmp_path / "crowd" / "log").read_text() == "changed 0 failed 0\n"


def test_the_plan_of_simulated_hosts(tmp_path: Path) -> None:
    large_plan.sample(tmp_path / "crowd", 5, "ok")
    assert "nothing to change on 5 hosts" in (tmp_path / "crowd" / "log").read_text()


def test_background_processes_are_counted_and_killed(tmp_path: Path) -> None:
    busy = "i=0; while [ $i -lt 300000 ]; do i=$((i+1)); done; exec sleep 1000"
    found = measure(["sh", "-c", f"setsid sh -c '{busy}' & sleep 1"], tmp_path / "log", timeout=30)
    assert found.cpu > 0.02
    assert found.wall < 20


def test_ratios_are_of_the_same_round() -> None:
    results = report.Results(machine="", date="")
    for factor in (1.0, 10.0):  # the machine was busy during the second round
        results.add(50, "mesosctl", report.Measured(factor, factor), report.Measured(factor, factor))
        results.add(50, "ssh", report.Measured(2 * factor, factor), report.Measured(factor, factor / 2))
    assert results.ratio(50, "ssh", "mesosctl", "wall first") == 2
    assert results.ratio(50, "mesosctl", "ssh", "cpu second") == 2
    assert results.ratio(50, "pyinfra", "mesosctl", "wall first") is None
    assert "50 hosts: mesosctl / ssh, cpu second" in report.goals(results)
    assert "pyinfra" not in report.goals(results)


def test_tasks_on_one_agent(tmp_path: Path) -> None:
    found = tasks.measure(tmp_path, rounds=1, tasks=3)
    assert found["TASK_RUNNING, ms"] <= found["TASK_FINISHED, ms"]
    assert found.keys() >= tasks.MESOS.keys()


def test_an_app_on_one_agent(tmp_path: Path) -> None:
    found = app.measure(tmp_path, [3], rounds=1)
    assert found["3 instances: running a second"] > 0


@needs_root
def test_the_runtime_is_measured_as_it_is_beside_nomad() -> None:
    figures = beside_nomad.in_namespaces("bundled", beside_nomad.THIS_CHECKOUT, 3, 4, pause=0)
    assert figures["rolling upgrade of 4 instances, s"] > 0
    rows = beside_nomad.table({"mesosctl": figures, "Nomad": {name: 2 * value for name, value in figures.items()}})
    assert rows.count("| 0.500 |") == len(figures)


@needs_root
def test_killed_leaders_are_measured() -> None:
    samples = failover.in_namespaces("none", ["killed"], 1)
    assert samples["killed"].keys() == {"master", "marathon", "ingress"}
    assert failover.table(samples).splitlines()[2].count(" to ") == 3


@needs_root
def test_lost_hosts_are_measured() -> None:
    samples = lost_host.measure("none", list(lost_host.ROWS), 1)
    assert [line.count(" to ") for line in lost_host.table(samples).splitlines()[2:]] == [1, 1]


@needs_root
def test_ten_minutes_of_restarts_on_saturated_cores_replace_no_task() -> None:
    figures = false_alarms.in_namespaces(minutes=10, nice=0)
    assert figures["restarts of both"] > 0
    assert (figures["agents marked unreachable"], figures["tasks replaced"]) == (0, 0)


def test_a_master_with_simulated_agents(tmp_path: Path) -> None:
    found = master.measure(tmp_path, agents=6, tasks_each=2, launched=4, idle=0.1)
    assert found["/state, MB"] > 0
    assert found["tasks a second through the master"] > 0
    assert found["half of the agents back, after the kill"] <= found["all agents back, after the kill"]


def test_a_marathon_with_simulated_agents(tmp_path: Path) -> None:
    found = marathon.simulated(tmp_path, f"file://{tmp_path / 'state'}", ("--disable_ha",), (3, 2, 2))
    assert found["/v2/apps?embed=apps.tasks, MB"] > found["/v2/apps, MB"] > 0
    assert found["all apps again after a kill"] > 0


@pytest.mark.parametrize(
    "make", [partial(health.agent, tasks=1), partial(health.master, agents=2, tasks=2)], ids=["agent", "master"]
)
def test_others_are_answered_by_a_busy_server(
    make: Callable[[Path], AbstractContextManager[health.Server]], tmp_path: Path
) -> None:
    with make(tmp_path) as server:
        found = health.measure(server, 0.0)  # raises where something is not answered
    assert found[f"{server.health}, loaded, longest, ms"] >= found[f"{server.health}, loaded, median, ms"] > 0


@needs_root
def test_a_command_a_completion_and_a_route_at_both_sizes(capsys: pytest.CaptureFixture[str]) -> None:
    assert commands.main(["--rounds", "1", "--only", "^--help$|^<Tab>$|^app logs log$|files/read"]) == 0
    table, goals = capsys.readouterr().out.split("\n\n")
    assert len(table.splitlines()[3:]) == 4
    assert "<Tab> / --help" in goals


def test_cost_at_a_limit(tmp_path: Path) -> None:
    cost = limits.measure(tmp_path, "total_jobs", 3)  # raises unless the fourth is refused
    assert cost.peak_megabytes > 0


def test_size_and_time_of_a_masters_answers() -> None:
    found = asyncio.run(state.measure(3, 2))
    assert found["/state"]["identity MB"] >= 0
    assert found["GET_STATE, protobuf"]["longest step, ms"] >= 0


@needs_root
def test_export_of_a_volume_beside_tar(tmp_path: Path) -> None:
    taken = volume_export.samples(tmp_path, 10**7, rounds=1)
    assert volume_export.table(10**7, taken).count("volume export") == 2


@needs_root
def test_pause_of_a_backup_with_and_without_the_local_copy(tmp_path: Path) -> None:
    taken = backup_pause.samples(tmp_path, 10**8, megabits=100)
    print(backup_pause.table(taken, 100))
    assert [round(sample.size / 10**8) for sample in taken.values()] == [1, 1]


@needs_root
def test_both_controllers_bring_requests_to_new_tasks_and_apps() -> None:
    rows = [controllers.measure(kind, 2, 1) for kind in (controllers.IngressUnderTest, controllers.NamesUnderTest)]
    assert [line.split(" | ")[0] for line in controllers.table(rows).splitlines()[2:]] == ["| ingress", "| names"]
