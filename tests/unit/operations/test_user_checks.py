"""An edit fails if clients lose a URL or a new app no longer starts, and the plan predicts what it can."""

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from mesosctl.clients.probe_app import PROBE_APP, PROBE_LABEL
from mesosctl.errors import ExitCode
from mesosctl.facts.mesos import ServiceConfiguration
from mesosctl.inventory.load import load_inventory
from mesosctl.operations.regressions import urls
from mesosctl.tasks.ingress.name_certificates import find_flaw
from mesosctl.tasks.mesos.flags import agent_flags
from tests.helpers.toolkit.fake_services import AGENTS, FakeServices
from tests.helpers.toolkit.fake_user_answers import make_certificate
from tests.helpers.toolkit.fake_workload import VERSION, app, url

REQUESTS_PER_ROUND = 3
"""How many requests it takes to test each URL of the fake cluster once."""


@pytest.fixture
def cluster(cli, monkeypatch):
    cluster = FakeServices(monkeypatch)
    cluster.user.url_requests = cluster.user.deployments = 0
    return cluster


def edit_ingress(cluster, url_lines):
    cluster.set("ingress.internal_networks", ["100.64.0.0/10"])
    cluster.user.trigger, cluster.user.url_lines = "100.64.0.0/10", url_lines


def edit_marathon(cluster, **app_state):
    cluster.set("marathon.flags.env_vars_prefix", "MY_")
    cluster.user.trigger, cluster.user.app_state = "env_vars_prefix", app_state


@pytest.mark.parametrize(
    ("lines", "fault"),
    [
        ([], "there is no answer"),
        (["connected"], "there is no answer"),
        (["connected", "answered", "forbidden"], "the ingress answers 403"),
        (["connected", "answered", "late"], "the ingress answers 504"),
    ],
)
def test_a_lost_url_fails_every_run_until_its_loss_is_accepted(cluster, lines, fault):
    edit_ingress(cluster, lines)
    for _ in range(2):
        said = cluster.bootstrap(expect=ExitCode.FAILED)
        assert f"https://shop.apps.example/ of /web on m1: {fault}" in said
        assert 'The way back: ingress.internal_networks: ["127.0.0.0/8", ' in said
    cluster.bootstrap("--accept", "lost-urls")
    assert not cluster.baselines
    assert cluster.user.deployments == 0, "an edit of the ingress needs no test app"

    cluster.set("ingress.timeout", 40)
    cluster.bootstrap()  # what did not work before fails no run


def test_a_url_that_fails_only_for_a_moment_is_not_lost(cluster):
    def recover(_):
        if cluster.user.url_requests > REQUESTS_PER_ROUND:
            cluster.user.trigger = None

    edit_ingress(cluster, ["connected", "answered", "unavailable"])
    cluster.on_question = recover
    cluster.bootstrap()
    assert cluster.user.url_requests == 3 * REQUESTS_PER_ROUND, "before the edit, while it fails, and once it works"
    assert not cluster.baselines


def test_accepting_the_announced_loss_of_one_app_does_not_cover_another(cluster):
    cluster.apps["/old"] = app("/old", urls=[url("https://old.example/", "old.example")])
    ingress, served = cluster.hosts["m1"], (make_certificate("old.example"),)
    ingress.facts = replace(ingress.facts, tls=replace(ingress.facts.tls, ingress_certificates=served))
    edit_ingress(cluster, ["connected", "answered", "forbidden"])
    assert "/old (old.example) [lost-urls]" in cluster.bootstrap(expect=ExitCode.REFUSED)

    said = cluster.bootstrap("--accept", "lost-urls", expect=ExitCode.FAILED)
    assert "of /web on m1: the ingress answers 403" in said
    assert cluster.baselines


def test_a_name_that_waits_for_acme_is_not_checked(cluster):
    edit_ingress(cluster, ["connected", "answered", *make_certificate("fallback").splitlines()])
    said = cluster.bootstrap(expect=ExitCode.FAILED)
    assert "https://shop.apps.example/ of /web on m1: the certificate is not for this name" in said
    assert "http://shop.apps.example/" not in said
    cluster.set("ingress.acme", {"accept_terms": True})
    assert "not checked: it waits for a certificate from ACME" in cluster.bootstrap()


def test_the_urls_of_an_app_that_has_just_crashed_are_said_to_be_unchecked(cluster):
    crashed_at = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.000Z")
    cluster.apps["/web"]["lastTaskFailure"] = {"state": "TASK_FAILED", "timestamp": crashed_at}
    edit_ingress(cluster, ["connected", "answered", "forbidden"])
    assert "because of a recent crash: the URLs of /web" in cluster.bootstrap()


def test_an_app_that_somebody_destroys_has_lost_no_url(cluster):
    edit_ingress(cluster, ["connected", "unknown"])
    cluster.on_question = lambda _: cluster.user.url_requests and cluster.apps.pop("/web", None)
    cluster.bootstrap()
    assert not cluster.baselines


def test_a_new_app_that_fails_twice_fails_the_run_until_the_revert(cluster):
    edit_marathon(cluster, lastTaskFailure={"version": VERSION, "message": "Command exited with status 78"})
    said = cluster.bootstrap(expect=ExitCode.FAILED)
    assert "lost-launch: a new app does not start: it gets no variable PORT0" in said
    assert cluster.user.deployments == 3, "once before the edit, and twice after it"
    assert cluster.user.url_requests == 0, "an edit of Marathon needs no test of URLs"
    assert PROBE_APP not in cluster.apps

    cluster.revert()
    cluster.bootstrap()
    assert not cluster.baselines


def test_the_failure_of_a_new_app_can_be_accepted(cluster):
    edit_marathon(cluster, lastTaskFailure={"version": VERSION, "message": "it has crashed"})
    assert "warning: accepted: a new app does not start" in cluster.bootstrap("--accept", "lost-launch")
    assert not cluster.baselines


@pytest.mark.parametrize(
    ("refusal", "full_agents", "lacks_room"),
    [("", (), False), ("", AGENTS, True), ("over-limit", (), True), ("invalid", (), False)],
)
def test_lack_of_room_for_the_app_is_no_loss(cluster, refusal, full_agents, lacks_room):
    edit_marathon(cluster, tasks=[])
    cluster.user.refusal = refusal
    cluster.on_restart = lambda *_: cluster.full.update(full_agents)
    said = cluster.bootstrap(expect=ExitCode.OK if lacks_room else ExitCode.FAILED)
    assert ("not checked whether a new app starts" in said) == lacks_room


@pytest.mark.parametrize(("labels", "is_kept"), [({PROBE_LABEL: "true"}, False), ({}, True)])
def test_only_our_own_leftover_is_deleted_and_it_is_never_the_first_app(cluster, labels, is_kept):
    cluster.apps = {PROBE_APP: app(PROBE_APP, labels=labels)}
    edit_marathon(cluster)
    cluster.bootstrap()
    assert (PROBE_APP in cluster.apps) == is_kept
    assert cluster.user.deployments == 0


def test_the_plan_predicts_lost_certificates_lost_agents_and_exceeded_limits(cluster):
    declared = load_inventory(Path("inventory.yaml"))
    for name in AGENTS:
        host, flags = cluster.hosts[name], agent_flags(declared, declared.host(name)) | {"attributes": "rack:r1"}
        agent = ServiceConfiguration(runtime="bundled", started=True, flags=flags)
        host.facts = replace(host.facts, mesos=replace(host.facts.mesos, agent=agent))
    ingress, served = cluster.hosts["m1"], (make_certificate("*.apps.example"),)
    ingress.facts = replace(ingress.facts, tls=replace(ingress.facts.tls, ingress_certificates=served))
    cluster.apps["/plain"] |= {"constraints": [["rack", "IS", "r1"]], "cmd": "x" * 5000}

    cluster.set("ingress.domains", ["*.shop.example"])
    refusals = cluster.bootstrap(command=["plan"], expect=ExitCode.REFUSED)
    assert "/web (shop.apps.example) [lost-urls]" in refusals
    assert "/plain [lost-host]" in refusals

    cluster.revert()
    cluster.set("mesos.agent.attributes.rack", "r1")
    cluster.set("marathon.limits.definition_size", 4096)
    assert "nor be created again: /plain\n" in cluster.bootstrap(command=["plan"], expect=ExitCode.CHANGES_PENDING)


def test_the_sample_has_the_only_internal_app_among_many(cli):
    Path("inventory.yaml").write_text("name: c\nmasters: [192.0.2.1]\nagents: [192.0.2.1]\ningresses: [192.0.2.1]\n")
    apps = [app(f"/a{number}", urls=[url(f"http://a{number}.test/", f"a{number}.test")]) for number in range(100)]
    apps[-1]["labels"] = {"HAPROXY_GROUP": "internal"}
    sample = urls.choose_sample(load_inventory(Path("inventory.yaml")), apps)
    assert len(sample) == urls.SAMPLE_SIZE
    assert sum(request.app == "/a99" for request in sample) == 2, "one request for HTTP, and one for HTTPS"


def test_a_certificate_needs_the_name_the_dates_and_only_our_own_signature():
    good, other = make_certificate("*.a.test"), make_certificate("*.a.test", days=-1)
    assert find_flaw(good, "x.a.test") == find_flaw(good, "x.a.test", other + good) == ""
    assert "not for this name" in find_flaw(good, "y.x.a.test")
    assert "valid only from" in find_flaw(other, "x.a.test")
    assert "has not signed" in find_flaw(good, "x.a.test", other)


def test_a_name_is_asked_for_in_both_schemes_and_a_service_port_in_its_own(cli):
    Path("inventory.yaml").write_text("name: c\nmasters: [192.0.2.1]\nagents: [192.0.2.1]\ningresses: [192.0.2.1]\n")
    optional = url("http://optional.test/", "optional.test") | {"required": False}
    listed = [optional, url("https://a.test:8443/x", "a.test"), url("tcp://192.0.2.1:10000")]
    requests = urls.list_requests(load_inventory(Path("inventory.yaml")), [app("/a", urls=listed)])
    assert [(request.scheme, request.name, request.service_port, request.path) for request in requests] == [
        ("http", "a.test", 0, "/x"),
        ("https", "a.test", 0, "/x"),
        ("tcp", "", 10000, "/"),
    ]
