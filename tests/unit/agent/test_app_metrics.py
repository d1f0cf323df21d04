"""An agent's metrics for each app."""

from __future__ import annotations

import asyncio
from unittest.mock import AsyncMock

import pytest
from msgspec import convert
from msgspec.structs import replace

from mesosctl.runtime.agent.app_metrics import AppMetrics
from mesosctl.runtime.agent.records import Ending
from mesosctl.runtime.process import control_groups
from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.runtime.protocol.statistics import ResourceStatistics
from mesosctl.runtime.protocol.tasks import TaskState, TaskStatus
from tests.helpers.runtime.agent_bench import Bench, task

NO_PROCESS = 2**22 + 1


class ScrapedAgent(Bench):
    """Each container uses half a processor and 100 bytes."""

    def __init__(self):
        super().__init__()
        self.readings = 0
        self.metrics = AppMetrics(self.agent.registry, self.read_usage, AsyncMock(return_value=NO_PROCESS), self.clock)

    async def read_usage(self, executors):
        self.readings += 1
        used = ResourceStatistics(timestamp=0, cpus_user_time_secs=self.clock.now() / 2, mem_anon_bytes=100)
        return {executor.container_id: used for executor in executors}

    def start(self, name):
        command = {"value": "true", "environment": {"variables": [{"name": "MARATHON_APP_ID", "value": "/web"}]}}
        self.run(replace(task(name), command=convert(command, CommandInfo)))
        self.subscribe()
        self.update(name, TaskState.TASK_RUNNING)

    def scrape(self):
        lines = asyncio.run(self.metrics.render()).replace('{id="/web"}', "").splitlines()
        return dict(line.removeprefix("mesos_app_").split() for line in lines if not line.startswith("#"))


def test_instances_are_added_up_once_a_minute_without_the_runs_of_jobs():
    agent = ScrapedAgent()
    for name in ("web.1", "web.2", "web_20270101000000abcde.job-1"):
        agent.start(name)
    for _ in range(4):
        assert agent.scrape()["cpus_used"] == "0"
        agent.clock.advance(15)
    expected = {"cpus_used": "1", "memory_bytes": "200", "largest_instance_memory_bytes": "100"}
    assert agent.scrape() == expected | {"memory_kills_total": "0"}
    assert agent.readings == 2


def test_new_tasks_add_no_series_and_kills_outlast_their_tasks_by_a_day():
    agent = ScrapedAgent()
    agent.exceeded = Ending(TaskStatus.Reason.REASON_CONTAINER_LIMITATION_MEMORY, "Memory limit exceeded")
    for number in range(1, 4):
        agent.start(f"web.{number}")
        assert len(agent.scrape()) == 4
        agent.update(f"web.{number}", TaskState.TASK_FAILED)
        agent.exit()
        agent.acknowledge_all()
        assert agent.scrape() == {"memory_kills_total": str(number)}
    agent.clock.advance(86401)
    assert agent.scrape() == {}


V1 = {
    "cpuacct.usage": "1500000000\n",
    "memory.stat": "rss 9\ntotal_cache 50\ntotal_rss 100\ntotal_rss_huge 7\ntotal_shmem 20\ntotal_swap 3\n",
}
V2 = {
    "cpu.stat": "usage_usec 1500000\nuser_usec 1\n",
    "memory.stat": "anon 100\nfile 50\nshmem 20\nanon_thp 7\ninactive_anon 9\n",
    "memory.swap.current": "3\n",
}


@pytest.mark.parametrize("files", [V1, V2])
def test_meter_leaves_out_the_page_cache(tmp_path, monkeypatch, files):
    for name, content in files.items():
        (tmp_path / name).write_text(content)
    monkeypatch.setattr(control_groups, "find_container_group", lambda *arguments: tmp_path)
    meter = control_groups.GroupMeter(NO_PROCESS, "container")
    assert (meter.read_cpu_seconds(), meter.read_memory()) == (1.5, 123)


@pytest.mark.parametrize(("files", "events"), [(V1, "memory.oom_control"), (V2, "memory.events")])
def test_each_kill_of_a_child_process_counts_once(tmp_path, monkeypatch, files, events):
    for name, content in files.items():
        (tmp_path / name).write_text(content)
    monkeypatch.setattr(control_groups, "find_container_group", lambda *arguments: tmp_path)
    monkeypatch.setattr(control_groups.GroupMeter, "find_in_docker", lambda pid: control_groups.GroupMeter(pid, "c"))
    agent = ScrapedAgent()
    agent.start("web.1")
    for kills in (0, 1, 1, 3):
        (tmp_path / events).write_text(f"oom_kill_disable 0\noom 9\noom_kill {kills}\n")
        agent.clock.advance(60)
        assert agent.scrape()["memory_kills_total"] == str(kills)

    agent.exceeded = Ending(TaskStatus.Reason.REASON_CONTAINER_LIMITATION_MEMORY, "Memory limit exceeded")
    agent.update("web.1", TaskState.TASK_FAILED)
    agent.exit()
    assert agent.scrape() == {"memory_kills_total": "3"}
