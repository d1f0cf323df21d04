"""Releases that change ports, routes or VIPs, and the deadlines of versions that do not answer."""

from unittest.mock import patch

import pytest

from mesosctl.runtime.marathon.api.names import _build_named_app
from mesosctl.runtime.marathon.core.effects import ProbeResult
from mesosctl.runtime.marathon.core.port_checks import map_ports
from mesosctl.runtime.marathon.core.route_switch import RouteSwitch
from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.shared.marathon_model import parse_app
from mesosctl.shared.marathon_model.answers.release import StartupCheck
from mesosctl.shared.marathon_model.answers.serving import RouteFault
from mesosctl.shared.marathon_model.consequences import ClusterServices, compute_consequences
from mesosctl.shared.marathon_model.ingress import IngressFacts
from mesosctl.shared.marathon_model.names import VIP_DOMAIN
from mesosctl.shared.marathon_model.succession import compute_interim_routes
from tests.unit.marathon.release_site import OPEN, REFUSED, Site
from tests.unit.marathon.served_apps import Cluster

ROLLBACK = StartupCheck(rolls_back=True)
OK, BROKEN = (ProbeResult(connected=True, status=status) for status in (200, 500))
AUTH = f"shop:user:$1$salt${'x' * 22}"
CHECK = {"path": "/", "intervalSeconds": 5}
VOLUME = {"type": "MESOS", "volumes": [{"containerPath": "data", "mode": "RW", "persistent": {"size": 64}}]}


def make_fields(ports="web", index=0, **labels):
    return {
        "portDefinitions": [{} if name == "-" else {"name": name} for name in ports.split()],
        "labels": {f"HAPROXY_{index}_{name}": value for name, value in labels.items()},
    }


def make_app(fields):
    return parse_app({"id": "/web", "cmd": "x", **fields})


def start_site(answers=None, **fields):
    site = Site(answers=answers, **make_fields(VHOST="a") | fields)
    site.marathon.note_ingress()
    return site


def list_served(site):
    """Return the commands of the tasks that are ready at each URL."""
    served = {}
    for route, _ in site.marathon.routes.list_live_routes():
        ready = (site.marathon.find_instance(one.task) for one in route.upstreams if one.state == "ready")
        served |= dict.fromkeys(IngressFacts().urls(route), " ".join(sorted(one.app.cmd for one in ready)))
    return served


@pytest.mark.parametrize(("over_capacity", "fewest"), [(1, 4), (0, 2)])
def test_routes_switch_in_one_step(over_capacity, fewest):
    site = start_site(instances=4, upgradeStrategy={"minimumHealthCapacity": 1, "maximumOverCapacity": over_capacity})
    site.release(cmd="v2", **make_fields("admin web", 1, VHOST="b"))
    seen = []
    for _ in range(100):
        ((url, commands),) = list_served(site).items()
        seen.append((url, commands.split()))
        site.run(0.5)

    assert [url for url, _ in seen] == sorted(url for url, _ in seen)
    assert {(url, *set(commands)) for url, commands in seen} == {("http://a/", "v1"), ("http://b/", "v2")}
    assert min(len(commands) for _, commands in seen) == fewest
    assert site.commands == ["v2"] * 4


def test_an_election_does_not_undo_the_switch():
    site = start_site()
    site.release(cmd="v2", **make_fields(VHOST="b"))
    site.run(8)
    assert (site.commands, list_served(site)) == (["v1", "v2"], {"http://b/": "v2"})

    site = site.fail_over()
    for _ in range(20):
        assert list(list_served(site)) == ["http://b/"]
        site.run(0.5)


def elect(site):
    successor = site.fail_over()
    successor.marathon.note_ingress()
    successor.run(2)
    return successor


def test_a_release_without_a_stored_routed_version_keeps_the_old_routes():
    site = start_site({"v2": REFUSED}, **make_fields(VHOST="a", AUTH=AUTH))
    with patch.object(RouteSwitch, "review"):
        site.release(cmd="v2", **make_fields(VHOST="b"))
        site.run(5)

    site = elect(site)
    assert (list_served(site), site.diagnosis.has_mixed_routes) == ({"http://a/": "v1"}, True)


def test_an_election_does_not_cause_the_switch():
    site = start_site({"v2": REFUSED})
    site.release(cmd="v2", **make_fields(VHOST="b"))
    site = elect(site)
    assert (list_served(site), site.diagnosis.has_mixed_routes) == ({"http://a/": "v1"}, True)


def test_a_path_moves_to_a_working_app_although_its_own_release_hangs():
    site = start_site({"v2": REFUSED}, **make_fields(VHOST="a", PATH="/x /y /z"))
    site.release(cmd="v2", **make_fields(VHOST="a", PATH="/x"))
    site.put({"id": "/other", "cmd": "other", **make_fields(VHOST="a", PATH="/y")})
    site.run(2)
    assert list_served(site) == {"http://a/x": "v1", "http://a/y": "other", "http://a/z": "v1"}


def test_a_further_host_name_needs_no_switch():
    site = start_site()
    site.release(cmd="v2", **make_fields(VHOST="a,b"))
    assert list_served(site) == {"http://a/": "v1", "http://b/": "v1"}


def test_a_renamed_vip_is_served_until_another_app_claims_it():
    site = start_site(portDefinitions=[{"labels": {"VIP_0": "/old:80"}}])
    site.release(cmd="v2", portDefinitions=[{"labels": {"VIP_0": "/new:80"}}])
    for claimants, expected in [({}, {"new": 0, "old": 1}), ({f"old.{VIP_DOMAIN}": {"/other"}}, {"new": 0})]:
        named = _build_named_app(site.marathon, site.marathon.apps["/web"], {}, claimants)
        assert {vip.name: len(vip.upstreams) for vip in named.vips} == expected


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ({"GROUP": "external"}, {}, {"groups": ()}),
        ({"GROUP": "external"}, {"GROUP": "internal"}, {"groups": ("internal",)}),
        ({}, {"GROUP": "external"}, {"groups": ()}),
        ({}, {"AUTH": AUTH}, {"auth": AUTH, "mode": "http"}),
        ({"AUTH": AUTH}, {}, {"auth": AUTH}),
    ],
)
def test_only_restrictions_apply_to_the_old_version(old, new, expected):
    (route,) = compute_interim_routes(make_app(make_fields(**old)), make_app(make_fields("admin web", 1, **new)))
    assert {name: getattr(route, name) for name in expected} == expected


@pytest.mark.parametrize(
    ("old", "new", "required"),
    [
        (make_fields("web metrics"), make_fields("web debug"), (0,)),
        (make_fields("web metrics"), make_fields("web stats", 1, GROUP="internal"), (0, 1)),
        (make_fields("web"), make_fields("http"), (0,)),
        (make_fields("-", VHOST="a"), make_fields("- -", 1, VHOST="a"), (1,)),
        (make_fields("web", VHOST="a"), make_fields("web proxy", 1, VHOST="a"), (0, 1)),
    ],
)
def test_a_port_must_open_if_it_takes_over_clients(old, new, required):
    assert map_ports(tuple(range(len(old["portDefinitions"]))), make_app(old), make_app(new)) == required


@pytest.mark.parametrize("checks", [[], [{"protocol": "TCP", "gracePeriodSeconds": 30, "intervalSeconds": 5}]])
@pytest.mark.parametrize("has_election", [False, True])
def test_a_version_that_only_accepts_connections_is_rolled_back(has_election, checks):
    site = start_site({"v1": OK, "v2": OPEN}, healthChecks=checks)
    site.release(ROLLBACK, cmd="v2")
    site.run(10)
    site = site.fail_over() if has_election else site
    site.run(50)
    assert (site.routed, site.diagnosis.release.state) == (["v1"], "deploying")
    site.run(40)
    assert site.commands == ["v1"]
    assert "answers no HTTP request" in site.diagnosis.release.reason


@pytest.mark.parametrize(
    ("old", "new", "fields"),
    [
        (OK, BROKEN, {}),
        (OPEN, OPEN, {}),
        (OK, OPEN, make_fields(VHOST="a", BACKEND_PROTOCOL="grpc")),
        (OK, OPEN, make_fields(MODE="tcp")),
        (OK, OK, {"healthChecks": [{"protocol": "TCP"}]}),
    ],
)
def test_no_other_answer_is_required(old, new, fields):
    site = start_site({"v1": old, "v2": new})
    site.release(ROLLBACK, cmd="v2", **fields)
    site.run(30)
    assert site.diagnosis.release.state == "succeeded"


@pytest.mark.parametrize(("status", "codes"), [(301, ["check-redirected"]), (200, [])])
def test_a_check_that_passes_with_a_redirect_draws_one_warning(status, codes):
    site = start_site({"v1": OK, "v2": ProbeResult(connected=True, status=status)}, healthChecks=[CHECK], instances=3)
    site.release(ROLLBACK, cmd="v2")
    site.run(30)
    assert site.diagnosis.release.state == "succeeded"
    assert [warning.code for warning in site.marathon.list_check_warnings(site.marathon.apps["/web"])] == codes


@pytest.mark.parametrize(("fields", "seconds"), [({}, 320), ({"gracePeriodSeconds": 30, "intervalSeconds": 2}, 47)])
def test_a_failing_check_has_one_deadline_although_its_task_is_restarted(fields, seconds):
    site = Site(answers={"v1": OK, "v2": BROKEN}, healthChecks=[CHECK | fields])
    site.release(ROLLBACK, cmd="v2")
    site.run(seconds - 2)
    assert site.diagnosis.release.state == "deploying"
    site.run(8)
    assert site.commands == ["v1"]
    assert "500" in site.diagnosis.release.reason


@pytest.mark.parametrize(
    ("old", "change", "expected"),
    [
        (make_fields(VHOST="a"), {}, "no health check"),
        ({"container": VOLUME, "healthChecks": [CHECK]}, {}, "down for about 320 s"),
        ({**make_fields(VHOST="a"), "healthChecks": [CHECK]}, make_fields(VHOST="b"), "the routes change once"),
        (make_fields("web metrics"), make_fields("web debug"), "debug replaces metrics"),
    ],
)
def test_the_plan_has_one_note(old, change, expected):
    before, after = make_app(old), make_app({**old, **change, "cmd": "y"})
    (note,) = compute_consequences(before, after, ClusterServices(IngressFacts())).notes
    assert expected in note


def list_notes(old, new):
    before, after = make_app(old), make_app({**new, "cmd": "y", "healthChecks": [CHECK]})
    return "\n".join(compute_consequences(before, after, ClusterServices(IngressFacts())).notes)


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ({"PATH": "/x /y"}, {"PATH": "/x"}, "another app takes over once that app works"),
        ({}, {"AUTH": AUTH}, "password for a is required at once"),
        ({"AUTH": AUTH}, {"AUTH": AUTH.replace("x", "y")}, "replaces the old one at once"),
        ({"AUTH": AUTH}, {}, "a becomes reachable without a password"),
        ({}, {"BACKEND_NETWORK_ALLOWED_ACL": "10.0.0.0/8"}, "networks for a applies at once"),
        ({"BACKEND_NETWORK_ALLOWED_ACL": "10.0.0.0/8"}, {}, "a loses its list"),
        ({"GROUP": "external"}, {}, "a becomes internal at once"),
        ({}, {"GROUP": "external"}, "a stops being internal"),
    ],
)
def test_the_plan_reports_changes_of_access(old, new, expected):
    before, after = make_fields(VHOST="a", **old), make_fields(VHOST="a", **new)
    assert expected in list_notes(before, after)
    assert list_notes(after, after) == ""


def test_the_plan_reports_swapped_service_ports():
    def define(**ports):
        return {"portDefinitions": [{"name": name, "port": port} for name, port in ports.items()]}

    before = define(web=10000, admin=10001)
    assert "of web changes from 10000 to 10001" in list_notes(before, define(admin=10000, web=10001))
    assert list_notes(before, define(admin=10001, web=10000)) == ""


def test_routes_switch_again_only_when_the_new_version_has_outlived_its_crash():
    site = start_site()
    site.release(ROLLBACK, cmd="v2", **make_fields(VHOST="b"))
    site.run(10)
    assert list_served(site) == {"http://b/": "v2"}

    site.status(*site.list_tasks("v2"), TaskState.TASK_FAILED)
    for _ in range(14):
        site.run(1)
        assert list_served(site) == {"http://a/": "v1"}
    site.run(20)
    assert (list_served(site), site.diagnosis.release.state) == ({"http://b/": "v2"}, "succeeded")


@pytest.mark.parametrize(("is_reachable", "commands"), [(True, ["v2"]), (False, ["v1", "v2"])])
def test_old_instances_outlast_a_switch_to_tasks_that_the_ingress_cannot_use(is_reachable, commands):
    site = start_site()
    site.release(ROLLBACK, cmd="v2", **make_fields(VHOST="a", BACKEND_PROTOCOL="h2"))
    for _ in range(19):
        site.run(1)
        tasks = () if is_reachable else site.list_tasks("v2")
        faults = [RouteFault(reason="tasks-unreachable", message="no HTTP/2", task=task) for task in tasks]
        Cluster.report(site, "h1", *faults, hosts=("h1",))
    assert site.commands == commands
