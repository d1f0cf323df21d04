"""The runner's rule about apps and jobs, before and after an operation."""

import copy
import dataclasses
from contextlib import nullcontext
from datetime import UTC, datetime, timedelta
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.engine.limit import parse
from mesosctl.errors import MesosctlError
from mesosctl.inventory.load import load_inventory
from mesosctl.model.state import ClusterState
from mesosctl.operations.access import secure
from mesosctl.operations.base import Impact, Operation, Outcome, Plan
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.dependents import after, docker_tasks, listing
from mesosctl.operations.dependents.rule import Dependents
from mesosctl.operations.dependents.uses import Uses
from mesosctl.operations.runner import perform
from mesosctl.operations.upgrade import steps as upgrade
from mesosctl.problems.accepted import Accepted
from mesosctl.security import vault
from mesosctl.shared.marathon_model import app_json, parse_app
from mesosctl.transport import TransportError
from tests.helpers.toolkit.fake_workload import APPS, FakeWorkload


@pytest.fixture
def workload(cli, monkeypatch):
    return FakeWorkload(monkeypatch)


class Change(Operation):
    """Does something to the apps, as a side effect of a change."""

    action = "change"

    def __init__(self, effect=None, impact=None, lost=()):
        self._effect, self._impact, self._lost = effect, impact or Impact(), lost

    def list_lost_hosts(self):
        return self._lost

    def plan(self, context):
        return Plan()

    def impact(self, plan, context):
        return self._impact

    def apply(self, plan, context):
        if self._effect:
            context.record_change("something")
            self._effect()
        return Outcome()


def run(operation, accepted=()):
    """Returns the warnings."""
    cluster = load_inventory(Path("inventory.yaml"))
    context = ClusterReader(cluster=cluster, limit=parse((), cluster, ()), accepted=Accepted(accepted))
    context.events.warn = (warnings := []).append
    perform(operation, context, yes=True)
    return warnings


def test_a_run_without_changes_asks_marathon_once(workload):
    assert run(Change()) == []
    assert (workload.questions, workload.now) == (1, 0)


def test_a_harmless_change_asks_twice_and_does_not_wait(workload):
    assert run(Change(lambda: None)) == []
    assert (workload.questions, workload.now) == (2, 0)


def test_an_operation_fails_if_an_app_has_stopped(workload):
    with pytest.raises(MesosctlError) as caught:
        run(Change(lambda: workload.stop("/db")))
    assert caught.value.what.splitlines()[1:] == ["  - /db: 0 of 1 instance ready: no agent offers resources"]
    assert (caught.value.exit_code, workload.now) == (1, after.SETTLE_SECONDS)


def test_an_app_has_time_to_return(workload):
    def restore(question):
        if question == 4:
            workload.apps["/db"] = copy.deepcopy(APPS[2])

    workload.on_question = restore
    run(Change(lambda: workload.stop("/db")))
    assert workload.questions == 4


def test_an_app_that_keeps_crashing_does_not_count_as_running(workload):
    loop = {"status": "failing", "message": "crashed 3 times", "failing": {"crashes": 3}}
    with pytest.raises(MesosctlError, match="/db: crashed 3 times"):
        run(Change(lambda: workload.apps["/db"]["diagnosis"].update(loop)))


@pytest.mark.parametrize(("minutes_ago", "is_blamed"), [(1, False), (60, True)])
def test_an_app_that_crashed_by_itself_just_before_may_keep_crashing(workload, minutes_ago, is_blamed):
    crashed_at = (datetime.now(UTC) - timedelta(minutes=minutes_ago)).strftime("%Y-%m-%dT%H:%M:%S.000Z")
    workload.apps["/db"]["lastTaskFailure"] = {"state": "TASK_FAILED", "timestamp": crashed_at}
    loop = {"status": "failing", "message": "crashed 3 times", "failing": {"crashes": 3}}
    with pytest.raises(MesosctlError, match="/db: crashed") if is_blamed else nullcontext():
        assert "/db: crashed" in run(Change(lambda: workload.apps["/db"]["diagnosis"].update(loop)))[-1]


def test_a_task_whose_agent_has_not_returned_after_a_failover_does_not_count_as_running(workload):
    absent = {"status": "waiting", "message": "it ran on a2", "absentHosts": ["a2"]}
    with pytest.raises(MesosctlError, match="/db: it ran on a2"):
        run(Change(lambda: workload.apps["/db"]["diagnosis"].update(absent)))


def test_an_operation_fails_if_a_url_is_no_longer_served(workload):
    url = workload.apps["/web"]["diagnosis"]["urls"][0]
    with pytest.raises(MesosctlError, match=r"/web: https://shop\.apps\.example/: why"):
        run(Change(lambda: url.update(state="not-served", message="why")))


def test_an_ingress_that_does_not_report_is_a_warning(workload):
    url = workload.apps["/web"]["diagnosis"]["urls"][0]
    waiting, warning = run(Change(lambda: url.update(state="unknown", message="it does not report")))
    assert "Waiting up to" in waiting
    assert "cannot tell whether these are still served" in warning


def test_an_operation_fails_if_marathon_does_not_come_back(workload):
    with pytest.raises(MesosctlError, match="Marathon does not answer"):
        run(Change(lambda: setattr(workload, "is_answering", False)))


def test_an_operation_continues_if_marathon_cannot_be_asked_beforehand(workload):
    workload.is_answering = False
    assert run(Change(lambda: None)) == ["note: Marathon does not answer, so its apps will not be checked afterwards"]
    assert workload.now == 0


def test_an_app_that_was_broken_before_does_not_count(workload):
    workload.stop("/db")
    assert run(Change(lambda: None)) == []


@pytest.mark.parametrize("change", [{"instances": 0}, {"versionInfo": {"lastConfigChangeAt": "later"}}])
def test_an_app_that_somebody_has_changed_meanwhile_does_not_count(change, workload):
    assert run(Change(lambda: (workload.stop("/db"), workload.apps["/db"].update(change)))) == []


def test_an_app_that_was_destroyed_meanwhile_is_mentioned(workload):
    assert run(Change(lambda: workload.apps.pop("/db"))) == ["note: Marathon no longer has /db"]


def test_an_app_that_the_plan_names_may_stop(workload):
    assert run(Change(lambda: workload.stop("/db"), Impact(interrupted=["/db"]))) == []


@pytest.mark.parametrize("agent", ["lost", "unreachable", "stopped"])
def test_an_app_on_an_agent_that_is_gone_may_stop(agent, workload):
    host = workload.hosts["a1"]
    host.is_up = agent != "unreachable"
    if agent == "stopped":
        host.facts = dataclasses.replace(host.facts, running=frozenset())
    operation = Change(lambda: workload.stop("/db"), lost=["a1"] if agent == "lost" else [])
    assert run(operation) == []


@pytest.mark.parametrize(
    ("fields", "uses_names"),
    [
        ({"cmd": "psql -h db.marathon.mesos\necho"}, True),
        ({"portDefinitions": [{"labels": {"vip": "/db:5432"}}]}, True),
        ({"labels": {"VIP_0": "/db:5432"}}, False),
        ({"cmd": "java org.apache.mesos.Main", "labels": {"org.apache.mesos": "x"}}, False),
        ({"constraints": [["hostname", "IS", "a1.mesos"]], "dependencies": ["/db.mesos"]}, False),
        ({"container": {"docker": {"image": "web", "network": "BRIDGE", "portMappings": [{"hostPort": 0}]}}}, False),
    ],
)
def test_the_model_decides_whether_an_app_uses_names(fields, uses_names):
    assert Uses("/a.mesos", app_json(parse_app({"id": "/a.mesos", **fields}))).needs_names() is uses_names


def test_an_unreadable_definition_counts_as_a_user_of_names():
    assert Uses("/a", {"cpus": "of a later Marathon"}).needs_names()


@pytest.mark.parametrize(
    ("labels", "is_served"), [({"HAPROXY_GROUP": "external"}, True), ({"HAPROXY_0_ENABLED": "false"}, False)]
)
def test_an_app_that_opts_out_of_the_ingress_does_not_depend_on_it(labels, is_served):
    app = parse_app({"id": "/a", "cmd": "x", "portDefinitions": [{"port": 10000}], "labels": labels})
    assert Uses("/a", app_json(app)).has_ingress_labels() is is_served


def test_a_rollback_describes_what_the_previous_release_lacks(workload, cli, monkeypatch):
    lacks = ["moves", "jobs"]
    former = upgrade.Former(releases={"m1": "old"}, zookeepers={}, packages={}, obstacles=[], missing_features=lacks)
    monkeypatch.setattr(upgrade, "gather_former_version", lambda run: former)
    assert cli("rollback -n", 2).err.splitlines() == [
        "the previous version lacks this feature: jobs and their schedules",
        "the previous version lacks this feature: volumes move between agents",
    ]


def test_a_rotation_can_pause_while_both_authorities_are_valid(workload, cli, monkeypatch):
    monkeypatch.setattr(secure, "_update_zookeeper_acls", Mock())
    monkeypatch.setattr(secure, "_bootstrap", Mock())
    state = ClusterState(load_inventory(Path("inventory.yaml")).state_dir)
    [old] = vault.read(state).generations

    paused = cli("secure --rotate --pause -y")
    assert "will reject the new certificates of these apps: /web" in paused.err
    assert paused.out.endswith("Next: mesosctl secure --rotate --accept lost-authority\n")
    in_use, new = vault.read(state).generations
    assert in_use == old
    assert state.authorities.read_text() == old.authority.certificate + new.authority.certificate

    assert "[lost-authority]" in cli("secure --rotate -y", 4).err
    cli("secure --rotate -y --accept lost-authority")
    assert vault.read(state).generations == (new,)


@pytest.mark.parametrize(("tasks", "restarts"), [(("web.1",), 0), ((), 1)])
def test_docker_keeps_its_tasks_if_marathon_was_silent_from_the_start(monkeypatch, tasks, restarts):
    monkeypatch.setattr(listing, "was_marathon_ever_started", lambda context: True)
    monkeypatch.setattr(listing, "select_marathon_hosts", lambda context, excluded_hosts: [])
    monkeypatch.setattr(docker_tasks, "wait_until", lambda condition, **_: condition())
    context, host, restart = Mock(), Mock(), Mock()
    watch_apps = Dependents(context, Impact(), ()).note_working(afresh=True)
    failure = watch_apps(Mock(facts={host.name: Mock(mesos=Mock(tasks=tasks))}), host, restart)
    assert (len(restart.call_args_list), bool(failure)) == (restarts, not restarts)


def test_a_refused_login_ends_the_wait_and_is_not_taken_for_broken_apps(workload):
    def expire_certificate(question):
        if question > 1:
            raise TransportError("authentication", "refused the login of root", host="m1", fix="renew it")

    workload.on_question = expire_certificate
    with pytest.raises(TransportError, match=r"(?s)refused the login of root.*could not be checked.*renew it"):
        run(Change(lambda: None))
    assert workload.now == 0


def test_another_marathon_is_asked_if_one_host_refuses_the_login(workload):
    def refuse_once(question):
        if question == 2:
            raise TransportError("authentication", "refused the login of root", host="m1")

    workload.on_question = refuse_once
    assert run(Change(lambda: None)) == []
