"""What `mesosctl drain` plans for the apps and pods of an agent, and how it talks to the masters."""

from contextlib import ExitStack, nullcontext
from itertools import count
from types import SimpleNamespace
from unittest.mock import Mock

import msgspec
import pytest

from mesosctl.apps.operations import drain_plan
from mesosctl.apps.operations.drain import Drain
from mesosctl.clients import master as masters
from mesosctl.clients import workloads
from mesosctl.clients.answers import AppOrPod, DeploymentAnswer
from mesosctl.clients.errors import Locked
from mesosctl.clients.master import Master
from mesosctl.clients.placement import is_crowded_out
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.model import Cluster, Host
from mesosctl.model.state import ClusterState
from mesosctl.shared.marathon_model.answers.diagnosis import Symptom, SymptomKind
from mesosctl.shared.marathon_model.answers.ports import InstanceAvailability
from mesosctl.shared.marathon_model.answers.status import AppAnswer, AppWarning, PodAnswer
from mesosctl.transport.http.client import HttpClient
from tests.helpers.runtime.app_server import serving
from tests.unit.operations.agents import AGENT, agent

H3 = Host(name="h3", address="10.0.0.3", roles=frozenset())


def cluster(folder):
    hosts = (H3, Host(name="h4", address="10.0.0.4", roles=frozenset()))
    return Cluster(name="c", hosts=hosts, path=folder / "inventory.yaml", state_dir=folder)


AGENTS = [AGENT, agent("h2"), agent("h3", rack="b")]
FIXED_PORT = {"requirePorts": True, "portDefinitions": [{"port": 31080}]}


def app(places, *constraints, **fields):
    """An app with a task on each of these hosts."""
    tasks = [
        {"id": f"t{number}", "slaveId": host, "host": host, "state": "TASK_RUNNING"}
        for number, host in enumerate(places.split())
    ]
    rules = [each.split() for each in constraints]
    return {"id": "/web", "instances": len(tasks), "tasks": tasks, "constraints": rules, **fields}


def marathon(*apps, pods=(), deployments=()):
    return SimpleNamespace(
        url="http://marathon",
        overview=lambda id: None,
        apps=lambda embed: [AppOrPod(msgspec.convert(app, AppAnswer), app) for app in apps],
        pods=lambda: [AppOrPod(msgspec.convert(pod, PodAnswer), pod) for pod in pods],
        deployments=lambda: [msgspec.convert({"id": "d", **running}, DeploymentAnswer) for running in deployments],
    )


def moves(*apps, agents=AGENTS, original=None, **more):
    return drain_plan.plan_moves(AGENT, agents, workloads.read_states(marathon(*apps, **more)), original or {})


@pytest.mark.parametrize(
    ("definition", "killed", "reason"),
    [
        (app("h1 h1 h2"), 0, ""),
        (app("h1"), 0, ""),
        (app("h1", labels={"MARATHON_SINGLE_INSTANCE_APP": "true"}), 1, "single instance"),
        (app("h1", container={"volumes": [{"persistent": {"size": 1}}]}), 1, "local volumes"),
        (app("h1", container={"volumes": [{"external": {"name": "v"}}]}), 1, "external volume"),
        (app("h1", container={"volumes": [{"hostPath": "/srv"}]}), 0, ""),
        (app("h1", "hostname CLUSTER h1"), 1, "hostname CLUSTER h1"),
        (app("h1", "hostname CLUSTER"), 1, "hostname CLUSTER"),
        (app("h1", "hostname LIKE h[12]"), 0, ""),
        (app("h1", "hostname LIKE h[19]"), 1, "LIKE"),
        (app("h1", "hostname UNLIKE h[23]"), 1, "UNLIKE"),
        (app("h1", r"hostname LIKE \p{Alpha}1"), 1, "LIKE"),
        (app("h1 h2", "hostname UNIQUE"), 0, ""),
        (app("h1 h2 h3", "hostname UNIQUE"), 1, "UNIQUE"),
        (app("h1 h1 h2 h2 h3", "hostname MAX_PER 2"), 1, "MAX_PER"),
        (app("h1 h1 h2 h2 h2 h3 h3 h3", "hostname GROUP_BY"), 2, "GROUP_BY"),
        (app("h1 h1 h1 h2 h2 h2 h3 h3", "hostname GROUP_BY"), 0, ""),
        (app("h1 h3", "rack UNIQUE"), 1, "rack UNIQUE"),
        (app("h1", "rack UNIQUE"), 0, ""),
        (app("h1", "rack IS a"), 0, ""),
        (app("h1", "rack IS a", "hostname UNLIKE h2"), 1, "UNLIKE"),
        (app("h1", "@zone IS east"), 1, "@zone"),
        (app("h1 h2", **FIXED_PORT), 0, ""),
        (app("h1 h2 h3", **FIXED_PORT), 1, "fixed host port 31080"),
        (app("h1 h2 h3", portDefinitions=[{"port": 31080}]), 0, ""),
        (
            app("h1 h2 h3", container={"docker": {"network": "BRIDGE", "portMappings": [{"hostPort": 80}]}}),
            1,
            "port 80",
        ),
    ],
)
def test_what_cannot_move(definition, killed, reason):
    [move] = moves(definition)
    assert move.killed == killed
    assert reason in move.reason
    assert bool(move.reason) == bool(killed)
    assert move.required_elsewhere == move.instances - killed


@pytest.mark.parametrize("other", [agent("h2", deactivated=True), agent("h2", connected=False)])
def test_agents_that_get_no_tasks_do_not_count(other):
    [move] = moves(app("h1"), agents=[AGENT, other])
    assert move.reason == "no other agent is available"


def test_an_app_without_room_waits_and_is_not_killed():
    first, second = moves(app("h1 h1", cpus=1.5), app("h1", cpus=1, id="/late"))
    assert (first.expected_wait, second.expected_wait) == ("", "no other agent has enough free CPUs")
    assert not second.killed


def test_two_apps_cannot_both_move_to_the_same_port():
    first, second = moves(app("h1", **FIXED_PORT), app("h1", id="/late", **FIXED_PORT), agents=AGENTS[:2])
    assert (first.expected_wait, second.expected_wait) == ("", "no other agent has enough free ports (31080)")


@pytest.mark.parametrize(("master_region", "killed"), [("home", 1), (None, 1), ("", 0)])
def test_an_agent_in_another_region_takes_no_replacement(master_region, killed):
    regions = {"h1": "home", "h2": "remote"}
    agents = [agent(name, attributes={"@region": regions[name]}, master_region=master_region) for name in regions]
    [move] = moves(app("h1"), agents=agents)
    assert move.killed == killed
    assert ("the masters' region home" in move.reason) == bool(killed)


def test_replacements_of_an_interrupted_drain_count():
    [move] = moves(app("h1 h2 h3", "hostname UNIQUE"), original={"/web": 2})
    assert (move.instances, move.killed, move.replaced, move.required_elsewhere) == (2, 0, ("t0",), 2)


def database(running, stopped, instances):
    """An app with volumes. Marathon lists its stopped instances among the tasks."""
    definition = app(f"{running} {stopped}", instances=instances, container={"volumes": [{"persistent": {"size": 1}}]})
    for number, task in enumerate(definition["tasks"]):
        task["localVolumes"] = [{"containerPath": "data", "persistenceId": f"web#data#{number}"}]
        is_running = number < len(running.split())
        task |= {"stagedAt": "2026-01-01T00:00:00.000Z"} if is_running else {"state": "TASK_KILLED"}
    return definition


@pytest.mark.parametrize(
    ("definition", "killed"),
    [
        (database("h1", "h1", instances=1), [("t0",)]),
        (database("h1", "h2", instances=1), [("t0",)]),
        (database("h2", "h1", instances=1), []),
        (database("", "h1", instances=0), []),
        (database("", "h1 h1", instances=1), [("t0", "t1")]),
    ],
)
def test_a_suspended_instance_is_neither_replaced_nor_a_replacement(definition, killed):
    planned = moves(definition)
    assert [move.tasks[: move.killed] for move in planned] == killed
    assert not any(move.replaced for move in planned)


@pytest.mark.parametrize(
    ("definition", "is_crowded"),
    [
        (app("", mem=2048), True),
        (app("", mem=8192), False),
        (app("", mem=512), False),
        (app("", "hostname IS h2", mem=2048), False),
        (app("h1", "hostname UNIQUE", mem=2048), False),
    ],
)
def test_an_app_is_crowded_out_only_if_an_agent_that_it_may_use_is_large_enough(definition, is_crowded):
    agents = [agent("h1", total={"mem": 4096}), agent("h2", total={"mem": 1024})]
    assert is_crowded_out(workloads.read_states(marathon(definition))["/web"], agents) == is_crowded


def test_a_deployment_is_waited_for():
    restart = {"affectedApps": ["/web"], "currentActions": [{"action": "RestartApplication", "app": "/web"}]}
    [move] = moves(app("h1"), deployments=[restart])
    assert "deployment" in move.expected_wait


@pytest.mark.parametrize("where", [{"agentId": "h1", "agentHostname": "other"}, {"agentHostname": "h1"}])
def test_pods_have_constraints_too(where):
    rule = {"fieldName": "rack", "operator": "IS", "value": "c"}
    spec = {"containers": [{"resources": {"cpus": 1}}], "scheduling": {"placement": {"constraints": [rule]}}}
    [move] = moves(pods=[{"id": "/pod", "spec": spec, "instances": [{"id": "i", "status": "STABLE", **where}]}])
    assert (move.app, move.tasks, move.killed) == ("/pod", ("i",), 1)


@pytest.mark.parametrize(
    ("results", "readiness", "ready"),
    [([], [], False), ([{"alive": False}], [], False), ([{"alive": True}], [], True), ([{"alive": True}], [0], False)],
)
def test_a_replacement_is_ready_once_all_its_checks_pass(results, readiness, ready):
    checks = [{"taskId": "t0", "ready": bool(each)} for each in readiness]
    definition = app("h2", healthChecks=[{}], readinessCheckResults=checks)
    definition["tasks"][0]["healthCheckResults"] = results
    assert workloads.read_states(marathon(definition))["/web"].instances[0].ready is ready


@pytest.mark.parametrize(
    ("note", "now", "scaled"), [("[2, 3]", 3, [2]), ("2", 3, [2]), ("[2, 3]", 5, []), ("[2, 3]", 1, [])]
)
def test_undrain_scales_back_unless_somebody_has_scaled_the_app_since(note, now, scaled, tmp_path):
    (tmp_path / "drain-h3.json").write_text(f'{{"/web": {note}, "/gone": {note}}}')
    calls, client = [], marathon(app("h2", instances=now))
    client.update = lambda id, fields, force, check: calls.append(fields["instances"])
    drain = Drain(SimpleNamespace(find=lambda host: None), client, cluster(tmp_path), H3, 5)
    drain.undo()
    assert calls == scaled
    assert not drain.is_unfinished


def test_the_successor_of_a_host_takes_its_tasks(tmp_path):
    alone = agent("h1", total={"cpus": 2}, free={})
    master = SimpleNamespace(agent=lambda host: alone, agents=lambda: [alone], frameworks=lambda agent: {})
    client = marathon(app("h1", "rack IS a", cpus=2))
    client.framework_id, client.request = str, lambda *_, **__: []
    drain = Drain(master, client, cluster(tmp_path), H3, 5)
    assert drain.plan().killed == {"/web"}
    [move] = drain.plan(successor="h9").moves
    assert (move.killed, move.expected_wait) == (0, "")


def test_nothing_is_killed_that_the_operator_has_not_seen(tmp_path):
    master = Mock(**{"agent.return_value": AGENT, "agents.return_value": [AGENT], "frameworks.return_value": {}})
    drain = Drain(master, None, cluster(tmp_path), H3, 5)
    agreed = drain.plan()
    master.frameworks.return_value = {"F1": "spark"}
    with pytest.raises(MesosctlError, match="spark would be killed too"):
        drain.run(agreed, print)
    master.drain.assert_not_called()


def test_two_drains_do_not_move_the_same_app(tmp_path):
    (tmp_path / "drain-h4.json").write_text('{"/web": [2, 3]}')
    master = Mock()
    with pytest.raises(RefusedError, match="undrain h4"):
        Drain(master, None, cluster(tmp_path), H3, 5).run(drain_plan.Moves(AGENT, moves(app("h1 h2")), ()), print)
    assert not master.mock_calls


def test_calls_follow_the_leader(monkeypatch):
    leader = ["first"]
    with ExitStack() as stack:
        first, second = (
            stack.enter_context(serving(lambda *_, name=name: (200 if name in leader else 307, {})))
            for name in ("first", "second")
        )
        master = Master(HttpClient, [first.url, second.url])
        master.agents()
        leader[0] = "second"
        master.deactivate(AGENT)
        assert [body["type"] for _, _, body in second.requests] == ["DEACTIVATE_AGENT"]
        leader.clear()
        monkeypatch.setattr(masters, "ELECTION_SECONDS", 0)
        with pytest.raises(MesosctlError, match="no master leads"):
            master.drain(AGENT)
    with pytest.raises(MesosctlError, match=r"(?s)no master responds.*--via-ssh"):
        Master(HttpClient, [first.url]).agents()


def test_a_master_that_asks_for_a_password_says_so():
    with serving(lambda *_: (401, b"")) as asked, pytest.raises(MesosctlError, match="state import"):
        Master(HttpClient, [asked.url]).agents()


@pytest.mark.parametrize(
    ("slaves", "unreachable", "gone"),
    [
        ({"slaves": [{"id": "S1", "hostname": "10.0.0.3"}, {"id": "S2", "hostname": "h4"}]}, [], ["S1"]),
        ({"slaves": [], "recovered_slaves": [{"id": "S1", "hostname": "h3"}]}, [], ["S1"]),
        ({"slaves": [{"id": "S2", "pid": "slave(1)@10.0.0.3:5051"}]}, [{"id": "S1", "hostname": "h3"}], ["S2", "S1"]),
        ({"slaves": []}, None, []),
    ],
)
def test_the_agent_of_a_lost_host_is_found_wherever_the_master_has_it(slaves, unreachable, gone):
    def route(method, path, body):
        view = {} if method == "POST" else slaves if path == "/slaves" else unreachable
        return 404 if view is None else 200, view

    with serving(route) as asked:
        assert Master(HttpClient, [asked.url]).mark_gone(H3) is bool(gone)
    assert [body["mark_agent_gone"]["agent_id"]["value"] for _, _, body in asked.requests if body] == gone


def test_an_undrain_that_a_deployment_blocks_says_how_to_end_that(tmp_path):
    def refuse(id, change, force, check):
        raise Locked("an earlier deployment is still in progress")

    scaled_up = marathon(app("h3 h4"))
    scaled_up.update = refuse
    counts = ClusterState(tmp_path).drain("h3")
    counts.parent.mkdir(exist_ok=True)
    counts.write_text('{"/web": [1, 2]}')
    with pytest.raises(MesosctlError, match="cannot be scaled") as raised:
        Drain(None, scaled_up, cluster(tmp_path), H3, timeout=1).undo()
    assert "mesosctl app cancel" in raised.value.fix
    assert "undrain" not in raised.value.fix


def test_tasks_are_not_killed_because_the_other_agents_are_down():
    (move,) = drain_plan.plan_moves(AGENT, [AGENT], workloads.read_states(marathon(app("h1"))), {}, silent=["h2"])
    assert (move.killed, move.expected_wait) == (0, "no other agent is responding (h2)")


def test_a_drain_lets_marathon_stop_the_old_task_and_names_a_stale_balancer(tmp_path, monkeypatch):
    monkeypatch.setattr("mesosctl.apps.operations.drain.POLL_SECONDS", 0)
    states = [app("h1")]

    def list_apps(embed):
        return marathon(states.pop(0) if len(states) > 1 else states[0]).apps(embed)

    def retire(*arguments, **options):
        states[:] = [app("h1 h2", instances=1)] * 5 + [app("h2")]

    def kill_remaining_tasks(agent):
        assert states == [app("h2")]

    warning = AppWarning(code="stale-balancer", message="its VIP on h4 still routes only to the old tasks")
    client = Mock(apps=list_apps, pods=list, deployments=list, kill=retire, availability=lambda id: None)
    client.update.side_effect = lambda *arguments, **options: states.append(app("h1 h2"))
    client.overview.return_value.warnings = [warning]
    master = Mock(agent=lambda host: AGENT, agents=lambda: AGENTS, frameworks=lambda agent: {})
    master.drain.side_effect, master.find.return_value.state = kill_remaining_tasks, "DRAINED"
    monkeypatch.setattr("mesosctl.apps.operations.drain.runs_by_host", lambda client: {})

    drain = Drain(master, client, cluster(tmp_path), H3, timeout=60)
    with pytest.raises(MesosctlError, match="/web: its VIP on h4"):
        drain.run(drain.plan(), print)
    assert len(master.drain.call_args_list) == 1


@pytest.mark.parametrize(("seconds_closed", "succeeds"), [(35, True), (100, False)])
def test_a_resumed_drain_waits_for_a_new_probe_of_a_closed_port(tmp_path, monkeypatch, seconds_closed, succeeds):
    client = marathon(app("h1 h2", deployments=[{"id": "d"}]))
    replacement = workloads.read_states(client)["/web"].outside(AGENT)[0].task
    symptom = Symptom(kind=SymptomKind.PORT, reason="it refuses connections", seconds=900, start_seconds=60)
    closed = [InstanceAvailability(id=replacement, state="starting", symptom=symptom)]
    listening = [InstanceAvailability(id=replacement, state="available")]
    client.availability = Mock(side_effect=[closed] * seconds_closed + [listening])
    monkeypatch.setattr("mesosctl.apps.operations.drain.monotonic", count().__next__)  # a second for each poll
    monkeypatch.setattr("mesosctl.apps.operations.drain.POLL_SECONDS", 0)

    drain = Drain(None, client, cluster(tmp_path), H3, timeout=60)
    with nullcontext() if succeeds else pytest.raises(MesosctlError, match="it refuses connections"):
        drain._replace_tasks(client, AGENT, *moves(app("h1")))
    assert len(client.availability.call_args_list) == (36 if succeeds else 75)
