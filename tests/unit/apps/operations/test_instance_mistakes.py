"""Commands refuse what would lose or split an app's data, or run it twice. They never block the ways back."""

import asyncio
import json
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import click
import pytest

from mesosctl.apps.inspection.connection import ClusterConnection, MarathonSelection
from mesosctl.apps.operations.drain import Drain
from mesosctl.cli.maintain.draining import describe_losses
from mesosctl.clients import workloads
from mesosctl.errors import ExitCode
from mesosctl.model import Cluster, Host
from mesosctl.operations.recovery.apps.comeback import Comeback, validate_comebacks
from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.shared.marathon_model import SINGLE_INSTANCE
from mesosctl.shared.marathon_model.own_labels import DISPOSABLE_VOLUMES
from tests.helpers.runtime.marathon_api import Api
from tests.unit.apps.operations.typed_commands import Cli, cli, flags, login_flags
from tests.unit.marathon.logins import Run, app, ask, pod, run
from tests.unit.operations.agents import agent

__all__ = ["cli", "flags", "login_flags", "run"]  # fixtures

Json = dict[str, Any]

INSPECTED = json.dumps([{"Config": {"Volumes": {"/data": {}}}}]).encode()
DATA = {"containerPath": "/data", "mode": "RW", "persistent": {"size": 16}}
IMAGE = {"type": "DOCKER", "docker": {"image": "store:1"}}
STORE = app("/db", container=IMAGE)
DATABASE = app("/db", container=IMAGE | {"volumes": [DATA]})
VIP = {"portDefinitions": [{"port": 0, "labels": {"VIP_0": "/db:5432"}}]}
SINGLE = app(
    "/db", labels={SINGLE_INSTANCE: "true"}, upgradeStrategy={"minimumHealthCapacity": 0, "maximumOverCapacity": 0}
)


async def deploy(api: Api, definition: Json, hosts: tuple[str, ...] = ("a1",)) -> None:
    """Store an app without asking for a verdict, and run it from an image that declares `VOLUME /data`."""
    assert (await ask(api, "admin", "PUT", "/v2/apps/db?force=true", definition)).status in (200, 201)
    await api.settle(hosts)
    report_tasks(api, TaskState.TASK_RUNNING, data=INSPECTED)


def report_tasks(api: Api, state: TaskState, **fields: Any) -> None:
    for instance in list(api.context.marathon.instances("/db")):
        if instance.task:
            api.status(instance.task.id, state, **fields)


def write(definition: Json) -> str:
    Path("db.json").write_text(json.dumps(definition))
    return "app apply db.json"


async def assert_needs_accept(cli: Cli, api: Api, line: str, code: str) -> str:
    """Check that a command is refused and changes nothing, and that `--accept` admits it. Return the refusal."""
    before = api.context.marathon.root, list(api.context.marathon.instances())
    refused = await cli(api, line)
    assert refused.code == ExitCode.REFUSED, refused
    assert f"--accept {code}" in " ".join(refused.err.split())
    assert (api.context.marathon.root, list(api.context.marathon.instances())) == before
    await assert_admitted(cli, api, f"{line} --accept {code}")
    return refused.err


async def assert_admitted(cli: Cli, api: Api, line: str) -> None:
    result = await cli(api, f"{line} --dry-run")
    assert result.code in (ExitCode.OK, ExitCode.CHANGES_PENDING), result


@pytest.mark.parametrize("labels", [{}, {DISPOSABLE_VOLUMES: "/data"}])
def test_the_plan_of_a_drain_lists_data_outside_volumes(
    run: Run, labels: Json, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("MESOSCTL_PASSWORD", "admin-password")
    host = Host(name="a1", address="10.0.0.1", roles=frozenset())
    cluster = Cluster(name="c", hosts=(host,), path=tmp_path / "inventory.yaml", state_dir=tmp_path)

    def plan(api: Api) -> list[str]:
        connection = ClusterConnection(MarathonSelection(url=api.url, user="admin"))
        [instance] = workloads.read_states(connection.marathon)["/db"].instances
        leaving = agent(instance.agent)
        master = Mock(agent=lambda host: leaving, agents=lambda: [leaving], frameworks=lambda agent: {})
        return list(describe_losses(Drain(master, connection.marathon, cluster, host, timeout=5).plan()))

    async def check(api: Api) -> None:
        await deploy(api, STORE | {"labels": labels})
        lines = [click.unstyle(line) for line in await asyncio.to_thread(plan, api)]
        loss = "/db: its data in the image's VOLUME /data are in no volume, and would be lost"
        assert lines == ([] if labels else [loss])

    run(check)


def test_whatever_replaces_a_container_with_data_outside_volumes_is_refused(run: Run, cli: Cli) -> None:
    async def check(api: Api) -> None:
        await deploy(api, STORE)
        for line in (
            "app restart db",
            "app kill db a1",
            "app update db env.VERSION=2",
            "app update db container.docker.image=other:1",
        ):
            assert DISPOSABLE_VOLUMES in await assert_needs_accept(cli, api, line, "uncovered-volume")
        assert "volume import /db" in await assert_needs_accept(cli, api, write(DATABASE), "uncovered-volume")

        await assert_admitted(cli, api, write(STORE))
        await assert_admitted(cli, api, "app scale db 2")
        await assert_admitted(cli, api, write(STORE | {"labels": {DISPOSABLE_VOLUMES: "/data"}}))

    run(check)


@pytest.mark.parametrize(
    "stored", [DATABASE, STORE | {"labels": {DISPOSABLE_VOLUMES: "/data"}}, STORE | {"instances": 0}]
)
def test_an_app_that_has_nothing_to_lose_is_released(run: Run, cli: Cli, stored: Json) -> None:
    async def check(api: Api) -> None:
        await deploy(api, stored)
        await assert_admitted(cli, api, "app restart db")
        await assert_admitted(cli, api, write(stored | {"labels": {"release": "2"}}))

    run(check)


def test_an_app_that_must_not_run_twice_waits_for_its_host(run: Run, cli: Cli) -> None:
    async def check(api: Api) -> None:
        await deploy(api, SINGLE)
        report_tasks(api, TaskState.TASK_UNREACHABLE)
        for line in ("app restart db", "app kill db a1", "app update db mem=32"):
            assert "a1 is unreachable" in await assert_needs_accept(cli, api, line, "may-run-twice")
        for line in (write(SINGLE), "app scale db 0", "app update db mem=32 instances=0", "app destroy db"):
            await assert_admitted(cli, api, line)

        report_tasks(api, TaskState.TASK_RUNNING)
        await assert_admitted(cli, api, "app restart db")

    run(check)


def test_a_pod_waits_for_its_host_too(run: Run, cli: Cli) -> None:
    async def check(api: Api) -> None:
        await ask(api, "admin", "POST", "/v2/pods", pod("/db") | {"scheduling": {"unreachableStrategy": "disabled"}})
        await api.settle(["a1"])
        report_tasks(api, TaskState.TASK_UNREACHABLE)
        for line in ("app restart db --force", "app kill db a1"):
            await assert_needs_accept(cli, api, line, "may-run-twice")

    run(check)


@pytest.mark.parametrize(
    ("hosts", "constraint", "is_refused"),
    [
        (["a1"], ["hostname", "IS", "a2"], True),
        (["a1"], ["@zone", "IS", "b"], True),
        (["a1"], ["hostname", "LIKE", "a1|a2"], False),
        (["a1"], ["hostname", "UNIQUE"], False),
        (["a1", "a1"], ["hostname", "UNIQUE"], True),
        (["a1", "a1"], ["hostname", "MAX_PER", "2"], False),
        (["a1", "a2"], ["hostname", "UNIQUE"], False),
        (["a1", "a2"], ["hostname", "CLUSTER"], True),
        (["a1", "a2", "a1"], ["hostname", "GROUP_BY", "2"], False),
        (["a1", "a1"], ["hostname", "GROUP_BY", "2"], True),
    ],
    ids=str,
)
def test_a_new_constraint_must_allow_the_hosts_of_the_volumes(
    run: Run, cli: Cli, hosts: list[str], constraint: list[str], is_refused: bool
) -> None:
    async def check(api: Api) -> None:
        for count, host in enumerate(hosts, 1):
            await deploy(api, DATABASE | {"instances": count}, (host,))
        line = write(DATABASE | {"instances": len(hosts), "constraints": [constraint]})
        if is_refused:
            assert "stay with their volumes on a1" in await assert_needs_accept(cli, api, line, "unmet-constraint")
        else:
            await assert_admitted(cli, api, line)

    run(check)


def test_only_the_step_from_one_volume_to_several_needs_accept(run: Run, cli: Cli) -> None:
    async def check(api: Api) -> None:
        await deploy(api, DATABASE | VIP)
        await assert_needs_accept(cli, api, "app scale db 2", "split-data")
        # This is what the web UI asks before it scales a group.
        verdict = await ask(api, "admin", "POST", "/v2/verdict", {"groups": [{"id": "/", "scaleBy": 2}], "force": True})
        assert [mistake["code"] for mistake in verdict.json["mistakes"]] == ["split-data"]

        await deploy(api, {"instances": 0})
        await assert_admitted(cli, api, "app scale db 1")
        await assert_needs_accept(cli, api, "app scale db 3", "split-data")

    async def check_replicated(api: Api) -> None:
        await deploy(api, DATABASE | VIP | {"instances": 2})
        await assert_admitted(cli, api, "app scale db 3")
        await deploy(api, {"instances": 1})
        await assert_admitted(cli, api, "app scale db 3")

    run(check)
    run(check_replicated)


def test_a_stored_app_with_these_mistakes_keeps_its_ways_back(run: Run, cli: Cli) -> None:
    misplaced = DATA | {"containerPath": "/elsewhere"}
    first = app("/db", container=IMAGE | {"volumes": [misplaced]}, instances=2, **VIP)

    async def check(api: Api) -> None:
        await deploy(api, first)
        # The fake agents do not offer a volume again, so keep the first tasks running under the later definitions.
        for host in ("a2", "a3"):
            await ask(api, "admin", "PUT", "/v2/apps/db?force=true", {"constraints": [["hostname", "IS", host]]})
        versions = (await ask(api, "admin", "GET", "/v2/apps/db/versions")).json["versions"]

        assert (await cli(api, "app restart db --force")).code == ExitCode.REFUSED
        for line in (
            f"app rollback db --to {sorted(versions)[1]}",
            "app scale db 1",
            "app scale db 0",
            "app destroy db",
        ):
            await assert_admitted(cli, api, f"{line} --force")

    run(check)


def test_an_interrupted_restore_of_a_replicated_app_can_go_on(run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    comeback = Comeback(definition=DATABASE | VIP | {"instances": 3}, exists=True)

    async def check(api: Api) -> None:
        # The restore has got as far as the first volume.
        await deploy(api, comeback.suspended_definition | {"instances": 1})
        await deploy(api, {"instances": 0})
        assert [instance.reservation is not None for instance in api.context.marathon.instances("/db")] == [True]

        monkeypatch.setenv("MESOSCTL_PASSWORD", "admin-password")
        connection = ClusterConnection(MarathonSelection(url=api.url, user="admin"))
        verdict = await asyncio.to_thread(validate_comebacks, connection, [comeback], (), ())
        assert verdict.mistakes == ()

    run(check)
