"""Labels, the ownership of names, the controller's decisions, and the role in an inventory."""

import asyncio
import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import msgspec
import pytest
from aiohttp import ClientSession, web
from aiohttp.test_utils import TestServer

from mesosctl import tasks
from mesosctl.distribution.offline import requirements
from mesosctl.model import Role
from mesosctl.runtime.ingress.feed import RouteFeed, select_upstreams
from mesosctl.runtime.ingress.settings import IngressSettings
from mesosctl.security import certificates, vault
from mesosctl.shared.marathon_model import Group, put
from mesosctl.shared.marathon_model.app import PortDefinition
from mesosctl.shared.marathon_model.ingress import (
    IngressRoute,
    Upstream,
    compute_exposure,
    find_new_conflicts,
    find_new_outages,
    pod_problems,
)
from mesosctl.shared.marathon_model.pod import Pod, PodContainer, PodEndpoint
from mesosctl.shared.marathon_model.service_ports import assign_service_ports
from mesosctl.tasks.ingress import service
from mesosctl.tasks.monitoring import certificate_expiry
from tests.unit.balancing.samples import FACTS, VALID, app, cluster_of


def test_valid_labels_have_no_problem():
    exposed = compute_exposure(app(**VALID))
    assert (len(exposed.routes), exposed.problems) == (1, ())


@pytest.mark.parametrize("label", VALID)
def test_no_label_carries_the_syntax_of_haproxy(label):
    for suffix in ("\n  bind :22", " -f /etc/shadow", "'", '"', "#", "\\", "${HOME}", "%[env(A)]", " }", "\0"):
        exposed = compute_exposure(app(**{**VALID, label: VALID[label] + suffix}))
        assert not exposed.routes, suffix
        assert any(f"{label} must be" in problem for problem in exposed.problems)


def test_the_ingress_applies_the_allow_lists_again():
    with pytest.raises(msgspec.ValidationError):
        msgspec.convert({"app": "/a", "index": 0, "hosts": ["a.example\n"]}, IngressRoute)


@pytest.mark.parametrize(
    ("label", "value", "is_served"),
    [
        ("BACKEND_HEAD", "backend x", True),
        ("BACKEND_HTTP_OPTIONS", "http-request deny", False),
        ("SSL_CERT", "/etc/shadow", False),
        ("BIND_ADDR", "127.0.0.1", False),
    ],
)
def test_raw_labels_are_reported_and_never_lift_a_restriction(label, value, is_served):
    exposed = compute_exposure(app(**{label: value}))
    assert bool(exposed.routes) is is_served
    assert f"HAPROXY_0_{label} is not supported" in exposed.problems[0]


@pytest.mark.parametrize(("value", "routes", "problems"), [(" Yes", 1, 0), ("false", 0, 0), ("on", 0, 1)])
def test_only_a_clear_no_disables_a_port_silently(value, routes, problems):
    exposed = compute_exposure(app(ENABLED=value))
    assert (len(exposed.routes), len(exposed.problems)) == (routes, problems)


def test_labels_of_a_udp_port_are_reported():
    udp = (PortDefinition(10001, protocol="udp"),)
    assert compute_exposure(msgspec.structs.replace(app(), portDefinitions=udp)) == ((), (), ())
    labelled = msgspec.structs.replace(app(GROUP="external"), portDefinitions=udp)
    assert compute_exposure(labelled)[:2] == ((), ())
    assert compute_exposure(labelled).problems == ("port 0 is not served: UDP is not supported",)


def test_labels_anywhere_in_a_pod_are_reported():
    def pod(own=(), container=(), endpoint=()):
        endpoints = (PodEndpoint("http", labels=dict(endpoint)),)
        return Pod("/p", (PodContainer("c", endpoints=endpoints, labels=dict(container)),), dict(own))

    label = {"HAPROXY_GROUP": "external"}
    pods = (pod({"a": "b"}), pod(label), pod(container=label), pod(endpoint=label))
    assert [len(pod_problems(each)) for each in pods] == [0, 1, 1, 1]


def test_a_wrong_label_is_an_outage_only_for_a_port_that_is_served():
    good, wrong = app(GROUP="external"), app(GROUP="external", STICKY="maybe")
    assert list(find_new_outages([(good, wrong)])) == [("/shop/web", "HAPROXY_0_STICKY must be true or false")]
    harmless = [
        (None, wrong),
        (wrong, app(GROUP="external", STICKY="perhaps")),
        (good, app(ENABLED="false")),
        (good, app(GROUP="partners", SSL_CERT="/etc/ssl/shop.pem")),
    ]
    assert not list(find_new_outages(harmless))


def conflicts(new, *others, old=None, group=""):
    return [reason for _, reason in find_new_conflicts([(old, new)], (new, *others), lambda id: id.startswith(group))]


def test_a_name_or_a_port_has_one_owner():
    shop = app(VHOST="shop.example")
    assert conflicts(app("/a", 2, VHOST="SHOP.example"), shop) == ["host name shop.example belongs to /shop/web"]
    assert conflicts(app("/a", 2, PORT="10001"), shop) == ["port 10001 belongs to /shop/web"]
    assert conflicts(app("/a", 2, VHOST="shop.example"), app(VHOST="shop.example", MODE="wrong"))


def test_only_who_may_change_both_apps_can_share_a_name():
    shop, api = app(VHOST="shop.example"), app("/team/api", 2, VHOST="shop.example", PATH="/api")
    assert not conflicts(api, shop)
    assert conflicts(api, shop, group="/team")
    assert not conflicts(api, shop, old=api, group="/team"), "what an admin has granted stays"
    assert conflicts(app("/team/api", 2, VHOST="shop.example", PATH="/login"), shop, old=api, group="/team")
    blue, green = (app(id, PORT="80", DEPLOYMENT_GROUP="web") for id in ("/blue", "/green"))
    assert not conflicts(green, blue)
    assert conflicts(app("/green", 2, DEPLOYMENT_GROUP="web"), blue, group="/green")


def test_a_labelled_port_is_not_assigned_to_another_app():
    old = put(Group(), app("/a", 15000, PORT="10000"))
    assert assign_service_ports(old, put(old, app("/b", 0)), 10000, 20000).apps["/b"].service_ports == (10001,)


def test_tasks_keep_their_traffic_while_their_health_is_unknown():
    old, new, gone = (
        Upstream(id, "h", 1, state) for id, state in zip("abc", ("unknown", "unknown", "unreachable"), strict=True)
    )
    assert select_upstreams((old, new, gone), {"a", "c"}) == [old]
    assert select_upstreams((new, gone), {"a", "c"}) == [gone]


def test_a_marathon_without_state_does_not_remove_the_routes(tmp_path):
    (tmp_path / "routes.json").write_bytes(msgspec.json.encode([IngressRoute("/a", 0)]))
    settings = IngressSettings(marathons=(), work_dir=str(tmp_path), run_dir="")

    async def routes_after(*, blank):
        async def answer(request):
            return web.json_response({"digest": "d", "routes": [], "blank": blank})

        marathon, feed = web.Application(), RouteFeed(lambda: settings, asyncio.Event())
        marathon.router.add_get("/v2/ingress", answer)
        async with TestServer(marathon) as server, ClientSession() as session:
            await feed._poll(session, str(server.make_url("")), "")
        return len(feed.routes)

    assert [asyncio.run(routes_after(blank=blank)) for blank in (True, False)] == [1, 0]


def test_labels_cannot_take_the_ports_of_the_cluster():
    cluster = cluster_of("ingress: {service_ports: [1-65535]}").cluster
    files = {item.id: item for item in service.resources(cluster, cluster.host("h2"), FACTS)}
    content = files[f"file {service.SETTINGS_FILE}"].content
    settings = msgspec.json.decode(content, type=IngressSettings)
    assert [port for port in (22, 80, 443, 5051, 5432, 31500) if settings.allows(port)] == [5432]
    assert json.loads(content)["login"].startswith("ingress@h2:")
    assert not tasks.resources_of(tasks.get_stage("ingress"), cluster, cluster.host("h1"), FACTS)


def test_a_host_that_loses_the_role_loses_its_login_and_exposes_nothing():
    cluster = cluster_of("").cluster
    hosts = tuple(replace(host, roles=host.roles - {Role.INGRESS}) for host in cluster.hosts)
    after = vault.add_missing_secrets(cluster.vault, replace(cluster, hosts=hosts))
    assert after.derive_passwords("ingress@h2") != cluster.vault.derive_passwords("ingress@h2")
    assert after.derive_passwords("agent@h2") == cluster.vault.derive_passwords("agent@h2")
    assert not after.exposed_to


def test_own_certificates_need_their_key_and_are_watched(tmp_path):
    now = datetime.now(UTC)
    authority = certificates.create_ca("other", now)
    own = certificates.issue_certificate(authority, ("shop.example",), now).identity
    file = tmp_path / "shop.pem"
    file.touch(mode=0o600)
    file.write_text(own.certificate + authority.key)
    assert "has the key of another certificate" in str(cluster_of("ingress: {certificates: [file:shop.pem]}", tmp_path))
    file.write_text(own.certificate + own.key)
    cluster = cluster_of("ingress: {certificates: [file:shop.pem]}", tmp_path).cluster
    assert own.key in next(iter(service.build_certificate_files(cluster, cluster.host("h2")).values()))
    installed = {"h2": certificate_expiry.find_earliest_expiries([f"ingress\n{own.certificate}"])}
    for days, count in ((30, 0), (20, 1)):
        assert (
            len(
                certificate_expiry.report_expiring_certificates(
                    cluster, installed, now + certificates.CA_LIFETIME - timedelta(days)
                )
            )
            == count
        )


@pytest.mark.parametrize(
    ("layout", "complaint"),
    [
        ("{own}", "has no key"),
        ("{key}", "has no certificate"),
        ("{issuer}{own}{key}", "the key belongs to a later certificate"),
        ("{unterminated}{issuer}{key}", "has -----BEGIN in the middle of line"),
        ("{own}{key}", "lacks the certificate of its issuer"),
    ],
)
def test_each_mistake_in_a_certificate_file_has_its_own_message(tmp_path, layout, complaint):
    now = datetime.now(UTC)
    authority = certificates.create_ca("other", now)
    own = certificates.issue_certificate(authority, ("shop.example",), now).identity
    parts = {"own": own.certificate, "unterminated": own.certificate.rstrip(), "issuer": authority.certificate}
    file = tmp_path / "shop.pem"
    file.touch(mode=0o600)
    file.write_text(layout.format(key=own.key, **parts))
    assert complaint in str(cluster_of("ingress: {certificates: [file:shop.pem]}", tmp_path))


@pytest.mark.parametrize("system", ["debian:12", "rocky:9"])
def test_a_bundle_contains_haproxy(system):
    cluster = cluster_of("names: {enabled: false}").cluster
    complete = requirements.add_required_packages(cluster, requirements.parse_system(system, "x86_64"))
    assert ("haproxy",) in complete.components.values()
