"""The probe of `doctor` and `verify` against a real master and agent on loopback."""

import socket
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.clients.master import Master
from mesosctl.inspection.probes import probe_tasks
from mesosctl.inspection.probes.agent_probes import AgentProbe, ProbeVerdict, probe_over
from mesosctl.model import Cluster, Host, Role
from mesosctl.runtime import probe_names
from mesosctl.transport.http.client import HttpClient
from tests.integration.programs import Programs, Scheduler

HOST = Host(name="h1", address="127.0.0.1", roles=frozenset({Role.MASTER, Role.AGENT, Role.MARATHON}))


class LoopbackRoute:
    def __init__(self):
        self.ports = []

    def dial(self, host, port):
        return socket.create_connection((host, port), 30)

    def try_connections(self, source, targets):
        self.ports += [port for _, port in targets]
        return {target: "refused" for target in targets if not listens(target[1])}


def listens(port):
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


@pytest.fixture
def site(tmp_path):
    programs = Programs(tmp_path)
    try:
        programs.start_master()
        yield programs
    finally:
        programs.stop()


def probe(site, route=None):
    cluster = Cluster(name="c", hosts=(HOST,), path=Path("inventory.yaml"), state_dir=Path("state"))
    master = replace(cluster.mesos.master, port=site.master_port)
    mesos = replace(cluster.mesos, master=master, agent=replace(cluster.mesos.agent, port=site.agent_port))
    (result,) = probe_over(route or LoopbackRoute(), replace(cluster, mesos=mesos), [HOST], [HOST], [HOST])
    return result


def test_probes_leave_nothing_behind_also_when_interrupted(site):
    assert probe_tasks.NAME == probe_names.FRAMEWORK
    site.start_agent("--disk_watch_interval=100ms")

    class Interrupted(LoopbackRoute):
        def try_connections(self, source, targets):
            assert not super().try_connections(source, targets)
            raise KeyboardInterrupt

    first, second = LoopbackRoute(), Interrupted()
    assert probe(site, first) == AgentProbe("h1", ProbeVerdict.PASSED)
    site.wait(lambda: not listens(*first.ports))
    with pytest.raises(KeyboardInterrupt):
        probe(site, second)
    site.wait(lambda: not listens(*second.ports))
    site.wait(lambda: not list(site.folder.glob("agent/**/slaves/*/frameworks/*")))
    state = site.state()
    assert (state["frameworks"], len(state["completed_frameworks"])) == ([], 1)


def test_an_agent_with_gpus_is_probed_too(site):
    site.start_agent(resources="cpus:2;mem:512;disk:1024;gpus:1")
    assert site.state()["slaves"][0]["resources"]["gpus"] == 1
    assert probe(site) == AgentProbe("h1", ProbeVerdict.PASSED)


def test_a_port_that_cannot_be_reached_fails_the_probe(site):
    class Blocked(LoopbackRoute):
        def try_connections(self, source, targets):
            return dict.fromkeys(targets, "no answer")

    site.start_agent()
    result = probe(site, Blocked())
    assert result.verdict is ProbeVerdict.PORT
    assert result.message.endswith("but h1 cannot connect: no answer")


def test_an_agent_that_cannot_launch_fails_the_probe(site):
    site.start_agent()
    sandboxes = site.folder / "agent/slaves" / site.state()["slaves"][0]["id"]
    sandboxes.mkdir(parents=True, exist_ok=True)
    (sandboxes / "frameworks").touch()
    result = probe(site)
    assert result.verdict is ProbeVerdict.LAUNCH
    assert "Not a directory" in result.message


def test_a_full_or_drained_agent_is_not_probed_and_keeps_its_task(site):
    site.start_agent()
    scheduler = Scheduler(site.master_port)
    scheduler.launch("users", "sleep 600", cpus=2)
    scheduler.until("TASK_RUNNING")
    assert probe(site) == AgentProbe("h1", ProbeVerdict.NOT_PROBED, "it is full")
    master = Master(HttpClient, [f"http://127.0.0.1:{site.master_port}"])
    master.deactivate(*master.agents())
    assert probe(site) == AgentProbe("h1", ProbeVerdict.NOT_PROBED, "it is drained")
    assert [task["state"] for each in site.state()["frameworks"] for task in each["tasks"]] == ["TASK_RUNNING"]
    scheduler.call("KILL", task_id={"value": "users"})
    scheduler.until("TASK_KILLED")
    scheduler.close()
