"""What a plan decides and says about the site's units, harmful reloads, the image store, and `reset`."""

import json
from dataclasses import replace

import pytest

from mesosctl import tasks
from mesosctl.engine.limit import Limit
from mesosctl.facts.docker import DockerFacts
from mesosctl.operations.setup import reset
from mesosctl.resources.types import Service, ServiceRemoved, concerns_foreign_service
from mesosctl.tasks.docker import daemon_change, daemon_notes, daemon_state
from mesosctl.tasks.docker.daemon_keys import CLASSIC_STORE, find_competing_flag
from tests.unit.components.daemon_plans import make_agent

UNIT = {"dependent_units": ("shop.service",)}
LIVE = {"settings": '{"live-restore": true}', "live_restore": True}
NEW = {"path": "", "running": False, "version": ""}
CONTAINERD = {"info": {"DriverStatus": [["driver-type", "io.containerd.snapshotter.v1"]]}, "version": "29.5.0"}
AFTER_0_9 = {
    "settings": '{"features": {"cdi": true}}',
    "own_settings": {"features": {"before": CLASSIC_STORE, "after": {"cdi": True}}},
    "info": {"Driver": "overlay2"},
}


def plan(declared, more="", **engine_facts):
    """Return the change for these `docker.settings`, and its notes as one text."""
    cluster, host, facts = make_agent(f"docker: {{live_restore: null, settings: {{{declared}}}}}\n{more}")
    engine = replace(facts.docker_engine, **engine_facts)
    change = daemon_change.plan_change(cluster, host, replace(facts, docker_engine=engine))
    return change, "\n".join(text for _, text in daemon_notes.list_notes(engine, change))


@pytest.mark.parametrize(("declared", "is_named"), [("log-level: warn", True), ("debug: true", False)])
def test_units_are_named_only_for_a_restart(declared, is_named):
    assert ("shop.service" in plan(declared, **UNIT)[1]) is is_named


@pytest.mark.parametrize(
    ("version", "declared", "facts", "restarts", "warns"),
    [
        ("27.5.1", "debug: true", LIVE, False, False),
        ("28.0.0", "debug: true", LIVE, True, False),
        ("29.2.1", "debug: true", LIVE, True, False),
        ("29.3.0", "debug: true", LIVE, False, False),
        ("29.10.0", "debug: true", {}, False, False),
        ("29.1.3", "", LIVE, False, False),
        ("29.1.3", "debug: true", LIVE | UNIT, False, True),
        ("29.1.3", "debug: true", LIVE | {"more": "distribution: preinstalled"}, False, True),
        ("29.1.3", "debug: true", {}, False, True),
        ("29.1.3", "live-restore: true", {}, True, False),
        ("29.1.3", "log-level: warn", {}, True, True),
        ("29.1.3", "log-level: warn", {"info": {"ContainersRunning": 0}}, True, False),
        ("29.1.3", "log-level: warn", LIVE | UNIT, True, False),
    ],
)
def test_a_harmful_reload_is_avoided_or_announced(version, declared, facts, restarts, warns):
    change, notes = plan(declared, version=version, **facts)
    assert (change.restarts, "host-gateway" in notes) == (restarts, warns)


def test_daemon_json_precedes_every_package_of_a_new_host():
    cluster, host, facts = make_agent("")
    stage = replace(tasks.get_stage("packages"), components=("balancers", "tools", "docker"))
    first, *_ = tasks.resources_of(stage, cluster, host, replace(facts, docker_engine=DockerFacts()))
    assert first.id == "live-restore in /etc/docker/daemon.json"


@pytest.mark.parametrize(
    ("more", "facts", "features"),
    [
        ("", NEW, CLASSIC_STORE),
        ("", {"running": False}, CLASSIC_STORE),
        ("features: {cdi: true}", NEW, CLASSIC_STORE | {"cdi": True}),
        ("features: {cdi: true}", {"settings": json.dumps({"features": CLASSIC_STORE})}, CLASSIC_STORE | {"cdi": True}),
        ("features: {containerd-snapshotter: true}", NEW, {"containerd-snapshotter": True}),
        ("features: {cdi: true}", AFTER_0_9, CLASSIC_STORE | {"cdi": True}),
        ("storage-driver: overlayfs", NEW, None),
        ("", NEW | {"has_started": True}, None),
        ("", CONTAINERD, None),
    ],
)
def test_only_a_new_engine_gets_the_classic_store_and_then_keeps_it(more, facts, features):
    change, _ = plan(f"data-root: /srv/d, {more}", **facts)
    assert change.new.settings.get("features") == features

    written = {"settings": json.dumps(change.new.settings), "own_settings": change.new.declared}
    assert plan(f"data-root: /srv/d, {more}", **written)[0].needs == {}


@pytest.mark.parametrize(
    ("declared", "facts", "words"),
    [
        ("data-root: /srv/d", CONTAINERD, "they are in /var/lib/containerd"),
        ("data-root: /srv/d", NEW | {"has_started": True, "has_containerd_images": True}, "/var/lib/containerd"),
        ("max-concurrent-downloads: 1", CONTAINERD, "ignores max-concurrent-downloads"),
        ("max-download-attempts: 9", CONTAINERD, "ignores max-download-attempts"),
        ("insecure-registries: [b]", {"settings": '{"insecure-registries": ["a", "b"]}'}, "own a from"),
        ("log-opts: {tag: t}", {"settings": '{"log-opts": {"max-size": "1m"}}'}, "own max-size from"),
    ],
)
def test_a_surprising_effect_gets_a_note_which_an_ordinary_engine_does_not(declared, facts, words):
    assert words in plan(declared, **facts)[1]
    assert plan(declared)[1] == ""


def test_dropping_an_entry_of_the_inventory_causes_no_warning():
    own = {"labels": {"before": None, "after": ["a=1"]}}
    assert plan("labels: [b=1]", settings='{"labels": ["a=1"]}', own_settings=own)[1] == ""


def test_a_key_competes_only_with_its_own_flag():
    flags = ("-H", "--dns", "--ip", "--log-opt", "--insecure-registry", "--containerd")
    keys = ("hosts", "dns", "ip", "log-opts", "insecure-registries", "containerd")
    assert tuple(find_competing_flag(key, flags) for key in keys) == flags
    others = ("dns-search", "ipv6", "iptables", "log-driver", "containerd-namespace", "host-gateway-ip")
    assert not any(find_competing_flag(key, flags) for key in others)


def test_a_pending_change_of_a_later_release_can_be_read():
    pending = {"edits": {}, "records": {"live_restore": "on", "later": 1}, "later": 2}
    assert daemon_state.read_state(DockerFacts(pending_change=pending)).live_restore == "on"


@pytest.mark.parametrize(
    ("facts", "stops"),
    [({}, True), ({"site_containers": ("wiki",)}, False), (UNIT, False), (UNIT | {"ours": True}, True)],
)
def test_a_reset_either_stops_or_restarts_an_engine_that_mesosctl_has_started(facts, stops):
    cluster, host, facts = make_agent("distribution: preinstalled", is_started_by_us=True, **facts)
    steps = reset.build_steps(Limit(hosts=(host,), stages=None), data=False, keep_access=frozenset())
    resources = [item for step in steps for item in step.resources(cluster, host, facts)]
    services = [item for item in resources if isinstance(item, Service | ServiceRemoved) and item.name == "docker"]
    assert {not concerns_foreign_service(item) for item in services} == {stops}
