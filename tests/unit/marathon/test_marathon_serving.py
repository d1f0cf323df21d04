"""Whether an app's URLs are served: Marathon's conclusions from the reports of ingress hosts."""

from __future__ import annotations

import pytest

from mesosctl.apps.inspection.access import AppAccess
from mesosctl.runtime.marathon.core.serving import STALE_SECONDS
from mesosctl.runtime.marathon.core.symptoms import LISTEN_SECONDS
from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.shared.marathon_model.answers.release import PATIENCE
from mesosctl.shared.marathon_model.answers.serving import RouteFault
from mesosctl.shared.marathon_model.answers.task_output import strip_executor_lines
from tests.helpers.runtime.marathon_api import Api, api_test
from tests.unit.marathon.served_apps import SHOP, Cluster, web

AT_PORT = {"HAPROXY_GROUP": "external"}
BUSY = RouteFault(reason="port-in-use", message="port 10001 is in use by nginx (pid 7)", port=10001)


def test_a_host_name_is_asked_for_and_its_service_port_is_an_extra() -> None:
    cluster = Cluster()
    cluster.deploy(SHOP)
    assert [(url.url, url.state, url.required) for url in cluster.diagnosis.urls] == [
        ("https://shop.example/", "served", True),
        ("http://h1.example:10001", "served", False),
        ("http://h2.example:10001", "served", False),
    ]


def test_a_url_is_pending_until_every_host_has_the_new_tasks() -> None:
    cluster = Cluster()
    cluster.deploy(SHOP)
    cluster.put({"id": "/web", "cmd": "new"})
    assert cluster.states[0] == "old-tasks"
    (task,) = cluster.offer()
    cluster.status(task.task_id.value)
    cluster.report("h1")
    assert (cluster.states, cluster.diagnosis.urls[0].hosts) == (["catching-up", "served", "catching-up"], ("h2",))
    cluster.report("h2")
    assert set(cluster.states) == {"served"}


def test_the_old_url_is_listed_first_until_the_routes_switch() -> None:
    cluster = Cluster()
    cluster.deploy(SHOP)
    cluster.put(web(SHOP | {"HAPROXY_0_VHOST": "new.example"}))
    assert [(url.host_name, url.state, url.required) for url in cluster.diagnosis.urls if url.host_name] == [
        ("shop.example", "served", False),
        ("new.example", "pending", True),
    ]
    cluster.settle()
    cluster.keep_reporting(10)
    assert [url.host_name for url in cluster.diagnosis.urls] == ["new.example", "", ""]


def test_a_silent_host_makes_a_url_unknown_and_fails_no_release() -> None:
    cluster = Cluster()
    cluster.deploy(SHOP)
    cluster.clock.advance(STALE_SECONDS + PATIENCE)
    cluster.report("h1")
    name = cluster.diagnosis.urls[0]
    assert (name.state, name.reason, name.hosts) == ("unknown", "stale-report", ("h2",))
    assert (cluster.diagnosis.status, cluster.failure) == ("running", "")


def test_a_host_that_never_reports_is_awaited_and_then_named() -> None:
    cluster = Cluster()
    cluster.put(web(SHOP))
    cluster.settle()
    assert cluster.states == ["no-ingress"]
    cluster.marathon.note_ingress()
    assert cluster.states == ["no-report"], "an older ingress follows, but does not report"
    cluster.report("h1")
    assert cluster.states[0] == "catching-up"
    cluster.clock.advance(STALE_SECONDS)
    cluster.report("h1")
    assert cluster.diagnosis.urls[0].message == "the ingress on h2 does not report"


def test_a_host_that_has_lost_the_role_is_forgotten() -> None:
    cluster = Cluster()
    cluster.deploy(SHOP)
    cluster.clock.advance(STALE_SECONDS)
    cluster.report("h1", hosts=("h1",))
    assert cluster.states == ["served", "served"]


def test_a_busy_port_on_one_host_fails_a_release_but_not_its_correction() -> None:
    cluster = Cluster()
    cluster.deploy(AT_PORT)
    cluster.keep_reporting(PATIENCE, BUSY)
    assert (cluster.diagnosis.status, cluster.diagnosis.hosts, cluster.failure) == ("unserved", ("h2",), "")
    cluster.keep_reporting(1, BUSY)
    assert cluster.failure == "is not served: tcp://h2.example:10001: port 10001 is in use by nginx (pid 7) on h2"
    cluster.put({"id": "/web", "portDefinitions": [{"port": 10002}]})
    assert (cluster.states, cluster.failure) == (["served", "old-tasks", "old-tasks"], "")


def test_a_busy_service_port_leaves_the_host_name_served() -> None:
    cluster = Cluster()
    cluster.deploy(SHOP)
    cluster.keep_reporting(2 * PATIENCE, BUSY)
    assert cluster.states == ["served", "served", "port-in-use"]
    assert (cluster.diagnosis.status, cluster.failure) == ("running", "")


def test_tasks_that_do_not_listen_get_time_to_start_and_then_fail_the_release() -> None:
    cluster = Cluster()
    cluster.deploy(SHOP, instances=2)
    cluster.keep_reporting(PATIENCE + LISTEN_SECONDS, *cluster.refusals())
    assert (cluster.diagnosis.cause, cluster.failure) == ("tasks-unreachable", "")
    cluster.keep_reporting(1, *cluster.refusals())
    assert cluster.failure.endswith("the ingress on h2 cannot connect to its tasks: connection refused")


@pytest.mark.parametrize(("container_port", "is_probed"), [(80, True), (0, False)])
def test_a_port_that_the_container_declares_is_probed_without_labels(container_port: int, is_probed: bool) -> None:
    cluster = Cluster()
    container = {"type": "DOCKER", "docker": {"image": "a"}, "portMappings": [{"containerPort": container_port}]}
    cluster.put({"id": "/web", "container": container, "networks": [{"mode": "container/bridge"}]})
    owned = cluster.marathon.routes.apps["/web"]
    assert cluster.marathon.routes.make_live_route(owned, owned.exposure.routes[0]).revision.probed is is_probed


def test_an_app_that_answers_at_no_url_gets_no_tick_even_if_it_requires_none() -> None:
    cluster = Cluster()
    cluster.deploy({})
    assert not AppAccess(urls=cluster.diagnosis.urls).no_response_warnings
    for host in ("h1", "h2"):
        cluster.report(host, *cluster.refusals())
    (doubt,) = AppAccess(urls=cluster.diagnosis.urls).no_response_warnings
    assert doubt.startswith("tcp://h1.example:10001 does not answer: ")
    assert not cluster.diagnosis.symptoms


def test_a_url_that_falls_back_on_an_unreachable_task_may_still_be_served() -> None:
    cluster = Cluster()
    cluster.deploy(SHOP)
    cluster.status(cluster.running("/web")[0].task_id, TaskState.TASK_UNREACHABLE)
    assert {(url.state, url.reason) for url in cluster.diagnosis.urls} == {("unknown", "no-tasks")}


def test_one_unreachable_task_of_two_and_a_missing_certificate_are_warnings() -> None:
    cluster = Cluster()
    cluster.deploy(SHOP, instances=2)
    cluster.report("h2", cluster.refusals()[0], uncertified=frozenset({"shop.example"}))
    assert set(cluster.states) == {"served"}
    assert [warning.message for warning in cluster.marathon.serving.find_warnings(cluster.marathon.apps["/web"])] == [
        "no certificate has the name shop.example",
        "the ingress on h2 cannot reach 1 of 2 tasks: connection refused",
    ]


@pytest.mark.parametrize(
    ("labels", "reason", "status"),
    [
        (SHOP | {"HAPROXY_GROUP": "externl"}, "other-group", "running"),
        (SHOP | {"HAPROXY_0_STICKY": "ture"}, "bad-label", "unserved"),
        ({"HAPROXY_0_MODE": "udp"}, "bad-label", "unserved"),
        ({"HAPROXY_0_PORT": "6379"}, "port-not-allowed", "unserved"),
    ],
)
def test_labels_that_no_host_can_serve_have_a_reason(labels: dict[str, str], reason: str, status: str) -> None:
    cluster = Cluster()
    cluster.deploy(labels)
    first = cluster.diagnosis.urls[0]
    assert (first.state, first.reason, cluster.diagnosis.status) == ("not-served", reason, status)


def test_a_redirect_without_https_is_not_served() -> None:
    cluster = Cluster()
    cluster.deploy(SHOP | {"HAPROXY_0_REDIRECT_TO_HTTPS": "true"})
    cluster.report("h2", https_port=None)
    assert cluster.states[0] == "no-https"


def test_a_host_that_cannot_reload_does_not_serve_a_new_name() -> None:
    cluster = Cluster()
    cluster.deploy(SHOP)
    cluster.report("h2", revisions={}, refusal="No space left on device")
    assert cluster.diagnosis.message.endswith("the ingress on h2 cannot change its routes: No space left on device")


def test_only_ports_that_labels_refer_to_are_required() -> None:
    def required(labels: dict[str, str], instances: int = 1) -> set[int]:
        cluster = Cluster()
        cluster.deploy(labels, portDefinitions=[{"port": 10001}, {"port": 10002}], instances=instances)
        return {url.port_index for url in cluster.diagnosis.urls if url.required}

    assert required({}) == required(AT_PORT, instances=0) == set()
    assert required(AT_PORT) == {0}
    assert required(AT_PORT | {"HAPROXY_1_VHOST": "shop.example"}) == {1}


@api_test
async def test_the_overview_has_names_and_warnings(api: Api) -> None:
    await api("GET", "/v2/ingress?after=")
    await api("GET", "/v2/names?after=")
    port = {"port": 0, "labels": {"VIP_0": "shop:80"}}
    await api("POST", "/v2/apps", web({"HAPROXY_VHOST": "shop.example"}, portDefinitions=[port]))
    overview = (await api("GET", "/v2/overview?id=web")).json
    assert (overview["names"][0], overview["volumes"]) == ("web.marathon.mesos", [])
    assert overview["vips"] == ["shop.marathon.l4lb.thisdcos.directory:80"]
    assert [warning["code"] for warning in overview["warnings"]] == ["ingress-label"]
    assert (await api("GET", "/v2/overview?id=other")).status == 404


@api_test
async def test_a_malformed_report_is_refused(api: Api) -> None:
    good = {"host": "h1", "address": "192.0.2.1"}
    assert (await api("POST", "/v2/ingress/reports", good)).status == 204
    for wrong in ([], {}, good | {"address": "a/b"}, good | {"faults": {"/a:0": [{"reason": "x" * 1000}]}}):
        assert (await api("POST", "/v2/ingress/reports", wrong)).status == 422


def test_the_executor_s_lines_are_not_the_task_s() -> None:
    lines = ["starting", "", "mesos-executor: A check had no result", "FATAL: no databasemesos-executor: Exited"]
    assert strip_executor_lines(lines) == ["starting", "", "FATAL: no database"]


def test_routine_lines_of_apache_s_executors_do_not_hide_the_task_s() -> None:
    routine = [
        "I1228 02:45:25.154750  9928 openssl.cpp:645] Will not verify server certificates!",
        "NOTE: Set LIBPROCESS_SSL_VERIFY_SERVER_CERT=1 to enable peer certificate verification",
        "W1228 02:46:29.432787  6157 health_checker.cpp:283] COMMAND health check for task 'db.1' failed",
        "I1228 02:45:26.072435  9933 executor.cpp:754] Container exited with status 1",
    ]
    kept = ["I1228 02:45:26.000000     7 tablet.cpp:12] Opening", "E1228 02:45:26.000000  9933 executor.cpp:1] Failed"]
    assert strip_executor_lines([*routine, *kept, f"boom{routine[-1]}"]) == [*kept, "boom"]
