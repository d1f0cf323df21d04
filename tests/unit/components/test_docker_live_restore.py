"""Docker's live-restore stays on by default, and never against the operator."""

import json
import re
from dataclasses import replace
from pathlib import Path

import pytest

import mesosctl
from mesosctl.facts import make_typical_facts
from mesosctl.facts.docker import DockerFacts
from mesosctl.facts.ownership import OwnershipFacts
from mesosctl.inventory.load import read_bytes
from mesosctl.tasks.docker import daemon_change, engine, live_restore
from tests.unit.components.daemon_plans import list_written, make_agent

SETTING = "live-restore in /etc/docker/daemon.json"
ON = '{"live-restore": true}'
OURS = DockerFacts(path="/usr/bin/dockerd", running=True, live_restore=True, own_live_restore="on", settings=ON)
OFF = "docker: {live_restore: null}"


def ids(more="", roles="zookeeper, master, agent", **facts):
    text = f"name: c\nsecure: false\nhosts: {{h1: {{address: 192.0.2.1, roles: [{roles}]}}}}\n{more}"
    cluster = read_bytes(text.encode(), Path("inventory.yaml")).cluster
    return [
        item.id for item in engine.resources(cluster, cluster.hosts[0], replace(make_typical_facts("debian"), **facts))
    ]


def test_a_reset_removes_the_setting_before_it_stops_the_engine():
    assert ids("docker: {live_restore: true}", docker_engine=OURS)[-1] == "mesosctl's part of /etc/docker/daemon.json"


@pytest.mark.parametrize(
    "other",
    [
        {"more": OFF},
        {"more": "docker: {live_restore: true}\ndistribution: preinstalled"},
        {"more": "docker: {live_restore: true}\nmesos: {agent: {containerizers: [mesos]}}"},
        {"more": "docker: {live_restore: true}", "roles": "zookeeper, master"},
    ],
)
def test_other_hosts_do_not_get_it_and_lose_only_ours(other):
    assert not [name for name in ids(**other, docker_engine=replace(OURS, own_live_restore="")) if SETTING in name]

    files = OwnershipFacts(paths=frozenset({live_restore.DROP_IN, live_restore.SHUTDOWN_SCRIPT}))
    declared = ids(**other, docker_engine=OURS, ownership=files)
    assert declared.index(SETTING) < declared.index(f"file {live_restore.DROP_IN}")


STATED, DEFAULT = "docker: {live_restore: true}", ""


@pytest.mark.parametrize(
    ("more", "facts", "reason"),
    [
        (STATED, {"settings": '{"live-restore": false}'}, "daemon.json sets it"),
        (STATED, {"swarm": True}, "part of a swarm"),
        (STATED, {"flags": ("--live-restore",)}, "command line sets it"),
        (DEFAULT, {"settings": "{}", "live_restore": True}, 'can add "live-restore": true'),
        (DEFAULT, {"settings": '{"mtu": 1400, "debug": true}', "is_config_ours": True}, "to its owner"),
        (DEFAULT, {"settings": "{}", "own_live_restore": "on"}, "somebody has removed it"),
    ],
)
def test_a_swarm_and_the_operator_win(more, facts, reason):
    agent = make_agent(more, **facts)
    assert list_written(*agent) == []
    assert reason in live_restore.resources(*agent)[-1].check


@pytest.mark.parametrize(
    ("more", "facts"),
    [
        (DEFAULT, {}),
        (DEFAULT, {"settings": '{"mtu": 1400}', "is_config_ours": True}),
        (DEFAULT, {"settings": "{}", "own_live_restore": "joining"}),
        (DEFAULT, {"settings": ON, "own_live_restore": "on", "live_restore": False}),
        (STATED, {"settings": '{"debug": true}'}),
        (STATED, {"settings": "{}", "own_live_restore": "on"}),
    ],
)
def test_the_setting_is_added_or_repaired(more, facts):
    assert list_written(*make_agent(more, **facts)) == [json.loads(facts.get("settings", "{}")) | json.loads(ON)]


@pytest.mark.parametrize(
    ("more", "record", "left"),
    [(STATED, "on", {"live-restore": False}), (OFF, "on", {"live-restore": False}), (OFF, "leaving", {})],
)
def test_a_setting_that_is_off_is_the_operators_unless_a_removal_was_interrupted(more, record, left):
    change = daemon_change.plan_change(*make_agent(more, settings='{"live-restore": false}', own_live_restore=record))
    assert (change.new.settings, change.new.live_restore) == (left, "")


@pytest.mark.parametrize("is_created", [True, False])
def test_the_file_and_the_records_of_0_8_need_no_change(is_created):
    text = '{"live-restore": true,\n  "registry-mirrors": [\n    "https://m",\n    "https://s"\n  ]\n}\n'
    records = {"own_live_restore": "on", "own_mirrors": ("https://m",), "is_config_ours": is_created}
    assert list_written(*make_agent(f"{DEFAULT}\ndocker: {{mirrors: ['https://m']}}", settings=text, **records)) == []


def test_no_advice_to_restart_docker_is_silent_about_its_containers():
    advice = re.compile(r'^.*"[^"\n]*(?<!not )\brestart Docker\b.*$', re.MULTILINE)
    sources = [path.read_text() for path in Path(mesosctl.__file__).parent.rglob("*.py")]
    candidates = [text for text in sources if "restart Docker" in text]  # the pattern is slow
    lines = [line for text in candidates for line in advice.findall(text) if '"""' not in line]
    lines = [line for line in lines if "Purpose(" not in line]  # a plan announces a restart, and advises none
    assert len(lines) >= 3
    assert [line for line in lines if "drain" not in line] == []


@pytest.mark.parametrize(
    ("changes", "advice"),
    [
        ({"settings": "{}"}, 'can add "live-restore": true'),
        ({"settings": None}, 'can add "live-restore": true'),
        ({"settings": '{"live-restore": true}', "live_restore": False}, "systemctl reload docker"),
        ({"settings": '{"live-restore": true}'}, ""),
        ({"has_live_restore_flag": True}, ""),
    ],
)
def test_the_note_about_an_unmanaged_file_depends_on_the_daemon_and_on_the_file(changes, advice):
    text = "name: c\nsecure: false\nhosts: {h1: {address: 192.0.2.1, roles: [zookeeper, master, agent]}}\n"
    text += "unmanaged_files: [/etc/docker/daemon.json]"
    cluster = read_bytes(text.encode(), Path("inventory.yaml")).cluster
    facts = replace(make_typical_facts("debian"), docker_engine=replace(OURS, **changes))

    notes = [item.check for item in live_restore.resources(cluster, cluster.hosts[0], facts) if item.id == SETTING]
    assert [advice in note for note in notes] == ([True] if advice else [])
