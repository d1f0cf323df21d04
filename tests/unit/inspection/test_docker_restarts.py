"""`doctor` recognises the containers that a restart of Docker has stopped."""

from dataclasses import replace

import pytest

from mesosctl.facts import docker, make_typical_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.doctor.docker_restarts import find_causes, find_warnings
from mesosctl.shared.marathon_model.answers.diagnosis import Diagnosis, FailingInstances, InstanceCounts

RESTART = "docker_restart 2026-01-31T12:00:00 2026-01-31T12:00:11"
STOPPED_TASK = "docker_exited 2026-01-31T12:00:00.51Z /mesos-1 web.1"
STOPPED_CONTAINER = "docker_exited 2026-01-31T12:00:11.02Z /foreign "
EARLIER_CRASH = "docker_exited 2026-01-31T11:59:59.9Z /mesos-2 db.1"
LATER_CRASH = "docker_exited 2026-01-31T12:00:12.1Z /mesos-3 db.2"


def read_facts(*lines):
    answer = PrintedValues("n")
    for line in ("docker_info false inactive 20.10", *lines):
        answer.add_line(f"n {line}")
    return {"a1": replace(make_typical_facts("debian"), docker_engine=docker.read(answer))}


def make_failing_app(id, task_id):
    failing = FailingInstances(task_id=task_id)
    return Diagnosis(id=id, kind="app", status="failing", instances=InstanceCounts(), failing=failing)


def test_the_restart_is_the_cause_only_for_the_apps_that_it_has_stopped():
    facts = read_facts(RESTART, STOPPED_TASK, STOPPED_CONTAINER, EARLIER_CRASH, LATER_CRASH)
    apps = [make_failing_app("/web", "web.1"), make_failing_app("/db", "db.2")]

    [cause] = find_causes(facts, apps)
    assert (cause.id, cause.hosts, cause.apps) == ("docker-restarted", ("a1",), ("/web",))
    assert "still stopped: foreign" in cause.text
    assert '"live-restore": true' in cause.fix
    assert not find_warnings(facts, apps)


def test_it_is_a_warning_once_the_apps_have_recovered():
    facts = read_facts(RESTART, STOPPED_TASK)
    assert not find_causes(facts, [])
    assert [warning.id for warning in find_warnings(facts, [])] == ["docker-restarted"]


@pytest.mark.parametrize("lines", [(), (RESTART, EARLIER_CRASH, LATER_CRASH), ("docker_restart  ", STOPPED_TASK)])
def test_nothing_is_reported_unless_a_restart_has_stopped_a_container(lines):
    facts, apps = read_facts(*lines), [make_failing_app("/db", "db.2")]
    assert find_causes(facts, apps) + find_warnings(facts, apps) == []
