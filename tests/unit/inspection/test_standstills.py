"""Apps that a restore holds, and jobs behind a lost host: from Marathon's answer to `status` and `doctor`."""

import asyncio
import base64
import gzip
import json
from pathlib import Path

import pytest

from mesosctl.cli.output import status_table
from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.doctor import work_causes
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.model import Cluster, Host, Role
from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.tasks.marathon import component
from mesosctl.tasks.status import HostStatus
from tests.helpers.runtime.marathon_api import api_test, serving

HOST = Host(name="m1", address="192.0.2.1", roles=frozenset({Role.MARATHON}))
CLUSTER = Cluster(name="c", hosts=(HOST,), path=Path("inventory.yaml"), state_dir=Path("state"))
TROUBLED = "/v2/diagnoses?troubled=true"
VOLUME = {"containerPath": "data", "mode": "RW", "persistent": {"size": 10}}
DATABASE = {"id": "/db", "cmd": "x", "mem": 10, "container": {"type": "MESOS", "volumes": [VOLUME]}}


def status_from(document):
    answer = PrintedValues("N")
    answer.add_line("N marathon leader")
    answer.add_line(f"N diagnoses {base64.b64encode(gzip.compress(json.dumps(document).encode())).decode()}")
    hosts = (HostStatus(host="m1", standings={Role.MARATHON: component.parse_status(answer)}),)
    return ClusterStatus(hosts=hosts, healths={"marathon": component.judge_marathons(CLUSTER, hosts)})


def causes(status):
    problems = [
        *work_causes.find_stuck_apps(CLUSTER, status.troubled_apps),
        *work_causes.find_held_apps_and_jobs(status),
    ]
    return [(problem.id, problem.apps) for problem in problems]


def answer_with_a_held_database(seconds):
    async def hold_and_ask():
        async with serving("--mesos_role", "marathon", "--mesos_authentication_principal", "marathon") as api:
            await api("POST", "/v2/apps", DATABASE)
            await api.settle(hosts=())
            (instance,) = (await api("GET", "/v2/volumes")).json["instances"]
            await api("POST", f"/v2/volumes/{instance['id']}/hold", {"reason": "a command", "seconds": seconds})
            return (await api("GET", TROUBLED)).json

    return asyncio.run(hold_and_ask())


def test_a_hold_that_never_expires_is_not_green():
    status = status_from(answer_with_a_held_database(None))
    assert (status.is_working, status.green, causes(status)) == (True, False, [("held", ("/db",))])
    assert status.to_document()["marathon"]["held_apps"] == ["/db"]
    assert any("a restore holds apps stopped" in line for line in status_table._format_summary(CLUSTER, status))


def test_the_hold_of_a_running_backup_is_only_listed():
    status = status_from(answer_with_a_held_database(60))
    assert ([app.cause for app in status.troubled_apps], status.green, causes(status)) == (["held"], True, [])


@pytest.mark.parametrize(
    ("schedule", "is_blocked"),
    [
        ({"concurrencyPolicy": "FORBID"}, True),
        ({"concurrencyPolicy": "ALLOW"}, False),
        ({"concurrencyPolicy": "FORBID", "enabled": False}, False),
    ],
)
def test_a_job_that_waits_for_a_lost_host_is_named_with_a_way_out(schedule, is_blocked):
    @api_test
    async def scenario(api):
        await api("POST", "/v1/jobs", {"id": "tick", "run": {"cmd": "x", "cpus": 0.1, "mem": 32, "disk": 0}})
        await api("POST", "/v1/jobs/tick/schedules", {"id": "yearly", "cron": "0 0 1 1 *", **schedule})
        await api("POST", "/v1/jobs/tick/runs")
        await api.settle()
        assert causes(status_from((await api("GET", TROUBLED)).json)) == []

        api.status(api.effects.tasks()[0].task_id.value, TaskState.TASK_UNREACHABLE)
        status = status_from((await api("GET", TROUBLED)).json)
        assert causes(status) == ([("job-blocked", ("tick",))] if is_blocked else [])

        for problem in work_causes.find_held_apps_and_jobs(status):
            id, run_id = problem.fix.partition("mesosctl job stop ")[2].split()
            await api("POST", f"/v1/jobs/{id}/runs/{run_id}/actions/stop")
        assert causes(status_from((await api("GET", TROUBLED)).json)) == []

    scenario()
