"""Deployment groups, private ports, labels without effect, weak certificates, and how the controller's work grows."""

from __future__ import annotations

import asyncio
import json
import re
from pathlib import Path

import msgspec
import pytest

from mesosctl.runtime import balancing
from mesosctl.runtime.balancing.slots import build_slot_commands
from mesosctl.runtime.ingress.configuration import ProxyContext, render
from mesosctl.runtime.ingress.feed import MarathonRoutes
from mesosctl.runtime.ingress.findings import IngressFindings
from mesosctl.runtime.ingress.planner import Planner
from mesosctl.runtime.ingress.proofs import list_served_names
from mesosctl.runtime.ingress.settings import IngressIdentity, IngressPolicy, IngressSettings
from mesosctl.runtime.names.settings import NamesSettings
from mesosctl.runtime.names.vips import VipBalancer
from mesosctl.shared.marathon_model import App
from mesosctl.shared.marathon_model.answers.serving import RouteFault
from mesosctl.shared.marathon_model.app import PortDefinition
from mesosctl.shared.marathon_model.consequences import ClusterServices
from mesosctl.shared.marathon_model.deployment_groups import get_access_settings, resolve_members
from mesosctl.shared.marathon_model.ingress import IngressRoute, Upstream, compute_exposure
from mesosctl.tasks.ingress import service
from tests.helpers.calls import calls
from tests.helpers.runtime.marathon_api import Api, api_test
from tests.helpers.sites.server_certificates import chain_for, chain_signed_with_sha1
from tests.unit.balancing.samples import FACTS, VALID, app, cluster_of
from tests.unit.marathon.previews import INGRESS, previewed
from tests.unit.marathon.previews import web as container
from tests.unit.marathon.served_apps import SHOP, Cluster, web

IN_GROUP = SHOP | {"HAPROXY_DEPLOYMENT_GROUP": "shop"}
GUARDED = IN_GROUP | {"HAPROXY_0_AUTH": VALID["AUTH"]}


def test_every_field_of_a_route_is_either_access_or_known_to_be_harmless() -> None:
    """A new field must be one or the other, or a deployment group could lift what it restricts."""
    harmless = {"app", "index", "port", "weight", "balance", "sticky", "location_prefix", "deployment_group", "timeout"}
    pooled = {"checked", "instances", "upstreams", "publishes_port"}
    plain = IngressRoute("/a", 0)
    for field in set(IngressRoute.__struct_fields__) - harmless - pooled:
        assert get_access_settings(msgspec.structs.replace(plain, **{field: ("other",)})) != get_access_settings(
            plain
        ), field


def test_a_shared_port_is_public_only_if_every_app_behind_it_says_so() -> None:
    labels = {"GROUP": "external", "VHOST": "shop.example", "DEPLOYMENT_GROUP": "shop"}
    (blue,), (green,) = (
        compute_exposure(app("/blue", PORT="80", **labels)).routes,
        compute_exposure(app("/green", **labels)).routes,
    )
    assert [member.route.publishes_port for member in resolve_members([blue])] == [True]
    assert [member.route.publishes_port for member in resolve_members([blue, green])] == [False, False]


def test_an_idle_app_takes_no_name_from_a_running_one_of_its_group() -> None:
    cluster = Cluster()
    cluster.put(web(IN_GROUP, id="/blue", instances=0, portDefinitions=[{"port": 10002}]))
    cluster.deploy(GUARDED)
    assert set(cluster.states) == {"served"}
    idle = cluster.marathon.diagnose(cluster.marathon.apps["/blue"]).urls[0]
    assert (idle.reason, idle.message, idle.required) == ("taken", "it belongs to /web", False)


@api_test
async def test_running_apps_of_a_group_cannot_differ_in_access(api: Api) -> None:
    def coloured(colour: str, labels: dict[str, str], instances: int = 1) -> dict[str, object]:
        return web(labels, id=f"/{colour}", instances=instances, portDefinitions=[{"port": 0}])

    await api("GET", "/v2/ingress?after=")
    assert (await api("POST", "/v2/apps", coloured("green", GUARDED))).status == 201
    refused = await api("POST", "/v2/apps", coloured("blue", IN_GROUP))
    assert refused.status == 422
    assert "shares host name shop.example with /blue, but they differ in HAPROXY_0_AUTH" in refused.body.decode()
    verdict = (await api("POST", "/v2/verdict", {"apps": [coloured("blue", IN_GROUP)]})).json
    assert [refusal["code"] for refusal in verdict["refusals"]] == ["name-taken"]

    verdict = (await api("POST", "/v2/verdict", {"apps": [coloured("blue", IN_GROUP, instances=0)]})).json
    (warning,) = verdict["warnings"]
    assert warning["message"] == "shares no tasks with /green, because they differ in HAPROXY_0_AUTH"
    assert (await api("POST", "/v2/apps", coloured("blue", IN_GROUP, instances=0))).status == 201
    assert (await api("PUT", "/v2/apps/blue?force=true", {"instances": 1})).status == 422
    both = [coloured(colour, IN_GROUP) for colour in ("blue", "green")]
    assert (await api("PUT", "/v2/apps?force=true", both)).status == 200


@pytest.mark.parametrize(
    ("labels", "private_ports", "public"),
    [(SHOP, False, True), (SHOP, True, False), (SHOP | {"HAPROXY_0_PORT": "10002"}, True, True)],
)
def test_marathon_says_who_reaches_a_service_port(labels: dict[str, str], private_ports: bool, public: bool) -> None:
    cluster = Cluster()
    cluster.deploy(labels)
    cluster.report("h2", private_ports=private_ports)
    assert [url.public for url in cluster.diagnosis.urls] == [True, public, public]


def test_a_name_that_fails_its_proof_is_not_served_but_its_port_is() -> None:
    cluster = Cluster()
    cluster.deploy(SHOP)
    cluster.report(
        "h2", RouteFault(reason="misrouted", message="it gets another certificate", host_name="shop.example")
    )
    assert cluster.states == ["misrouted", "served", "served"]


def test_a_redirect_works_behind_a_proxy_that_ends_tls() -> None:
    cluster = Cluster()
    cluster.deploy(SHOP | {"HAPROXY_0_REDIRECT_TO_HTTPS": "true"})
    cluster.report("h2", https_port=None, has_proxies=True)
    assert cluster.states[0] == "served"


@pytest.mark.parametrize(
    ("labels", "ignored"),
    [
        ({"STICKY": "true"}, "STICKY has no effect in the mode tcp"),
        ({"USE_HSTS": "true"}, "USE_HSTS has no effect without HAPROXY_0_VHOST"),
        ({"BACKEND_WEIGHT": "2"}, "BACKEND_WEIGHT has no effect without HAPROXY_0_VHOST"),
        ({"PATH": "/a"}, "PATH has no effect without HAPROXY_0_VHOST"),
        ({"VHOST": "a", "PATH": "/a", "HTTP_BACKEND_PROXYPASS_PATH": "/b"}, "PROXYPASS_PATH has no effect: no path"),
    ],
)
def test_a_label_without_effect_on_its_port_is_named(labels: dict[str, str], ignored: str) -> None:
    exposed = compute_exposure(app(**labels))
    (problem,) = exposed.problems
    assert ignored in problem
    assert len(exposed.routes) == 1


def test_the_dry_run_warns_about_a_group_that_publishes_no_port() -> None:
    private = ClusterServices(msgspec.structs.replace(INGRESS, private_ports=True))
    two_ports = {"portMappings": [{"containerPort": 80}, {"containerPort": 81}]}

    def warned(ports: dict[str, object] | None, **labels: str) -> list[str]:
        verdict = previewed(container(ports, labels={"HAPROXY_GROUP": "external", **labels}), services=private)
        return [warning.message for warning in (*verdict.mistakes, *verdict.warnings)]

    assert warned(two_ports) == ["makes none of the app's ports public"]
    assert warned(None) == warned(two_ports, HAPROXY_1_GROUP="external") == warned(two_ports, HAPROXY_0_VHOST="a") == []


def test_a_timeout_with_a_unit_is_told_its_seconds() -> None:
    (mistake,) = previewed(container(labels=SHOP | {"HAPROXY_0_TIMEOUT": "5m"})).mistakes
    assert "300" in mistake.fix


@pytest.mark.needs("openssl")
def test_an_inventory_with_a_certificate_that_haproxy_refuses_is_invalid(tmp_path) -> None:
    def problems(chain: str) -> str:
        (tmp_path / "own.pem").touch(mode=0o600)
        (tmp_path / "own.pem").write_text(chain)
        loaded = cluster_of("ingress: {certificates: [file:own.pem]}", tmp_path)
        return "\n".join(error.message for error in loaded.errors)

    weak, good = chain_for("old.example", rsa_bits=1024), chain_for("new.example", rsa_bits=2048)
    assert problems(good) == ""
    assert "has a key of 1024 bits (CN=old.example)" in problems(weak)
    assert "has a key of 1024 bits" in problems(good + weak.partition("-----BEGIN PRIVATE")[0])
    assert "is signed with SHA1 (CN=old.example)" in problems(chain_signed_with_sha1("old.example", tmp_path))


LENIENT = "private_ports: false, strict_headers: false, strict_paths: false, cookie_per_app: false"


@pytest.mark.parametrize(
    ("inventory", "policy"),
    [
        (f"ingress: {{{LENIENT}}}", IngressPolicy()),
        ("", IngressPolicy(private_ports=True, strict_headers=True, strict_paths=True, cookie_per_app=True)),
        (
            f"ingress: {{{LENIENT}, trusted_proxies: [192.0.2.0/28]}}",
            IngressPolicy(trusted_proxies=("192.0.2.0/28",), strict_headers=True),
        ),
    ],
)
def test_the_policy_has_a_file_of_its_own_because_release_3_refuses_new_settings(inventory, policy) -> None:
    cluster = cluster_of(inventory).cluster
    files = {resource.id: resource for resource in service.resources(cluster, cluster.host("h2"), FACTS)}
    written = json.loads(files[f"file {service.POLICY_FILE}"].content)
    policy = msgspec.structs.replace(policy, unlabelled_networks=("127.0.0.0/8", "::1"))
    assert msgspec.convert(written, IngressPolicy) == policy
    assert set(written) == set(IngressPolicy.__struct_fields__) - {"metrics_file"}  # which needs monitoring
    assert "policy" not in json.loads(files[f"file {service.SETTINGS_FILE}"].content)


def test_the_ingress_and_the_names_share_only_the_package_balancing() -> None:
    runtime = Path(balancing.__file__).parents[1]
    for package, forbidden in (("balancing", "ingress|names"), ("ingress", "names"), ("names", "ingress")):
        for file in (runtime / package).rglob("*.py"):
            assert not re.search(rf"mesosctl\.runtime(\.| import )({forbidden})\b", file.read_text()), file


def routes_of(apps: int, first_port: int = 31000) -> list[IngressRoute]:
    """Each has ten tasks. `first_port` is that of the first task of the first app."""
    routes = []
    for number in range(apps):
        labels = {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": f"app{number}.example"}
        (route,) = compute_exposure(App(id=f"/app{number}", labels=labels, portDefinitions=(PortDefinition(0),))).routes
        ports = [31000 if number else first_port, *range(31001, 31010)]
        upstreams = tuple(Upstream(f"{number}.{port}", f"127.1.{number}.1", port) for port in ports)
        routes.append(msgspec.structs.replace(route, instances=10, upstreams=upstreams))
    return routes


def test_the_work_of_the_ingress_grows_no_faster_than_the_apps() -> None:
    settings = IngressSettings(marathons=(), work_dir="", run_dir="", addresses=("127.0.0.1",), http_port=0)
    planner, findings = Planner(lambda hosts, acme: {}), IngressFindings(asyncio.Event())

    def work(apps: int) -> tuple[int, int, int]:
        """For one replaced task: function calls, lines of the configuration, and commands."""
        old = planner.make_plan(settings, MarathonRoutes(routes_of(apps), {}, {}), None)
        from_marathon, counts = MarathonRoutes(routes_of(apps, first_port=32000), {}, {}), []

        def update() -> None:
            plan = planner.make_plan(settings, from_marathon, old)
            assert plan.layout == old.layout, "it needs no reload"
            list_served_names(plan, "token")
            findings.make_report(plan, IngressIdentity(name="h1", address="h1"), "", {})
            counts.append(render(ProxyContext(settings, plan.ports, "token", True), plan.backends).count("\n"))
            counts.append(sum(map(len, map(build_slot_commands, old.backends, plan.backends))))

        return calls(update), counts[0], counts[1]

    work(1)  # fills caches
    few, many = work(20), work(200)
    assert (many[0] < 10.5 * few[0], many[1] < 10 * few[1]) == (True, True)
    assert few[2] == many[2] == 3


def test_the_work_for_vips_grows_no_faster_than_the_apps(tmp_path) -> None:
    settings = NamesSettings(marathons=(), work_dir="", run_dir=str(tmp_path), address="", vip_network="127.54.0.0/16")

    class CountingBalancer(VipBalancer):
        loads = commands = 0

        async def load(self, configuration: str) -> None:
            self.loads += 1

        async def run_commands(self, commands) -> None:
            self.commands += len(commands)

    def work(apps: int) -> int:
        balancer = CountingBalancer(settings)
        before, after = ([("127.54.0.9", route) for route in routes_of(apps, port)] for port in (31000, 32000))
        count = calls(lambda: [asyncio.run(balancer.serve(routes)) for routes in (before, after)])
        assert (balancer.loads, balancer.commands) == (1, 3)
        return count

    assert work(200) < 10.5 * work(20)
